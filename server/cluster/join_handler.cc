#include "server/cluster/join_handler.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "raft/membership.h"
#include "server/command/cluster/member_context.h"
#include "server/replica/group/used_ids.h"

namespace raftkv::server {
namespace {

using Response = JoinHandler::Response;
using JoinVerdict = JoinReply::Verdict;

Response make_result(const JoinHandler& self, JoinVerdict verdict, std::string text = "",
                     uint64_t id = 0) {
  return {
      .answer = {.from = self.description, .verdict = verdict, .text = std::move(text), .id = id}};
}

bool heard_within(const JoinHandler& self, uint64_t id, uint64_t timeouts) {
  const auto peer = std::ranges::find(self.status.peers, id, &raft::PeerStatus::id);
  return peer == self.status.peers.end() || peer->silent_us < timeouts * self.election_timeout_us;
}

// Returns why the member `old` can't be replaced yet by a new node of the same name; empty if it
// can.
std::string obstacle_to_replacing(const JoinHandler& self, const Member& old,
                                  const std::vector<Member>& others) {
  if (heard_within(self, old.id, JoinHandler::kLostAfterTimeouts)) {
    return fmt::format("node {} has the same name and is still reachable at {}", old.id,
                       peer_endpoint(old).to_string());
  }
  if (old.role == MemberRole::kLearner) return "";
  for (const Member& other : others) {
    if (other.role == MemberRole::kLearner && other.promote &&
        heard_within(self, other.id, JoinHandler::kLearnerTimeouts)) {
      return fmt::format(
          "only one node can be replaced at a time, and node {} is still catching up", other.id);
    }
  }
  return "";
}

Response admit(const JoinHandler& self, const NodeDescription& asker) {
  std::vector<Member> others = members_of(self.membership);
  std::vector<raft::MemberChange> changes;
  std::string replacing;
  const auto named = std::ranges::find_if(
      others, [&asker](const Member& one) { return name_of(one) == asker.name; });
  if (named != others.end()) {
    if (incarnation_of(*named) == asker.incarnation) {
      return make_result(self, JoinVerdict::kMember, "", named->id);
    }
    const Member old = std::move(*named);
    others.erase(named);
    std::string obstacle = obstacle_to_replacing(self, old, others);
    if (!obstacle.empty()) return make_result(self, JoinVerdict::kWait, std::move(obstacle));
    changes = changes_to_remove(old.id, self.membership);
    replacing = fmt::format(" to replace node {}", old.id);
  }
  if (others.size() >= raft::Configuration::kVotersMax) {
    return make_result(self, JoinVerdict::kWait,
                       "the cluster already has the maximum number of members");
  }
  Member added = with_name(asker.member, asker.name, asker.incarnation);
  added.id = UsedIds(self.membership).first_free(self.membership);
  added.promote = !asker.stays_learner;
  added.mark = new_member_mark(self.status.term, self.status.last);
  if (std::string conflict = obstacle_to_adding(others, added); !conflict.empty()) {
    return make_result(self, JoinVerdict::kWait, std::move(conflict));
  }
  changes.push_back({.kind = raft::MemberChange::Kind::kAddLearner,
                     .id = added.id,
                     .context = encode_member_context(added)});
  Response result =
      make_result(self, JoinVerdict::kWait,
                  fmt::format("the leader is adding this node as node {}{}", added.id, replacing));
  result.changes = std::move(changes);
  return result;
}

Response rule_on_existing_member(const JoinHandler& self, const NodeDescription& asker) {
  const uint64_t id = asker.member.id;
  if (asker.shard_id != self.description.shard_id)
    return make_result(self, JoinVerdict::kOtherCluster);
  if (self.membership.contexts.contains(id)) return make_result(self, JoinVerdict::kMember, "", id);
  if (UsedIds(self.membership).contains(id)) return make_result(self, JoinVerdict::kRemoved);
  // The asker's id is unknown here, but this leader may be stale, and a newer one may have added
  // it.
  return make_result(self, JoinVerdict::kWait, "the leader does not know this node's ID");
}

}  // namespace

Response JoinHandler::handle(const NodeDescription& asker) const {
  if (description.shard_id.empty()) return make_result(*this, JoinVerdict::kEmpty);
  const bool empty = asker.shard_id.empty();
  const auto founder =
      std::ranges::find(founders, asker.incarnation, &storage::Founder::incarnation);
  // A founder that has not stored its identity yet is sent the list of founders. Only another
  // founder can send it: a node that joined later does not know their addresses.
  if (empty && founder != founders.end() && !founder->context.empty() &&
      founders.size() <= kPeersMax) {
    Response result = make_result(*this, JoinVerdict::kFounder, "", founder->id);
    result.answer.founders = founders;
    return result;
  }
  if (status.role != raft::Role::kLeader) {
    const std::vector<Member> members = members_of(membership);
    const auto leader = std::ranges::find(members, status.leader, &Member::id);
    if (leader == members.end()) return make_result(*this, JoinVerdict::kNoLeader);
    return make_result(*this, JoinVerdict::kAskLeader, peer_endpoint(*leader).to_string());
  }
  if (!settled)
    return make_result(*this, JoinVerdict::kWait, "a membership change has not been committed yet");
  if (!empty) return rule_on_existing_member(*this, asker);
  if (asker.name.empty()) return make_result(*this, JoinVerdict::kWait, "--node_name is not set");
  if (asker.chosen_shard_id != description.shard_id) {
    return make_result(*this, JoinVerdict::kWait,
                       "this node is still checking which cluster its peers belong to");
  }
  return admit(*this, asker);
}

}  // namespace raftkv::server
