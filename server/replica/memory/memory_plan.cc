#include "server/replica/memory/memory_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "server/command/info/info.h"
#include "server/lua/interpreter.h"

namespace raftkv::server {
namespace {

constexpr uint64_t mebibytes(uint64_t count) {
  return count << 20;
}

uint64_t left_after(uint64_t bytes, uint64_t spent) {
  return bytes - std::min(bytes, spent);
}

uint64_t default_maxmemory(uint64_t memory) {
  return memory / 100 * 40;
}

// The headroom of a node whose memory is unknown. Releases up to 1.3 use it for every node: they
// assume that maxmemory has its default, and that the process needs 512 MiB.
uint64_t assumed_headroom(uint64_t maxmemory) {
  if (maxmemory >= mebibytes(1024)) return maxmemory;
  return std::max(
      {left_after(maxmemory + maxmemory / 2, mebibytes(512)), maxmemory / 4, mebibytes(64)});
}

// The thresholds lie between common machine sizes, so that similar nodes get the same settings.
uint64_t buffer_divisor(uint64_t memory) {
  uint64_t divisor = 1;
  while (divisor < 8 && memory < mebibytes(3072) / divisor) divisor *= 2;
  return divisor;
}

// The pool must be a quarter of maxmemory, or a little less on a small node. The result is never
// below the limit to which release 1.3 lowers a cache, or an upgrade would evict keys.
uint64_t safe_maxmemory(uint64_t memory, uint64_t beside_process) {
  const auto fits = [beside_process](uint64_t count) {
    const uint64_t data = mebibytes(count);
    return data + data / 8 + std::min(assumed_headroom(data) / 4, data / 8) <= beside_process;
  };
  const uint64_t least = memory / 5 * 2 / mebibytes(1) + 1;
  const auto higher = std::views::iota(least + 1, std::max(least, memory / mebibytes(1)) + 1);
  const auto fitting = std::ranges::partition_point(higher, fits) - higher.begin();
  return mebibytes(least + static_cast<uint64_t>(fitting));
}

// Replaces the figures for an unknown node. A maxmemory that is too high gets the pool of the safe
// one, so that the ceiling stays above it.
void fit_pool(MemoryPlan& plan, uint64_t memory, uint64_t maxmemory) {
  const uint64_t beside_process = left_after(memory, plan.process_bytes);
  plan.safe_maxmemory = safe_maxmemory(memory, beside_process);
  const uint64_t data = std::min(maxmemory, plan.safe_maxmemory);
  const uint64_t pool = left_after(beside_process, data);
  // A small maxmemory gets a small headroom, because several nodes may share the machine.
  const uint64_t share = std::min(pool / 2, std::max(data, mebibytes(64)));
  // The ceiling that the default maxmemory has always had is kept wherever it fits.
  const uint64_t usual = std::min(data, default_maxmemory(memory));
  const uint64_t usual_ceiling = std::min(usual + assumed_headroom(usual), beside_process);
  plan.headroom = std::max({share, left_after(usual_ceiling, data), mebibytes(16)});
  plan.fragmented_max = std::min(plan.fragmented_max, std::max(pool / 4, mebibytes(16)));
  plan.heap_max = memory - std::min(memory / 6, left_after(memory, data) / 7 * 2);
  // A burst must not cause an emergency, and the values, undo records and log entries of its
  // requests take several times as much as the requests.
  plan.large_request_bytes =
      std::max(left_after(plan.heap_max, data + plan.process_bytes) / 10, mebibytes(1));
}

}  // namespace

MemoryPlan plan_memory(uint64_t memory, uint64_t maxmemory) {
  if (maxmemory == 0) maxmemory = default_maxmemory(memory);
  MemoryPlan plan;
  plan.buffer_divisor = memory == 0 ? 1 : buffer_divisor(memory);
  plan.process_bytes = mebibytes(32) + mebibytes(256) / plan.buffer_divisor;
  // A script, the reply of a command that it calls, and its own reply may each be this large. The
  // longest step of a script that cannot pause grows with this size, too.
  plan.script_bytes =
      std::clamp<uint64_t>(mebibytes(memory / mebibytes(8)), lua::kMemoryBytesMin, mebibytes(128));
  plan.base_entry_bytes = mebibytes(64) / plan.buffer_divisor;
  plan.headroom = assumed_headroom(maxmemory);
  plan.fragmented_max = std::max(maxmemory / 8, mebibytes(24));
  if (memory != 0) fit_pool(plan, memory, maxmemory);
  const auto entry_within = [&plan](uint64_t bytes) {
    return plan.base_entry_bytes + mebibytes(bytes / mebibytes(kEntryCopies));
  };
  plan.entry_bytes = std::min(entry_within(plan.headroom), mebibytes(64));
  plan.affordable_entry_bytes = std::min(entry_within(plan.headroom / 2), mebibytes(512));
  return plan;
}

std::string maxmemory_warning(uint64_t memory, uint64_t maxmemory) {
  const uint64_t safe = plan_memory(memory).safe_maxmemory;
  if (memory == 0 || maxmemory <= safe) return {};
  return fmt::format("maxmemory is {}, but only {} of data fit safely in {} of memory",
                     human_bytes(maxmemory), human_bytes(safe), human_bytes(memory));
}

}  // namespace raftkv::server
