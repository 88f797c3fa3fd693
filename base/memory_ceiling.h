// Stops a computation that takes too much memory or time, with an exception at a check point.
//
// Check points are each `operator new`, the calls of check_point() before the dataset changes, and
// the calls of time_check_point() where it is searched. So code inside of guard() must be exception
// safe. Code that must not be interrupted, such as a destructor that allocates, says so with a
// UninterruptibleScope. Outside of guard() nothing is stopped, and an allocation that fails even
// with the reserve (heap_reserve.h) aborts the process.
//
// All of this concerns only the calling thread.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <new>
#include <utility>

namespace raftkv {

// Bytes that this thread has allocated, minus those that it has freed. With jemalloc these are its
// counters. Without it, they are the sizes that were passed to new, delete and the functions below,
// which do not depend on the state of the heap. So the simulator stays deterministic. A delete
// without a size, as of an array or within a shared library, is not subtracted then.
int64_t thread_heap_bytes();

// Measures what this thread allocates and frees while the meter exists. With jemalloc that includes
// the allocations of libraries written in C.
class HeapMeter {
 public:
  int64_t change() const { return thread_heap_bytes() - start_bytes_; }
  size_t growth() const { return static_cast<size_t>(std::max<int64_t>(change(), 0)); }

 private:
  int64_t start_bytes_ = thread_heap_bytes();
};

// malloc, realloc, aligned_alloc and free that are counted. They are not check points. Return null
// when out of memory.
void* heap_allocate(size_t bytes);
void* heap_reallocate(void* old, size_t old_bytes, size_t bytes);
void* heap_allocate_aligned(size_t alignment, size_t bytes);
void heap_free(void* memory, size_t bytes);

// Counts `bytes` that the thread has taken from malloc itself, as Lua does.
void count_allocation(size_t bytes);
// Measures the heap's fragmentation now, and returns it in bytes. A ceiling charges what is added
// to it later. The functions above measure it, too, whenever they have allocated a few megabytes.
size_t measure_fragmentation();

// A point in time on a clock that another thread may advance, so that a check point need not read
// the system's clock.
struct Deadline {
  const std::atomic<uint64_t>* clock = nullptr;  // null: there is no deadline
  uint64_t at = 0;

  bool passed() const { return clock != nullptr && clock->load(std::memory_order_relaxed) >= at; }
};

class MemoryCeiling {
 public:
  // `allowance`: by how many bytes the heap of this thread may grow from now on, with the holes
  // that it leaves in slabs. SIZE_MAX: no limit, but guard() still stops if the system has no more
  // memory.
  explicit MemoryCeiling(size_t allowance, Deadline deadline = {});
  MemoryCeiling(const MemoryCeiling&) = delete;
  MemoryCeiling& operator=(const MemoryCeiling&) = delete;

  // Runs f(). False if it was stopped. Calls do not nest. No frame of C code, such as Lua, may be
  // between this call and a check point.
  template <typename F>
  [[nodiscard]] bool guard(F&& f) {
    const GuardScope guarding(*this);
    try {
      std::forward<F>(f)();
    } catch (const Stop&) {
      // The result is in `stopping_`.
    }
    return !std::exchange(stopping_, false);
  }
  // True if the heap has grown by more than the allowance, the deadline has passed, or a guard()
  // was stopped.
  bool exceeded() const { return stopped_ || !allows(0); }
  bool out_of_time() const { return deadline_.passed(); }

  // Counts no holes in slabs. For a small allowance, which the holes left by others could exceed.
  void ignore_fragmentation() { fragmented_max_ = SIZE_MAX; }

  // What the thread allocates or frees between pause() and resume() does not count against the
  // allowance. Inside of guard(), call them only within an UninterruptibleScope.
  void pause() { used_at_pause_ = used(); }
  void resume() { baseline_bytes_ = thread_heap_bytes() - used_at_pause_; }

  // Stops the present guard(), if there is one, unless `bytes` more may be allocated.
  static void check_point(size_t bytes) {
    if (stoppable_ != nullptr) stoppable_->check_before_allocating(bytes);
  }

  // Stops the present guard(), if there is one, when its deadline has passed. For loops that
  // allocate nothing.
  static void time_check_point() {
    if (stoppable_ != nullptr && (stoppable_->out_of_time() || countdown_ != 0)) [[unlikely]]
      stoppable_->check(0);
  }

  // While it exists, no check point throws.
  class UninterruptibleScope {
   public:
    UninterruptibleScope() : outer_ceiling_(std::exchange(stoppable_, nullptr)) {}
    // Begins with a check point: for a change that must be made as a whole, and needs `bytes`.
    explicit UninterruptibleScope(size_t bytes) : outer_ceiling_((check_point(bytes), stoppable_)) {
      stoppable_ = nullptr;
    }
    ~UninterruptibleScope() { stoppable_ = outer_ceiling_; }
    UninterruptibleScope(const UninterruptibleScope&) = delete;
    UninterruptibleScope& operator=(const UninterruptibleScope&) = delete;

   private:
    MemoryCeiling* const outer_ceiling_;
  };

  // For tests and the simulator: the n-th check point from now on throws, whatever the allowance
  // is. Only check points that could throw are counted. 0: none. Returns what was left of the
  // previous number, which is 0 if its check point was reached.
  static uint64_t stop_at_check_point(uint64_t n) { return std::exchange(countdown_, n); }

 private:
  friend class Heap;
  struct Stop : std::bad_alloc {};
  struct GuardScope {
    explicit GuardScope(MemoryCeiling& ceiling) { guarding_ = stoppable_ = &ceiling; }
    ~GuardScope() { guarding_ = stoppable_ = nullptr; }
  };

  int64_t used() const { return thread_heap_bytes() - baseline_bytes_; }
  bool allows(size_t more) const;
  void check(size_t bytes);
  void check_before_allocating(size_t bytes);
  [[noreturn]] void stop();

  static constinit inline thread_local MemoryCeiling* guarding_ = nullptr;
  // Like guarding_, but null within a UninterruptibleScope.
  static constinit inline thread_local MemoryCeiling* stoppable_ = nullptr;
  static constinit inline thread_local uint64_t countdown_ = 0;

  const size_t allowance_;
  const Deadline deadline_;
  int64_t baseline_bytes_;
  size_t fragmented_max_;  // more than this counts against the allowance
  int64_t used_at_pause_ = 0;
  bool stopped_ = false;
  // The present guard() was stopped. Each further check point throws again, because the standard
  // library swallows an exception here and there, as in shrink_to_fit().
  bool stopping_ = false;
  bool out_of_memory_ = false;  // the reserve was needed
};

}  // namespace raftkv
