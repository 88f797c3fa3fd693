#include "storage/data/allocate.h"

#include <cstring>

#include "base/check.h"
#include "base/memory_ceiling.h"

namespace raftkv::data {

namespace {
thread_local uint64_t allocated = 0;
}  // namespace

uint64_t bytes_allocated() {
  return allocated;
}

void* allocate(size_t bytes) {
  allocated += bytes;
  void* memory = heap_allocate(bytes);
  RAFTKV_CHECK(memory != nullptr, "the dataset is out of memory");
  return memory;
}

void* reallocate(void* old, size_t old_bytes, size_t bytes) {
  allocated += bytes;
  void* memory = heap_reallocate(old, old_bytes, bytes);
  RAFTKV_CHECK(memory != nullptr, "the dataset is out of memory");
  return memory;
}

void* allocate_zeroed_lines(size_t bytes) {
  constexpr size_t kLine = 64;
  RAFTKV_CHECK(bytes % kLine == 0, "whole cache lines are allocated");
  allocated += bytes;
  void* memory = heap_allocate_aligned(kLine, bytes);
  RAFTKV_CHECK(memory != nullptr, "the dataset is out of memory");
  std::memset(memory, 0, bytes);
  return memory;
}

void deallocate(void* memory, size_t bytes) {
  heap_free(memory, bytes);
}

}  // namespace raftkv::data
