#include "base/slab_pool.h"

#include <cstring>
#include <new>

#include "base/memory_ceiling.h"

namespace raftkv {

namespace {

size_t offset_in_slab(const void* piece) {
  return reinterpret_cast<uintptr_t>(piece) % SlabPool::kSlabBytes;
}

}  // namespace

constinit SlabPool SlabPool::pools_[] = {SlabPool(24), SlabPool(40), SlabPool(kPieceBytesMax)};

size_t SlabPool::free_bytes_of_process() {
  size_t bytes = 0;
  for (const SlabPool& pool : pools_) bytes += pool.free_bytes();
  return bytes;
}

void* SlabPool::allocate() {
  const std::lock_guard lock(mutex_);
  if (filling_ == nullptr && (filling_ = take_slab()) == nullptr) return nullptr;
  Slab& slab = *filling_;
  char* piece = reinterpret_cast<char*>(&slab);
  if (slab.freed != 0) {
    piece += slab.freed;
    std::memcpy(&slab.freed, piece, sizeof slab.freed);
  } else {
    piece += sizeof(Slab) + slab.used * piece_bytes_;
  }
  if (++slab.used == pieces_) filling_ = nullptr;
  count_free_pieces(-1);
  return piece;
}

void SlabPool::free(void* piece) {
  const size_t offset = offset_in_slab(piece);
  auto* slab = reinterpret_cast<Slab*>(static_cast<char*>(piece) - offset);
  const std::lock_guard lock(mutex_);
  std::memcpy(piece, &slab->freed, sizeof slab->freed);
  slab->freed = static_cast<uint16_t>(offset);
  count_free_pieces(1);
  if (slab->used-- == pieces_) link(slab);
  if (slab->used != 0) return;
  if (slab == filling_) {
    filling_ = nullptr;
  } else {
    unlink(slab);
  }
  count_free_pieces(-static_cast<int64_t>(pieces_));
  heap_free(slab, kSlabBytes);
}

bool SlabPool::is_in_sparse_slab(const void* piece) {
  const auto* slab =
      reinterpret_cast<const Slab*>(static_cast<const char*>(piece) - offset_in_slab(piece));
  const std::lock_guard lock(mutex_);
  return slab != filling_ && 16 * (pieces_ - slab->used) > pieces_;
}

SlabPool::Slab* SlabPool::take_slab() {
  if (Slab* slab = with_room_) {
    unlink(slab);
    return slab;
  }
  void* memory = heap_allocate_aligned(kSlabBytes, kSlabBytes);
  if (memory == nullptr) return nullptr;
  count_free_pieces(static_cast<int64_t>(pieces_));
  return new (memory) Slab;
}

void SlabPool::link(Slab* slab) {
  slab->previous = nullptr;
  slab->next = with_room_;
  if (with_room_ != nullptr) with_room_->previous = slab;
  with_room_ = slab;
}

void SlabPool::unlink(Slab* slab) {
  (slab->previous != nullptr ? slab->previous->next : with_room_) = slab->next;
  if (slab->next != nullptr) slab->next->previous = slab->previous;
}

void SlabPool::count_free_pieces(int64_t change) {
  const int64_t bytes = change * static_cast<int64_t>(piece_bytes_);
  free_bytes_of_thread_ += bytes;
  free_bytes_.store(free_bytes() + static_cast<size_t>(bytes), std::memory_order_relaxed);
}

}  // namespace raftkv
