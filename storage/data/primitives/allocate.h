// The only functions that allocate memory for the dataset.
#pragma once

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

}  // namespace raftkv::data
