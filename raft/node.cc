#include "raft/node.h"

#include <algorithm>
#include <optional>

#include "base/check.h"
#include "raft/core.h"
#include "raft/election.h"
#include "raft/follower.h"
#include "raft/invariants.h"
#include "raft/leader.h"
#include "raft/remote_reads.h"

namespace raftkv::raft {

const char* role_name(Role role) {
  switch (role) {
    case Role::kFollower:
      return "follower";
    case Role::kPreCandidate:
      return "pre-candidate";
    case Role::kCandidate:
      return "candidate";
    case Role::kLeader:
      return "leader";
  }
  return "unknown";
}

const char* change_error_text(ChangeError error) {
  switch (error) {
    case ChangeError::kNotLeader:
      return "this node is not the leader";
    case ChangeError::kInProgress:
      return "another membership change is in progress; try again later";
    case ChangeError::kTransferring:
      return "a leadership transfer is in progress; retry on the new leader";
    case ChangeError::kNotMember:
      return "the node is not a member, or cannot be promoted because it is not a learner";
    case ChangeError::kAlreadyMember:
      return "that node is already a member";
    case ChangeError::kLastVoter:
      return "the cluster would be left without a voter";
    case ChangeError::kTooMany:
      return "the cluster would have too many members";
  }
  return "unknown";
}

// Passes each input to the part that handles it. Rules about terms that hold for all messages are
// here; everything else is in the parts.
class Node::Impl {
 public:
  Impl(Options options, const RecoveredState& recovered, const LogReader& reader, MonotonicUs now)
      : core(std::move(options), recovered, reader, now), election(core), remote_reads(core) {}

  void tick(MonotonicUs now);
  void step(Message message);
  void receiving_from(NodeId peer);
  bool restore(const SnapshotMeta& meta);
  uint64_t read();
  uint64_t read_from_leader();
  Ready take_ready(bool with_apply);
  bool has_ready(bool with_apply) const;

  // To be called after each input: a part may have changed the role, and this starts or ends the
  // leadership accordingly.
  void update_role();

  Core core;
  Election election;
  std::optional<Leader> leadership;
  RemoteReads remote_reads;
  uint64_t last_read = 0;

 private:
  MonotonicUs keepalive_sent_at_ = 0;  // when receiving_from() last replied to the leader

  bool should_ignore(const Message& message) const;
  bool is_reply_from_non_member(const Message& message) const;
  void reject_stale_term(const Message& message);
  void follow_sender(const Message& message);

