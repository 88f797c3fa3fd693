#include "server/replica/core/snapshot_trigger.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace raftkv::server {

SnapshotTrigger::SnapshotTrigger(SnapshotLimits limits, raft::Index snapshot,
                                 uint64_t (*cpu_clock_us)())
    : limits_(limits),
      cpu_clock_us_(cpu_clock_us),
      applied_(snapshot),
      snapshot_index_(snapshot),
      previous_snapshot_index_(snapshot),
      next_is_first_(snapshot == 0),
      marks_{{snapshot, 0}} {}

void SnapshotTrigger::applied(const raft::Entry& entry, uint64_t total_us) {
  count_apply_time(total_us);
  applied_ = entry.index;
  bytes_total_ += entry.bytes();
  if (bytes_total_ - marks_.back().bytes_end >= kMarkBytes) {
    marks_.push_back({entry.index, bytes_total_});
  }
}

// The time in which a write has waited for a core would not be spent again by a replay. Counting it
// would make an overloaded machine write one snapshot after the other. Reading the processor time
// takes a system call, so it only caps the elapsed time of many writes.
void SnapshotTrigger::count_apply_time(uint64_t total_us) {
  constexpr uint64_t kCappedEveryUs = 100'000;
  uint64_t us = total_us - counted_elapsed_us_;
  if (cpu_clock_us_ != nullptr) {
    if (us < kCappedEveryUs) return;
    const uint64_t cpu_us = cpu_clock_us_();
    us = std::min(us, cpu_us - std::exchange(counted_cpu_us_, cpu_us));
  }
  counted_elapsed_us_ = total_us;
  apply_us_total_ += us;
}

// The last mark before `first` stays, because later entries are measured from there.
void SnapshotTrigger::log_begins_at(raft::Index first) {
  while (marks_.size() > 1 && marks_[1].index < first) marks_.pop_front();
}

void SnapshotTrigger::restored(raft::Index index) {
  applied_ = snapshot_index_ = previous_snapshot_index_ = index;
  next_is_first_ = true;
  bytes_at_snapshot_ = bytes_at_previous_snapshot_ = bytes_total_;
  apply_us_at_snapshot_ = apply_us_at_previous_snapshot_ = apply_us_total_;
  marks_ = {{index, bytes_total_}};
}

bool SnapshotTrigger::due(uint64_t snapshot_bytes) const {
  // A start loads about this much of a snapshot in the default time of `apply_us`.
  constexpr uint64_t kMiBPerApplyLimit = 1024;
  if (limits_.log_entries == 0 && limits_.log_bytes == 0) return false;
  const uint64_t apply_us =
      std::max(limits_.apply_us, limits_.apply_us * (snapshot_bytes >> 20) / kMiBPerApplyLimit);
  return (apply_us != 0 && apply_us_total_ - apply_us_at_snapshot_ >= apply_us) ||
         (limits_.log_entries != 0 && entries_since() >= limits_.log_entries) ||
         (limits_.log_bytes != 0 && bytes_since() >= log_bytes(snapshot_bytes));
}

uint64_t SnapshotTrigger::log_bytes(uint64_t snapshot_bytes) const {
  const uint64_t period = std::max(limits_.log_bytes, snapshot_bytes);
  if (!next_is_first_ || limits_.first_log_bytes == 0) return period;
  return static_cast<uint64_t>(__uint128_t{period} * limits_.first_log_bytes / limits_.log_bytes);
}

bool SnapshotTrigger::replay_is_long(uint64_t dataset_bytes, bool last_is_durable) const {
  constexpr uint64_t kLongBytes = uint64_t{64} << 20;  // about a second
  constexpr uint64_t kLongUs = 5'000'000;
  if (limits_.log_entries == 0 && limits_.log_bytes == 0) return false;
  const uint64_t bytes =
      last_is_durable ? bytes_since() : bytes_total_ - bytes_at_previous_snapshot_;
  const uint64_t us =
      apply_us_total_ - (last_is_durable ? apply_us_at_snapshot_ : apply_us_at_previous_snapshot_);
  return bytes >= std::max(kLongBytes, dataset_bytes / 2) || us >= kLongUs;
}

void SnapshotTrigger::begun() {
  previous_snapshot_index_ = snapshot_index_;
  previous_was_first_ = std::exchange(next_is_first_, false);
  bytes_at_previous_snapshot_ = bytes_at_snapshot_;
  snapshot_index_ = applied_;
  bytes_at_snapshot_ = bytes_total_;
  apply_us_at_previous_snapshot_ = std::exchange(apply_us_at_snapshot_, apply_us_total_);
}

void SnapshotTrigger::failed() {
  snapshot_index_ = previous_snapshot_index_;
  next_is_first_ = previous_was_first_;
  bytes_at_snapshot_ = bytes_at_previous_snapshot_;
  apply_us_at_snapshot_ = apply_us_at_previous_snapshot_;
}

raft::Index SnapshotTrigger::first_kept(raft::Index snapshot) const {
  const raft::Index by_count =
      snapshot > limits_.tail_entries ? snapshot - limits_.tail_entries + 1 : 1;
  // Entries that were applied before this process began have no marks: only their number is known.
  const auto in_tail = std::ranges::partition_point(marks_, [this](const Mark& mark) {
    return bytes_total_ - mark.bytes_end > limits_.tail_bytes;
  });
  const raft::Index by_bytes = in_tail == marks_.begin() ? 1 : std::prev(in_tail)->index + 1;
  return std::min(std::max(by_count, by_bytes), snapshot + 1);
}

uint64_t SnapshotTrigger::bytes_applied_after(raft::Index index) const {
  const auto behind = std::ranges::upper_bound(marks_, index, {}, &Mark::index);
  return bytes_total_ - (behind == marks_.begin() ? *behind : *std::prev(behind)).bytes_end;
}

}  // namespace raftkv::server
