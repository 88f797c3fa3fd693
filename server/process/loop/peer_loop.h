// A second event loop for everything that must keep running while the main thread is blocked: the
// peer transport, log completions and HTTP. It has no thread of its own. The main thread runs it in
// its turns, and the standby thread (standby.h) while the main thread is blocked.
//
// The loop and its handles are used only under the consensus lock. So its callbacks run in either
// thread, under that lock. They pass everything else to the main thread with post(). The log
// writer's thread does not run the loop, but sends on its connections (node_storage.cc).
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

#include "base/mutex.h"

namespace raftkv::server {

class PeerLoop {
 public:
  using Task = std::move_only_function<void()>;

  // Both must outlive this object.
  PeerLoop(uv_loop_t* main_loop, Mutex& lock);
  PeerLoop(const PeerLoop&) = delete;
  PeerLoop& operator=(const PeerLoop&) = delete;

  uv_loop_t* get() { return &loop_; }
  Mutex& lock() { return lock_; }
  // Readable while the loop has input.
  int descriptor() const { return uv_backend_fd(&loop_); }

  // --- under the lock -----------------------------------------------------------------------

  // Handles the input and the timers that are ready, without waiting.
  void run() {
    lock_.assert_held();
    uv_run(&loop_, UV_RUN_NOWAIT);
  }
  // When run() must be called even without input, on the clock of `now_us`; UINT64_MAX: never. Call
  // this after each use of the loop's handles.
  uint64_t renew_deadline(uint64_t now_us);
  // True if run() must be called at once, for example because a socket has had no room.
  bool needs_run() const { return uv_backend_timeout(&loop_) == 0; }
  // The main thread runs `task` without the lock, and then runs a turn.
  void post(Task task);
  // Back-pressure: callers with an unbounded number of tasks must not post while this is true.
  bool queue_full() const { return tasks_.size() >= kTasksMax; }
  // Wakes the main thread for a turn. Needs no lock.
  void wake_main() { uv_async_send(&wake_); }

  // --- main thread, without the lock --------------------------------------------------------

  // Calls run() if there is input, or if the deadline has come.
  void run_if_due(uint64_t now_us);
  // Closes the handles in the main loop. Later tasks are dropped.
  void close();
  // When the main loop has ended: runs this one until its handles are closed, and frees it.
  void finish();

 private:
  static constexpr size_t kTasksMax = 128;

  void run_tasks();

  Mutex& lock_;
  uv_loop_t loop_{};
  uint64_t deadline_us_ = 0;
  std::vector<Task> tasks_;
  bool closed_ = false;

  // Handles in the main loop: input_ polls descriptor(), and wake_ runs the posted tasks.
  uv_poll_t input_{};
  uv_async_t wake_{};
  bool has_input_ = false;
};

}  // namespace raftkv::server
