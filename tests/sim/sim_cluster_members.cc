// The members of the simulated cluster, the transfer of snapshots, and which disks may be damaged.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/command/cluster/member_context.h"
#include "server/replica/group/used_ids.h"
#include "tests/sim/sim_cluster.h"

namespace raftkv::sim {

namespace {

// How long it takes until a sender notices that a transfer was lost.
constexpr uint64_t kTransferTimeoutUs = 500'000;

}  // namespace

// --- snapshots on their way --------------------------------------------------------------------

void SimCluster::carry(SnapshotTransfer transfer) {
  auto shared = std::make_shared<SnapshotTransfer>(std::move(transfer));
  const SimNode& receiver = *nodes_[shared->to - 1];
  carry_part(std::move(shared), world_.random().between(1, 5), receiver.life());
}

// Sends one part of a snapshot over a connection, which may break at each part. It breaks when the
// receiver restarts, or when one direction is cut.
void SimCluster::carry_part(std::shared_ptr<SnapshotTransfer> transfer, uint64_t parts,
                            uint64_t life) {
  Random& random = world_.random();
  uint64_t delay = random.between(20, 2 * profile_.delay_us_max);
  if (faults_on_ || faults_persist_) delay += link_delay_us_[{transfer->from, transfer->to}];
  const bool lost = faults_on_ && random.chance(profile_.lost_files);
  if (faults_on_ && parts == 1 && random.chance(profile_.flipped_files)) {
    ++totals_.flipped_files;
    std::string& bytes = transfer->bytes;
    bytes[random.below(bytes.size())] ^= static_cast<char>(1 << random.below(8));
  }
  world_.after(delay, [this, transfer, parts, life, lost] {
    SimNode& receiver = *nodes_[transfer->to - 1];
    const bool cut = cut_.contains({transfer->from, transfer->to}) ||
                     cut_.contains({transfer->to, transfer->from}) ||
                     !connected(transfer->from, transfer->to);
    if (lost) ++totals_.lost_files;
    if (lost || cut || !receiver.up() || receiver.life() != life) {
      world_.after(kTransferTimeoutUs, [transfer] { transfer->done(0); });
      return;
    }
    if (parts > 1) return carry_part(transfer, parts - 1, life);
    auto ended = std::make_shared<bool>(false);
    const auto end = [transfer, ended](raft::Index index) {
      if (!std::exchange(*ended, true)) transfer->done(index);
    };
    // A receiver that dies meanwhile never answers.
    world_.after(20 * kTransferTimeoutUs, [end] { end(0); });
    receiver.receive_snapshot(*transfer, [this, end](auto index) {
      world_.after(world_.random().between(20, profile_.delay_us_max),
                   [end, index] { end(index); });
    });
  });
}

// --- members -----------------------------------------------------------------------------------

// A committed membership is final, and the one with the highest index is the newest.
void SimCluster::follow_membership() {
  for (auto& node : nodes_) {
    if (!node->up()) continue;
    const server::Consensus& core = node->replica().consensus();
    const raft::MembershipAt& at = core.membership();
    if (at.index <= members_.index || at.index > core.commit_index()) continue;
    ++totals_.changes;
    members_ = at;
    for (const auto& [id, context] : at.membership.contexts) were_added_.insert(id);
  }
  if (members_.membership.joint()) return;
  for (uint64_t id : were_added_) {
    if (members_.membership.contexts.contains(id) || !retired_.insert(id).second) continue;
    SimNode& node = *nodes_[id - 1];
    world_.after(world_.random().below(3'000'000), [&node, incarnation = node.incarnation()] {
      if (node.up() && node.incarnation() == incarnation) node.crash();
    });
  }
}

// Starts another node with the id of a removed one.
void SimCluster::reuse_id() {
  if (retired_.empty() || members_.membership.joint()) return;
  const uint64_t id = *std::next(
      retired_.begin(), static_cast<std::ptrdiff_t>(world_.random().below(retired_.size())));
  // RAFT.MEMBERS ADD refuses such an id. Worlds without connections go on, to test the core.
  if (peers_ && server::UsedIds(members_.membership).contains(id)) return;
  SimNode& node = *nodes_[id - 1];
  ++totals_.reused_ids;
  trace_.say("another node takes the id {}", id);
  if (node.up()) node.crash();
  node.replace();
  were_added_.erase(id);
  lost_.erase(id);
  retired_.erase(id);
}

// Asks the leader for a change.
void SimCluster::change_members() {
  if (world_.random().chance(profile_.reuses)) reuse_id();
  SimNode* const asked = leader();
  if (asked == nullptr) return;
  const raft::Membership& membership = asked->replica().consensus().membership().membership;
  raft::MemberChange change;
  if (!choose_change(membership, asked->id(), change)) return;
  constexpr const char* kWords[] = {"add", "promote", "remove"};
  trace_.say("node {} is asked to {} node {}", asked->id(),
             kWords[static_cast<size_t>(change.kind)], change.id);
  asked->ask_for(change);
}

bool SimCluster::choose_change(const raft::Membership& membership, raft::NodeId leader,
                               raft::MemberChange& change) {
  using Kind = raft::MemberChange::Kind;
  Random& random = world_.random();
  const auto pick = [&random](const std::vector<raft::NodeId>& ids) {
    return ids[random.below(ids.size())];
  };
  change.kind = static_cast<Kind>(random.below(3));
  // A member whose disk is gone is removed first, if enough voters stay.
  const auto gone = std::ranges::find_if(
      lost_, [&](raft::NodeId id) { return membership.contexts.contains(id); });
  if (gone != lost_.end() && membership.voters.size() > profile_.voters_min) {
    change = {.kind = Kind::kRemove, .id = *gone};
    return true;
  }
  switch (change.kind) {
    case Kind::kAddLearner: {
      const auto spare = std::ranges::find_if(nodes_, [&](const auto& node) {
        return !were_added_.contains(node->id()) && !membership.contexts.contains(node->id());
      });
      if (spare == nodes_.end()) return false;
      change.id = (*spare)->id();
      server::Member member = (*spare)->as_member();
      member.promote = random.chance(0.6);
      change.context = server::encode_member_context(member);
      if (!(*spare)->up()) (*spare)->start();
      return true;
    }
    case Kind::kPromote:
      if (membership.learners.empty()) return false;
      change.id = pick(membership.learners);
      return true;
    default:
      change.kind = Kind::kRemove;
      if (!membership.learners.empty() && random.chance(0.4)) {
        change.id = pick(membership.learners);
        return true;
      }
      // The other nodes may be needed to repair a damaged disk.
      if (membership.voters.size() <= profile_.voters_min || !all_sound()) return false;
      change.id = random.chance(0.3) ? leader : pick(membership.voters);
      return true;
  }
}

bool SimCluster::all_sound() const {
  return std::ranges::all_of(nodes_, [this](const auto& node) {
    const bool gone = is_lost(*node) && members_.membership.contexts.contains(node->id());
    return node->sound() && !gone;
  });
}

// Fewer disks may be damaged than are a majority of the smallest set of voters. More are allowed if
// one intact node has all that the others lose.
bool SimCluster::may_damage(const SimNode& next) const {
  const size_t voters =
      profile_.changes > 0 ? std::min(profile_.voters_min, profile_.nodes) : profile_.nodes;
  // A removed node is not needed; but a leader may not know of the removal yet.
  const auto unsound = std::ranges::count_if(nodes_, [this](const auto& node) {
    return !node->sound() || (is_lost(*node) && !retired_.contains(node->id()));
  });
  if (static_cast<size_t>(unsound) < (voters - 1) / 2) return true;
  // Nodes that are added or removed may need the votes of the others.
  if (profile_.changes > 0) return false;
  raft::LogEnd lost = next.log_end();
  for (const auto& node : nodes_) {
    if (!node->sound()) lost = std::max(lost, node->log_end());
  }
  return std::ranges::any_of(nodes_, [&](const auto& node) {
    return node.get() != &next && node->sound() && node->log_end() >= lost;
  });
}

std::string SimCluster::states() const {
  std::string text;
  for (const auto& node : nodes_) {
    if (!node->up()) {
      text += fmt::format(" {}:down", node->id());
      continue;
    }
    const raft::Status status = node->raft_status();
    text += fmt::format(" {}:{}/term {}/log {}-{}/commit {}/applied {}/snapshot {}{}{}", node->id(),
                        raft::role_name(status.role), status.term, status.first, status.last,
                        status.commit, node->applied_index(), status.snapshot_index,
                        status.repairing ? "/repairing" : "", node->loading() ? "/loading" : "");
  }
  text += "; voters";
  for (raft::NodeId id : members_.membership.voters) text += fmt::format(" {}", id);
  return text;
}

}  // namespace raftkv::sim
