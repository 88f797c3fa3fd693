#include "storage/data/primitives/allocate.h"

#include <atomic>
#include <cstring>

#include "base/check.h"
#include "base/heap.h"
#include "base/memory_ceiling.h"
#include "base/slab_pool.h"

namespace raftkv::data {

namespace {

thread_local uint64_t allocated = 0;
constinit std::atomic<size_t> in_use = 0;

void count(size_t bytes, size_t instead_of = 0) {
  allocated += bytes;
  in_use.fetch_add(bytes - instead_of, std::memory_order_relaxed);
}

}  // namespace

uint64_t bytes_allocated() {
  return allocated;
}

size_t heap_bytes() {
  return in_use.load(std::memory_order_relaxed);
}

void* allocate(size_t bytes) {
  count(bytes);
  SlabPool* pool = SlabPool::of(bytes);
  void* memory = pool != nullptr ? pool->allocate() : heap_allocate(bytes);
  RAFTKV_CHECK(memory != nullptr, "the dataset is out of memory");
  return memory;
}

void* reallocate(void* old, size_t old_bytes, size_t bytes) {
  RAFTKV_CHECK(!SlabPool::of(old_bytes) && !SlabPool::of(bytes),
               "an allocation was resized from or to a size of the slab pool");
  count(bytes, old_bytes);
  void* memory = heap_reallocate(old, old_bytes, bytes);
  RAFTKV_CHECK(memory != nullptr, "the dataset is out of memory");
  return memory;
}

void* allocate_zeroed_lines(size_t bytes) {
  constexpr size_t kLine = 64;
  RAFTKV_CHECK(bytes % kLine == 0, "an allocation is not a multiple of the cache line size");
  count(bytes);
  void* memory = heap_allocate_aligned(kLine, bytes);
  RAFTKV_CHECK(memory != nullptr, "the dataset is out of memory");
  std::memset(memory, 0, bytes);
  return memory;
}

void deallocate(void* memory, size_t bytes) {
  in_use.fetch_sub(bytes, std::memory_order_relaxed);
  SlabPool* pool = SlabPool::of(bytes);
  pool != nullptr ? pool->free(memory) : heap_free(memory, bytes);
}

bool Relocator::should_move(const void* memory, size_t bytes) {
  constexpr size_t kSlabPieceBytesMax = 14 << 10;
  ++visits_;
  visited_bytes_ += bytes;
  if (options_.moves_all) return true;
  if (SlabPool* pool = SlabPool::of(bytes)) return pool->is_in_sparse_slab(memory);
  return bytes <= kSlabPieceBytesMax && heap::is_in_sparse_slab(memory);
}

void* Relocator::move_bytes(void* memory, size_t bytes, size_t alignment) {
  SlabPool* pool = SlabPool::of(bytes);
  void* moved = pool != nullptr ? pool->allocate() : heap::allocate_in_dense_slab(bytes, alignment);
  if (moved == nullptr) return memory;
  std::memcpy(moved, memory, bytes);
  pool != nullptr ? pool->free(memory) : heap::free_to_slab(memory);
  moved_bytes_ += bytes;
  return moved;
}

}  // namespace raftkv::data
