#include "storage/data/allocate.h"

#include <cstdlib>
#include <cstring>
#include "base/check.h"

namespace raftkv::data {

namespace {
thread_local uint64_t allocated = 0;
}  // namespace

uint64_t bytes_allocated() {
  return allocated;
}

void* allocate(size_t bytes) {
  allocated += bytes;
  void* memory = std::malloc(bytes);
  RAFTKV_CHECK(memory != nullptr, "the dataset is out of memory");
  return memory;
}

void* reallocate(void* old, size_t bytes) {
  allocated += bytes;
  void* memory = std::realloc(old, bytes);
  RAFTKV_CHECK(memory != nullptr, "the dataset is out of memory");
  return memory;
}

void* allocate_zeroed_lines(size_t bytes) {
  constexpr size_t kLine = 64;
  RAFTKV_CHECK(bytes % kLine == 0, "whole cache lines are allocated");
  allocated += bytes;
  void* memory = std::aligned_alloc(kLine, bytes);
  RAFTKV_CHECK(memory != nullptr, "the dataset is out of memory");
  std::memset(memory, 0, bytes);
  return memory;
}

}  // namespace raftkv::data
