// A string as a bit array. Bit 0 is the highest bit of the first byte. Long arrays are processed a
// 64-bit word at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

namespace raftkv::server::bitmap {

// From the first bit to the last one, both included.
struct BitRange {
  uint64_t first = 0;
  uint64_t last = 0;
};

// How many bits are set. The range must lie within `row`.
uint64_t count_bits(std::string_view row, BitRange range);
// Returns the offset of the first bit in `range` that equals `set`; nothing if there is none.
std::optional<uint64_t> find_bit(std::string_view row, BitRange range, bool set);

}  // namespace raftkv::server::bitmap
