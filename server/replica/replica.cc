#include "server/replica/replica.h"

#include <utility>

#include "base/check.h"
#include "server/replica/session/session.h"

namespace raftkv::server {

Replica::Replica(ReplicaOptions options, const raft::RecoveredState& recovered,
                 const raft::LogReader& reader, storage::SnapshotStore& snapshots, Stats& stats,
                 ReplicaPorts& ports)
    : options_(std::move(options)),
      shares_{.entries = TurnShare(options_.apply_slice_us),
              .reads = TurnShare(options_.apply_slice_us),
              .scripts = TurnShare(options_.rehearsal_slice_us)},
      skip_(options_.skip_commands),
      consensus_(options_, recovered, reader, ports),
      state_(options_.hash_seed, stats, options_.precise_clock_ns),
      clock_sync_(consensus_, state_),
      memory_(state_, options_.maxmemory),
      lender_(consensus_, state_, memory_, shares_,
              [this](uint64_t us) { reads_.stood_still(us); }),
      dataset_(consensus_, state_, lender_, skip_, snapshots, recovered),
      members_(consensus_, memory_.limits(), recovered),
      leadership_(consensus_, members_, stats),
      effects_(consensus_, members_, state_),
      batches_(consensus_, leadership_, memory_, effects_),
      reads_(consensus_, state_, lender_, dataset_, leadership_, effects_, batches_, shares_.reads),
      evictions_(consensus_, state_, memory_, dataset_, batches_),
      scripts_({consensus_, state_, memory_, evictions_, effects_, monitors_}, lender_, dataset_,
               leadership_, batches_, reads_, shares_.scripts),
      proposer_(consensus_, state_, dataset_, leadership_, batches_, scripts_),
      digests_(consensus_, state_, dataset_, members_, leadership_),
      skipping_(consensus_, state_, dataset_, members_, leadership_, skip_, reader),
      runner_(state_, lender_, effects_, skip_, options_.progress, recovered.last_index),
      applier_(consensus_, state_, lender_, dataset_, effects_, batches_, reads_, evictions_,
               digests_, runner_, shares_.entries) {
  state_.databases().set_count(options_.databases);
  state_.timing().configure(options_.timing);
}

// Answers all commands: a closed session deletes itself only after its last answer.
Replica::~Replica() {
  if (consensus_.leading()) stop_leading();
  // A follower's reads may still wait for the leader.
  reads_.redirect_before();
}

void Replica::step(raft::Message message) {
  consensus_.node().with_core([&](SharedCore& core) { core.step(std::move(message)); });
  visit_core();
}

void Replica::persisted(raft::DiskWrite write) {
  consensus_.node().with_core([&](SharedCore& core) { core.persisted(std::move(write)); });
  visit_core();
}

void Replica::visit_core() {
  const SharedCore::Inbox inbox = consensus_.visit();
  // A new leader takes the commands that come in the rest of this turn. It could not redirect them.
  if (node().is_leader() && node().term() != consensus_.leading_term()) follow_core();
  if (inbox.recorded_snapshot != 0) {
    dataset_.snapshots().recorded(consensus_.node(), inbox.recorded_snapshot);
  }
  for (const SharedCore::Note& note : inbox.notes) on_side_message(note);
}

// A note of an unknown kind comes from a later release. Ignoring it does no harm.
void Replica::on_side_message(const SharedCore::Note& arrived) {
  const auto& [from, arrived_us, note] = arrived;
  if (consensus_.ports().take_note(from, note, monotonic_us() - arrived_us)) return;
  if (effects_.on_side_message(from, note) || digests_.on_side_message(from, note)) return;
  if (clock_sync_.on_side_message(from, note, arrived_us)) return;
  if (const auto skipping = SkipCommand::decode(note)) return skipping_.on_note(from, *skipping);
  const auto limit = MemoryLimits::decode(note);
  if (limit && members_.find(from) != nullptr) memory_.limits().learn(from, *limit);
}

void Replica::loaded(LoadedState state) {
  begin_turn();
  if (!dataset_.awaits_snapshot()) return;
  dataset_.load(std::move(state));
  effects_.tracking().all_changed();
}

bool Replica::install(LoadedState state) {
  begin_turn();
  RAFTKV_CHECK(!state_.lent(), "a dataset is replaced that another thread has");
  if (!dataset_.wants_snapshot(state.meta)) return false;
  dataset_.snapshots().abandon();
  if (!consensus_.node().restore(state.meta)) return false;
  // Leadership may have been lost in this turn. Only the applier knows which clients have replies.
  follow_core();
  digests_.forget();
  applier_.forget();
  dataset_.install(std::move(state));
  effects_.snapshot_installed();
  return true;
}

void Replica::add_transaction(ReplyTo origin, std::unique_ptr<TransactionPlan> plan,
                              std::string_view arguments, bool read_only, bool watched,
                              uint16_t slot, const Growth& growth) {
  if (read_only && !watched && origin.session->reads_after() != batches_.open().number) {
    reads_.add_transaction(origin, std::move(plan), arguments, slot);
  } else {
    batches_.add_transaction(origin, std::move(plan), arguments, read_only, watched, slot, growth);
  }
}

size_t Replica::blocked_count() const {
  return effects_.key_waits().size() + replication_waits_.size() + turn_waits_.blocked_count();
}

raft::MonotonicUs Replica::next_deadline() const {
  return std::min({node().next_deadline(), leadership_.next_deadline(batches_.in_log() == 0),
                   reads_.next_deadline(), dataset_.next_deadline(), proposer_.next_deadline(),
                   effects_.next_deadline(), replication_waits_.next_deadline(),
                   turn_waits_.next_deadline(),
                   turn_waits_.empty() ? UINT64_MAX : pause_.next_change(monotonic_us())});
}

}  // namespace raftkv::server
