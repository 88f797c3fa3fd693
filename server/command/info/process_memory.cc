#include "server/command/info/process_memory.h"

#include <malloc.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <fstream>

#include "base/heap.h"
#include "base/memory_ceiling.h"

// Null unless the program is linked with jemalloc (the server is, tests are not).
extern "C" __attribute__((weak)) void malloc_stats_print(void (*write)(void*, const char*),
                                                         void* context, const char* options);
// Called only without jemalloc. In a static link with it, they must not pull in glibc's allocator.
#pragma weak mallinfo2
#pragma weak malloc_trim

namespace raftkv::server {
namespace {

// Reads the peak RSS from VmHWM. getrusage()'s ru_maxrss would include the parent process's peak.
uint64_t resident_bytes_peak() {
  std::ifstream status("/proc/self/status");
  for (std::string word; status >> word;) {
    uint64_t kilobytes = 0;
    if (word == "VmHWM:" && status >> kilobytes) return kilobytes * 1024;
  }
  return 0;
}

void read_allocator_stats(ProcessMemory& memory) {
  if (!heap::has_jemalloc()) {
    const struct mallinfo2 usage = mallinfo2();
    memory.allocated = usage.uordblks + usage.hblkhd;
    memory.active = memory.mapped = usage.arena + usage.hblkhd;
    return;
  }
  const heap::Usage usage = heap::usage();
  memory.allocated = usage.allocated;
  memory.active = usage.active;
  memory.mapped = usage.resident;
}

uint64_t allocated_now() {
  ProcessMemory memory;
  read_allocator_stats(memory);
  return memory.allocated;
}

const uint64_t allocated_at_start = allocated_now();

}  // namespace

uint64_t resident_bytes() {
  uint64_t total_pages = 0;
  uint64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> total_pages >> resident_pages;
  return resident_pages * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
}

// A measurement takes several times as long as the rest of INFO. So one is used again for a moment,
// unless this thread has allocated or freed much. (Redis samples these figures ten times a second.)
ProcessMemory process_memory() {
  constexpr std::chrono::milliseconds kAgeMax(10);
  constexpr int64_t kChangedBytesMax = 256 << 10;
  thread_local ProcessMemory memory;
  thread_local std::chrono::steady_clock::time_point measured_at;
  thread_local int64_t heap_bytes_then = 0;
  const auto now = std::chrono::steady_clock::now();
  if (now - measured_at >= kAgeMax ||
      std::abs(thread_heap_bytes() - heap_bytes_then) >= kChangedBytesMax) {
    memory = {.at_start = allocated_at_start};
    read_allocator_stats(memory);
    memory.resident = resident_bytes();
    memory.resident_peak = std::max(memory.resident, resident_bytes_peak());
    measured_at = now;
    heap_bytes_then = thread_heap_bytes();
  }
  return memory;
}

const char* allocator_name() {
  return heap::has_jemalloc() ? "jemalloc" : "libc";
}

std::string allocator_report() {
  std::string report;
  if (!heap::has_jemalloc()) return report;
  const MemoryCeiling::UninterruptibleScope uninterruptible;  // the callback is called from C
  malloc_stats_print(
      [](void* to, const char* text) { static_cast<std::string*>(to)->append(text); }, &report,
      nullptr);
  return report;
}

void release_free_memory() {
  if (heap::has_jemalloc()) {
    heap::purge();
  } else {
    malloc_trim(0);
  }
}

}  // namespace raftkv::server
