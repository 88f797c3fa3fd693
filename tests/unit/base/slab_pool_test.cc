#include "base/slab_pool.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <random>
#include <string_view>
#include <utility>
#include <vector>

#include "base/memory_ceiling.h"

namespace raftkv {
namespace {

std::vector<void*> allocate_pieces(SlabPool& pool, size_t count) {
  std::vector<void*> pieces(count);
  for (void*& piece : pieces) piece = pool.allocate();
  return pieces;
}

TEST(SlabPool, PiecesKeepTheirBytesWhileOthersComeAndGo) {
  for (const size_t bytes : {24, 40, 56}) {
    SlabPool pool(bytes);
    std::mt19937 random(1);
    std::vector<char*> pieces(1000);
    const auto release = [&](size_t i) {
      if (pieces[i] == nullptr) return;
      EXPECT_EQ(std::string_view(pieces[i], bytes).find_first_not_of(static_cast<char>(i)),
                std::string_view::npos);
      pool.free(std::exchange(pieces[i], nullptr));
    };
    for (int step = 0; step < 100'000; ++step) {
      const size_t i = random() % pieces.size();
      release(i);
      if (step / 10'000 % 2 == 1 && random() % 64 != 0) continue;  // most slabs become empty
      pieces[i] = static_cast<char*>(std::memset(pool.allocate(), static_cast<int>(i), bytes));
      ASSERT_EQ(reinterpret_cast<uintptr_t>(pieces[i]) % 8, 0U);
    }
    for (size_t i = 0; i < pieces.size(); ++i) release(i);
    EXPECT_EQ(pool.free_bytes(), 0U) << "an empty slab was kept";
  }
}

TEST(SlabPool, AThreadIsChargedForItsPiecesAndNotForTheHoles) {
  SlabPool pool(40);
  const std::vector<void*> pieces = allocate_pieces(pool, 1000);
  const size_t free_before = pool.free_bytes();
  const HeapMeter meter;
  for (size_t i = 0; i < pieces.size(); i += 2) pool.free(pieces[i]);
  EXPECT_EQ(meter.change(), -500 * 40);
  EXPECT_EQ(pool.free_bytes(), free_before + 500 * 40);
  for (size_t i = 1; i < pieces.size(); i += 2) pool.free(pieces[i]);
}

TEST(SlabPool, OnePassOfMovesLeavesNoSparseSlab) {
  SlabPool pool(40);
  std::vector<void*> pieces = allocate_pieces(pool, 100'000);
  std::ranges::shuffle(pieces, std::mt19937(1));
  for (; pieces.size() > 10'000; pieces.pop_back()) pool.free(pieces.back());
  ASSERT_GT(pool.free_bytes(), 80'000U * 40);

  for (void*& piece : pieces) {
    if (pool.is_in_sparse_slab(piece)) pool.free(std::exchange(piece, pool.allocate()));
  }
  EXPECT_LT(pool.free_bytes(), SlabPool::kSlabBytes);
  for (void* piece : pieces) EXPECT_FALSE(pool.is_in_sparse_slab(piece));
  for (void* piece : pieces) pool.free(piece);
}

TEST(SlabPool, WithoutJemallocEachAllocationComesFromMalloc) {
  EXPECT_EQ(SlabPool::of(40), nullptr);
}

}  // namespace
}  // namespace raftkv
