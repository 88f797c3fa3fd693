// Writes log lines on a thread of its own, so that a full pipe or a stalled disk cannot block the
// threads that log. Any thread may use it.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>

namespace raftkv::server {

class LineQueue {
 public:
  using Clock = std::chrono::steady_clock;
  // When more than this is queued, the queued lines are dropped. The new line is kept, because the
  // last lines of a process explain why it has exited.
  static constexpr size_t kBytesMax = size_t{512} << 10;

  struct Status {
    uint64_t dropped_lines = 0;
    Clock::duration blocked{};  // for how long the current write has been running
  };

  // `write` gets one line at a time, with its newline, and may block for any time.
  explicit LineQueue(std::function<void(std::string_view)> write);
  // Waits until all lines are written.
  ~LineQueue();

  // Queues `text` without allocating memory. It then waits for the write, so that the line normally
  // survives a SIGKILL, but all such waits together take at most 20 ms in each second.
  void push(std::string_view text);
  // Waits for the lines queued so far. False at the deadline. Safe in a signal handler.
  bool flush(Clock::time_point deadline) const;
  Status status() const;

 private:
  void run();
  void write_lines(std::string_view text);

  const std::function<void(std::string_view)> write_;
  std::mutex mutex_;  // guards the members that are not atomic
  std::condition_variable changed_;
  std::string queued_;
  bool stopping_ = false;
  Clock::time_point budget_ends_{};
  Clock::duration wait_budget_{};
  std::atomic<uint64_t> pushed_ = 0;    // calls of push()
  std::atomic<uint64_t> finished_ = 0;  // those whose text is written or dropped
  std::atomic<uint64_t> dropped_lines_ = 0;
  std::atomic<Clock::time_point> write_began_{Clock::time_point::max()};  // max(): idle
  std::thread thread_;
};

}  // namespace raftkv::server
