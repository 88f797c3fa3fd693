// The memory ceiling: what it counts, and where it stops.
#include "base/memory_ceiling.h"

#include <gtest/gtest.h>
#include <sys/resource.h>
#include <unistd.h>

#include <fstream>
#include <list>
#include <string>

#include "base/heap_reserve.h"

namespace raftkv {
namespace {

constexpr size_t kAllowance = 100'000;

TEST(MemoryCeiling, StopsALargeAllocationBeforeItIsMade) {
  MemoryCeiling ceiling(kAllowance);
  std::string text;
  EXPECT_TRUE(ceiling.guard([&] { text.resize(kAllowance / 2); }));
  EXPECT_FALSE(ceiling.exceeded());
  EXPECT_FALSE(ceiling.guard([&] { text.resize(kAllowance); }));
  EXPECT_EQ(text.size(), kAllowance / 2);
  EXPECT_TRUE(ceiling.exceeded());
}

TEST(MemoryCeiling, StopsManySmallAllocations) {
  MemoryCeiling ceiling(kAllowance);
  std::list<int> pieces;
  EXPECT_FALSE(ceiling.guard([&] { pieces.resize(kAllowance); }));
}

TEST(MemoryCeiling, DoesNotCountWhatWasFreed) {
  MemoryCeiling ceiling(kAllowance);
  EXPECT_TRUE(ceiling.guard([] {
    for (int i = 0; i < 100; ++i) {
      const std::string text(kAllowance / 4, 'v');
      heap_free(heap_reallocate(heap_allocate(1000), 1000, kAllowance / 4), kAllowance / 4);
    }
  }));
  EXPECT_FALSE(ceiling.exceeded());
}

TEST(MemoryCeiling, CountsButDoesNotStopOutsideOfAGuardOrWithinANoStop) {
  MemoryCeiling ceiling(kAllowance);
  std::string text(2 * kAllowance, 'v');
  EXPECT_TRUE(ceiling.exceeded());
  EXPECT_TRUE(ceiling.guard([&] {
    const MemoryCeiling::UninterruptibleScope uninterruptible;
    text.resize(8 * kAllowance);
  }));
  EXPECT_FALSE(ceiling.guard([] { MemoryCeiling::check_point(0); }));
}

TEST(MemoryCeiling, DoesNotCountWhatHappensInAPause) {
  MemoryCeiling ceiling(kAllowance);
  const std::string before(kAllowance / 2, 'v');
  ceiling.pause();
  const std::string meanwhile(10 * kAllowance, 'v');
  ceiling.resume();
  EXPECT_FALSE(ceiling.exceeded());
  const std::string after(kAllowance / 2, 'v');
  EXPECT_TRUE(ceiling.exceeded());
}

TEST(MemoryCeiling, StopsWithoutALimitIfTheSystemHasNoMemory) {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  GTEST_SKIP() << "not applicable: a sanitizer ends the process instead of returning null";
#endif
  constexpr size_t kTooMuch = size_t{1} << 60;
  std::string text;
  EXPECT_FALSE(MemoryCeiling(SIZE_MAX).guard([&] { text.reserve(kTooMuch); }));
  EXPECT_FALSE(MemoryCeiling(SIZE_MAX).guard([&] { MemoryCeiling::check_point(kTooMuch); }));
  EXPECT_FALSE(MemoryCeiling(SIZE_MAX).guard([&] {
    EXPECT_EQ(heap_allocate(kTooMuch), nullptr);
    MemoryCeiling::check_point(0);
  }));
  EXPECT_TRUE(MemoryCeiling(SIZE_MAX).guard([&] { text.reserve(kAllowance); }));
  EXPECT_FALSE(heap_reserve::take_shortage());
  EXPECT_THROW(text.reserve(kTooMuch), std::bad_alloc);
  EXPECT_TRUE(heap_reserve::take_shortage());
}

// QEMU's user mode accepts such a limit, but ignores it.
bool can_limit_address_space() {
  rlimit before{};
  rlimit after{};
  getrlimit(RLIMIT_AS, &before);
  const rlimit lower{before.rlim_cur - 1, before.rlim_max};
  setrlimit(RLIMIT_AS, &lower);
  getrlimit(RLIMIT_AS, &after);
  setrlimit(RLIMIT_AS, &before);
  return after.rlim_cur == lower.rlim_cur;
}

// Exits with 0 if the shortage is reported before an allocation throws.
[[noreturn]] void allocate_until_shortage() {
  heap_reserve::fill();
  rlim_t pages = 0;
  std::ifstream("/proc/self/statm") >> pages;
  const rlimit limit{pages * static_cast<rlim_t>(getpagesize()) + (64 << 20), RLIM_INFINITY};
  if (setrlimit(RLIMIT_AS, &limit) != 0) _exit(1);
  std::list<std::string> buffers;
  while (!heap_reserve::take_shortage()) buffers.emplace_back().reserve(10 << 20);
  buffers.emplace_back().reserve(10 << 20);
  _exit(0);
}

TEST(MemoryCeilingDeathTest, OutsideOfAGuardTheReserveGivesTimeToFreeMemory) {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  GTEST_SKIP() << "not applicable: a sanitizer ends the process instead of returning null";
#endif
  if (!can_limit_address_space()) GTEST_SKIP() << "RLIMIT_AS has no effect here";
  EXPECT_EXIT(allocate_until_shortage(), testing::ExitedWithCode(0), "");
}

TEST(MemoryCeiling, StopsEvenIfTheExceptionIsSwallowed) {
  std::string text;
  text.reserve(4 * kAllowance);
  text.resize(2 * kAllowance);
  EXPECT_FALSE(MemoryCeiling(kAllowance).guard([&] { text.shrink_to_fit(); }));
  EXPECT_FALSE(MemoryCeiling(kAllowance).guard([&] {
    text.shrink_to_fit();
    MemoryCeiling::check_point(0);
    ADD_FAILURE() << "the next check point has not thrown";
  }));
}

TEST(MemoryCeiling, StopsAtTheCheckPointThatATestNames) {
  MemoryCeiling ceiling(SIZE_MAX);
  MemoryCeiling::stop_at_check_point(3);
  MemoryCeiling::check_point(0);  // outside of a guard it does not count
  int passed = 0;
  EXPECT_FALSE(ceiling.guard([&] {
    for (; passed < 10; ++passed) MemoryCeiling::check_point(0);
  }));
  EXPECT_EQ(passed, 2);
  EXPECT_EQ(MemoryCeiling::stop_at_check_point(0), 0u);
}

}  // namespace
}  // namespace raftkv
