#include "raft/core.h"

#include <algorithm>

#include "base/check.h"
#include "raft/codec.h"

namespace raftkv::raft {

Core::Core(Options options_in, const RecoveredState& recovered, const LogReader& reader,
           MonotonicUs now_in)
    : options(std::move(options_in)),
      log(recovered, reader),
      members(MembershipHistory::recovered(recovered, options.bootstrap)),
      disk(recovered.hard_state, recovered.last_index),
      hard(recovered.hard_state),
      applied(recovered.snapshot.index),
      now(now_in),
      snapshot_(recovered.snapshot),
      lost_log_end_{recovered.lost_term, recovered.repair_until} {
  RAFTKV_CHECK(options.id != 0, "the node ID is 0");
  RAFTKV_CHECK(options.heartbeat_us > 0 && options.heartbeat_us < options.election_timeout_us,
               "the heartbeat interval is 0, or not below the election timeout");
  RAFTKV_CHECK(options.clock_drift_percent < 100,
               "the clock drift is 100% or more, which leaves no lease");
  RAFTKV_CHECK(options.lease_us <= options.election_timeout_us,
               "the lease is longer than the election timeout");
  RAFTKV_CHECK(options.inflight_messages_max > 0 && options.inflight_bytes_max > 0 &&
                   options.append_bytes_max > 0 && options.apply_bytes_max > 0,
               "a replication or apply limit is 0");
  RAFTKV_CHECK(log.last_term() <= hard.term, "the log has term " + std::to_string(log.last_term()) +
                                                 ", the hard state only " +
                                                 std::to_string(hard.term));
  RAFTKV_CHECK(log.base_index() <= snapshot_.index && snapshot_.index <= log.last_index(),
               "the newest snapshot is at " + std::to_string(snapshot_.index) +
                   ", the log goes from " + std::to_string(log.first_index()) + " to " +
                   std::to_string(log.last_index()));
  RAFTKV_CHECK(log.term_at(snapshot_.index) == snapshot_.term,
               "the snapshot at " + std::to_string(snapshot_.index) + " has term " +
                   std::to_string(snapshot_.term) + ", the log has " +
                   std::to_string(log.term_at(snapshot_.index)));
  // A snapshot holds only committed entries.
  hard.commit = std::max(std::min(hard.commit, log.last_index()), snapshot_.index);
  end_repair_when_done();
}

// Ends the repair of a log that lost entries to disk damage, once the leader has refilled it: a
// durable log that is as recent as the lost one has all of its committed entries.
void Core::end_repair_when_done() {
  const Index durable = disk.durable_index();
  // While a snapshot that replaces the log is still being written, the durable log ends before the
  // new log begins.
  if (!repairing() || durable < log.base_index()) return;
  if (LogEnd{log.term_at(durable), durable} >= lost_log_end_) lost_log_end_ = {};
}

void Core::send(NodeId to, Term term, Body body) {
  outgoing.push_back({.from = self(), .to = to, .term = term, .body = std::move(body)});
}

void Core::send_after_sync(NodeId to, Term term, Body body) {
  if (needs_persist()) {
    // Several appends in one turn get one reply, because the last `match` covers the others.
    if (const auto* answer = std::get_if<AppendReply>(&body);
        answer != nullptr && answer->accepted && !after_next_write_.empty() &&
        after_next_write_.back().to == to && after_next_write_.back().term == term) {
      auto* before = std::get_if<AppendReply>(&after_next_write_.back().body);
      if (before != nullptr && before->accepted) {
        before->match = std::max(before->match, answer->match);
        return;
      }
    }
    after_next_write_.push_back({.from = self(), .to = to, .term = term, .body = std::move(body)});
  } else if (!disk.idle()) {
    awaiting_sync_.emplace_back(
        disk.submitted_sequence(),
        Message{.from = self(), .to = to, .term = term, .body = std::move(body)});
  } else {
    send(to, term, std::move(body));
  }
}

void Core::reply(NodeId to, Body body) {
  if (term_is_durable()) {
    send(to, term(), std::move(body));
  } else {
    send_after_sync(to, term(), std::move(body));
  }
}

void Core::append(std::span<Entry> entries) {
  if (entries.empty()) return;
  const Index first = entries.front().index;
  if (first <= log.last_index()) {
    RAFTKV_CHECK(first > commit(), "node " + std::to_string(self()) +
                                       " was told to replace entry " + std::to_string(first) +
                                       ", but " + std::to_string(commit()) + " is committed");
    disk.truncated_from(first);
    members.truncate_from(first);
  }
  for (const Entry& entry : entries) {
    if (entry.kind != EntryKind::kMembership) continue;
    auto membership = decode_membership(entry.payload ? std::string_view(*entry.payload) : "");
    RAFTKV_CHECK(membership.has_value(), "the membership at " + std::to_string(entry.index) +
                                             " can't be read: " + membership.error().text);
    members.append(entry.index, std::move(*membership));
  }
  log.append(entries);
}

void Core::commit_to(Index index) {
  RAFTKV_CHECK(index <= log.last_index(), "committing " + std::to_string(index) +
                                              ", but the log ends at " +
                                              std::to_string(log.last_index()));
  hard.commit = std::max(hard.commit, index);
}

std::vector<Entry> Core::take_apply() {
  std::vector<Entry> entries;
  log.read(applied + 1, commit(), options.apply_bytes_max, entries);
  applied = entries.back().index;
  return entries;
}

void Core::trim_log(Index replicated) {
  log.trim(disk.durable_index(), options.cache_bytes_max);
  // Entries that nobody waits for are of use only after a failover, for a follower that lags.
  constexpr size_t kCachePerSpareByte = 16;
  log.trim(std::min({disk.durable_index(), applied, replicated}),
           options.cache_bytes_max / kCachePerSpareByte);
}

// --- snapshots ---------------------------------------------------------------------------------

SnapshotMeta Core::snapshot_meta(Index index) const {
  RAFTKV_CHECK(index >= snapshot_.index && index <= applied,
               "a snapshot at " + std::to_string(index) + ", but the newest one is at " +
                   std::to_string(snapshot_.index) + " and what is applied ends at " +
                   std::to_string(applied));
  if (index == snapshot_.index) return snapshot_;
  std::vector<Entry> entry;
  log.read(index, index, SIZE_MAX, entry);
  return {.index = index,
          .term = entry.front().term,
          .time_us = entry.front().time_us,
          .membership = members.at(index).membership};
}

void Core::compact(Index index, Index first_index) {
  RAFTKV_CHECK(first_index <= index + 1, "compacting before " + std::to_string(first_index) +
                                             " for a snapshot at " + std::to_string(index));
  SnapshotMeta meta = snapshot_meta(index);
  // Entries that are not durable yet still have to be written, so they stay.
  const Index first = std::min(first_index, disk.durable_index() + 1);
  const bool changes = index > snapshot_.index || first > log.first_index();
  // If the next write replaces the whole log, the log begins right after that write's snapshot, and
  // there is nothing to compact.
  if (!changes || (compaction_ && compaction_->replaces_log)) return;
  log.compact(first);
  members.rebase(index, meta.membership);
  snapshot_ = std::move(meta);
  compaction_ = {.snapshot = snapshot_, .first_index = log.first_index(), .replaces_log = false};
}

bool Core::wants_snapshot(const SnapshotMeta& meta) const {
  return meta.index > commit() && meta.term != 0 && validate_membership(meta.membership);
}

void Core::restore(const SnapshotMeta& meta) {
  RAFTKV_CHECK(wants_snapshot(meta), "a snapshot at " + std::to_string(meta.index) +
                                         " is restored, but " + std::to_string(commit()) +
                                         " is committed");
  RAFTKV_CHECK(meta.term <= term(), "a snapshot of term " + std::to_string(meta.term) +
                                        " in term " + std::to_string(term()));
  bool replaces_log = !log.matches(meta.index, meta.term);
  if (replaces_log) {
    disk.replaced(commit(), meta.index);
    log.reset(meta.index, meta.term, meta.time_us);
    members.reset(meta.index, meta.membership);
  } else {
    members.rebase(meta.index, meta.membership);
    if (compaction_ && compaction_->replaces_log) {
      // Two snapshots in one turn: the log of the next write begins after the newer one.
      replaces_log = true;
      log.compact(meta.index + 1);
      disk.covered_up_to(meta.index);
    }
  }
  snapshot_ = meta;
  hard.commit = applied = meta.index;
  compaction_ = {
      .snapshot = snapshot_, .first_index = log.first_index(), .replaces_log = replaces_log};
}

// --- the disk ----------------------------------------------------------------------------------

bool Core::needs_persist() const {
  const HardState& submitted = disk.submitted_state();
  return hard.term != submitted.term || hard.vote != submitted.vote || compaction_ ||
         log.last_index() != disk.submitted_index() || probe_is_due_;
}

DiskWrite Core::take_persist() {
  DiskWrite persist;
  const Index first = disk.submitted_index() + 1;
  if (first <= log.last_index()) log.read(first, log.last_index(), SIZE_MAX, persist.entries);
  // The commit index alone is not worth a write, but it is stored along with other changes.
  if (hard != disk.submitted_state()) persist.hard_state = hard;
  persist.is_probe = std::exchange(probe_is_due_, false);
  persist.compaction = std::exchange(compaction_, std::nullopt);
  persist.token =
      disk.submit(hard, log.last_term(), log.last_index(), !persist.entries.empty(), now);
  persist.send_after_sync = std::exchange(after_next_write_, {});
  return persist;
}

void Core::persisted(const PersistToken& token) {
  disk.complete(token, now);
  end_repair_when_done();
  while (!awaiting_sync_.empty() && awaiting_sync_.front().first <= disk.completed_sequence()) {
    outgoing.push_back(std::move(awaiting_sync_.front().second));
    awaiting_sync_.pop_front();
  }
}

MonotonicUs Core::disk_stall_deadline() const {
  const auto since = disk.busy_since();
  if (!since) return kNever;
  // No other node could take over, so stepping down would only fail the waiting clients.
  if (config().is_sole_voter(self()) && members.current().index <= commit()) return kNever;
  // A write that begins a new log file takes up to three syncs, and must not make a slow disk count
  // as hung. The allowance is negligible for a disk that was fast until it hung.
  const uint64_t allowance_us = 2 * std::min(disk.last_latency_us(), options.disk_stall_us);
  return *since + options.disk_stall_us + allowance_us;
}

}  // namespace raftkv::raft
