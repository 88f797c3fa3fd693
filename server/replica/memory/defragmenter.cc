#include "server/replica/memory/defragmenter.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "base/heap_reserve.h"

namespace raftkv::server {

namespace {

constexpr int64_t kMeasuredEveryFreedBytes = int64_t{1} << 20;
constexpr uint64_t kMeasuredEveryUs = 500'000;
// A pass begins when it may get back this much, and an eighth of the data or all that the
// budget allows for holes.
constexpr size_t kGainBytesMin = size_t{8} << 20;

}  // namespace

void Defragmenter::observe() {
  // Falls while another thread loads a snapshot.
  const auto freed = static_cast<int64_t>(data::bytes_allocated() - data::heap_bytes());
  const int64_t newly_freed = freed - freed_at_measurement_;
  if (std::abs(newly_freed) < kMeasuredEveryFreedBytes) return;
  freed_at_measurement_ = freed;
  measure();
  const size_t most = memory_.fragmented_max();
  if (!running_ || newly_freed < 0 || fragmented_bytes_ <= most) return;
  const size_t data = databases_.live_memory();
  owed_bytes_ = std::min(data, owed_bytes_ + static_cast<size_t>(newly_freed) * (data / most + 1));
}

void Defragmenter::set_unreachable_data(bool exists) {
  if (std::exchange(has_unreachable_data_, exists) == exists || exists) return;
  // The holes of that data are now gone or movable, so the last pass says nothing about the rest.
  unmovable_bytes_ = 0;
  measure();
}

void Defragmenter::measure() {
  fragmented_bytes_ = ports_.measure_fragmented_bytes();
  unmovable_bytes_ = std::min(unmovable_bytes_, fragmented_bytes_);
  memory_.set_fragmentation(fragmented_bytes_);
  // So many are probably those of a client. A shortage evicts the largest ones.
  if (!has_unreachable_data_ && unmovable_bytes_ / 2 > memory_.fragmented_max())
    heap_reserve::report_shortage();
  if (fragmented_bytes_ <= memory_.fragmented_max()) owed_bytes_ = 0;
  const size_t gain = fragmented_bytes_ - unmovable_bytes_;
  running_ |= gain > std::max(kGainBytesMin,
                              std::min(databases_.live_memory() / 8, memory_.fragmented_max()));
}

bool Defragmenter::advance(raft::MonotonicUs now) {
  observe();
  // Clients make holes, too, and take them along when they leave.
  if (now >= measured_us_ + kMeasuredEveryUs) {
    measured_us_ = now;
    measure();
  }
  if (!running_) return false;
  const uint64_t slice_us =
      holds_writes() ? kSliceUsMax : budget_.slice_us(ports_.now_monotonic_us());
  // Copies of what a snapshot or a reply shares would be retained values.
  data::Relocator relocator({.copies_shared = memory_.retained() < memory_.fragmented_max() / 8});
  constexpr size_t kWorkPerStep = 20;  // for a step that finds nothing to visit
  bool more = true;
  for (size_t steps = 0; more && relocator.work() + steps * kWorkPerStep < slice_us * 1000;
       ++steps) {
    more = databases_.defragment(relocator);
  }
  moved_bytes_ += relocator.moved_bytes();
  owed_bytes_ -= std::min(owed_bytes_, relocator.visited_bytes());
  if (!more) end_pass();
  budget_.ended(ports_.now_monotonic_us());
  return running_;
}

// A pass that has moved much may have missed holes that were made behind it. One that has moved
// little shows that the holes are not the dataset's, so another pass would be in vain.
void Defragmenter::end_pass() {
  const uint64_t moved = moved_bytes_ - std::exchange(moved_before_pass_, moved_bytes_);
  unmovable_bytes_ = moved <= databases_.live_memory() / 64 ? SIZE_MAX : 0;
  running_ = false;
  owed_bytes_ = 0;
  measure();
}

}  // namespace raftkv::server
