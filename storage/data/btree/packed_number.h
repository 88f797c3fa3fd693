// A number in few bytes. The last byte tells how many there are, so a number can come after a key
// of any length.
//
//   0.......                    an integer of 7 bits
//   ........ 10......           an integer of 14 bits
//   ........ ........ 110.....  an integer of 21 bits: up to a million, with its sign
//   1 to 7 bytes, 111ddnnn      an integer of n + 1 bytes, divided by 10 d times
//   8 bytes, 11100111           any other double
//
// Most scores are integers or have few decimals. The bytes follow from the number alone. 0 and -0
// have the same.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace raftkv::data {

class PackedNumber {
 public:
  explicit PackedNumber(double number) {
    for (unsigned decimals = 0; decimals <= kDecimalsMax; ++decimals) {
      const double scaled = number * kPowers[decimals];
      if (!(scaled > -kIntegerLimit && scaled < kIntegerLimit)) break;
      // Round to nearest, but not without decimals: adding 0.5 could change a large integer.
      const double half = decimals == 0 ? 0 : scaled < 0 ? -0.5 : 0.5;
      const auto integer = static_cast<int64_t>(scaled + half);
      // The number is packed as an integer only if reading gives exactly the same number.
      if (static_cast<double>(integer) / kPowers[decimals] != number) continue;
      pack(zigzag(integer), decimals);
      return;
    }
    std::memcpy(bytes_, &number, sizeof(number));
    bytes_[sizeof(number)] = static_cast<char>(kLongFormTag | (sizeof(number) - 1));
    size_ = sizeof(number) + 1;
  }
  std::string_view view() const { return {bytes_, size_}; }

  // The size of the number that ends with this byte.
  static size_t size_from_last_byte(char last) {
    const auto form = static_cast<uint8_t>(last);
    return form < kLongFormTag ? 1u + (form >= 0x80) + (form >= 0xc0) : 2u + (form & 7u);
  }
  static double read(std::string_view packed) {
    const auto form = static_cast<uint8_t>(packed.back());
    if (form < 0x80) return integer(form);
    const uint64_t first = byte(packed, 0);
    if (form < 0xc0) return integer((form & 0x3fu) << 8 | first);
    if (form < kLongFormTag) return integer((form & 0x1fu) << 16 | byte(packed, 1) << 8 | first);
    uint64_t bits = 0;
    for (size_t i = 0; i + 1 < packed.size(); ++i) bits |= byte(packed, i) << (8 * i);
    if (packed.size() == sizeof(bits) + 1) return std::bit_cast<double>(bits);
    return integer(bits) / kPowers[(form >> 3) & kDecimalsMax];
  }

 private:
  static constexpr uint8_t kLongFormTag = 0xe0;
  static constexpr unsigned kDecimalsMax = 3;
  static constexpr double kPowers[kDecimalsMax + 1] = {1, 10, 100, 1000};
  // A double can represent all integers up to this one.
  static constexpr double kIntegerLimit = uint64_t{1} << 53;

  static uint64_t byte(std::string_view packed, size_t i) {
    return static_cast<uint8_t>(packed[i]);
  }
  // ZigZag encoding: with the sign in the lowest bit, small negative numbers are short, too.
  static uint64_t zigzag(int64_t integer) {
    return static_cast<uint64_t>(integer) << 1 ^ static_cast<uint64_t>(integer >> 63);
  }
  static double integer(uint64_t bits) {
    return static_cast<double>(static_cast<int64_t>(bits >> 1 ^ (0 - (bits & 1))));
  }

  void pack(uint64_t bits, unsigned decimals) {
    const auto width = static_cast<unsigned>(std::bit_width(bits));
    if (decimals == 0 && width <= 21) {
      size_ = width <= 7 ? 1 : width <= 14 ? 2 : 3;
      bits |= uint64_t{size_ == 3 ? 0xc00000u : size_ == 2 ? 0x8000u : 0u};
    } else {
      const unsigned before = width <= 8 ? 1 : (width + 7) / 8;
      bits |= uint64_t{kLongFormTag | decimals << 3 | (before - 1)} << (8 * before);
      size_ = before + 1;
    }
    static_assert(std::endian::native == std::endian::little);
    std::memcpy(bytes_, &bits, sizeof(bits));
  }

  char bytes_[sizeof(double) + 1];
  size_t size_;
};

}  // namespace raftkv::data
