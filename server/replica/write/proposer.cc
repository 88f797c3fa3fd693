#include "server/replica/write/proposer.h"

namespace raftkv::server {
namespace {

// No turn is planned for later than this. A key may live until the end of 64 bits, and such a time
// does not fit into microseconds.
constexpr data::TimeMs kLongestWaitMs = 24 * 3'600'000;
constexpr uint64_t kLookForRoomUs = 500'000;

}  // namespace

void Proposer::propose() {
  gathers_until_.reset();
  if (!consensus_.leading()) return;
  leadership_.advance_transfer(/*drained=*/batches_.in_log() == 0);
  if (leadership_.transferring() || dataset_.diverged()) return;
  while (batches_.in_log() < consensus_.options().entries_inflight_max) {
    if (batches_.first_queued() == nullptr && !close_open_batch()) return;
    if (!propose_first_queued()) return;
  }
}

// False if the batch is empty, or should stay open for more writes.
bool Proposer::close_open_batch() {
  if (!batches_.open().wanted()) return false;
  gathers_until_ = batches_.gathers_until();
  if (gathers_until_ || (batches_.open().rehearsed() && !scripts_.may_run())) return false;
  batches_.close_open();
  return true;
}

// False if the batch must wait, for example because the log has no room now.
bool Proposer::propose_first_queued() {
  const Batch& batch = *batches_.first_queued();
  if (batch.rehearsed()) return scripts_.may_run() && scripts_.run_and_propose();
  const auto index = consensus_.node().propose(batch.sealed, batch.time_us);
  if (index) batches_.proposed(*index);
  return index.has_value();
}

void Proposer::expire_keys() {
  if (expiry_deadline() > consensus_.monotonic_us()) return;
  last_expiry_us_ = consensus_.monotonic_us();
  batches_.force_open();
}

// When to propose an entry that only expires keys. UINT64_MAX: never, unless something changes.
raft::MonotonicUs Proposer::expiry_deadline() const {
  if (!consensus_.leading() || state_.lent() || batches_.pending()) return UINT64_MAX;
  const data::TimeMs earliest = state_.databases().earliest_expiry();
  if (earliest == data::kNoExpiry || !active_expiry_) return UINT64_MAX;
  // Readers do not see these keys any more. Their memory can be freed when the disk has room again.
  if (consensus_.ports().disk_full()) return consensus_.monotonic_us() + kLookForRoomUs;
  const data::TimeMs now = consensus_.log_now_ms();
  const data::TimeMs wait_ms = earliest > now ? std::min(earliest - now, kLongestWaitMs) : 0;
  return std::max(consensus_.monotonic_us() + static_cast<uint64_t>(wait_ms) * 1000,
                  last_expiry_us_ + consensus_.options().expire_interval_us);
}

}  // namespace raftkv::server
