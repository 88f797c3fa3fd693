// The only functions that allocate memory for the dataset.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>

namespace raftkv::data {

// The size that the allocator reserves for `bytes` anyway. The rest can serve as room to grow.
// These are jemalloc's classes: multiples of 16 up to 128, then four to each doubling.
constexpr size_t good_size(size_t bytes) {
  if (bytes <= 128) return bytes == 0 ? 16 : (bytes + 15) & ~size_t{15};
  const size_t step = size_t{1} << (std::bit_width(bytes - 1) - 3);
  return (bytes + step - 1) & ~(step - 1);
}

// The size to allocate for a value of `bytes`, rounded up to `unit` at least. Up to 8 MiB the rest
// of a size class is counted, too, because it may be in pages that an earlier value has touched.
// jemalloc gives larger allocations fresh pages.
constexpr size_t size_for_value(size_t bytes, size_t unit) {
  return bytes <= size_t{8} << 20 ? good_size(bytes) : (bytes + unit - 1) / unit * unit;
}

// These abort when out of memory: a half-changed page or table can't be rolled back. The
// checkpoints of the memory ceiling come before such a change.
void* allocate(size_t bytes);
void* reallocate(void* old, size_t old_bytes, size_t bytes);
void* allocate_zeroed_lines(size_t bytes);  // aligned to 64 bytes
void deallocate(void* memory, size_t bytes);

// The bytes that the calling thread has asked these functions for, since it began.
uint64_t bytes_allocated();
// The bytes that are allocated now, by all threads and for all datasets of the process.
size_t heap_bytes();

// Moves allocations out of sparse slabs (base/heap.h), for one slice of a defragmentation. The
// owner of an allocation calls it, and replaces its pointer.
class Relocator {
 public:
  struct Options {
    // Shared data never change. True: their owner gets a copy of its own, which takes memory.
    bool copies_shared = false;
    bool moves_all = false;  // for tests: each slab counts as sparse
  };
  explicit Relocator(Options options) : options_(options) {}

  bool copies_shared() const { return options_.copies_shared; }
  // True if the allocation should be moved. Call this once for each allocation.
  bool should_move(const void* memory, size_t bytes);
  // Returns the new address. That is the old one if there is no memory.
  template <typename T>
  T* move(T* memory, size_t bytes) {
    return static_cast<T*>(move_bytes(memory, bytes, std::max(alignof(T), sizeof(void*))));
  }

  size_t visited_bytes() const { return visited_bytes_; }
  // Measures the time that was spent, roughly in nanoseconds.
  size_t work() const { return kWorkPerVisit * visits_ + moved_bytes_ / 8; }
  size_t moved_bytes() const { return moved_bytes_; }

 private:
  static constexpr size_t kWorkPerVisit = 200;

  void* move_bytes(void* memory, size_t bytes, size_t alignment);

  const Options options_;
  size_t visits_ = 0;
  size_t visited_bytes_ = 0;
  size_t moved_bytes_ = 0;
};

}  // namespace raftkv::data
