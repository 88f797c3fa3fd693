// Bit offsets in arguments.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/command/args/args.h"

namespace raftkv::server::bitmap {

inline constexpr char kBadBitOffset[] = "ERR bit offset is not an integer or out of range";
inline constexpr uint64_t kBitsMax = static_cast<uint64_t>(kStringBytesMax) * 8;

// Parses an offset: "17", or, for fields of `width` bits, "#2" for the third field.
// Nothing if it is invalid, or beyond the end of the longest string.
inline std::optional<uint64_t> parse_bit_offset(std::string_view text, uint64_t width = 0) {
  const bool counts_fields = width > 0 && text.starts_with('#');
  const std::optional<int64_t> number = parse_integer(text.substr(counts_fields ? 1 : 0));
  const uint64_t scale = counts_fields ? width : 1;
  if (!number || *number < 0 || static_cast<uint64_t>(*number) > (kBitsMax - 1) / scale) {
    return std::nullopt;
  }
  return static_cast<uint64_t>(*number) * scale;
}

}  // namespace raftkv::server::bitmap
