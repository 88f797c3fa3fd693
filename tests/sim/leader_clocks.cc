#include "tests/sim/leader_clocks.h"

#include <fmt/format.h>

#include <algorithm>

namespace raftkv::sim {

namespace {

// A clock that is steered runs up to a tenth faster, and the monotonic clock under it may drift by
// 60 %. A follower's clock may be wrong for some seconds until it is corrected. Wall clocks are
// wrong by hours.
constexpr uint64_t kFastest = 2;
constexpr uint64_t kClockSlackUs = 5'000'000;

}  // namespace

// If most voters still know the time, the new leader or one of those that elected it does.
bool LeaderClocks::most_still_know(const std::vector<raft::NodeId>& voters) const {
  const auto know = std::ranges::count_if(voters, [this](raft::NodeId id) {
    const auto known = knew_.find(id);
    return known != knew_.end() && known->second == nodes_[id - 1]->life();
  });
  return 2 * static_cast<size_t>(know) > voters.size();
}

// Nodes that hear no leader for a while drift apart by at most this.
uint64_t LeaderClocks::drift_us() const {
  uint64_t slowest = UINT64_MAX;
  uint64_t fastest = 0;
  for (const auto& node : nodes_) {
    if (!node->up()) continue;
    slowest = std::min(slowest, node->replica().monotonic_us());
    fastest = std::max(fastest, node->replica().monotonic_us());
  }
  return fastest - slowest;
}

std::string LeaderClocks::after_turn(SimNode& node) {
  const raft::Term term = node.replica().consensus().leading_term();
  // A leader that does not know the time yet serves nobody. Nor does a deposed one: it may start
  // its clock after its successor's election, too late for the voters to pass that time on.
  newest_term_ = std::max(newest_term_, term);
  if (term == 0 || term < newest_term_ || !node.replica().consensus().clock().known()) return {};
  const uint64_t log_us = node.replica().consensus().log_now_us();
  std::string wrong;
  if (term > term_ && most_still_know(node.replica().consensus().membership().membership.voters)) {
    const uint64_t latest =
        log_us_ + kFastest * (world_.now_us() - world_us_) + std::max(kClockSlackUs, drift_us());
    if (log_us > latest) {
      wrong = fmt::format(
          "the log's time leaps by {} us with node {}, the leader of term {}, though most of those "
          "that can elect one knew it",
          log_us - log_us_, node.id(), term);
    }
  }
  term_ = term;
  world_us_ = world_.now_us();
  log_us_ = log_us;
  knew_.clear();
  for (const auto& other : nodes_) {
    if (other->up() && other->replica().consensus().clock().known())
      knew_[other->id()] = other->life();
  }
  return wrong;
}

}  // namespace raftkv::sim
