// What the allocator, jemalloc, knows about its pages. In a program without jemalloc all figures
// are 0, and no slab is sparse. Any thread may call these functions.
//
// jemalloc keeps allocations below 16 KiB in slabs: runs of pages that are cut into pieces of one
// size. One live piece keeps a whole slab resident.
#pragma once

#include <cstddef>

namespace raftkv::heap {

struct Usage {
  size_t allocated = 0;  // bytes
  size_t active = 0;     // in pages that have allocated bytes
  size_t resident = 0;   // also freed pages that the system has not got back yet

  size_t fragmented() const { return active > allocated ? active - allocated : 0; }
};

bool has_jemalloc();

// Takes about 20 microseconds.
Usage usage();

// Returns freed pages to the system. That takes about 100 ms per gigabyte.
void purge();
// Freed pages are kept for a while, because a new page costs more than a used one. But the kernel
// counts them, so purge_near_limit() returns them at once when the heap approaches `bytes`, the
// memory that the process may use. `active_max` is for is_nearly_exhausted().
void set_limit(size_t bytes, size_t active_max);
void purge_near_limit(const Usage& usage);
// True if the pages in use exceed `active_max`. In a control group no allocation fails: the
// kernel kills the process instead.
bool is_nearly_exhausted(const Usage& usage);

// True if the allocation keeps a slab resident that is not nearly full, and another slab has room.
bool is_in_sparse_slab(const void* memory);
// Allocate and free without the thread's cache, which would hand out pieces of sparse slabs again.
// `alignment` is a power of two. Returns null when out of memory.
void* allocate_in_dense_slab(size_t bytes, size_t alignment);
void free_to_slab(void* memory);

}  // namespace raftkv::heap
