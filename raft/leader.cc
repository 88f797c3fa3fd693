#include "raft/leader.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "raft/quorum.h"

namespace raftkv::raft {
namespace {

// True if the next entry for this follower is no longer in the log.
bool needs_compacted_entries(const Progress& peer, const Log& log) {
  return peer.next() < log.first_index();
}

// True if the next entry for this follower has to be read from the disk.
bool reads_disk(const Progress& peer, const Log& log) {
  return peer.next() <= log.last_index() && !log.in_memory(peer.next());
}

}  // namespace

Leader::Leader(Core& core, uint64_t voting_us)
    : core_(core),
      noop_index_(core.log.last_index() + 1),
      reads_(noop_index_),
      first_replies_due_(core.now + std::min(voting_us, core.options.disk_stall_us)),
      lease_us_(core.options.lease_us),
      next_heartbeat_(core.now + core.options.heartbeat_us),
      transfer_(core) {
  append(EntryKind::kNoop, core_.options.noop_payload, core_.log.last_time_us());
  // A removed member may not know of its removal until that is committed, so it still gets the log.
  for (NodeId id : core_.members.members_since(core_.commit())) {
    if (id != core_.self() && !knows(id)) {
      peers_.emplace_back(id, noop_index_, core_.options, core_.now);
    }
  }
  update_peers();
  start_round();
}

const Progress* Leader::find(NodeId id) const {
  const auto found = std::find_if(peers_.begin(), peers_.end(),
                                  [id](const Progress& peer) { return peer.id() == id; });
  return found == peers_.end() ? nullptr : &*found;
}

Progress* Leader::find(NodeId id) {
  return const_cast<Progress*>(std::as_const(*this).find(id));
}

const Progress& Leader::peer(NodeId id) const {
  const Progress* found = find(id);
  RAFTKV_CHECK(found != nullptr, std::to_string(id) + " is not a follower");
  return *found;
}

Progress& Leader::peer(NodeId id) {
  return const_cast<Progress&>(std::as_const(*this).peer(id));
}

// --- time --------------------------------------------------------------------------------------

bool Leader::tick() {
  served_from_disk_.clear();
  if (core_.now >= quorum_deadline_ || core_.disk_stalled()) return false;
  if (!transfer_.tick(peers_)) return false;
  if (core_.now >= next_heartbeat_) {
    next_heartbeat_ = core_.now + core_.options.heartbeat_us;
    send_heartbeats();
  }
  if (core_.now >= late_round_deadline()) send_round_to_other_voters();
  return true;
}

void Leader::record_reply(Progress& peer) {
  peer.heard(core_.now);
  quorum_deadline_ = compute_quorum_deadline();
}

MonotonicUs Leader::compute_quorum_deadline() const {
  if (core_.config().is_sole_voter(core_.self())) return kNever;
  const MonotonicUs heard = majority_reached(core_.config(), [&](NodeId voter) {
    return voter == core_.self() ? core_.now : peer(voter).last_heard();
  });
  return std::max(heard, first_replies_due_) + core_.options.election_timeout_us;
}

MonotonicUs Leader::next_deadline() const {
  // A follower that has used its quota of disk reads gets the next batch after the next tick.
  const bool has_more_to_read = std::ranges::any_of(peers_, [this](const Progress& peer) {
    return used_disk_quota(peer) && !needs_compacted_entries(peer, core_.log) &&
           peer.wants_append(core_.log.last_index());
  });
  if (has_more_to_read) return core_.now;
  return std::min({next_heartbeat_, late_round_deadline(), quorum_deadline_,
                   core_.disk_stall_deadline(), transfer_.deadline()});
}

// --- replication -------------------------------------------------------------------------------

std::expected<Index, ProposeError> Leader::propose(Payload payload, uint64_t time_us,
                                                   EntryKind kind) {
  if (transfer_.blocks_proposals()) return std::unexpected(ProposeError::kTransferring);
  // Entries that a majority has committed still use our memory until our own disk has them.
  const Index settled = std::min(core_.commit(), core_.disk.durable_index());
  if (core_.log.bytes_after(settled) >= core_.options.uncommitted_bytes_max) {
    return std::unexpected(ProposeError::kBusy);
  }
  append(kind, std::move(payload), time_us);
  return core_.log.last_index();
}

void Leader::append(EntryKind kind, Payload payload, uint64_t time_us) {
  Entry entry{.term = core_.term(),
              .index = core_.log.last_index() + 1,
              .time_us = std::max(time_us, core_.log.last_time_us()),
              .kind = kind,
              .payload = std::move(payload)};
  core_.append({&entry, 1});
}

void Leader::send_pending() {
  if (reads_.wants_round() && (!lease_valid() || lease_needs_renewal())) {
    start_round(Recipients::kReadQuorum);
  }
  for (Progress& peer : peers_) send_appends(peer);
}

Index Leader::replicated_from_memory() const {
  Index index = core_.log.last_index();
  for (const Progress& peer : peers_) {
    if (core_.log.in_memory(peer.next())) index = std::min(index, peer.match());
  }
  return index;
}

// A silent follower gets no snapshot, and neither does a removed member.
bool Leader::wants_snapshot(const Progress& peer) const {
  return needs_compacted_entries(peer, core_.log) && peer.mode() != Progress::Mode::kSnapshot &&
         peer.active(core_.now, core_.options) && peer.standing() != Standing::kRemoved;
}

void Leader::take_snapshot_requests(std::vector<SnapshotRequest>& requests) {
  requests = std::exchange(snapshot_requests_, {});
}

void Leader::snapshot_sent(NodeId to, Index index) {
  Progress* peer = find(to);
  if (peer == nullptr) return;
  if (index == 0) {
    peer->snapshot_failed();
  } else {
    // If another node leads by now, the snapshot may reach beyond the end of our log.
    peer->snapshot_installed(std::min(index, core_.log.last_index()));
  }
}

void Leader::send_appends(Progress& peer) {
  if (wants_snapshot(peer)) {
    peer.snapshot_requested();
    snapshot_requests_.push_back({peer.id()});
  }
  while (may_send(peer)) {
    if (reads_disk(peer, core_.log)) served_from_disk_.push_back(peer.id());
    send_append(peer, core_.log.last_index());
  }
}

// Entries for a follower that is far behind are read from the disk: one batch between two ticks, so
// that a turn stays short.
bool Leader::used_disk_quota(const Progress& peer) const {
  return std::ranges::contains(served_from_disk_, peer.id()) && reads_disk(peer, core_.log);
}

bool Leader::may_send(const Progress& peer) const {
  return peer.wants_append(core_.log.last_index()) && !needs_compacted_entries(peer, core_.log) &&
         !used_disk_quota(peer);
}

// Sends one Append with entries from peer.next() to at most `last`; empty if `last` is lower.
void Leader::send_append(Progress& peer, Index last) {
  Append append{.prev_index = peer.next() - 1,
                .prev_term = core_.log.term_at(peer.next() - 1),
                .commit = core_.commit(),
                .entries = {}};
  if (peer.next() <= last) {
    core_.log.read(peer.next(), last, core_.options.append_bytes_max, append.entries);
  }
  size_t bytes = 0;
  for (const Entry& entry : append.entries) bytes += entry.bytes();
  const Index end = append.prev_index + append.entries.size();
  peer.append_sent(end, bytes);
  peer.commit_sent(std::min(append.commit, end));
  core_.send(peer.id(), core_.term(), std::move(append));
}

void Leader::on_append_reply(const Message& message, const AppendReply& reply) {
  Progress* const found = find(message.from);
  if (found == nullptr) return;
  Progress& peer = *found;
  const Index claimed = reply.accepted ? reply.match : reply.rejected_prev;
  if (claimed > core_.log.last_index()) {
    core_.messages_ignored++;
    return;
  }
  record_reply(peer);
  if (!reply.accepted) {
    // Skips our entries above the hint's term: the follower can't have them up to its hint.
    //
    //   index      1 2 3 4 5 6
    //   leader     1 1 3 3 3 5    sent prev = (index 5, term 3)
    //   follower   1 1 2 2        hint = (index 4, term 2), so the next probe has prev_index 2
    peer.rejected(reply.rejected_prev,
                  core_.log.last_with_term_at_most(reply.hint_index, reply.hint_term));
    return;
  }
  const bool advanced = peer.accepted(reply.match);
  if (peer.mode() == Progress::Mode::kSnapshot && !needs_compacted_entries(peer, core_.log)) {
    peer.cancel_snapshot();
  }
  if (!advanced) return;
  advance_commit();
  transfer_.advance(peers_);
  drop_removed_peers();
}

void Leader::advance_commit() {
  const Index reached = majority_reached(core_.config(), [&](NodeId voter) {
    return voter == core_.self() ? core_.disk.durable_index() : peer(voter).match();
  });
  // An entry of an older term is committed only together with one of this term (Raft paper 5.4.2).
  // Even if a majority has it, a leader without it could still be elected and replace it.
  //
  //   index   1 2 3
  //   A       1 2 4    leads in term 4
  //   B       1 2      A and B are a quorum for entry 2
  //   C       1 3      led in term 3
  //
  // If A crashes now, B votes for C, whose last term is higher, and C overwrites entry 2. Once B
  // has entry 3 it refuses C, so entries 2 and 3 commit together.
  if (reached > core_.commit() && core_.log.term_at(reached) == core_.term()) {
    core_.commit_to(reached);
  }
  advance_membership();
}

// Unlike a heartbeat, an empty Append also informs a follower whose acknowledgement is outstanding.
void Leader::announce_commit() {
  for (Progress& peer : peers_) {
    const Index sent = peer.next() - 1;
    if (peer.mode() == Progress::Mode::kReplicate && !needs_compacted_entries(peer, core_.log) &&
        peer.sent_commit() < std::min(core_.commit(), sent) && !may_send(peer))
      send_append(peer, sent);
  }
}

// --- rounds, reads and the lease ---------------------------------------------------------------

void Leader::send_heartbeats() {
  start_round();
  for (Progress& peer : peers_) {
    if (peer.needs_empty_append() && !needs_compacted_entries(peer, core_.log))
      send_append(peer, peer.next() - 1);
    peer.retry_snapshot(core_.log.first_index());
  }
  drop_removed_peers();
}

void Leader::start_round(Recipients recipients) {
  reads_.start_round(core_.now, core_.commit());
  round_started_at_ = core_.now;
  round_is_partial_ = recipients == Recipients::kReadQuorum;
  for (Progress& peer : peers_) {
    // Any follower is told of a new commit, because its subscribers and readers wait for that.
    // An Append that is pending will carry the commit index.
    const bool needs_commit = peer.sent_commit() < commit_for(peer) && !may_send(peer);
    if (!round_is_partial_ || peer.in_read_quorum() || needs_commit) send_heartbeat(peer);
  }
  update_rounds();
}

Index Leader::commit_for(const Progress& peer) const {
  return std::min(core_.commit(), peer.match());
}

void Leader::send_heartbeat(Progress& peer) {
  const uint64_t round = reads_.last_started_round();
  peer.heartbeat_sent(round);
  peer.commit_sent(commit_for(peer));
  core_.send(peer.id(), core_.term(),
             Heartbeat{.commit = commit_for(peer), .round = round, .lease_us = lease_us_});
}

MonotonicUs Leader::late_round_deadline() const {
  const std::optional<MonotonicUs> since = reads_.unanswered_since();
  return round_is_partial_ && since ? *since + core_.options.late_round_us : kNever;
}

// Starts no new round, which would count against the limit of rounds in flight. Between distant
// nodes every round is late.
void Leader::send_round_to_other_voters() {
  round_is_partial_ = false;
  for (Progress& peer : peers_) {
    if (peer.sent_round() < reads_.last_started_round() && peer.standing() == Standing::kVoter)
      send_heartbeat(peer);
  }
}

void Leader::on_heartbeat_reply(const Message& message, const HeartbeatReply& reply) {
  if (reply.round > reads_.last_started_round()) {
    core_.messages_ignored++;
    return;
  }
  Progress* const peer = find(message.from);
  if (peer == nullptr) return;
  record_reply(*peer);
  if (reply.shorter_lease_us != 0) lease_us_ = std::min(lease_us_, reply.shorter_lease_us);
  const bool same_disk = peer->heartbeat_answered(reply.round, reply.last_index);
  // A removed member that reports a shorter log than it had acknowledged is a new node that reuses
  // the id, and may be waiting to be added. Stops replicating to it.
  if (!same_disk && peer->standing() == Standing::kRemoved) forget(message.from);
  update_rounds();
  drop_removed_peers();
}

void Leader::update_rounds() {
  const uint64_t answered = majority_reached(core_.config(), [&](NodeId voter) {
    return voter == core_.self() ? reads_.last_started_round() : peer(voter).answered_round();
  });
  if (answered > reads_.last_answered_round()) {
    reads_.round_answered(answered);
    // The regular heartbeats go to all followers, so the read quorum follows the fastest ones.
    for (Progress& peer : peers_) {
      peer.set_in_read_quorum(peer.answered_round() >= answered &&
                              peer.standing() == Standing::kVoter);
    }
  }
  transfer_.on_round_answered(reads_.last_answered_round(), peers_);
}

// Reads that are not confirmed when leadership ends fail, so the transfer waits for their round.
bool Leader::transfer(NodeId target) {
  if (!reads_.empty()) {
    transfer_.await_round(reads_.last_started_round() + 1);
    start_round();
  }
  return transfer_.start(target, peers_);
}

// The request shows that `from` was still in this term after its reads had arrived, just as a reply
// to a round would. If the two nodes are a quorum, no later leader had been elected by then.
void Leader::add_remote_read(NodeId from, uint64_t number) {
  const auto confirms = [&](NodeId id) { return uint64_t{id == core_.self() || id == from}; };
  const bool confirmed = majority_reached(core_.config(), confirms) != 0;
  if (confirmed && core_.commit() >= noop_index_)
    return core_.send(from, core_.term(), ReadReply{.number = number, .index = core_.commit()});
  reads_.add_remote({from, number}, core_.log.last_index());
}

bool Leader::lease_valid() const {
  if (transfer_.lease_revoked() || core_.commit() < noop_index_) return false;
  const uint64_t length = lease_us_ * (100 - core_.options.clock_drift_percent) / 100;
  return reads_.confirmed_at() != 0 && core_.now < reads_.confirmed_at() + length;
}

// Reads renew the lease at half time, and do not wait for that round. Without reads it runs out.
bool Leader::lease_needs_renewal() const {
  return core_.now >= round_started_at_ + lease_us_ / 2;
}

void Leader::take_grants(std::vector<ReadGrant>& grants) {
  while (auto granted = reads_.take_granted(core_.commit(), lease_valid())) {
    if (granted->own) grants.push_back(*granted->own);
    for (const RemoteRead& read : granted->remote) {
      core_.send(read.from, core_.term(),
                 ReadReply{.number = read.number, .index = granted->index});
    }
  }
}

bool Leader::has_ready() const {
  if (reads_.wants_round() || reads_.has_grants(core_.commit(), lease_valid())) return true;
  return std::any_of(peers_.begin(), peers_.end(),
                     [&](const Progress& peer) { return may_send(peer) || wants_snapshot(peer); });
}

// --- queries -----------------------------------------------------------------------------------

void Leader::append_peer_status(std::vector<PeerStatus>& status) const {
  for (const Progress& peer : peers_) {
    if (peer.standing() == Standing::kRemoved) continue;
    status.push_back({.id = peer.id(),
                      .match = peer.match(),
                      .next = peer.next(),
                      .learner = peer.standing() == Standing::kLearner,
                      .snapshotting = peer.mode() == Progress::Mode::kSnapshot,
                      .active = peer.active(core_.now, core_.options),
                      .silent_us = core_.now - peer.last_heard(),
                      .round = peer.answered_round(),
                      .inflight_messages = peer.inflight_messages(),
                      .rating = core_.rating_of(peer.id())});
  }
}

std::string Leader::check_invariants() const {
  for (const Progress& peer : peers_) {
    if (auto broken = peer.check_invariants(core_.log.last_index()); !broken.empty()) return broken;
  }
  const bool compacted = noop_index_ < core_.log.base_index();
  if (!compacted && !core_.log.matches(noop_index_, core_.term())) {
    return "the leader's log lacks the entry that opened its term";
  }
  if (core_.log.last_term() != core_.term()) return "the leader's log ends in another term";
  if (quorum_deadline_ != compute_quorum_deadline()) return "the deadline of check-quorum is stale";
  if (auto broken = check_membership_invariants(); !broken.empty()) return broken;
  return reads_.check_invariants();
}

}  // namespace raftkv::raft
