#include "base/memory_ceiling.h"

#include <algorithm>
#include <cstdlib>

#include "base/heap.h"
#include "base/heap_reserve.h"
#include "base/slab_pool.h"

// Null unless the program is linked with jemalloc.
extern "C" __attribute__((weak)) int mallctl(const char* name, void* old_value, size_t* old_size,
                                             void* new_value, size_t new_size);

namespace raftkv {
namespace {

struct HeapCounters {
  uint64_t own_allocated = 0;
  uint64_t own_freed = 0;
  // Point to jemalloc's per-thread counters, or without jemalloc to own_allocated and own_freed.
  // Null until the first thread_heap_bytes().
  const uint64_t* allocated = nullptr;
  const uint64_t* freed = nullptr;
  size_t unmeasured_bytes = 0;  // allocated since `fragmented` was measured
  size_t fragmented = 0;
};
constinit thread_local HeapCounters counters;

const uint64_t* jemalloc_counter(const char* name, const uint64_t* otherwise) {
  uint64_t* counter = nullptr;
  size_t size = sizeof counter;
  return mallctl && mallctl(name, &counter, &size, nullptr, 0) == 0 ? counter : otherwise;
}

// From this size on, check_point() makes a trial malloc to see whether the memory is available.
constexpr size_t kTriedBytesMin = size_t{768} << 10;

// A thread looks at the heap whenever it has allocated this much.
constexpr size_t kMeasuredEveryBytes = size_t{4} << 20;
// The fragmentation is that of the whole process, and its last measurement is not quite current. So
// a ceiling does not charge the first bytes of its growth.
constexpr size_t kUnchargedFragmentationBytes = size_t{8} << 20;

// Freed pages stay in the process for a while, and a control group counts them. So they are purged
// around an allocation of this size.
constexpr size_t kPurgedAroundBytes = size_t{32} << 20;

bool is_available(size_t bytes) {
  void* volatile memory = std::malloc(bytes);  // volatile, or the compiler would remove the call
  const bool available = memory != nullptr;
  std::free(memory);
  return available;
}

}  // namespace

// The allocations of a thread, as far as they concern its ceiling.
class Heap {
 public:
  template <typename Allocate>
  static void* allocate(size_t bytes, Allocate attempt) {
    if (bytes >= kPurgedAroundBytes) [[unlikely]]
      heap::purge();
    void* memory = attempt();
    if (memory == nullptr) [[unlikely]] {
      // jemalloc uses freed pages only for allocations of a similar size, until it has purged them.
      heap::purge();
      memory = attempt();
    }
    if (memory == nullptr) [[unlikely]] {
      release_reserve();
      memory = attempt();
    }
    if (memory != nullptr) counters.own_allocated += bytes;
    count_allocation(bytes);
    return memory;
  }

  static void* allocate_or_throw(size_t bytes) {
    MemoryCeiling* const ceiling = MemoryCeiling::stoppable_;
    if (ceiling != nullptr) ceiling->check(bytes);
    if (void* memory = heap_allocate(bytes)) [[likely]]
      return memory;
    if (ceiling != nullptr) ceiling->stop();
    throw std::bad_alloc();
  }

 private:
  static void release_reserve() {
    if (MemoryCeiling::guarding_ != nullptr) {
      MemoryCeiling::guarding_->out_of_memory_ = true;
    } else {
      heap_reserve::report_shortage();
    }
    heap_reserve::release();
  }
};

int64_t thread_heap_bytes() {
  if (counters.allocated == nullptr) [[unlikely]] {
    counters.allocated = jemalloc_counter("thread.allocatedp", &counters.own_allocated);
    counters.freed = jemalloc_counter("thread.deallocatedp", &counters.own_freed);
  }
  return static_cast<int64_t>(*counters.allocated - *counters.freed) -
         SlabPool::free_bytes_of_thread();
}

size_t measure_fragmentation() {
  const heap::Usage usage = heap::usage();
  heap::purge_near_limit(usage);
  if (heap::is_nearly_exhausted(usage)) heap_reserve::report_shortage();
  counters.unmeasured_bytes = 0;
  return counters.fragmented = usage.fragmented();
}

void count_allocation(size_t bytes) {
  counters.unmeasured_bytes += bytes;
  if (counters.unmeasured_bytes >= kMeasuredEveryBytes) [[unlikely]]
    measure_fragmentation();
}

void* heap_allocate(size_t bytes) {
  return Heap::allocate(bytes, [=] { return std::malloc(bytes); });
}

void* heap_reallocate(void* old, size_t old_bytes, size_t bytes) {
  void* memory = Heap::allocate(bytes, [=] { return std::realloc(old, bytes); });
  if (memory != nullptr) counters.own_freed += old_bytes;
  return memory;
}

void* heap_allocate_aligned(size_t alignment, size_t bytes) {
  return Heap::allocate(bytes, [=] { return std::aligned_alloc(alignment, bytes); });
}

void heap_free(void* memory, size_t bytes) {
  counters.own_freed += bytes;
  std::free(memory);
  if (bytes >= kPurgedAroundBytes) [[unlikely]]
    heap::purge();
}

MemoryCeiling::MemoryCeiling(size_t allowance, Deadline deadline)
    : allowance_(allowance),
      deadline_(deadline),
      fragmented_max_(counters.fragmented + kUnchargedFragmentationBytes) {
  heap_reserve::fill();
  baseline_bytes_ = thread_heap_bytes();
}

bool MemoryCeiling::allows(size_t more) const {
  const size_t holes = counters.fragmented - std::min(counters.fragmented, fragmented_max_);
  return !out_of_memory_ && !out_of_time() && __int128{used()} + holes + more <= allowance_;
}

void MemoryCeiling::check(size_t bytes) {
  if (stopping_ || (countdown_ != 0 && --countdown_ == 0) || !allows(bytes)) stop();
}

// Like check(), for an allocation that comes later, when the computation can't be stopped any more.
// So a large size is tried with malloc now.
void MemoryCeiling::check_before_allocating(size_t bytes) {
  check(bytes);
  if (bytes < kTriedBytesMin || is_available(bytes)) return;
  heap::purge();
  if (!is_available(bytes)) stop();
}

void MemoryCeiling::stop() {
  stopped_ = stopping_ = true;
  throw Stop();
}

}  // namespace raftkv

// All unaligned forms of operator new and delete are replaced: a sanitizer supplies its own version
// of each, and our new must not be paired with its delete.
void* operator new(size_t bytes) {
  return raftkv::Heap::allocate_or_throw(bytes);
}
void* operator new[](size_t bytes) {
  return raftkv::Heap::allocate_or_throw(bytes);
}
void* operator new(size_t bytes, const std::nothrow_t&) noexcept {
  return raftkv::heap_allocate(bytes);
}
void* operator new[](size_t bytes, const std::nothrow_t&) noexcept {
  return raftkv::heap_allocate(bytes);
}
void operator delete(void* memory, size_t bytes) noexcept {
  raftkv::heap_free(memory, bytes);
}
void operator delete[](void* memory, size_t bytes) noexcept {
  raftkv::heap_free(memory, bytes);
}
void operator delete(void* memory) noexcept {
  std::free(memory);
}
void operator delete[](void* memory) noexcept {
  std::free(memory);
}
void operator delete(void* memory, const std::nothrow_t&) noexcept {
  std::free(memory);
}
void operator delete[](void* memory, const std::nothrow_t&) noexcept {
  std::free(memory);
}
