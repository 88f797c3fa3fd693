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

Growth MemoryBudget::growth_of(const CommandSpec& spec, Args args, uint32_t database, size_t bytes,
                               const Growth& before) const {
  static const data::Databases kNotLookedAt(0);
  return server::growth_of(spec, args, bytes,
                           {.databases = state_.lent() ? kNotLookedAt : state_.databases(),
                            .database = database,
                            .value_on_its_way = std::max(value_ + before.arguments, before.value)});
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
  const bool certain = known() || (growth.bytes > left && !growth.guessed);
  return certain ? Room::kNone : Room::kUnclear;
}

bool MemoryBudget::overflows(const CommandSpec& spec, Args args, uint32_t database) const {
  const uint64_t limit = limits_.smallest();
  if (limit == 0 || spec.growth == nullptr || spec.growth == growth::of_arguments) return false;
  const Growth growth =
      server::growth_of(spec, args, 0, {.databases = state_.databases(), .database = database});
  return growth.need == Growth::Need::kMemory && used() + growth.bytes > limit + limit / 4;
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

void MemoryBudget::add(const Growth& growth) {
  bytes_ += growth.bytes;
  value_ = std::max(value_ + growth.arguments, growth.value);
}

void MemoryBudget::remove(size_t bytes) {
  RAFTKV_CHECK(bytes <= bytes_, "memory that was not asked for is given back");
  bytes_ -= bytes;
  // While writes are always under way, this value only grows. Then a COPY waits until none is.
  if (bytes_ == 0) value_ = 0;
}

}  // namespace raftkv::server
