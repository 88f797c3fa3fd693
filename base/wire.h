// The primitives of messages, log entries and files: numbers, flags and strings of bytes.
#pragma once

#include <algorithm>
#include <bit>
#include <concepts>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace raftkv {

// --- integers of a fixed width; little-endian unless the name says otherwise ---------------------

static_assert(std::endian::native == std::endian::little, "integers are copied as they are");

// `from` and `to` have sizeof(T) bytes, and need no alignment.
template <std::unsigned_integral T>
T load_fixed(const char* from) {
  T value;
  std::memcpy(&value, from, sizeof value);
  return value;
}

template <std::unsigned_integral T>
void store_fixed(char* to, T value) {
  std::memcpy(to, &value, sizeof value);
}

// Appends the lowest `bytes` bytes of `value`, at most 8.
inline void put_little_endian(std::string& out, uint64_t value, size_t bytes) {
  out.append(reinterpret_cast<const char*>(&value), bytes);
}

inline void put_big_endian(std::string& out, uint64_t value, size_t bytes) {
  while (bytes-- > 0) out.push_back(static_cast<char>(value >> (8 * bytes)));
}

template <std::unsigned_integral T>
void put_fixed(std::string& out, T value) {
  put_little_endian(out, value, sizeof value);
}

// `bytes` has at most 8 bytes. If it has none, the result is 0.
inline uint64_t load_little_endian(std::string_view bytes) {
  uint64_t value = 0;
  bytes.copy(reinterpret_cast<char*>(&value), sizeof value);
  return value;
}

inline uint64_t load_big_endian(std::string_view bytes) {
  uint64_t value = 0;
  for (const char byte : bytes) value = value << 8 | static_cast<uint8_t>(byte);
  return value;
}

// Reads a little-endian two's complement integer of 1 to 8 bytes.
inline int64_t load_signed(std::string_view bytes) {
  const size_t shift = 64 - 8 * bytes.size();
  return static_cast<int64_t>(load_little_endian(bytes) << shift) >> shift;
}

// --- varints, flags, and a reader for all of these -----------------------------------------------

inline constexpr size_t kVarintBytesMax = 10;

inline void put_byte(std::string& out, uint8_t byte) {
  out.push_back(static_cast<char>(byte));
}

// `to` has room for kVarintBytesMax bytes. Returns how many of them the number takes.
inline size_t write_varint(char* to, uint64_t value) {
  size_t size = 0;
  while (value >= 0x80) {
    to[size++] = static_cast<char>(value | 0x80);
    value >>= 7;
  }
  to[size++] = static_cast<char>(value);
  return size;
}

inline void put_varint(std::string& out, uint64_t value) {
  for (; value >= 0x80; value >>= 7) put_byte(out, static_cast<uint8_t>(value | 0x80));
  put_byte(out, static_cast<uint8_t>(value));
}

// A string of any length, for WireReader::text().
inline void put_text(std::string& out, std::string_view text) {
  put_varint(out, text.size());
  out += text;
}

inline void put_flags(std::string& out, bool first, bool second) {
  put_byte(out, static_cast<uint8_t>((first ? 1 : 0) | (second ? 2 : 0)));
}

// Reads fields from the front and trusts nothing. After the first error every field is 0 or empty,
// and error() stays.
class WireReader {
 public:
  explicit WireReader(std::string_view bytes) : bytes_(bytes) {}

  uint8_t byte(const char* what) {
    if (bytes_.empty()) return fail("unexpected end of data while reading ", what);
    const auto value = static_cast<uint8_t>(bytes_.front());
    bytes_.remove_prefix(1);
    return value;
  }

  uint64_t varint(const char* what) {
    uint64_t value = 0;
    for (size_t i = 0; i < kVarintBytesMax; i++) {
      if (i >= bytes_.size()) return fail("unexpected end of data while reading ", what);
      const auto byte = static_cast<uint8_t>(bytes_[i]);
      if (i == kVarintBytesMax - 1 && byte > 1) return fail("integer overflow in ", what);
      value |= uint64_t{byte & 0x7fU} << (7 * i);
      if (byte < 0x80) {
        // A trailing zero byte is refused, so that each number has only one encoding.
        if (byte == 0 && i > 0) return fail("overlong integer encoding in ", what);
        bytes_.remove_prefix(i + 1);
        return value;
      }
    }
    return fail("integer overflow in ", what);
  }

  uint32_t fixed32(const char* what) {
    return static_cast<uint32_t>(load_little_endian(take(sizeof(uint32_t), what)));
  }
  uint64_t fixed64(const char* what) { return load_little_endian(take(sizeof(uint64_t), what)); }

  // One byte with `count` flags.
  uint8_t flags(size_t count, const char* what) {
    const uint8_t value = byte(what);
    if (value >> count != 0) return fail("unknown bits set in ", what);
    return value;
  }

  std::string_view take(uint64_t size, const char* what) {
    if (size > bytes_.size()) {
      fail("unexpected end of data while reading ", what);
      return {};
    }
    const std::string_view taken = bytes_.substr(0, size);
    bytes_.remove_prefix(size);
    return taken;
  }

  std::string_view text(const char* what) { return take(varint(what), what); }

  uint8_t fail(const char* how, const char* what) {
    if (error_.empty()) error_ = std::string(how) + what;
    bytes_ = {};
    return 0;
  }

  bool failed() const { return !error_.empty(); }
  const std::string& error() const { return error_; }
  std::string_view rest() const { return bytes_; }

 private:
  std::string_view bytes_;
  std::string error_;
};

}  // namespace raftkv
