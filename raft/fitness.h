// Whether a node is fit to lead. Elections and all kinds of leadership transfer use this one scale.
// It affects only which node leads, never safety, and a node votes regardless of its fitness.
#pragma once

#include <cstdint>

namespace raftkv::raft {

// Ordered from best to worst. The numbers are part of the peer protocol.
enum class Fitness : uint8_t {
  kFit = 0,
  // Other nodes would serve clients much faster. The node lets them campaign first, and a leader
  // prefers them as its successor.
  kSlow = 1,
  // The node cannot serve all requests at the moment. It also declines leadership transfers, so it
  // leads only if no other node wins an election.
  kImpaired = 2,
  // The node's data is missing or cannot be trusted, or the node hangs. It never campaigns.
  kUnfit = 3,
};

}  // namespace raftkv::raft
