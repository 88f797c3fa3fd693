#include "server/session/admin.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "base/parse_number.h"
#include "base/plural.h"
#include "server/command/cluster/member_context.h"
#include "server/command/core/local_text.h"
#include "server/replica/group/used_ids.h"
#include "server/replica/replica.h"

namespace raftkv::server {
namespace {

constexpr std::string_view kInProgress =
    "TRYAGAIN another membership change is in progress, or the leader was just elected; wait until "
    "RAFT.MEMBERS LIST reports the phase as 'stable'";
constexpr std::string_view kTransferring =
    "TRYAGAIN a leadership transfer is in progress; retry when CLUSTER LEADER shows the new leader";
constexpr std::string_view kChangeOutcomeUnknownError =
    "UNKNOWN leadership was lost during the membership change; run RAFT.MEMBERS LIST on the leader "
    "to see whether the change took effect";
constexpr std::string_view kTransferOutcomeUnknownError =
    "UNKNOWN this node has stepped down, but the new leader is not known yet";

// The highest id that an operator may freely choose for a new member. Above it only the lowest free
// id is allowed, so that ids never run out: all ids below those of former members eventually count
// as used (used_ids.h).
constexpr raft::NodeId kOperatorChosenIdMax = 1'000'000'000'000'000'000;

std::unexpected<Error> admin_error(std::string text) {
  return std::unexpected<Error>(std::move(text));
}

Result<uint64_t> parse_id(std::string_view text) {
  uint64_t id = 0;
  if (!parse_number(text, id) || id == 0) {
    return admin_error(fmt::format("ERR invalid node ID '{}'; specify a positive integer", text));
  }
  return id;
}

std::string admin_member_text(const Member& member) {
  return fmt::format("node {} ({}, clients {}, peers {})", member.id, member_role_text(member.role),
                     client_endpoint(member).to_string(), peer_endpoint(member).to_string());
}

std::string not_a_member(uint64_t id) {
  return fmt::format("ERR node {} is not a member; see RAFT.MEMBERS LIST", id);
}

std::string change_error(Replica& replica, const raft::MemberChange& change,
                         raft::ChangeError error) {
  switch (error) {
    case raft::ChangeError::kNotLeader:
      return replica.leadership().redirect(0);
    case raft::ChangeError::kInProgress:
      return std::string(kInProgress);
    case raft::ChangeError::kTransferring:
      return std::string(kTransferring);
    case raft::ChangeError::kNotMember:
      return not_a_member(change.id);
    case raft::ChangeError::kAlreadyMember: {
      const Member* member = replica.members().find(change.id);
      return fmt::format("ERR {} already has that role",
                         member ? admin_member_text(*member) : fmt::format("node {}", change.id));
    }
    case raft::ChangeError::kLastVoter:
      return fmt::format(
          "ERR node {} is the last voter and cannot be removed, because no node would be left to "
          "hold the data; add another node first",
          change.id);
    case raft::ChangeError::kTooMany:
      break;
  }
  return fmt::format("ERR {}", raft::change_error_text(error));
}

std::vector<raft::NodeId> unresponsive_voters(const Replica& replica,
                                              const std::vector<raft::NodeId>& voters) {
  const raft::Status status = replica.consensus().status();
  std::vector<raft::NodeId> silent;
  for (const raft::NodeId id : voters) {
    const auto peer = std::ranges::find(status.peers, id, &raft::PeerStatus::id);
    const bool active = id == status.id || (peer != status.peers.end() && peer->active);
    if (!active) silent.push_back(id);
  }
  return silent;
}

std::string node_list(const std::vector<raft::NodeId>& ids) {
  return fmt::format("{} {}", ids.size() == 1 ? "node" : "nodes", fmt::join(ids, ", "));
}

// Returns the end of an error if no quorum of the future voters is reachable, or else "".
std::string unreachable_majority(const Replica& replica, const std::vector<raft::NodeId>& voters) {
  const std::vector<raft::NodeId> silent = unresponsive_voters(replica, voters);
  if (voters.size() - silent.size() > voters.size() / 2) return "";
  return fmt::format(
      "would cause a loss of quorum: {} of {} must be reachable, but there is no response from {}. "
      "Start the unresponsive nodes first, or use FORCE to proceed anyway",
      voters.size() / 2 + 1, plural(voters.size(), "voter"), node_list(silent));
}

// Returns why writes would stop while the voter `id` moves to another address. Empty if a quorum
// answers without it, or if there is no other voter.
std::string why_quorum_needs_member(const Replica& replica, raft::NodeId id) {
  const std::vector<raft::NodeId>& voters = replica.consensus().membership().membership.voters;
  if (voters.size() == 1 || !std::ranges::binary_search(voters, id)) return "";
  std::vector<raft::NodeId> silent = unresponsive_voters(replica, voters);
  std::erase(silent, id);
  if (voters.size() - silent.size() - 1 > voters.size() / 2) return "";
  return fmt::format(
      "writes would be unavailable until node {} responds at the new address, because {}. If the "
      "node is already running at that address, or if you accept the outage, use FORCE",
      id,
      silent.empty() ? "the other voters do not form a quorum"
                     : "there is no response from " + node_list(silent));
}

// If the leader itself is to be changed, it transfers leadership first, and the next leader makes
// the change. So no command is left with an unknown outcome, and no client is redirected to an
// address where nobody listens yet. Null if `id` is another node, or if no other node can take
// over.
std::unique_ptr<AdminWait> transfer_leadership_first(Replica& replica, raft::NodeId id) {
  if (id != replica.options().raft.id || !replica.leadership().transfer(0)) return nullptr;
  return std::make_unique<AdminWait>(replica, raft::NodeId{0}, true);
}

BegunAdmin change_members(Replica& replica, raft::MemberChange change) {
  const auto index = replica.leadership().change_members(change);
  if (!index) return admin_error(change_error(replica, change, index.error()));
  return std::make_unique<AdminWait>(replica, std::move(change), *index);
}

// Ends the dry run of a change that would leave this many voters.
BegunAdmin check_change(Replica& replica, const raft::MemberChange& change, size_t voters) {
  if (voters == 0) return admin_error(change_error(replica, change, raft::ChangeError::kLastVoter));
  if (!replica.consensus().membership_settled()) return admin_error(std::string(kInProgress));
  return nullptr;
}

BegunAdmin propose_barrier(Replica& replica, const InternalEntry& entry) {
  if (replica.leadership().transferring()) return admin_error(std::string(kTransferring));
  const raft::Index index = replica.executor().propose_barrier(entry);
  if (index == 0) return admin_error("TRYAGAIN the Raft log cannot accept new entries right now");
  return std::make_unique<AdminWait>(replica, AdminWait::Barrier{index});
}

Result<Member> parse_member(Args args) {
  const auto id = parse_id(args[2]);
  if (!id) return admin_error(id.error().text);
  const auto client = parse_address(args[3]);
  if (!client) return admin_error("ERR client address: " + client.error().text);
  const auto peer = parse_address(args[4]);
  if (!peer) return admin_error("ERR peer address: " + peer.error().text);
  return Member{*id, client->host, client->port, peer->host, peer->port};
}

}  // namespace

// ADD id client_host:port peer_host:port [NOPROMOTE | DRYRUN replaced_id]
BegunAdmin begin_add(Replica& replica, Args args) {
  auto member = parse_member(args);
  if (!member) return admin_error(member.error().text);
  const bool dry_run = args.size() == 7 && same_word(args[5], "dryrun");
  const uint64_t replaced_id = dry_run ? RAFTKV_TRY(parse_id(args[6])) : 0;
  if (dry_run) args = args.first(5);
  if (args.size() > 6 || (args.size() == 6 && !same_word(args[5], "nopromote"))) {
    return admin_error(kSyntaxError);
  }
  if (const std::string why = replica.consensus().ports().why_peers_impossible(); !why.empty()) {
    return admin_error("ERR " + why);
  }
  member->role = MemberRole::kLearner;
  member->promote = args.size() == 5;
  member->mark = new_member_mark(replica.consensus().term(), replica.consensus().last_index());
  if (const Member* known = replica.members().find(member->id)) {
    return admin_error(fmt::format("ERR {} is already a member; a new node needs a unique ID",
                                   admin_member_text(*known)));
  }
  const raft::Membership& membership = replica.consensus().membership().membership;
  const UsedIds used(membership);
  const raft::NodeId free_id = used.first_free(membership);
  if (used.contains(member->id)) {
    return admin_error(
        fmt::format("ERR node ID {} cannot be reused; start the new node with an empty data "
                    "directory and a new ID, such as {}",
                    member->id, free_id));
  }
  if (member->id > std::max(kOperatorChosenIdMax, free_id)) {
    return admin_error(
        fmt::format("ERR node ID {} is too high; start the new node with an empty data directory "
                    "and a lower ID, such as {}",
                    member->id, free_id));
  }
  std::vector<Member> others = replica.members().all();
  std::erase_if(others, [&](const Member& other) { return other.id == replaced_id; });
  if (const std::string conflict = obstacle_to_adding(others, *member); !conflict.empty()) {
    return admin_error("ERR " + conflict);
  }
  if (dry_run) return nullptr;
  return change_members(replica, {.kind = raft::MemberChange::Kind::kAddLearner,
                                  .id = member->id,
                                  .context = encode_member_context(*member)});
}

// UPDATE id client_host:port peer_host:port [FORCE]
BegunAdmin begin_update(Replica& replica, Args args) {
  const auto member = parse_member(args);
  if (!member) return admin_error(member.error().text);
  const bool force = args.size() == 6 && same_word(args[5], "force");
  if (args.size() > (force ? 6U : 5U)) return admin_error(kSyntaxError);
  const Member* known = replica.members().find(member->id);
  if (known == nullptr) return admin_error(not_a_member(member->id));
  if (const std::string conflict = address_conflict(replica.members().all(), *member);
      !conflict.empty()) {
    return admin_error("ERR " + conflict);
  }
  Member moved = *known;
  moved.client_host = member->client_host;
  moved.client_port = member->client_port;
  moved.peer_host = member->peer_host;
  moved.peer_port = member->peer_port;
  if (moved == *known) return nullptr;
  if (!force) {
    if (const std::string why = why_quorum_needs_member(replica, moved.id); !why.empty()) {
      return admin_error("ERR " + why);
    }
  }
  if (auto wait = transfer_leadership_first(replica, moved.id)) return wait;
  return change_members(replica, {.kind = raft::MemberChange::Kind::kUpdateContext,
                                  .id = moved.id,
                                  .context = encode_member_context(moved)});
}

// REMOVE id [FORCE] [DRYRUN], PROMOTE id [FORCE]
static BegunAdmin change_voters(Replica& replica, raft::MemberChange::Kind kind, Args args) {
  const auto id = parse_id(args[2]);
  if (!id) return admin_error(id.error().text);
  const bool dry_run =
      kind == raft::MemberChange::Kind::kRemove && same_word(args.back(), "dryrun");
  if (dry_run) args = args.first(args.size() - 1);
  const bool force = args.size() == 4 && same_word(args[3], "force");
  if (args.size() > (force ? 4U : 3U)) return admin_error(kSyntaxError);
  const Member* member = replica.members().find(*id);
  if (member == nullptr) return admin_error(not_a_member(*id));
  const bool promote = kind == raft::MemberChange::Kind::kPromote;
  if (promote && member->role != MemberRole::kLearner) {
    return admin_error(fmt::format("ERR {} is already a voter", admin_member_text(*member)));
  }
  std::vector<raft::NodeId> voters = replica.consensus().membership().membership.voters;
  if (promote) {
    voters.push_back(*id);
    std::ranges::sort(voters);
  } else {
    std::erase(voters, *id);
  }
  if (!force && !voters.empty()) {
    if (const std::string why = unreachable_majority(replica, voters); !why.empty()) {
      return admin_error(
          fmt::format("ERR {} node {} {}", promote ? "promoting" : "removing", *id, why));
    }
  }
  if (promote && !force && !replica.may_become_voter(*id)) {
    return admin_error(
        fmt::format("TRYAGAIN node {} has not recently reported that it supports cluster version "
                    "{}; start it with a release that supports that version",
                    *id, replica.state().cluster_version()));
  }
  if (dry_run) return check_change(replica, {.kind = kind, .id = *id}, voters.size());
  if (!promote) {
    if (auto wait = transfer_leadership_first(replica, *id)) return wait;
  }
  return change_members(replica, {.kind = kind, .id = *id});
}

BegunAdmin begin_remove(Replica& replica, Args args) {
  return change_voters(replica, raft::MemberChange::Kind::kRemove, args);
}
BegunAdmin begin_promote(Replica& replica, Args args) {
  return change_voters(replica, raft::MemberChange::Kind::kPromote, args);
}

// TRANSFER [id]
BegunAdmin begin_transfer(Replica& replica, Args args) {
  if (args.size() > 2) return admin_error(kSyntaxError);
  uint64_t target = 0;
  if (args.size() == 2) {
    const auto id = parse_id(args[1]);
    if (!id) return admin_error(id.error().text);
    target = *id;
    if (target == replica.options().raft.id) return nullptr;
    const Member* member = replica.members().find(target);
    if (member == nullptr) return admin_error(not_a_member(target));
    if (member->role != MemberRole::kVoter) {
      return admin_error(fmt::format("ERR {} cannot become the leader because it is not a voter",
                                     admin_member_text(*member)));
    }
  }
  if (replica.leadership().transferring() && !replica.leadership().transfer(target))
    return admin_error(std::string(kTransferring));
  if (!replica.leadership().transfer(target)) {
    return admin_error(target == 0
                           ? "ERR no other voter is reachable"
                           : fmt::format("ERR node {} is not responding; start it first", target));
  }
  return std::make_unique<AdminWait>(replica, target);
}

BegunAdmin begin_clock_reset(Replica& replica, Args args) {
  if (args.size() > 2 || (args.size() == 2 && !same_word(args[1], "CONFIRM")))
    return admin_error("ERR syntax error; RAFT.RESETCLOCK accepts only the CONFIRM option");
  const std::optional<ClockReset> reset = replica.clock_sync().reset();
  if (!reset) {
    return admin_error(
        "ERR the leader's wall clock is out of sync with the clocks of a quorum of voters; "
        "synchronize the clocks (check with 'timedatectl'), wait a second, and try again");
  }
  if (args.size() == 1) {
    const double ahead_s = static_cast<double>(replica.clock_sync().skew_us()) / 1e6;
    return admin_error(
        fmt::format("ERR this would set the cluster's time {} by {:.1f} s, preserving remaining "
                    "TTLs. No changes were made; run RAFT.RESETCLOCK CONFIRM to proceed",
                    ahead_s > 0 ? "back" : "forward", std::abs(ahead_s)));
  }
  if (replica.state().shard().imports_slots()) {
    return admin_error(
        "TRYAGAIN slots are moving to this shard, and a reset would change the TTLs of their keys; "
        "finish or abort the move first");
  }
  return propose_barrier(replica, *reset);
}

// RAFT.UPGRADE FINISH. Later writes wait until its entry is applied, so each write runs under the
// same cluster version on the leader and in a replay.
BegunAdmin begin_upgrade(Replica& replica, Args args) {
  const bool dry_run = args.size() == 3 && same_word(args[2], "dryrun");
  if (args.size() > 2 && !dry_run) return admin_error(kSyntaxError);
  if (!replica.executor().is_ready_leader())
    return admin_error("TRYAGAIN the leader was just elected and is not ready yet");
  const auto version = replica.versions().common();
  if (!version) return admin_error(version.error().text);
  if (std::string error = replica.gossip().upgrade_obstacle(*version, dry_run); !error.empty())
    return admin_error(std::move(error));
  if (dry_run || *version <= replica.state().cluster_version()) return nullptr;
  return propose_barrier(replica, Upgrade{.version = *version});
}

AdminWait::AdminWait(const Replica& replica, Barrier barrier)
    : index_(barrier.index), term_(replica.consensus().leading_term()) {}

AdminWait::AdminWait(const Replica& replica, raft::MemberChange change, raft::Index index)
    : change_(std::move(change)), index_(index), term_(replica.consensus().leading_term()) {}

AdminWait::AdminWait(const Replica& replica, raft::NodeId target, bool then_redirect)
    : target_(target), then_redirect_(then_redirect), term_(replica.consensus().leading_term()) {}

bool AdminWait::over(Replica& replica) {
  if (over_) return true;
  auto result = change_       ? change_outcome(replica)
                : index_ != 0 ? barrier_outcome(replica)
                              : transfer_outcome(replica);
  if (!result) return false;
  over_ = true;
  outcome_ = std::move(*result);
  return true;
}

bool AdminWait::outcome_timed_out(const Replica& replica) {
  const uint64_t now = replica.monotonic_us();
  if (outcome_deadline_us_ == 0)
    outcome_deadline_us_ = now + replica.options().raft.timeout_with_syncs_us(2);
  return now >= outcome_deadline_us_;
}

// The change is complete when it is committed, whichever node leads by then. For example, a leader
// that removes itself does not lead any more when its removal is committed.
std::optional<std::string> AdminWait::change_outcome(Replica& replica) {
  using Kind = raft::MemberChange::Kind;
  const Consensus& consensus = replica.consensus();
  const raft::MembershipAt& at = consensus.membership();
  const raft::Membership& now = at.membership;
  if (at.index >= index_ && at.index <= consensus.commit_index() && !now.joint()) {
    const auto context = now.contexts.find(change_->id);
    const bool member = context != now.contexts.end();
    switch (change_->kind) {
      case Kind::kAddLearner:
        if (member) return "";
        break;
      case Kind::kRemove:
        if (!member) return "";
        break;
      case Kind::kPromote:
        if (std::ranges::binary_search(now.voters, change_->id)) return "";
        break;
      case Kind::kUpdateContext:
        if (member && context->second == change_->context) return "";
        break;
    }
  }
  if (consensus.is_leader() && consensus.term() == term_) return std::nullopt;
  // Redirects the client if a later leader has overwritten the change's entry, but only once that
  // index is committed. Until then a third leader may still commit the original entry.
  if (at.index < index_ && consensus.commit_index() >= index_)
    return replica.leadership().redirect(0);
  if (!outcome_timed_out(replica)) return std::nullopt;
  return std::string(kChangeOutcomeUnknownError);
}

std::optional<std::string> AdminWait::barrier_outcome(const Replica& replica) const {
  if (replica.consensus().leading_term() != term_)
    return "UNKNOWN leadership was lost before the change was committed; it is safe to retry the "
           "command";
  if (replica.state().applied_index() < index_) return std::nullopt;
  return "";
}

std::optional<std::string> AdminWait::transfer_outcome(Replica& replica) {
  const Consensus& consensus = replica.consensus();
  if (consensus.is_leader() && consensus.term() == term_) {
    if (replica.leadership().transferring()) return std::nullopt;
    if (replica.executor().scripts().running() != nullptr) {
      return "ERR could not transfer leadership because a script is running; wait for it to "
             "finish, or stop it with SCRIPT KILL";
    }
    return "ERR could not transfer leadership: the target node is lagging or cannot become the "
           "leader yet; this node remains the leader";
  }
  const raft::NodeId leader = consensus.leader();
  if (leader == 0) {
    if (!outcome_timed_out(replica)) return std::nullopt;
    return std::string(kTransferOutcomeUnknownError);
  }
  if (then_redirect_) return replica.leadership().redirect(0);
  if (target_ == 0 || leader == target_) return "";
  return fmt::format("ERR node {} became the leader instead of node {}", leader, target_);
}

// --- RAFT.SHARD OFFER, VERIFY, PAUSE ------------------------------------------------------------

namespace {

// Waits until the writes in flight are committed, and so have their offsets in the replication
// feed.
class HandoffPause final : public PendingOperation {
 public:
  explicit HandoffPause(uint64_t until_us) : until_us_(until_us) {}

