// Converts a key's expiry between the log's clock and the Unix time of a file.
#pragma once

#include <cstdint>

namespace raftkv::storage {

// Adds `by` milliseconds. Adding -`by` gives every value back exactly, as the digests need it.
// Times from 2^62 on mean "never" and stay as they are, because a sum could overflow into the past.
constexpr int64_t shift_expiry(int64_t expiry_ms, int64_t by) {
  constexpr uint64_t kNever = uint64_t{1} << 62;
  const auto time = static_cast<uint64_t>(expiry_ms);
  if (time >= kNever) return expiry_ms;
  return static_cast<int64_t>((time + static_cast<uint64_t>(by)) % kNever);
}

}  // namespace raftkv::storage
