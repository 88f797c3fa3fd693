#include "server/process/loop/turn_loop.h"

#include <utility>

namespace raftkv::server {

TurnLoop::TurnLoop(uv_loop_t* loop, std::function<uint64_t()> now_us,
                   std::function<NextTurn()> turn)
    : loop_(loop), clock_us_(std::move(now_us)), turn_(std::move(turn)) {
  after_poll_.data = timer_.data = this;
  uv_check_init(loop, &after_poll_);
  uv_check_start(&after_poll_,
                 [](uv_check_t* check) { static_cast<TurnLoop*>(check->data)->after_poll(); });
  uv_idle_init(loop, &idle_);
  uv_timer_init(loop, &timer_);
}

void TurnLoop::request_turn() {
  if (!closed_) uv_idle_start(&idle_, [](uv_idle_t*) {});
}

void TurnLoop::after_poll() {
  const NextTurn next = turn_();
  if (closed_) return;
  const uint64_t now = clock_us_();
  if (next.more || next.deadline_us <= now) return request_turn();
  uv_idle_stop(&idle_);
  wake_at(next.deadline_us, now);
}

// Sets the timer for `deadline_us`. Its callback only requests a turn: if it ran the turn, and that
// restarted the timer with 0 ms, libuv would call it again and again without polling.
void TurnLoop::wake_at(uint64_t deadline_us, uint64_t now_us) {
  if (deadline_us == timer_deadline_us_ && uv_is_active(reinterpret_cast<uv_handle_t*>(&timer_)))
    return;
  timer_deadline_us_ = deadline_us;
  const uint64_t wait_us = deadline_us - now_us;
  uv_update_time(loop_);
  // Rounded up, because a turn before the deadline would find nothing to do.
  uv_timer_start(
      &timer_, [](uv_timer_t* timer) { static_cast<TurnLoop*>(timer->data)->request_turn(); },
      wait_us / 1000 + (wait_us % 1000 != 0 ? 1 : 0), 0);
}

void TurnLoop::close() {
  if (std::exchange(closed_, true)) return;
  for (auto* handle :
       {reinterpret_cast<uv_handle_t*>(&after_poll_), reinterpret_cast<uv_handle_t*>(&idle_),
        reinterpret_cast<uv_handle_t*>(&timer_)}) {
    uv_close(handle, nullptr);
  }
}

}  // namespace raftkv::server