  // The handlers that step() dispatches to, one for each kind of message.
  void on(const Message& message, VoteRequest& request);
  void on(const Message& message, VoteReply& reply);
  void on(const Message& message, Append& append);
  void on(const Message& message, AppendReply& reply);
  void on(const Message& message, Heartbeat& heartbeat);
  void on(const Message& message, HeartbeatReply& reply);
  void on(const Message& message, TimeoutNow& order);
  void on(const Message& message, ReadRequest& request);
  void on(const Message& message, ReadReply& reply);
  // Side messages are for the host and should not get here.
  void on(const Message& /*message*/, SideMessage& /*side*/) { core.messages_ignored++; }
};

void Node::Impl::update_role() {
  if (core.role != Role::kLeader) leadership.reset();
  if (election.won()) {
    core.role = Role::kLeader;
    core.leader = core.self();
    core.leader_changes++;
    leadership.emplace(core, election.voting_us());
  }
  remote_reads.drop_if_leader_changed();
}

void Node::Impl::tick(MonotonicUs now) {
  RAFTKV_CHECK(now >= core.now,
               "time went back from " + std::to_string(core.now) + " to " + std::to_string(now));
  core.now = now;
  if (leadership && !leadership->tick()) election.become_follower(core.term(), 0);
  election.tick();
  update_role();
}

// --- messages ----------------------------------------------------------------------------------

bool is_reply(const Message& message) {
  return std::holds_alternative<VoteReply>(message.body) ||
         std::holds_alternative<AppendReply>(message.body) ||
         std::holds_alternative<HeartbeatReply>(message.body) ||
         std::holds_alternative<ReadReply>(message.body);
}

// A leader or a candidate may belong to a membership that this node does not know yet, so only its
// term and its log count (thesis 4.1). A reply or TimeoutNow counts only if this node would ask or
// obey the sender. Otherwise a removed server with a higher term could depose the leader.
bool Node::Impl::is_reply_from_non_member(const Message& message) const {
  const bool is_request = std::holds_alternative<VoteRequest>(message.body) ||
                          std::holds_alternative<Append>(message.body) ||
                          std::holds_alternative<Heartbeat>(message.body);
  if (is_request || core.config().is_member(message.from)) return false;
  if (message.term != core.term()) return true;
  const bool leaves = leadership && leadership->knows(message.from);
  return !leaves && message.from != core.leader;
}

bool Node::Impl::should_ignore(const Message& message) const {
  if (core.rolled_back) return true;
  if (message.to != core.self() || message.from == core.self() || message.from == 0) return true;
  if (is_reply_from_non_member(message)) return true;
  // No node leads or campaigns in term 0.
  if (message.term == 0 && !is_reply(message)) return true;
  const auto* append = std::get_if<Append>(&message.body);
  return append != nullptr && !is_well_formed(*append, message.term);
}

void Node::Impl::step(Message message) {
  if (should_ignore(message)) {
    core.messages_ignored++;
    return;
  }
  std::visit([&](auto& body) { on(message, body); }, message.body);
  update_role();
}

void Node::Impl::on(const Message& message, VoteRequest& request) {
  election.on_vote_request(message, request);
}

void Node::Impl::on(const Message& message, VoteReply& reply) {
  // A granted pre-vote has the term that was asked for, which no node has reached yet.
  const bool names_own_term = !(reply.pre && reply.granted);
  if (names_own_term && message.term > core.term()) election.become_follower(message.term, 0);
  if (leadership && message.term == core.term() && reply.pre && !reply.granted) {
    leadership->on_transfer_declined(message.from);
  }
  election.on_vote_reply(message, reply);
}

void Node::Impl::follow_sender(const Message& message) {
  if (message.term == core.term()) {
    const bool another_leads = core.leader != 0 && core.leader != message.from;
    RAFTKV_CHECK(!another_leads, "term " + std::to_string(core.term()) + " has two leaders, " +
                                     std::to_string(core.leader) + " and " +
                                     std::to_string(message.from));
  }
  if (core.leader != message.from || message.term > core.term()) {
    election.become_follower(message.term, message.from);
  }
  election.heard_from_leader();
}

// Answers an Append or Heartbeat of an old term with our term, so that the deposed leader steps
// down. Perhaps no other node would tell it.
void Node::Impl::reject_stale_term(const Message& message) {
  if (const auto* append = std::get_if<Append>(&message.body)) {
    core.reply(message.from, AppendReply{.rejected_prev = append->prev_index});
  } else if (const auto* heartbeat = std::get_if<Heartbeat>(&message.body)) {
    core.reply(message.from,
               HeartbeatReply{.round = heartbeat->round, .last_index = core.log.last_index()});
  }
}

void Node::Impl::on(const Message& message, Append& append) {
  if (message.term < core.term()) return reject_stale_term(message);
  follow_sender(message);
  on_append(core, message, append);
}

void Node::Impl::on(const Message& message, Heartbeat& heartbeat) {
  // Tells the old leader to keep waiting for its successor. Round 0 confirms no read.
  if (election.is_taking_over_from(message.term)) {
    return core.send(message.from, message.term,
                     HeartbeatReply{.round = 0, .last_index = core.log.last_index()});
  }
  if (message.term < core.term()) return reject_stale_term(message);
  follow_sender(message);
  election.promise(heartbeat.lease_us);
  on_heartbeat(core, message, heartbeat);
}

void Node::Impl::on(const Message& message, AppendReply& reply) {
  if (message.term > core.term()) return election.become_follower(message.term, 0);
  if (message.term == core.term() && leadership) leadership->on_append_reply(message, reply);
}

void Node::Impl::on(const Message& message, HeartbeatReply& reply) {
  if (message.term > core.term()) return election.become_follower(message.term, 0);
  if (message.term == core.term() && leadership) leadership->on_heartbeat_reply(message, reply);
}

void Node::Impl::on(const Message& message, TimeoutNow& /*order*/) {
  if (message.term > core.term()) return election.become_follower(message.term, 0);
  election.on_timeout_now(message);
}

void Node::Impl::on(const Message& message, ReadRequest& request) {
  if (message.term > core.term()) return election.become_follower(message.term, 0);
  if (message.term == core.term() && leadership) {
    leadership->add_remote_read(message.from, request.number);
  } else {
    core.reply(message.from, ReadReply{.number = request.number, .refused = true});
  }
}

void Node::Impl::on(const Message& message, ReadReply& reply) {
  if (message.term > core.term()) return election.become_follower(message.term, 0);
  remote_reads.on_reply(message, reply);
}

// Counts a partly received message of the leader as a heartbeat, and replies at most once a
// heartbeat interval. The reply has round 0, so it confirms no read and extends no lease.
void Node::Impl::receiving_from(NodeId peer) {
  if (core.role != Role::kFollower || peer == 0 || core.leader != peer) return;
  election.heard_from_leader();
  if (core.now < keepalive_sent_at_ + core.options.heartbeat_us) return;
  keepalive_sent_at_ = core.now;
  core.reply(peer, HeartbeatReply{.round = 0, .last_index = core.log.last_index()});
}

// --- outputs -----------------------------------------------------------------------------------

uint64_t Node::Impl::read() {
  if (!leadership) return 0;
  leadership->add_read(++last_read);
  return last_read;
}

uint64_t Node::Impl::read_from_leader() {
  if (core.role != Role::kFollower) return read();
  if (core.leader == 0) return 0;
  remote_reads.add(++last_read);
  return last_read;
}

bool Node::Impl::restore(const SnapshotMeta& meta) {
  if (!core.wants_snapshot(meta)) return false;
  if (meta.term > core.term()) election.become_follower(meta.term, 0);
  // A snapshot holds only committed entries. If this node's log contradicts them, it can't be the
  // leader. A candidate starts again, because the snapshot may change who votes.
  const bool stays_leader = leadership && core.log.matches(meta.index, meta.term);
  if (core.role != Role::kFollower && !stays_leader) election.become_follower(core.term(), 0);
  core.restore(meta);
  if (core.role == Role::kFollower && core.leader != 0) {
    core.send_after_sync(core.leader, core.term(),
                         AppendReply{.accepted = true, .match = meta.index});
  }
  if (stays_leader) leadership->advance_commit();
  update_role();
  return true;
}

Ready Node::Impl::take_ready(bool with_apply) {
  Ready ready;
  if (leadership) {
    leadership->send_pending();
    leadership->take_grants(ready.reads);
    leadership->take_snapshot_requests(ready.snapshots);
  }
  if (remote_reads.wants_request()) remote_reads.send_request();
  remote_reads.take_grants(ready.reads);
  if (core.needs_persist()) ready.persist = core.take_persist();
  ready.send_now = std::exchange(core.outgoing, {});
  if (with_apply && core.has_apply()) ready.apply = core.take_apply();
  core.trim_log(leadership ? leadership->replicated_from_memory() : core.log.last_index());
  return ready;
}

bool Node::Impl::has_ready(bool with_apply) const {
  return !core.outgoing.empty() || core.needs_persist() || (with_apply && core.has_apply()) ||
         remote_reads.wants_request() || remote_reads.has_grants() ||
         (leadership && leadership->has_ready());
}

// --- Node --------------------------------------------------------------------------------------

Node::Node(Options options, const RecoveredState& recovered, const LogReader& reader,
           MonotonicUs now)
    : impl_(std::make_unique<Impl>(std::move(options), recovered, reader, now)) {}
Node::~Node() = default;

void Node::tick(MonotonicUs now) {
  impl_->tick(now);
}

MonotonicUs Node::next_deadline() const {
  return impl_->leadership ? impl_->leadership->next_deadline() : impl_->election.deadline();
}

void Node::step(Message message) {
  impl_->step(std::move(message));
}

void Node::receiving_from(NodeId peer) {
  impl_->receiving_from(peer);
}

void Node::peer_down(NodeId peer) {
  impl_->election.on_peer_down(peer);
}

std::expected<Index, ProposeError> Node::propose(Payload payload, uint64_t time_us,
                                                 EntryKind kind) {
  RAFTKV_CHECK(kind == EntryKind::kCommands || kind == EntryKind::kInternal,
               "the host proposed an entry of a kind that is reserved for Raft");
  if (!impl_->leadership) return std::unexpected(ProposeError::kNotLeader);
  return impl_->leadership->propose(std::move(payload), time_us, kind);
}

uint64_t Node::read() {
  return impl_->read();
}

uint64_t Node::read_from_leader() {
  return impl_->read_from_leader();
}

std::expected<Index, ChangeError> Node::change_members(const std::vector<MemberChange>& changes) {
  if (!impl_->leadership) return std::unexpected(ChangeError::kNotLeader);
  return impl_->leadership->change_members(changes);
}

void Node::compact(Index index, Index first_index) {
  impl_->core.compact(index, first_index);
}
SnapshotMeta Node::snapshot_meta(Index index) const {
  return impl_->core.snapshot_meta(index);
}
bool Node::wants_snapshot(const SnapshotMeta& meta) const {
  return impl_->core.wants_snapshot(meta);
}
bool Node::restore(const SnapshotMeta& meta) {
  return impl_->restore(meta);
}
void Node::snapshot_sent(NodeId to, Index index) {
  if (impl_->leadership) impl_->leadership->snapshot_sent(to, index);
}

void Node::persisted(const PersistToken& token) {
  const bool was_syncing = impl_->core.vote_is_syncing();
  impl_->core.persisted(token);
  if (was_syncing && !impl_->core.vote_is_syncing()) impl_->election.on_vote_durable();
  if (impl_->leadership) impl_->leadership->advance_commit();
  impl_->update_role();
}

void Node::probe_disk() {
  impl_->core.probe_disk();
}

void Node::announce_commit() {
  if (impl_->leadership) impl_->leadership->announce_commit();
}

bool Node::transfer(NodeId target) {
  return impl_->leadership && impl_->leadership->transfer(target);
}

void Node::set_fitness(Fitness fitness) {
  if (std::exchange(impl_->core.host_fitness, fitness) == fitness) return;
  impl_->election.on_fitness_changed();
  impl_->update_role();
}

void Node::set_ratings(std::map<NodeId, Fitness> ratings) {
  impl_->core.ratings = std::move(ratings);
}

Ready Node::take_ready(bool with_apply) {
  return impl_->take_ready(with_apply);
}
bool Node::has_ready(bool with_apply) const {
  return impl_->has_ready(with_apply);
}

Role Node::role() const {
  return impl_->core.role;
}
Term Node::term() const {
  return impl_->core.term();
}
NodeId Node::leader() const {
  return impl_->core.leader;
}
Index Node::commit_index() const {
  return impl_->core.commit();
}
Index Node::last_index() const {
  return impl_->core.log.last_index();
}
Index Node::durable_index() const {
  return impl_->core.disk.durable_index();
}
uint64_t Node::last_time_us() const {
  return impl_->core.log.last_time_us();
}
std::optional<Term> Node::term_at(Index index) const {
  if (index < first_index() || index > last_index()) return std::nullopt;
  return impl_->core.log.term_at(index);
}
Index Node::first_index() const {
  return impl_->core.log.first_index();
}
Index Node::snapshot_index() const {
  return impl_->core.snapshot().index;
}
const MembershipAt& Node::membership() const {
  return impl_->core.members.current();
}
bool Node::membership_settled() const {
  const MembershipAt& newest = impl_->core.members.current();
  return impl_->core.config().known() && !newest.membership.joint() &&
         newest.index <= impl_->core.commit();
}
bool Node::lease_valid() const {
  return impl_->leadership && impl_->leadership->lease_valid();
}

Status Node::status() const {
  Status status;
  copy_status(status);
  return status;
}

void Node::copy_status(Status& status) const {
  const Core& core = impl_->core;
  status = {.id = core.self(),
            .role = core.role,
            .term = core.term(),
            .leader = core.leader,
            .vote = core.hard.vote,
            .commit = core.commit(),
            .applied = core.applied,
            .durable = core.disk.durable_index(),
            .last = core.log.last_index(),
            .last_term = core.log.last_term(),
            .first = core.log.first_index(),
            .snapshot_index = core.snapshot().index,
            .repairing = core.repairing(),
            .rolled_back = core.rolled_back,
            .fitness = core.fitness(),
            .synced_reply_timeout_us = core.synced_reply_timeout_us(),
            .disk_wait_us = core.now - core.disk.busy_since().value_or(core.now),
            .awaits_successor = core.leader == 0 && core.now < core.successor_due,
            .elections_started = core.elections_started,
            .leader_changes = core.leader_changes,
            .messages_ignored = core.messages_ignored,
            .peers = std::move(status.peers)};
  status.peers.clear();
  if (!impl_->leadership) return;
  status.transfer_target = impl_->leadership->transfer_target();
  impl_->leadership->append_peer_status(status.peers);
}

std::string Node::check_invariants() const {
  return check_node_invariants(impl_->core, impl_->leadership ? &*impl_->leadership : nullptr);
}

}  // namespace raftkv::raft
