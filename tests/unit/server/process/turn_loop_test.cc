// Turns and polls alternate, whatever deadlines the turns name.
#include <gtest/gtest.h>
#include <unistd.h>
#include <uv.h>

#include <cstdlib>
#include <functional>
#include <optional>

#include "server/process/loop/turn_loop.h"

namespace raftkv {
namespace {

using server::TurnLoop;

class TurnLoops : public testing::Test {
 protected:
  TurnLoops() { uv_loop_init(&loop_); }
  ~TurnLoops() override { EXPECT_EQ(uv_loop_close(&loop_), 0) << "a handle was left open"; }

  static uint64_t now_us() { return uv_hrtime() / 1000; }
  void run(std::function<TurnLoop::NextTurn()> turn) {
    turns_.emplace(&loop_, now_us, std::move(turn));
    turns_->request_turn();
    uv_run(&loop_, UV_RUN_DEFAULT);
  }
  // Ends the loop from a callback.
  template <typename Handle>
  static void end(Handle* handle) {
    static_cast<TurnLoops*>(handle->data)->turns_->close();
    uv_close(reinterpret_cast<uv_handle_t*>(handle), nullptr);
  }

  uv_loop_t loop_{};
  std::optional<TurnLoop> turns_;
};

TEST_F(TurnLoops, SocketsArePolledThoughADeadlineHasLongPassed) {
  int ends[2];
  ASSERT_EQ(pipe(ends), 0);
  uv_poll_t readable;
  uv_poll_init(&loop_, &readable, ends[0]);
  readable.data = this;
  uv_poll_start(&readable, UV_READABLE, [](uv_poll_t* poll, int, int) { end(poll); });
  int turns = 0;
  run([&] {
    if (++turns == 3 && write(ends[1], "x", 1) != 1) std::abort();
    // The loop never looks at the pipe.
    if (turns == 1000) std::abort();
    return TurnLoop::NextTurn{.more = false, .deadline_us = 0};
  });
  EXPECT_LE(turns, 5);
  close(ends[0]);
  close(ends[1]);
}

TEST_F(TurnLoops, ATurnComesAtItsDeadlineAndNotBefore) {
  int turns = 0;
  uint64_t deadline = 0;
  run([&] {
    const uint64_t now = now_us();
    if (++turns == 1) deadline = now + 20'000;
    if (now >= deadline) turns_->close();
    return TurnLoop::NextTurn{.deadline_us = deadline};
  });
  EXPECT_GE(now_us(), deadline);
  // libuv counts whole milliseconds, so the timer may be needed twice. Since release 1.45 it runs
  // timers after the turn that follows the poll, which makes two turns for each.
  EXPECT_LE(turns, 5) << "it should sleep in between";
}

TEST_F(TurnLoops, ADeadlineThatNeverComesMeansNoTimeout) {
  int turns = 0;
  uv_timer_t other;
  uv_timer_init(&loop_, &other);
  other.data = this;
  uv_timer_start(&other, [](uv_timer_t* timer) { end(timer); }, 20, 0);
  run([&] {
    ++turns;
    return TurnLoop::NextTurn{.deadline_us = UINT64_MAX - (turns % 2)};
  });
  EXPECT_LE(turns, 4);
}

}  // namespace
}  // namespace raftkv
