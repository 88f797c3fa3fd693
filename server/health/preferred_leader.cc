#include "server/health/preferred_leader.h"

#include <algorithm>
#include <utility>

namespace raftkv::server {
namespace {

constexpr uint64_t kSuccessorBehindSecondsMax = 1;
constexpr uint64_t kFreshReportUs = 2'000'000;

bool could_lead(const MemberStatus& member, uint64_t election_timeout_us) {
  if (member.role != MemberRole::kVoter || !member.answers || !member.told) return false;
  const NodeReport& node = *member.told;
  return member.silent_us < kFreshReportUs && member.behind_s <= kSuccessorBehindSecondsMax &&
         !node.loading && !node.repairing && !node.disk_full &&
         node.disk_wait_us < election_timeout_us && node.unheard.empty();
}

}  // namespace

uint64_t PreferredLeader::successor(const ClusterStatus& facts, uint64_t election_timeout_us,
                                    uint64_t now_us) {
  const std::map<uint64_t, uint64_t> before = std::exchange(healthy_since_us_, {});
  const auto self = std::ranges::find(facts.members, facts.self, &MemberStatus::id);
  if (facts.leader != facts.self || facts.changing || self == facts.members.end()) return 0;
  // The next leader would not keep the pause.
  if (self->told->pauses_writes) return 0;
  if (now_us - handed_over_us_ >= kForgetUs) doublings_ = 0;

  const MemberStatus* best = &*self;
  for (const MemberStatus& member : facts.members) {
    if (!could_lead(member, election_timeout_us)) continue;
    if (member.told->leader_priority <= self->told->leader_priority) continue;
    const auto known = before.find(member.id);
    const uint64_t since_us = known == before.end() ? now_us : known->second;
    healthy_since_us_[member.id] = since_us;
    if (now_us - since_us < (kHealthyTimeouts * election_timeout_us) << doublings_) continue;
    if (member.told->leader_priority > best->told->leader_priority) best = &member;
  }
  if (best->id == facts.self) return 0;
  healthy_since_us_.clear();
  doublings_ = std::min(doublings_ + 1, kDoublingsMax);
  handed_over_us_ = now_us;
  return best->id;
}

}  // namespace raftkv::server
