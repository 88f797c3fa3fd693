#include "server/process/loop/standby.h"
#include "base/mutex.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <optional>
#include <thread>

namespace raftkv::server {
namespace {

using namespace std::chrono_literals;

// The test's thread is the main thread. It is away unless it runs its loop.
class StandbyTest : public testing::Test {
 protected:
  StandbyTest() {
    uv_loop_init(&main_loop_);
    peers_.emplace(&main_loop_, lock_);
    input_.data = this;
    uv_async_init(peers_->get(), &input_,
                  [](uv_async_t* input) { static_cast<StandbyTest*>(input->data)->on_input_(); });
    peers_->run_if_due(UINT64_MAX);
  }
  ~StandbyTest() override {
    standby_.reset();
    uv_close(reinterpret_cast<uv_handle_t*>(&input_), nullptr);
    peers_->close();
    uv_run(&main_loop_, UV_RUN_DEFAULT);
    peers_->finish();
    uv_loop_close(&main_loop_);
  }

  void start(uint64_t deadline_us) {
    const std::lock_guard lock(lock_);
    standby_.emplace(*peers_, Standby::Options{.wait_us_max = 1000,
                                               .now_us = [] { return uv_hrtime() / 1000; },
                                               .turn =
                                                   [this](uint64_t) {
                                                     ++turns_;
                                                     turns_.notify_all();
                                                     return UINT64_MAX;
                                                   }});
    standby_->on_main_turn(deadline_us);
  }

  uv_loop_t main_loop_{};
  Mutex lock_;
  std::optional<PeerLoop> peers_;
  uv_async_t input_{};
  std::function<void()> on_input_;
  std::atomic<int> turns_ = 0;
  std::optional<Standby> standby_;
};

TEST_F(StandbyTest, MakesNoTurnWhileThereIsNoWork) {
  start(UINT64_MAX);
  // No event shows that nothing happens, so watch for many times wait_us_max. A slow machine can't
  // make this fail.
  std::this_thread::sleep_for(100ms);
  EXPECT_EQ(turns_, 0);
}

TEST_F(StandbyTest, MakesTheTurnThatIsDue) {
  const uint64_t deadline_us = uv_hrtime() / 1000 + 20'000;
  start(deadline_us);
  turns_.wait(0);
  EXPECT_GE(uv_hrtime() / 1000, deadline_us);
}

TEST_F(StandbyTest, HandlesInputAndLeavesPostedTasksToTheMainThread) {
  std::promise<std::thread::id> handled;
  std::optional<std::thread::id> ran;
  on_input_ = [&] {
    peers_->post([&] { ran = std::this_thread::get_id(); });
    handled.set_value(std::this_thread::get_id());
  };
  start(UINT64_MAX);
  uv_async_send(&input_);
  EXPECT_NE(handled.get_future().get(), std::this_thread::get_id());
  EXPECT_FALSE(ran);
  while (!ran) uv_run(&main_loop_, UV_RUN_ONCE);
  EXPECT_EQ(ran, std::this_thread::get_id());
}

}  // namespace
}  // namespace raftkv::server
