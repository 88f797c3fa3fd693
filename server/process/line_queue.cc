#include "server/process/line_queue.h"

#include <poll.h>
#include <pthread.h>

#include <algorithm>
#include <utility>

namespace raftkv::server {

LineQueue::LineQueue(std::function<void(std::string_view)> write) : write_(std::move(write)) {
  queued_.reserve(kBytesMax);
  thread_ = std::thread([this] { run(); });
  pthread_setname_np(thread_.native_handle(), "log-output");
}

LineQueue::~LineQueue() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

void LineQueue::push(std::string_view text) {
  constexpr std::chrono::milliseconds kWaitPerSecond{20};
  std::unique_lock lock(mutex_);
  if (queued_.size() + text.size() > kBytesMax) {
    dropped_lines_ += static_cast<uint64_t>(std::ranges::count(queued_, '\n'));
    queued_.clear();
  }
  queued_ += text.substr(0, kBytesMax);
  const uint64_t number = ++pushed_;
  changed_.notify_all();

  const Clock::time_point now = Clock::now();
  if (now >= budget_ends_) {
    budget_ends_ = now + std::chrono::seconds(1);
    wait_budget_ = kWaitPerSecond;
  }
  if (wait_budget_ <= status().blocked) return;
  changed_.wait_until(lock, now + wait_budget_, [&] { return finished_ >= number; });
  wait_budget_ -= Clock::now() - now;
}

bool LineQueue::flush(Clock::time_point deadline) const {
  const uint64_t number = pushed_;
  while (finished_ < number && Clock::now() < deadline) poll(nullptr, 0, /*timeout=*/1);
  return finished_ >= number;
}

LineQueue::Status LineQueue::status() const {
  const Clock::time_point now = Clock::now();
  return {.dropped_lines = dropped_lines_, .blocked = now - std::min(now, write_began_.load())};
}

void LineQueue::run() {
  std::string batch;
  batch.reserve(kBytesMax);
  std::unique_lock lock(mutex_);
  while (true) {
    changed_.wait(lock, [this] { return finished_ != pushed_ || stopping_; });
    const uint64_t number = pushed_;
    if (finished_ == number) return;
    batch.swap(queued_);
    lock.unlock();
    write_lines(batch);
    batch.clear();
    lock.lock();
    finished_ = number;
    changed_.notify_all();
  }
}

// One write for each line, so that the lines of processes that share a pipe are not mixed up.
void LineQueue::write_lines(std::string_view text) {
  while (!text.empty()) {
    const size_t length = std::min(text.find('\n'), text.size() - 1) + 1;
    write_began_ = Clock::now();
    write_(text.substr(0, length));
    text.remove_prefix(length);
  }
  write_began_ = Clock::time_point::max();
}

}  // namespace raftkv::server
