// A single-threaded poll(2) event loop for coroutines (client/task.h). Each is resumed when its
// socket is ready or its deadline has passed.
#pragma once

#include <poll.h>

#include <chrono>
#include <coroutine>
#include <vector>

#include "client/task.h"

namespace raftkv::client {

using Clock = std::chrono::steady_clock;
using Deadline = Clock::time_point;

// Not thread-safe. An IoLoop is cheap enough to be made for a single wait. Neither the loop nor a
// task that waits in it may be destroyed before the wait is over.
class IoLoop {
 public:
  class Wait {
   public:
    bool await_ready() const noexcept { return false; }
    void await_suspend(std::coroutine_handle<> waiting);
    // The events of poll(2) that have occurred, also errors; 0: the deadline has passed.
    short await_resume() const noexcept { return revents_; }

   private:
    friend class IoLoop;
    Wait(IoLoop& loop, int fd, short events, Deadline deadline)
        : loop_(loop), fd_(fd), events_(events), deadline_(deadline) {}

    IoLoop& loop_;
    int fd_;  // negative: there is none, only the deadline
    short events_;
    short revents_ = 0;
    Deadline deadline_;
    std::coroutine_handle<> waiting_;
  };

  IoLoop() = default;
  IoLoop(const IoLoop&) = delete;
  IoLoop& operator=(const IoLoop&) = delete;

  Wait ready(int fd, short events, Deadline deadline) { return {*this, fd, events, deadline}; }
  Wait sleep_until(Deadline deadline) { return {*this, -1, 0, deadline}; }

  // Blocks until the task is done. Meanwhile the other tasks of this loop run, too.
  template <typename T>
  T run(Task<T> task) {
    task.start();
    while (!task.done()) step();
    return task.take();
  }
  // Blocks until no task waits here any more.
  void run() {
    while (!waits_.empty()) step();
  }
  // Like run(), but only as long as `condition` holds.
  template <typename Condition>
  void run_while(Condition condition) {
    while (!waits_.empty() && condition()) step();
  }
  // Times out all waits at once, also those that begin during this call.
  void give_up() {
    while (!waits_.empty()) {
      for (Wait* wait : waits_) wait->deadline_ = Clock::now();
      step();
    }
  }

 private:
  void step();

  std::vector<Wait*> waits_;  // each is part of a suspended coroutine
  // Used only by step(); members so that their memory is reused.
  std::vector<pollfd> polled_;
  std::vector<Wait*> resumable_;
};

}  // namespace raftkv::client