  bool over(Replica& replica) override {
    if (!reply_.empty() || !error_.empty()) return true;
    const std::optional<uint64_t> offset = replica.feed().last_write_offset();
    if (offset && replica.executor().idle()) {
      reply_ = fmt::format(":{}\r\n", *offset);
    } else if (!replica.feed().runs()) {
      error_ = "TRYAGAIN the replication stream has ended";
    } else if (replica.monotonic_us() >= until_us_) {
      error_ = "TRYAGAIN in-flight writes were not committed before the pause ended";
    }
    return !reply_.empty() || !error_.empty();
  }
  const std::string& outcome() const override { return error_; }
  std::string_view reply() const override { return reply_; }
  uint64_t deadline_us() const override { return until_us_; }

 private:
  const uint64_t until_us_;
  std::string reply_;
  std::string error_;
};

}  // namespace

BegunAdmin begin_offer(Replica& replica, Args args) {
  if (!replica.executor().is_ready_leader() || !replica.executor().idle())
    return admin_error("TRYAGAIN the leader was just elected or is busy");
  const ShardCall call = parse_offer(args);
  if (const std::string lack = replica.consensus().ports().why_peers_impossible(); !lack.empty())
    return admin_error("ERR this node cannot connect to other shards: " + lack);
  std::string error = call.is_probe ? replica.grants().probe(call.shard, call.topology)
                                    : replica.grants().offer(call.shard, call.topology);
  return error.empty() ? BegunAdmin(nullptr) : admin_error(std::move(error));
}

BegunAdmin verify_grants(Replica& replica, Args args) {
  if (!replica.executor().is_ready_leader() || !replica.executor().idle())
    return admin_error("TRYAGAIN the leader was just elected or is busy");
  std::string error = replica.grants().obstacle(parse_offer(args).topology);
  return error.empty() ? BegunAdmin(nullptr) : admin_error(std::move(error));
}

BegunAdmin begin_handoff_pause(Replica& replica, Args args) {
  // Two shards that import from each other would each wait for the other's pause to end.
  if (replica.state().import().active())
    return std::unexpected("ERR a shard cannot hand off slots while an import is in progress");
  if (!replica.feed().runs()) return std::unexpected("TRYAGAIN the replication stream has ended");
  const uint64_t until_us = replica.monotonic_us() + handoff_pause_us(args);
  replica.pause().hold_for_handoff(until_us);
  return std::make_unique<HandoffPause>(until_us);
}

}  // namespace raftkv::server
