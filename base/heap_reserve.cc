#include "base/heap_reserve.h"

#include <sys/mman.h>

#include <atomic>
#include <iterator>
#include <mutex>

namespace raftkv::heap_reserve {
namespace {

constexpr size_t kPieceBytes = kBytes / 8;

constinit std::mutex mutex;
constinit void* pieces[kBytes / kPieceBytes];
constinit std::atomic<size_t> count = 0;  // changes under the mutex
constinit std::atomic<bool> shortage = false;

// Maps one piece of the reserve, but only if a second piece would fit, too: C libraries call malloc
// directly, and can't fall back on the reserve. Null if there is no room.
void* map_piece() {
  void* const memory =
      mmap(nullptr, 2 * kPieceBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) return nullptr;
  munmap(static_cast<char*>(memory) + kPieceBytes, kPieceBytes);
  return memory;
}

}  // namespace

void fill() {
  if (count.load(std::memory_order_relaxed) == std::size(pieces)) [[likely]]
    return;
  const std::lock_guard lock(mutex);
  while (count < std::size(pieces) && (pieces[count] = map_piece()) != nullptr) ++count;
}

void release() {
  const std::lock_guard lock(mutex);
  while (count > 0) munmap(pieces[--count], kPieceBytes);
}

void report_shortage() {
  shortage = true;
}

bool take_shortage() {
  return shortage.load(std::memory_order_relaxed) && shortage.exchange(false);
}

}  // namespace raftkv::heap_reserve
