#include "server/replica/apply/replay_lag.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/replica/format/side_message.h"

namespace raftkv::server {

// A report may be lost, and its sender may crash. So it is repeated, and does not count for ever.
void ReplayLag::advance(uint64_t backlog_us) {
  const raft::MonotonicUs now = consensus_.monotonic_us();
  const uint64_t lag_us_max = consensus_.options().replay_lag_us_max;
  // A node that loads is not behind by the leader's fault, and the quorum may depend on it.
  if (state_.applied_index() >= awaited_index_ || dataset_.loading()) {
    awaited_index_ = consensus_.commit_index();
    awaited_since_us_ = now;
  }
  const bool behind = now - awaited_since_us_ > lag_us_max;
  if (std::exchange(behind_, behind) != behind || (behind && now - reported_us_ > lag_us_max / 4)) {
    report();
  }
  // After a load or an outage, a node may have minutes to replay although it has only just begun.
  dataset_.set_behind(behind || backlog_us > lag_us_max);
  std::erase_if(behind_until_us_, [now](const auto& report) { return report.second <= now; });
  holds_writes_ = !behind_until_us_.empty() && quorum_is_behind();
}

void ReplayLag::report() {
  reported_us_ = consensus_.monotonic_us();
  const raft::NodeId leader = consensus_.leader();
  if (leader == 0 || leader == consensus_.id()) return;
  consensus_.send_side_message(leader, encode(behind_));
}

std::string ReplayLag::encode(bool behind) {
  return {static_cast<char>(SideMessageType::kReplayLag), behind};
}

void ReplayLag::on_side_message(raft::NodeId from, std::string_view message) {
  if (message.size() != 2 || members_.find(from) == nullptr) return;
  const uint64_t valid_us = message[1] != 0 ? 2 * consensus_.options().replay_lag_us_max : 0;
  behind_until_us_[from] = consensus_.monotonic_us() + valid_us;
}

bool ReplayLag::quorum_is_behind() const {
  const auto& voters = members_.in_force().voters;
  const auto behind = std::ranges::count_if(
      voters, [this](raft::NodeId id) { return behind_until_us_.contains(id); });
  return 2 * static_cast<size_t>(behind) > voters.size();
}

}  // namespace raftkv::server
