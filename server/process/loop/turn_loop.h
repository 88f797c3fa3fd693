// Schedules the turns (event loop iterations): one after each poll of the sockets, and never two
// without a poll in between. So a mistake in a deadline, even one that has long passed, costs
// processor time but does not keep the node from answering.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>

namespace raftkv::server {

class TurnLoop {
 public:
  // What is left to do after a turn.
  struct NextTurn {
    bool more = false;                  // there is something to do at once
    uint64_t deadline_us = UINT64_MAX;  // when there is something to do, on the clock `now_us`
  };

  // `loop` must be initialized, and must run until it has closed these handles.
  TurnLoop(uv_loop_t* loop, std::function<uint64_t()> now_us, std::function<NextTurn()> turn);
  TurnLoop(const TurnLoop&) = delete;
  TurnLoop& operator=(const TurnLoop&) = delete;

  // Makes the next poll non-blocking, so that a turn follows at once.
  void request_turn();
  // Ends the turns, and closes the handles.
  void close();

 private:
  void after_poll();
  void wake_at(uint64_t deadline_us, uint64_t now_us);

  uv_loop_t* loop_;
  std::function<uint64_t()> clock_us_;
  std::function<NextTurn()> turn_;
  bool closed_ = false;
  uint64_t timer_deadline_us_ = 0;  // the deadline for which timer_ was set last
  uv_check_t after_poll_{};
  uv_idle_t idle_{};  // while it is active, a poll does not wait
  uv_timer_t timer_{};
};

}  // namespace raftkv::server
