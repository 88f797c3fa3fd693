// Simulated time, and threads that run one at a time: each runs until it sleeps.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "base/fiber.h"

namespace raftkv::sim::backup {

using Time = std::chrono::steady_clock::time_point;
using Duration = Time::duration;

class Scheduler {
 public:
  Time now() const { return now_; }
  void spawn(std::function<void()> work) {
    due_.emplace(now_, Thread{.began = now_, .work = std::move(work)});
  }
  // Returns when all threads have ended.
  void run() {
    // Mapping a stack would cost more than most threads do.
    static std::vector<std::unique_ptr<Fiber>> idle;
    while (!due_.empty()) {
      auto next = due_.extract(due_.begin());
      now_ = next.key();
      Thread& thread = *(running_ = &next.mapped());
      if (thread.fiber) {
        thread.fiber->resume();
      } else {
        if (idle.empty()) idle.push_back(std::make_unique<Fiber>());
        thread.fiber = std::move(idle.back());
        idle.pop_back();
        thread.fiber->start(std::move(thread.work));
      }
      if (thread.fiber->paused()) {
        next.key() = wake_at_;
        due_.insert(std::move(next));
      } else {
        idle.push_back(std::move(thread.fiber));
      }
    }
  }

  // Only in a thread.
  Time thread_began() const { return running_->began; }
  void sleep(Duration pause) {
    wake_at_ = now_ + pause;
    running_->fiber->yield();
  }

 private:
  struct Thread {
    Time began;
    std::function<void()> work;
    std::unique_ptr<Fiber> fiber{};
  };

  Time now_{std::chrono::hours(1000)};
  Time wake_at_;
  std::multimap<Time, Thread> due_;
  Thread* running_ = nullptr;
};

}  // namespace raftkv::sim::backup
