#include "server/health/preferred_leader.h"

#include <algorithm>
#include <utility>

namespace raftkv::server {
namespace {

constexpr uint64_t kSuccessorBehindSecondsMax = 1;
constexpr uint64_t kFreshReportUs = 2'000'000;

bool could_lead(const MemberStatus& member, uint64_t election_timeout_us) {
  if (member.role != MemberRole::kVoter || !member.answers || !member.report) return false;
  const NodeReport& node = *member.report;
  return member.silent_us < kFreshReportUs && member.behind_s <= kSuccessorBehindSecondsMax &&
         !node.loading && !node.repairing && !node.disk_full &&
         node.disk_wait_us < election_timeout_us && node.unreachable_peers.empty();
}

}  // namespace

uint64_t PreferredLeader::successor(const ClusterStatus& cluster, uint64_t election_timeout_us,
                                    uint64_t now_us) {
  const std::map<uint64_t, uint64_t> before = std::exchange(healthy_since_us_, {});
  const auto self = std::ranges::find(cluster.members, cluster.self, &MemberStatus::id);
  if (cluster.leader != cluster.self || cluster.changing || self == cluster.members.end()) return 0;
  // No transfer during CLIENT PAUSE, because the next leader would accept writes again.
  if (self->report->pauses_writes) return 0;
  if (now_us - transferred_us_ >= kBackoffResetUs) backoff_doublings_ = 0;

  const MemberStatus* best = &*self;
  for (const MemberStatus& member : cluster.members) {
    if (!could_lead(member, election_timeout_us)) continue;
    if (member.report->leader_priority <= self->report->leader_priority) continue;
    const auto known = before.find(member.id);
    const uint64_t since_us = known == before.end() ? now_us : known->second;
    healthy_since_us_[member.id] = since_us;
    if (now_us - since_us < (kHealthyElectionTimeoutsMin * election_timeout_us)
                                << backoff_doublings_)
      continue;
    if (member.report->leader_priority > best->report->leader_priority) best = &member;
  }
  if (best->id == cluster.self) return 0;
  healthy_since_us_.clear();
  backoff_doublings_ = std::min(backoff_doublings_ + 1, kDoublingsMax);
  transferred_us_ = now_us;
  return best->id;
}

}  // namespace raftkv::server
