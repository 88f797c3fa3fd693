// Bit offsets in arguments.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/command/args/args.h"

namespace raftkv::server::bitmap {

inline constexpr char kBadBitOffset[] = "ERR bit offset is not an integer or out of range";
inline constexpr uint64_t kBitsMax = static_cast<uint64_t>(kStringBytesMax) * 8;

// Reads an offset: "17", or, for fields of `width` bits, "#2" for the third field. It must be
// within the longest string.
inline uint64_t read_bit_offset(ArgReader& in, uint64_t width = 0) {
  const std::string_view text = in.word();
  const bool counts_fields = width > 0 && text.starts_with('#');
  const int64_t number = parse_integer(text.substr(counts_fields ? 1 : 0)).value_or(-1);
  const uint64_t scale = counts_fields ? width : 1;
  if (number < 0 || static_cast<uint64_t>(number) > (kBitsMax - 1) / scale) in.fail(kBadBitOffset);
  return in.failed() ? 0 : static_cast<uint64_t>(number) * scale;
}

}  // namespace raftkv::server::bitmap
