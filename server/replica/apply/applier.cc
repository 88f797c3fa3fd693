#include "server/replica/apply/applier.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <variant>

#include "base/check.h"

namespace raftkv::server {

namespace {

// The process may have crashed while it applied an entry that was not in this node's log yet. So
// the replica also records its progress for this many entries after the log's end.
constexpr raft::Index kProgressEntriesBeyondLog = 1000;

}  // namespace

Applier::Applier(Consensus& consensus, StateMachine& state, DatasetLifecycle& dataset,
                 WriteBatches& batches, KeyObservers& observers, DigestChecks& digests,
                 const PoisonVote& poison_vote, const Executor& executor,
                 Defragmenter& defragmenter, const raft::RecoveredState& recovered)
    : consensus_(consensus),
      state_(state),
      dataset_(dataset),
      batches_(batches),
      observers_(observers),
      digests_(digests),
      poison_vote_(poison_vote),
      executor_(executor),
      defragmenter_(defragmenter),
      record_progress_until_(recovered.last_index + kProgressEntriesBeyondLog),
      recovered_index_(recovered.last_index),
      recovered_time_us_(recovered.last_time_us),
      started_us_(consensus.ports().now_monotonic_us()),
      budget_(consensus.options().apply_slice_us),
      replayer_(state, *this) {}

void Applier::enqueue_committed(std::vector<raft::Entry> committed) {
  std::ranges::move(committed, std::back_inserter(unapplied_));
  while (more() && unapplied_.front().term == consensus_.leading_term()) {
    // Without a batch, commands were undone after a stall. Their replay belongs to apply_slice().
    const bool has_commands = unapplied_.front().kind == raft::EntryKind::kCommands;
    if (batches_.in_flight() == 0 && (consensus_.is_leader() || has_commands)) return;
    apply_next();
  }
}

void Applier::apply_slice() {
  while (more() && !budget_.over()) {
    const raft::MonotonicUs began_us = consensus_.ports().now_monotonic_us();
    apply_next();
    budget_.add_step((consensus_.ports().now_monotonic_us() - began_us) * 1000);
  }
}

void Applier::apply_next() {
  const raft::Entry entry = std::move(unapplied_.front());
  unapplied_.pop_front();
  state_.advance_to(entry);
  if (batches_.is_oldest(entry)) {
    flush_ = batches_.commit_oldest();
  } else if (entry.kind == raft::EntryKind::kCommands) {
    consensus_.shared().set_replaying(true);
    replay(entry);
    consensus_.shared().set_replaying(false);
  }
  observers_.history().entry_applied(entry.index);
  defragmenter_.observe();
  if (flush_) [[unlikely]] {
    flush_->index = entry.index;
    flush_->time_us = entry.time_us;
    consensus_.ports().flush_applied(*std::exchange(flush_, {}));
  }
  SnapshotManager& snapshots = dataset_.snapshots();
  snapshots.entry_applied(entry, state_.apply_ns() / 1000);
  if (entry.kind == raft::EntryKind::kInternal) {
    apply_internal(entry);
  } else {
    digests_.other_entry_applied();
  }
  if (!dataset_.diverged() && snapshots.wants_to_begin(state_)) {
    snapshots.begin(consensus_, state_, consensus_.ports().now_wall_us());
  }
}

// True if the entry was written before this process started, and so before any of its clients
// subscribed. They may have received the entry's messages on an earlier connection.
bool Applier::predates_process(const raft::Entry& entry) {
  if (entry.index <= recovered_index_ && entry.time_us <= recovered_time_us_) return true;
  // The clock is trusted only until the first new entry, because it may step later.
  reached_new_entries_ =
      reached_new_entries_ || entry.term == consensus_.leading_term() ||
      !consensus_.clock().known() ||
      entry.time_us + consensus_.monotonic_us() >= consensus_.log_now_us() + started_us_;
  return !reached_new_entries_;
}

void Applier::replay(const raft::Entry& entry) {
  RAFTKV_CHECK(batches_.empty(), "an entry is replayed on top of writes in flight");
  // Entries that were committed before this process started send no keyspace events again.
  notifies_ = entry.index > dataset_.load_until();
  publishes_ = !predates_process(entry);
  progress_ = entry.index <= record_progress_until_ ? consensus_.options().progress : nullptr;
  // Continuing after an unknown command would make this replica's data differ from the others'.
  if (const Result<> replayed = replayer_.replay_commands(entry); !replayed)
    die(replayed.error().text + "; upgrade this node");
  observers_.delivery().set_muted(false);
  observers_.key_waits().serve_ready();
}

KeyListener* Applier::begin_record() {
  observers_.delivery().set_muted(!notifies_);
  return notifies_ || observers_.history().active() ? observers_.replay_listener() : nullptr;
}

void Applier::end_record() {
  if (progress_ != nullptr) [[unlikely]]
    progress_->store({});
  observers_.deliver({}, 0);
}

bool Applier::begin_command(CommandPosition position) {
  if (poison_vote_.skips(position)) [[unlikely]] {
    observers_.history().restart_after(position.index);
    return false;
  }
  if (progress_ != nullptr) [[unlikely]]
    progress_->store(position);
  return true;
}

void Applier::on_flush(const CommandSpec& command, uint64_t keys) {
  if (!flush_) flush_ = {.command = &command};
  flush_->keys += keys;
}

void Applier::on_message(const LoggedMessage& message) {
  observers_.delivery().set_muted(!publishes_);
  observers_.defer_message(
      {message.to_shard, std::string(message.channel), std::string(message.text)});
}

void Applier::apply_internal(const raft::Entry& entry) {
  const InternalEntry what = replayer_.replay_internal(entry);
  if (const auto* check = std::get_if<DigestCheck>(&what)) {
    digests_.apply(entry.index, *check);
  } else if (const auto* verdict = std::get_if<DigestVerdict>(&what)) {
    digests_.apply(*verdict);
  } else if (const auto* skip = std::get_if<PoisonDecision>(&what)) {
    // A poison command was skipped. Compacts its entry away, so that a follower that lacks the
    // entry gets a snapshot instead. An early digest check finds any member that has applied the
    // command.
    dataset_.snapshots().compact_log_through(skip->command.index);
    dataset_.request_snapshot();
    digests_.hurry();
  }
}

}  // namespace raftkv::server
