#include "server/replica/apply/applier.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <variant>

#include "base/check.h"
#include "server/command/core/pattern_results.h"

namespace raftkv::server {

namespace {

// The process may have crashed while it applied an entry that was not in this node's log yet. So
// the replica also records its progress for this many entries after the log's end.
constexpr raft::Index kProgressEntriesBeyondLog = 1000;

// The command that a log entry names. If this release does not know it, the process exits:
// otherwise this replica's data would differ from the others'.
const CommandSpec& logged_command_spec(Args args) {
  const CommandSpec* spec = CommandTable::instance().resolve(args);
  if (spec == nullptr || !spec->is_data()) {
    die("the log contains the command '" + std::string(args[0]) +
        "', which this release does not support; upgrade this node");
  }
  return *spec;
}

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
      prefetcher_(state.databases()) {}

void Applier::enqueue_committed(std::vector<raft::Entry> committed) {
  std::ranges::move(committed, std::back_inserter(unapplied_));
  while (more() && batches_.in_flight() != 0 &&
         unapplied_.front().term == consensus_.leading_term()) {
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
  const std::string_view payload = entry.payload ? std::string_view(*entry.payload) : "";
  reader_.reset(payload);
  prefetcher_.begin(payload);
  state_.set_replay_inputs(
      {.time_us = entry.time_us, .seed = entry.index});  // unless it has stamps
  // Entries that were committed before this process started send no keyspace events again.
  const bool notifies = entry.index > dataset_.load_until();
  const bool publishes = !predates_process(entry);
  for (CommandPosition position{.index = entry.index}; !reader_.done();) {
    KeyListener* listener =
        notifies || observers_.history().active() ? observers_.replay_listener() : nullptr;
    observers_.delivery().set_muted(!notifies);
    switch (reader_.next()) {
      case PayloadReader::Record::kReplayInputs:
        state_.set_replay_inputs(reader_.replay_inputs());
        break;
      case PayloadReader::Record::kExpiry:
        state_.expire(reader_.expiry_limit(), listener);
        break;
      case PayloadReader::Record::kCommand:
        ++position.ordinal;
        replay_command(position, listener);
        break;
      case PayloadReader::Record::kMessage: {
        const auto [to_shard, channel, text] = reader_.message();
        observers_.delivery().set_muted(!publishes);
        observers_.defer_message({to_shard, std::string(channel), std::string(text)});
        break;
      }
      case PayloadReader::Record::kCutoff:
        observers_.defer_cutoff(reader_.cutoff());
        break;
    }
    observers_.deliver({}, 0);
  }
  observers_.delivery().set_muted(false);
  observers_.key_waits().serve_ready();
}

void Applier::replay_command(CommandPosition position, KeyListener* listener) {
  prefetcher_.next();
  if (poison_vote_.skips(position)) [[unlikely]] {
    observers_.history().restart_after(position.index);
    return state_.skip_write();
  }
  ApplyProgress* record =
      position.index <= record_progress_until_ ? consensus_.options().progress : nullptr;
  if (record != nullptr) [[unlikely]]
    record->store(position);
  const CommandSpec& spec = logged_command_spec(reader_.args());
  if (spec.is_write()) replay_write(spec, listener);
  if (record != nullptr) [[unlikely]]
    record->store({});
}

void Applier::replay_write(const CommandSpec& spec, KeyListener* listener) {
  // As in Item::run_write(), a migration's flush does not count.
  const CommandSpec* flushes =
      state_.in_import_mode() ? nullptr : find_flush_command(spec, reader_.args());
  const size_t keys = flushes != nullptr ? state_.databases().size() : 0;
  resp::ReplyWriter reply(discarded_reply_);
  PatternResults logged(reader_.pattern_results());
  state_.run_write(spec, reader_.args(), reader_.database(), logged, reply, {.listener = listener});
  discarded_reply_.clear();
  if (flushes == nullptr || state_.databases().size() == keys) return;
  if (!flush_) flush_ = {.command = flushes};
  flush_->keys += keys - state_.databases().size();
}

void Applier::apply_internal(const raft::Entry& entry) {
  const InternalEntry what =
      decode_internal_entry(entry.payload ? std::string_view(*entry.payload) : "");
  if (const auto* check = std::get_if<DigestCheck>(&what)) {
    digests_.apply(entry.index, *check);
  } else if (const auto* verdict = std::get_if<DigestVerdict>(&what)) {
    digests_.apply(*verdict);
  } else if (const auto* reset = std::get_if<ClockReset>(&what)) {
    state_.databases().set_unix_epoch(reset->unix_epoch);
  } else if (const auto* upgrade = std::get_if<Upgrade>(&what)) {
    state_.databases().set_cluster_version(std::max(state_.cluster_version(), upgrade->version));
  } else {
    // A poison command was skipped. Compacts its entry away, so that a follower that lacks the
    // entry gets a snapshot instead. An early digest check finds any member that has applied the
    // command.
    dataset_.snapshots().compact_log_through(std::get<PoisonDecision>(what).command.index);
    dataset_.request_snapshot();
    digests_.hurry();
  }
}

}  // namespace raftkv::server
