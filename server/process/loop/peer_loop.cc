#include "server/process/loop/peer_loop.h"

#include <utility>

#include "base/check.h"

namespace raftkv::server {

PeerLoop::PeerLoop(uv_loop_t* main_loop, Mutex& lock) : lock_(lock) {
  RAFTKV_CHECK(uv_loop_init(&loop_) == 0, "could not initialize an event loop");
  input_.data = wake_.data = this;
  RAFTKV_CHECK(uv_poll_init(main_loop, &input_, descriptor()) == 0,
               "could not initialize a libuv handle");
  uv_poll_start(&input_, UV_READABLE, [](uv_poll_t* input, int, int) {
    static_cast<PeerLoop*>(input->data)->has_input_ = true;
  });
  uv_async_init(main_loop, &wake_,
                [](uv_async_t* wake) { static_cast<PeerLoop*>(wake->data)->run_tasks(); });
}

void PeerLoop::finish() {
  uv_run(&loop_, UV_RUN_DEFAULT);
  uv_loop_close(&loop_);
}

// uv_backend_timeout() is also 0 if a handle has changed which events it waits for. That is needed:
// descriptor() reports the new events only after the next run().
uint64_t PeerLoop::renew_deadline(uint64_t now_us) {
  uv_update_time(&loop_);
  const int wait_ms = uv_backend_timeout(&loop_);
  deadline_us_ = wait_ms < 0 ? UINT64_MAX : now_us + static_cast<uint64_t>(wait_ms) * 1000;
  return deadline_us_;
}

void PeerLoop::run_if_due(uint64_t now_us) {
  const std::lock_guard lock(lock_);
  if (std::exchange(has_input_, false) || now_us >= deadline_us_) run();
}

void PeerLoop::post(Task task) {
  if (closed_) return;
  tasks_.push_back(std::move(task));
  wake_main();
}

void PeerLoop::run_tasks() {
  std::unique_lock lock(lock_);
  std::vector<Task> tasks = std::exchange(tasks_, {});
  lock.unlock();
  for (Task& task : tasks) task();
}

void PeerLoop::close() {
  const std::lock_guard lock(lock_);
  closed_ = true;
  uv_close(reinterpret_cast<uv_handle_t*>(&input_), nullptr);
  uv_close(reinterpret_cast<uv_handle_t*>(&wake_), nullptr);
}

}  // namespace raftkv::server
