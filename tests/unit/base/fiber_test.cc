#include "base/fiber.h"

#include <gtest/gtest.h>

#include <memory>
#include <stdexcept>
#include <string>

namespace raftkv {
namespace {

TEST(Fiber, PausesWhereItYieldsAndKeepsItsLocals) {
  Fiber fiber;
  std::string order;
  fiber.start([&] {
    for (const char step : std::string("abc")) {
      order += step;
      fiber.yield();
    }
  });
  for (; fiber.paused(); fiber.resume()) order += '.';
  EXPECT_EQ(order, "a.b.c.");
}

TEST(Fiber, ReleasesFinishedWorkAndTakesMore) {
  Fiber fiber;
  const auto runs = std::make_shared<int>(0);
  for (int i = 1; i <= 3; ++i) {
    fiber.start([runs] { ++*runs; });
    EXPECT_FALSE(fiber.paused());
    EXPECT_EQ(*runs, i);
    EXPECT_EQ(runs.use_count(), 1);
  }
}

TEST(Fiber, TwoOfThemInterleave) {
  Fiber one;
  Fiber two;
  std::string order;
  const auto work = [&order](Fiber& fiber, char name) {
    order += name;
    fiber.yield();
    order += name;
  };
  one.start([&] { work(one, '1'); });
  two.start([&] { work(two, '2'); });
  one.resume();
  two.resume();
  EXPECT_EQ(order, "1212");
}

TEST(Fiber, CatchesItsOwnExceptionsAfterAPause) {
  Fiber fiber;
  std::string caught;
  fiber.start([&] {
    try {
      fiber.yield();
      throw std::runtime_error("inside");
    } catch (const std::runtime_error& error) {
      caught = error.what();
    }
  });
  EXPECT_THROW(throw std::logic_error("outside"), std::logic_error);
  fiber.resume();
  EXPECT_EQ(caught, "inside");
}

TEST(Fiber, HasAStackOfSeveralMegabytes) {
  Fiber fiber;
  size_t pages = 0;
  fiber.start([&] {
    volatile char large[4 << 20];
    for (size_t at = 0; at < sizeof large; at += 4096) large[at] = 1;
    for (size_t at = 0; at < sizeof large; at += 4096) pages += static_cast<size_t>(large[at]);
  });
  EXPECT_EQ(pages, 1024u);
}

TEST(FiberDeathTest, RefusesWorkWhileItIsPaused) {
  const auto start_twice = [] {
    Fiber fiber;
    for (int i = 0; i < 2; ++i) fiber.start([&] { fiber.yield(); });
  };
  EXPECT_DEATH(start_twice(), "fiber that is paused");
}

}  // namespace
}  // namespace raftkv
