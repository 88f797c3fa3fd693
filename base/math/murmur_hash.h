// MurmurHash64A. Redis's HyperLogLogs and Bloom filters are defined by it.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/wire.h"

namespace raftkv {

inline uint64_t murmur_hash(std::string_view bytes, uint64_t seed) {
  constexpr uint64_t kFactor = 0xC6A4A7935BD1E995;
  constexpr int kShift = 47;
  uint64_t hash = seed ^ bytes.size() * kFactor;
  for (; bytes.size() >= 8; bytes.remove_prefix(8)) {
    uint64_t word = load_fixed<uint64_t>(bytes.data()) * kFactor;
    word ^= word >> kShift;
    hash = (hash ^ word * kFactor) * kFactor;
  }
  if (!bytes.empty()) hash = (hash ^ load_little_endian(bytes)) * kFactor;
  hash ^= hash >> kShift;
  hash *= kFactor;
  return hash ^ hash >> kShift;
}

}  // namespace raftkv
