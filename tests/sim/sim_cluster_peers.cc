// The parts of a simulated cluster that exist only with connections: nodes that move to other
// addresses or restart with edited flags, and the checks that members reach each other.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/command/cluster/member_context.h"
#include "tests/sim/sim_cluster.h"

namespace raftkv::sim {

namespace {

constexpr uint64_t kDialTickUs = 20'000;
constexpr uint16_t kFirstMovedPort = 20'000;

}  // namespace

void SimCluster::dial_tick() {
  world_.after(kDialTickUs, [this] { dial_tick(); });
  follow_membership();
  finish_moves();
  if (!faults_on_ && totals_.relocations != 0) store_addresses();
  peers_->dial_all(cut_);
}

bool SimCluster::connected(uint64_t from, uint64_t to) const {
  return !peers_ || peers_->connected(from, to);
}

void SimCluster::announce_move() {
  SimNode* const asked = leader();
  if (asked == nullptr) return;
  server::Member member = asked->members()[world_.random().below(asked->members().size())];
  if (member.id == asked->id()) return;
  member.peer_port = static_cast<uint16_t>(kFirstMovedPort + world_.random().below(10'000));
  trace_.say("node {} is asked to move node {}", asked->id(), member.id);
  asked->ask_for({.kind = raft::MemberChange::Kind::kUpdateContext,
                  .id = member.id,
                  .context = server::encode_member_context(member)});
}

// The operator starts a node at its new address when that address is committed.
void SimCluster::finish_moves() {
  for (const server::Member& member : server::members_of(members_.membership)) {
    SimNode& node = *nodes_[member.id - 1];
    if (profile_.moves == 0 || node.as_member().peer_port == member.peer_port) continue;
    ++totals_.moves;
    trace_.say("node {} moves to port {}", member.id, member.peer_port);
    if (node.up()) node.crash();
    node.move_to(member.peer_port);
    node.start();
  }
}

// Any list at all: --join, the node alone, or with nodes that were never members. A node without a
// cluster is left alone, because its list does count.
void SimCluster::edit_flags() {
  Random& random = world_.random();
  SimNode& node = *nodes_[random.below(nodes_.size())];
  if (!node.up() || !node.identity().has_cluster()) return;
  const double share = random.chance(0.3) ? 0 : 0.7;
  std::vector<server::Member> listed;
  for (const auto& other : nodes_) {
    if (other.get() == &node || random.chance(share)) listed.push_back(describe(other->id(), 0));
  }
  if (random.chance(0.2)) listed.clear();
  ++totals_.edited_flags;
  trace_.say("node {} restarts with a list of {} nodes", node.id(), listed.size());
  node.crash();
  node.edit_flags(std::move(listed));
  node.start();
}

// No quorum is left that could change the addresses in the log.
void SimCluster::relocate() {
  ++totals_.relocations;
  trace_.say("all nodes move");
  std::vector<server::Member> all;
  for (auto& node : nodes_) {
    if (node->up()) node->crash();
    node->move_to(static_cast<uint16_t>(kFirstMovedPort + 100 * totals_.relocations + node->id()));
    all.push_back(describe(node->id(), 0));
    all.back().peer_port = node->as_member().peer_port;
  }
  for (auto& node : nodes_) {
    // A node without a cluster keeps the ids in its list, and so still joins or founds one.
    const size_t count = node->identity().has_cluster() ? all.size() : node->flags().listed.size();
    node->edit_flags({all.begin(), all.begin() + static_cast<std::ptrdiff_t>(count)});
  }
}

// The operator's last step after all addresses have changed. A node that has joined since has no
// list, so until then it can't reach a member that is too far behind to dial it.
void SimCluster::store_addresses() {
  SimNode* const asked = leader();
  if (asked == nullptr) return;
  for (server::Member member :
       server::members_of(asked->replica().consensus().membership().membership)) {
    const uint16_t port = nodes_[member.id - 1]->as_member().peer_port;
    if (std::exchange(member.peer_port, port) == port) continue;
    return asked->ask_for({.kind = raft::MemberChange::Kind::kUpdateContext,
                           .id = member.id,
                           .context = server::encode_member_context(member)});
  }
}

// The leader has removed itself, and leaves `node` as the only voter. The node restarts before the
// leader hears its answer, so the leader's lease still depends on the node's promise.
void SimCluster::restart_sole_voter(SimNode& node) {
  const auto voters =
      std::ranges::count(node.members(), server::MemberRole::kVoter, &server::Member::role);
  const uint64_t leads = node.raft_status().leader;
  if (!faults_on_ || voters != 1 || leads == 0 || leads == node.id() ||
      node.membership().self != server::MembershipState::kVoter)
    return;
  cut_.insert({node.id(), leads});
  world_.after(2 * profile_.node.disk.sync_us_max, [this, &node, life = node.life()] {
    if (node.life() != life) return;
    crash(node);
    node.start();
  });
}

// A node that is behind must let in the members of the newest committed membership: one of them
// may be the leader from which it has to learn that membership.
void SimCluster::check_refusal(const server::Hello& hello, const std::string& why) {
  ++totals_.refused_peers;
  trace_.say("node {} refuses: {}", hello.target_id, why);
  const SimNode& refuser = *nodes_[hello.target_id - 1];
  if (hello.claim && hello.claim->committed && hello.claim->index == members_.index &&
      counts(refuser) && refuser.raft_status().commit < members_.index) {
    fail(fmt::format("node {} is behind and refuses a member: {}", refuser.id(), why));
  }
}

// Two followers need no connection now, but they will when the leader fails.
std::string SimCluster::missing_connection() const {
  for (const auto& from : nodes_) {
    for (const auto& to : nodes_) {
      if (from == to || !counts(*from) || !counts(*to) || connected(from->id(), to->id())) continue;
      return fmt::format("member {} can't connect to member {}", from->id(), to->id());
    }
  }
  return "";
}

}  // namespace raftkv::sim
