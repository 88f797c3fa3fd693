#include "server/session/memory_request.h"

#include <algorithm>

namespace raftkv::server {
namespace {

// Under load the memory never drains completely, so the first command waits only this long.
constexpr uint64_t kMemoryWaitUs = 1'000'000;
// Longer than the deadline of the clients that hold the memory (ClientOptions::hold_ms).
constexpr uint64_t kSlowDrainWaitUs = 30'000'000;

size_t attainable_allowance(const MemoryBudget& memory, bool during_replay) {
  const size_t drained = memory.drained_allowance(during_replay);
  return drained - drained / 32;
}

}  // namespace

bool MemoryRequest::renew(uint64_t command, const Item& item, const MemoryBudget& memory) {
  if (!is_for(command)) *this = {};
  during_replay_ = item.view() == View::Kind::kCommitted;
  const size_t attainable = attainable_allowance(memory, during_replay_);
  if (is_last_attempt_ || item.exceeded_allowance() >= attainable) return false;
  command_ = command;
  bytes_ = std::min(2 * item.exceeded_allowance(), attainable);
  return true;
}

bool MemoryRequest::is_due(const MemoryBudget& memory, uint64_t now_us) {
  if (first_since_us_ == 0) first_since_us_ = now_us;
  const size_t allowance = during_replay_ ? memory.allowance_during_replay() : memory.allowance();
  if (allowance >= std::min(bytes_, attainable_allowance(memory, during_replay_))) return true;
  if (memory.drains_slowly()) slow_until_us_ = now_us;
  is_last_attempt_ = now_us - first_since_us_ >= kSlowDrainWaitUs ||
                     now_us - std::max(first_since_us_, slow_until_us_) >= kMemoryWaitUs;
  return is_last_attempt_;
}

}  // namespace raftkv::server
