// Packs numbers and texts into the bytes of a record. Unpacking does not check the bytes, because
// only the dataset writes records.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace raftkv::data {

// A varint (LEB128).
inline void append_number(std::string& out, uint64_t number) {
  for (; number >= 0x80; number >>= 7) out.push_back(static_cast<char>(number | 0x80));
  out.push_back(static_cast<char>(number));
}
inline uint64_t take_number(std::string_view& bytes) {
  uint64_t number = 0;
  for (unsigned shift = 0;; shift += 7) {
    const auto byte = static_cast<uint8_t>(bytes.front());
    bytes.remove_prefix(1);
    number |= static_cast<uint64_t>(byte & 0x7f) << shift;
    if (byte < 0x80) return number;
  }
}

inline void append_text(std::string& out, std::string_view text) {
  append_number(out, text.size());
  out.append(text);
}
inline std::string_view take_text(std::string_view& bytes) {
  const uint64_t size = take_number(bytes);
  const std::string_view text = bytes.substr(0, size);
  bytes.remove_prefix(size);
  return text;
}

// For keys that must sort like the numbers: how many bytes the number has, and then these bytes,
// the highest first.
inline void append_ordered(std::string& out, uint64_t number) {
  const auto size = static_cast<size_t>(std::bit_width(number) + 7) / 8;
  out.push_back(static_cast<char>(size));
  for (size_t i = size; i-- > 0;) out.push_back(static_cast<char>(number >> (8 * i)));
}
inline uint64_t take_ordered(std::string_view& bytes) {
  const size_t size = static_cast<uint8_t>(bytes.front());
  uint64_t number = 0;
  for (size_t i = 1; i <= size; ++i) number = number << 8 | static_cast<uint8_t>(bytes[i]);
  bytes.remove_prefix(1 + size);
  return number;
}

// The bytes of a value as they are in memory, for structures without gaps.
template <typename T>
void append_plain(std::string& out, const T& value) {
  static_assert(std::has_unique_object_representations_v<T>);
  out.append(reinterpret_cast<const char*>(&value), sizeof(value));
}
template <typename T>
T take_plain(std::string_view& bytes) {
  T value;
  std::memcpy(&value, bytes.data(), sizeof(value));
  bytes.remove_prefix(sizeof(value));
  return value;
}

}  // namespace raftkv::data
