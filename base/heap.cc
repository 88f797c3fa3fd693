#include "base/heap.h"

#include <jemalloc/jemalloc.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <cstdlib>

#include "base/slab_pool.h"

// Null unless the program is linked with jemalloc.
#pragma weak mallctl
#pragma weak mallctlbymib
#pragma weak mallctlnametomib
#pragma weak mallocx
#pragma weak dallocx

namespace raftkv::heap {
namespace {

constinit std::atomic<size_t> limit_bytes = SIZE_MAX;
constinit std::atomic<size_t> active_bytes_max = SIZE_MAX;

size_t statistic(const char* name) {
  size_t figure = 0;
  size_t size = sizeof figure;
  return mallctl(name, &figure, &size, nullptr, 0) == 0 ? figure : 0;
}

// The result of jemalloc's experimental.utilization.query. A region is a piece of a slab, and a bin
// has all slabs of one size class.
struct Utilization {
  const char* current_slab = nullptr;  // where the bin's next allocation comes from
  size_t free_regions = 0;
  size_t regions = 0;
  size_t slab_bytes = 0;
  size_t bin_free_regions = 0;
  size_t bin_regions = 0;
};

}  // namespace

bool has_jemalloc() {
  return mallctl != nullptr;
}

Usage usage() {
  if (mallctl == nullptr) return {};
  uint64_t epoch = 1;  // writing it refreshes the statistics
  mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch);
  const size_t allocated = statistic("stats.allocated");
  return {.allocated = allocated - std::min(allocated, SlabPool::free_bytes_of_process()),
          .active = statistic("stats.active"),
          .resident = statistic("stats.resident")};
}

void purge() {
  static_assert(MALLCTL_ARENAS_ALL == 4096);
  if (mallctl != nullptr) mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
}

void set_limit(size_t bytes, size_t active_max) {
  limit_bytes = bytes;
  active_bytes_max = active_max;
}

// The rest of the limit is for code, stacks, sockets and the files that are being written.
void purge_near_limit(const Usage& usage) {
  const size_t limit = limit_bytes.load(std::memory_order_relaxed);
  if (usage.resident > limit / 3 * 2 && usage.resident > usage.active + limit / 24) purge();
}

bool is_nearly_exhausted(const Usage& usage) {
  return usage.active > active_bytes_max.load(std::memory_order_relaxed);
}

bool is_in_sparse_slab(const void* memory) {
  if (mallctl == nullptr) return false;
  static const auto query = [] {
    std::array<size_t, 3> name{};
    size_t length = name.size();
    mallctlnametomib("experimental.utilization.query", name.data(), &length);
    return name;
  }();
  Utilization slab;
  size_t size = sizeof slab;
  if (mallctlbymib(query.data(), query.size(), &slab, &size, &memory, sizeof memory) != 0) {
    return false;
  }
  const auto offset =
      reinterpret_cast<uintptr_t>(memory) - reinterpret_cast<uintptr_t>(slab.current_slab);
  return 16 * slab.free_regions > slab.regions && slab.bin_free_regions > slab.regions &&
         offset >= slab.slab_bytes;
}

void* allocate_in_dense_slab(size_t bytes, size_t alignment) {
  if (mallocx != nullptr) return mallocx(bytes, MALLOCX_TCACHE_NONE | MALLOCX_ALIGN(alignment));
  void* memory = nullptr;
  return posix_memalign(&memory, alignment, bytes) == 0 ? memory : nullptr;
}

void free_to_slab(void* memory) {
  dallocx != nullptr ? dallocx(memory, MALLOCX_TCACHE_NONE) : std::free(memory);
}

}  // namespace raftkv::heap
