#include "server/replica/clock/wall_clocks.h"

#include <algorithm>
#include <cstdlib>
#include <vector>

namespace raftkv::server {

void WallClocks::record(raft::NodeId node, int64_t wall_us, raft::MonotonicUs now_us) {
  std::erase_if(readings_,
                [now_us](const auto& old) { return now_us - old.second.at_us > kReadingLifeUs; });
  readings_[node] = {wall_us, now_us};
}

std::optional<WallClocks::Verdict> WallClocks::estimate(std::span<const raft::NodeId> voters,
                                                        raft::NodeId self, int64_t own_wall_us,
                                                        raft::MonotonicUs now_us) const {
  std::vector<int64_t> times;
  for (const raft::NodeId voter : voters) {
    const auto reading = readings_.find(voter);
    if (voter == self) {
      times.push_back(own_wall_us);
    } else if (reading != readings_.end() && now_us - reading->second.at_us <= kReadingLifeUs) {
      times.push_back(reading->second.wall_us +
                      static_cast<int64_t>(now_us - reading->second.at_us));
    }
  }
  const size_t quorum = voters.size() / 2 + 1;
  if (times.size() < quorum) return std::nullopt;
  const bool complete = times.size() == voters.size();
  const auto agreeing = std::ranges::count_if(
      times, [own_wall_us](int64_t time) { return std::abs(time - own_wall_us) <= kToleranceUs; });
  if (static_cast<size_t>(agreeing) >= quorum) {
    return Verdict{own_wall_us, own_wall_us, /*confirmed=*/true, complete};
  }
  std::ranges::sort(times);
  return Verdict{times[times.size() - quorum], times[quorum - 1], /*confirmed=*/false, complete};
}

}  // namespace raftkv::server
