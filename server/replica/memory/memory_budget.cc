#include "server/replica/memory/memory_budget.h"

#include <cstdlib>

#include "base/check.h"

namespace raftkv::server {

namespace {

constexpr uint64_t kLargeShare = 64;

// Asks the allocator. If the system promises memory only when it exists (`ulimit -v`,
// vm.overcommit_memory=2), this is more reliable than any limit.
bool can_be_had(size_t bytes) {
  constexpr size_t kWorthAsking = size_t{1} << 20;
  if (bytes < kWorthAsking) return true;
  void* volatile memory = std::malloc(bytes);  // volatile, or the compiler would remove the call
  std::free(memory);
  return memory != nullptr;
}

}  // namespace

Growth MemoryBudget::growth_of(const CommandSpec& spec, Args args, uint32_t database,
                               size_t bytes) const {
  if (spec.wrapped_at != nullptr && !state_.lent()) {
    const OnceCall call = read_once(args);
    if (state_.once().is_duplicate(call.session, call.sequence)) return {};
  }
  static const data::Databases kNotLookedAt(0);
  return server::growth_of(
      spec, args, bytes,
      {.databases = state_.lent() ? kNotLookedAt : state_.databases(), .database = database});
}

MemoryBudget::Room MemoryBudget::room_for(const Growth& growth) const {
  uint64_t limit = limits_.smallest();
  if (limit == 0 || growth.need == Growth::Need::kNothing) return Room::kFits;
  // Commands that Redis runs without free memory run here as well, but they have a limit, too:
  // RENAME could give every key a name of megabytes.
  if (growth.need == Growth::Need::kLittle) limit += limit / 4;
  const size_t taken = kept();
  if (taken > limit) return Room::kNone;
  const size_t left = limit - taken;
  if (begun() && growth.bytes <= left && bytes_ <= left - growth.bytes) {
    return can_be_had(bytes_ + growth.bytes) ? Room::kFits : Room::kNone;
  }
  const bool certain = known() || (growth.bytes > left && growth.holds != Growth::Holds::kNow);
  return certain ? Room::kNone : Room::kUnclear;
}

bool MemoryBudget::fits_script(const Growth& growth) const {
  const Room room = room_for(growth);
  if (room != Room::kUnclear) return room == Room::kFits;
  return kept() + growth.bytes <= limits_.smallest() && bears(growth);
}

bool MemoryBudget::overflows(const Growth& growth, size_t taken, size_t batch_bytes) const {
  const uint64_t limit = limits_.smallest();
  if (limit == 0 || growth.need == Growth::Need::kNothing) return false;
  // A write that multiplies a value gets the answer that it would get if it had waited.
  if (growth.holds == Growth::Holds::kNow && growth.need == Growth::Need::kMemory &&
      taken > limit && !state_.settings().eviction.evicts()) {
    return true;
  }
  // Later batches are accepted already, and may not be rehearsed.
  const size_t later = bytes_ - std::min(bytes_, batch_bytes + leaving_);
  return taken + later > limit + limit / 4;
}

bool MemoryBudget::is_large(const Growth& growth) const {
  return growth.bytes > limits_.smallest() / kLargeShare;
}

bool MemoryBudget::far_exceeded() const {
  const uint64_t limit = limits_.smallest();
  return limit != 0 && used() > limit + limit / kLargeShare;
}

bool MemoryBudget::bears(const Growth& growth) const {
  const uint64_t limit = limits_.smallest();
  return kept() + bytes_ + growth.bytes <= limit + limit / 4 && can_be_had(bytes_ + growth.bytes);
}

size_t MemoryBudget::excess(const Growth& growth) const {
  const uint64_t limit = limits_.smallest();
  if (limit == 0) return 0;
  const double expected = static_cast<double>(bytes_ + growth.bytes) * taken_ / most_;
  const size_t wanted =
      kept() + std::max(static_cast<size_t>(expected), is_large(growth) ? growth.bytes : size_t{0});
  return wanted <= limit ? 0 : wanted - limit;
}

MemoryBudget::Room MemoryBudget::room_by_eviction(const Growth& growth) const {
  if (excess(growth) == 0 && bears(growth)) return Room::kFits;
  return known() ? Room::kNone : Room::kUnclear;
}

void MemoryBudget::learn(size_t most, size_t before, size_t after) {
  constexpr double kKept = 0.9;
  if (most == 0) return;
  most_ = most_ * kKept + static_cast<double>(most);
  taken_ = taken_ * kKept + static_cast<double>(std::min(after - std::min(before, after), most));
}

void MemoryBudget::remove(size_t bytes) {
  RAFTKV_CHECK(bytes <= bytes_, "memory that was not asked for is given back");
  bytes_ -= bytes;
}

}  // namespace raftkv::server
