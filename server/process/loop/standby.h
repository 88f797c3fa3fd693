// The thread that runs consensus while the main thread is blocked, for whatever reason. It waits
// for the same input and deadlines as the main thread, and takes over if that thread has not run a
// turn for 10 ms although there is work. So it wakes at most 100 times a second while the main
// thread is responsive, and on an idle node only when that thread does, too.
#pragma once

#include <time.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <thread>

#include "server/process/loop/peer_loop.h"

namespace raftkv::server {

class Standby {
 public:
  struct Options {
    uint64_t takeover_delay_us = 10'000;
    // The longest wait. The main thread does not wake the standby when it sets an earlier deadline.
    uint64_t wait_us_max = 50'000;
    std::function<uint64_t()> now_us;  // for all deadlines; called in both threads
    // Called under the consensus lock, after the peer loop has run, with the processor time that
    // the main thread has used. Returns when the next turn is due, even without input.
    std::function<uint64_t(uint64_t main_cpu_us)> turn;
  };

  // Call this in the main thread. Starts the thread. `loop` must outlive this object.
  Standby(PeerLoop& loop, Options options);
  // Joins the thread. The caller must not hold the lock.
  ~Standby();

  // The main thread calls this at the end of each turn, under the lock. `deadline_us`: when
  // consensus needs the next turn, even without input.
  void on_main_turn(uint64_t deadline_us) {
    deadline_us_.store(deadline_us, std::memory_order_relaxed);
    main_turns_.fetch_add(1, std::memory_order_relaxed);
  }
  // The total time by which the thread has woken far too late. The thread runs no commands, so this
  // shows a lack of CPU time regardless of what clients do. Any thread.
  uint64_t overslept_us() const { return overslept_us_; }

 private:
  void run();
  bool wait_for_work();
  bool sleep(uint64_t us, int or_readable = -1);
  void take_turn(uint64_t main_turns);

  PeerLoop& loop_;
  const Options options_;
  clockid_t main_cpu_clock_{};
  std::atomic<uint64_t> main_turns_ = 0;
  std::atomic<uint64_t> deadline_us_ = UINT64_MAX;
  std::atomic<uint64_t> overslept_us_ = 0;
  std::atomic<bool> stopping_ = false;
  int stop_descriptor_;  // readable once stopping_ is set
  std::thread thread_;
};

}  // namespace raftkv::server
