#include "server/replica/write/write_batches.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/prefetch.h"

namespace raftkv::server {

namespace {

constexpr size_t kReservedBytesMax = size_t{1280} << 10;
// Beyond `entries_inflight_max`, further entries are proposed at this interval, up to
// kSlowCommitInflightFactor times as many. Otherwise a write between distant nodes would take two
// round trips.
constexpr uint64_t kExtraProposalIntervalUs = 2'000;
// The longest time between the beginnings of a batch's first and last item.
constexpr uint64_t kBatchSpanUsMax = 250'000;
// A large batch gets its transfer time at this rate, 16 MB/s, before it counts as stalled.
constexpr size_t kSlowBytesPerUs = 16;
// A batch with this many writes is worth its own entry, and can travel during the previous fsync.
constexpr size_t kPacedWritesMax = 128;

// A payload gets memory that the log's cache has held for long, so no processor has it cached.
void prefetch_for_append(const std::string& payload) {
  for (const size_t ahead : {128, 192}) {
    prefetch(payload.data() + std::min(payload.size() + ahead, payload.capacity()));
  }
}

}  // namespace

WriteBatches::WriteBatches(Consensus& consensus, data::UndoLog& undo, Gates& gates,
                           ReadBarrier& barrier, std::function<bool()> is_held)
    : consensus_(consensus),
      undo_(undo),
      gates_(gates),
      barrier_(barrier),
      is_held_(std::move(is_held)),
      group_commit_(consensus.options().commit_delay_us_max) {}

BatchNumber WriteBatches::add(const ReplayInputs& replay_inputs, std::string& records,
                              data::UndoLog::Position begin, Writer* writer) {
  RAFTKV_CHECK(consensus_.leading(), "a write was batched on a node that is not the leader");
  RAFTKV_CHECK(batches_.empty() || begin == batches_.back().end || batches_.back().payload.empty(),
               "an item's changes do not directly follow those of the previous item");
  RAFTKV_CHECK(batches_.empty() || replay_inputs.time_us >= batches_.back().time_us,
               "an item's time is earlier than that of the previous batch");
  const bool fills_batch = records.size() >= consensus_.options().batch_bytes;
  // An entry is replayed in one piece, so it must not gather many long commands.
  if (has_open() && !batches_.back().payload.empty() &&
      (fills_batch || replay_inputs.time_us > batches_.back().first_time_us + kBatchSpanUsMax)) {
    seal(batches_.back());
  }
  Batch& batch = open_batch(begin);
  const size_t before = batch.payload.size();
  if (before == 0) batch.first_time_us = replay_inputs.time_us;
  if (before == 0 || batch.time_us != replay_inputs.time_us)
    append_replay_inputs(batch.payload, replay_inputs);
  batch.time_us = replay_inputs.time_us;
  if (fills_batch) [[unlikely]] {
    records.insert(0, batch.payload);  // only the stamp
    batch.payload = std::exchange(records, {});
  } else {
    batch.payload.append(records);
  }
  prefetch_for_append(batch.payload);
  batch.end = undo_.savepoint();
  unproposed_bytes_ += batch.payload.size() - before;
  if (writer != nullptr) {
    ++batch.client_writes;
    if (writer->last_batch != batch.number) record_writer(*writer, batch);
  }
  if (batch.payload.size() >= consensus_.options().batch_bytes) seal(batch);
  return batch.number;
}

void WriteBatches::record_writer(Writer& writer, Batch& batch) {
  const raft::MonotonicUs now = consensus_.monotonic_us();
  // A client that pipelines is not expected back after its earlier batch: it waits for this one.
  const BatchNumber oldest = batches_.front().number;
  if (writer.prompt && writer.last_batch >= oldest) {
    --batches_[writer.last_batch - oldest].prompt_writers;
  }
  writer.prompt = group_commit_.record_write(writer.last_batch, writer.prompt, now);
  writer.last_batch = batch.number;
  if (writer.prompt) ++batch.prompt_writers;
}

void WriteBatches::begin_flush(Flush flush, data::UndoLog::Position begin) {
  if (has_open()) seal(batches_.back());
  open_batch(begin).flush = std::move(flush);
}

BatchNumber WriteBatches::add_time(const ReplayInputs& replay_inputs) {
  if (!batches_.empty() && batches_.back().time_us >= replay_inputs.time_us) return newest_;
  std::string no_records;
  return add(replay_inputs, no_records, undo_.savepoint(), nullptr);
}

WriteBatches::Batch& WriteBatches::open_batch(data::UndoLog::Position begin) {
  if (!has_open()) {
    batches_.push_back({.number = ++newest_, .begin = begin});
    // A little more than the last batch: a payload that outgrows its buffer is copied, and then
    // takes twice its size in the log's cache.
    batches_.back().payload.reserve(std::min(last_sealed_bytes_ / 8 * 9, kReservedBytesMax));
  }
  return batches_.back();
}

void WriteBatches::seal(Batch& batch) {
  last_sealed_bytes_ = batch.payload.size();
  last_sealed_writes_ = batch.client_writes;
  batch.sealed_payload = std::make_shared<const std::string>(std::move(batch.payload));
}

BatchNumber WriteBatches::batch_of(data::UndoLog::Position position) const {
  if (batches_.empty() || position <= batches_.front().begin) return 0;
  const auto batch = std::ranges::lower_bound(batches_, position, {}, &Batch::end);
  return batch != batches_.end() ? batch->number : newest_;
}

// --- into the log -------------------------------------------------------------------------------

void WriteBatches::propose() {
  delay_until_.reset();
  if (is_held_()) return;
  record_syncs();
  const size_t usual = consensus_.options().entries_inflight_max;
  while (in_flight_ < std::min(batches_.size(), usual * kSlowCommitInflightFactor)) {
    if (in_flight_ >= usual) {
      const raft::MonotonicUs next_us =
          batches_[in_flight_ - 1].proposed_us + kExtraProposalIntervalUs;
      if (consensus_.monotonic_us() < next_us) {
        delay_until_ = next_us;
        return;
      }
    }
    if (batches_[in_flight_].sealed_payload == nullptr && delay(batches_[in_flight_])) return;
    if (!propose_next()) return;
  }
}

bool WriteBatches::propose_all() {
  delay_until_.reset();
  if (is_held_()) return false;
  while (in_flight_ < batches_.size()) {
    if (!propose_next()) return false;
  }
  return true;
}

void WriteBatches::record_syncs() {
  for (size_t i = 0; i < in_flight_ && batches_[i].index <= consensus_.durable_index(); ++i) {
    Batch& batch = batches_[i];
    if (batch.synced_us == 0)
      batch.synced_us = std::max(consensus_.persisted_us(), batch.proposed_us);
  }
}

// Lets the open batch wait for more writes, until delay_until_. False if it is due.
bool WriteBatches::delay(Batch& open) {
  const raft::MonotonicUs now = consensus_.monotonic_us();
  // Near saturation even closed-loop clients are often late, because their requests queue.
  const bool saturated = std::max(last_sealed_writes_, open.client_writes) >= kPacedWritesMax;
  raft::MonotonicUs until_us =
      saturated || group_commit_.is_closed_loop() ? group_commit_.expected_until_us() : 0;
  // Expiry and other background deletions are not paced, or the disk would limit their rate.
  if (in_flight_ != 0 && open.client_writes != 0 && open.client_writes < kPacedWritesMax) {
    const Batch& previous = batches_[in_flight_ - 1];
    const raft::MonotonicUs deadline_us =
        group_commit_.commit_deadline_us(previous.proposed_us, previous.synced_us);
    until_us = std::max(until_us, deadline_us);
  }
  if (now >= until_us) return false;
  delay_until_ = until_us;
  return true;
}

// False if the log has no room now, or this node does not lead any more.
bool WriteBatches::propose_next() {
  Batch& batch = batches_[in_flight_];
  if (batch.sealed_payload == nullptr) seal(batch);
  barrier_.start_round();
  const auto index = consensus_.propose(batch.sealed_payload, batch.time_us);
  if (!index) return false;
  RAFTKV_CHECK(in_flight_ == 0 || *index > batches_[in_flight_ - 1].index,
               "batches entered the log out of order");
  batch.index = *index;
  consensus_.read_clock();  // the batch's last item may have taken long
  batch.proposed_us = consensus_.monotonic_us();
  batch.round = barrier_.last_started();
  ++in_flight_;
  unproposed_bytes_ -= batch.sealed_payload->size();
  gates_.proposed(batch.number);
  return true;
}

// --- the outcome --------------------------------------------------------------------------------

bool WriteBatches::is_oldest(const raft::Entry& entry) const {
  return in_flight_ != 0 && entry.index == batches_.front().index &&
         entry.term == consensus_.leading_term();
}

std::optional<Flush> WriteBatches::commit_oldest() {
  RAFTKV_CHECK(in_flight_ != 0, "a batch committed although none was in flight");
  Batch& batch = batches_.front();
  RAFTKV_CHECK(batch.index <= consensus_.commit_index(),
               "a gate would open before its batch is committed");
  std::optional<Flush> flush = std::move(batch.flush);
  committed_us_ = consensus_.monotonic_us();
  const raft::MonotonicUs synced_us = batch.synced_us != 0 ? batch.synced_us : committed_us_;
  group_commit_.record_latency(committed_us_ - batch.proposed_us, synced_us - batch.proposed_us);
  group_commit_.record_commit(batch.number, batch.prompt_writers, committed_us_);
  undo_.commit(batch.end);
  gates_.confirmed(batch.round);
  gates_.committed(batch.number, batch.index);
  if (batch.has_message)
    consensus_.with_core([](SharedCore& core) { core.node().announce_commit(); });
  batches_.pop_front();
  --in_flight_;
  return flush;
}

bool WriteBatches::is_stalled(BatchNumber last) const {
  if (in_flight_ == 0) return false;
  // A sole voter's clients wait for a paused disk. A full or lost disk needs an operator, and such
  // a node never steps down, so its writes must fail even if no read waits for them.
  if (consensus_.is_sole_voter() ? !consensus_.ports().disk_full() : batches_.front().number > last)
    return false;
  const Batch& batch = batches_.front();
  // Measures from the last commit if that is later: the batch may have waited behind a large one.
  return consensus_.monotonic_us() - std::max(batch.proposed_us, committed_us_) >=
         consensus_.options().commit_stall_us + batch.sealed_payload->size() / kSlowBytesPerUs;
}

void WriteBatches::roll_back() {
  if (!batches_.empty()) undo_.roll_back(batches_.front().begin);
  RAFTKV_CHECK(undo_.empty(), "the undo log has changes that belong to no batch");
  batches_.clear();
  in_flight_ = unproposed_bytes_ = 0;
  delay_until_.reset();
}

}  // namespace raftkv::server
