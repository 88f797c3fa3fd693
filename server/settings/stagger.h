// Staggers periodic work across the nodes of a cluster. They apply the same log, so they would all
// flush it and take snapshots at the same moment, and no quorum could reply quickly. Instead, each
// node starts at a different phase of the period.
#pragma once

#include <cstdint>

#include "raft/types.h"

namespace raftkv::server {

// Returns a fraction of `whole` that depends on `id`. For consecutive ids these fractions lie well
// apart from each other, because they come from the multiples of the golden ratio (Knuth, The Art
// of Computer Programming, volume 3, section 6.4).
constexpr uint64_t per_node_offset(raft::NodeId id, uint64_t whole) {
  constexpr uint64_t kGoldenRatio = 0x9E3779B97F4A7C15;  // its fraction, in units of 2^-64
  using Wide = unsigned __int128;
  return static_cast<uint64_t>(Wide{id * kGoldenRatio} * whole >> 64);
}

}  // namespace raftkv::server
