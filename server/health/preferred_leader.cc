#include "server/health/preferred_leader.h"

#include <algorithm>
#include <utility>

namespace raftkv::server {

PreferredLeader::Successor PreferredLeader::successor(const ClusterStatus& cluster,
                                                      const Options& options, uint64_t now_us) {
  const std::map<uint64_t, uint64_t> before = std::exchange(better_since_us_, {});
  const auto self = std::ranges::find(cluster.members, cluster.self, &MemberStatus::id);
  if (cluster.leader != cluster.self || cluster.changing || self == cluster.members.end())
    return {};
  // No transfer during CLIENT PAUSE, because the next leader would accept writes again.
  if (self->report->pauses_writes) return {};
  if (now_us - transferred_us_ >= kBackoffResetUs) backoff_doublings_ = 0;

  Successor best;
  std::pair<bool, uint64_t> best_rank;
  for (const MemberStatus& member : cluster.members) {
    // Behind a slow leader, every follower may appear to lag a little.
    const raft::Fitness rating = rate_fitness(member, cluster);
    if (rating > raft::Fitness::kSlow || bottleneck(member, cluster)) continue;
    const bool fit = rating == raft::Fitness::kFit;
    const uint64_t priority = member.report->leader_priority;
    const auto faster = options.replaces_slow_leader ? bottleneck(*self, member) : std::nullopt;
    if (!faster && !(fit && priority > self->report->leader_priority)) continue;
    const auto known = before.find(member.id);
    const uint64_t since_us = known == before.end() ? now_us : known->second;
    better_since_us_[member.id] = since_us;
    const uint64_t wait_us =
        faster ? kSlowUsMin : kHealthyElectionTimeoutsMin * options.election_timeout_us;
    if (now_us - since_us < wait_us << backoff_doublings_) continue;
    if (best.id != 0 && std::pair(fit, priority) <= best_rank) continue;
    best = {.id = member.id, .faster = faster};
    best_rank = {fit, priority};
  }
  if (best.id == 0) return {};
  better_since_us_.clear();
  backoff_doublings_ = std::min(backoff_doublings_ + 1, kDoublingsMax);
  transferred_us_ = now_us;
  return best;
}

}  // namespace raftkv::server
