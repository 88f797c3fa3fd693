// The size classes of 24, 40 and 56 bytes, which jemalloc lacks unless it is built for them. Most
// keys are this small, and rounding them to 16 bytes would waste up to a quarter of their memory.
//
// A pool takes slabs of one page from the heap and cuts them into pieces of one size. It returns a
// slab as soon as all its pieces are free. Any thread may use a pool.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>

#include "base/heap.h"

namespace raftkv {

class SlabPool {
 public:
  static constexpr size_t kSlabBytes = 4096;
  static constexpr size_t kPieceBytesMax = 56;

  // The process's pool for exactly this size. Null if malloc is to be used: for other sizes, and in
  // a program without jemalloc, so that a sanitizer sees each allocation.
  static SlabPool* of(size_t bytes) {
    const bool is_missing_class = bytes % 16 == 8 && bytes > 16 && bytes <= kPieceBytesMax;
    return is_missing_class && heap::has_jemalloc() ? &pools_[bytes / 16 - 1] : nullptr;
  }
  // jemalloc counts a slab as allocated, so its figures are too high by the free pieces: by those
  // in the process's pools, and by those that this thread has added to any pool.
  static size_t free_bytes_of_process();
  static int64_t free_bytes_of_thread() { return free_bytes_of_thread_; }

  // `piece_bytes` is a multiple of 8, which is also the alignment of the pieces.
  explicit constexpr SlabPool(size_t piece_bytes)
      : piece_bytes_(piece_bytes), pieces_((kSlabBytes - sizeof(Slab)) / piece_bytes) {}

  // Returns null when out of memory. Not a check point of the memory ceiling.
  void* allocate();
  void free(void* piece);
  // Like heap::is_in_sparse_slab(). The slab that allocate() is filling never counts as sparse, so
  // moving each piece for which this is true leaves all other slabs nearly full.
  bool is_in_sparse_slab(const void* piece);
  size_t free_bytes() const { return free_bytes_.load(std::memory_order_relaxed); }

 private:
  // The header of a slab; the pieces follow.
  struct Slab {
    Slab* previous = nullptr;  // in `with_room_`
    Slab* next = nullptr;
    uint16_t used = 0;
    // The offset of the piece that was freed last, which holds the offset of the one before, and so
    // on. 0 if there is none: then the pieces in use are the first ones.
    uint16_t freed = 0;
  };

  Slab* take_slab();
  void link(Slab* slab);
  void unlink(Slab* slab);
  void count_free_pieces(int64_t change);

  static SlabPool pools_[3];
  static constinit inline thread_local int64_t free_bytes_of_thread_ = 0;

  const size_t piece_bytes_;
  const size_t pieces_;  // in a slab
  std::mutex mutex_;
  Slab* filling_ = nullptr;             // has a free piece
  Slab* with_room_ = nullptr;           // the list of all other slabs that have one
  std::atomic<size_t> free_bytes_ = 0;  // changes under the mutex
};

}  // namespace raftkv
