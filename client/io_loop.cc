#include "client/io_loop.h"

#include <algorithm>
#include <cstddef>
#include <ctime>

namespace raftkv::client {
namespace {

timespec time_until(Deadline deadline) {
  const auto left = std::max(deadline - Clock::now(), Clock::duration(0));
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(left);
  const auto rest = std::chrono::duration_cast<std::chrono::nanoseconds>(left - seconds);
  return {.tv_sec = seconds.count(), .tv_nsec = rest.count()};
}

}  // namespace

void IoLoop::Wait::await_suspend(std::coroutine_handle<> waiting) {
  waiting_ = waiting;
  loop_.waits_.push_back(this);
}

// Waits until a socket is ready or a deadline has passed, and resumes the coroutines concerned.
void IoLoop::step() {
  polled_.clear();
  Deadline first = Deadline::max();
  for (const Wait* wait : waits_) {
    polled_.push_back({.fd = wait->fd_, .events = wait->events_, .revents = 0});
    first = std::min(first, wait->deadline_);
  }
  // ppoll(), because the bench needs timeouts below poll()'s one millisecond for a high --rate.
  const timespec timeout = time_until(first);
  const int ready = ppoll(polled_.data(), polled_.size(), &timeout, nullptr);
  const auto now = Clock::now();
  resumable_.clear();
  size_t late = 0;
  size_t kept = 0;
  for (size_t i = 0; i < waits_.size(); ++i) {
    Wait* const wait = waits_[i];
    if (ready > 0) wait->revents_ = polled_[i].revents;
    if (wait->revents_ != 0 || wait->deadline_ <= now) {
      resumable_.push_back(wait);
      if (wait->revents_ == 0) ++late;
    } else {
      waits_[kept++] = wait;
    }
  }
  waits_.resize(kept);
  // If the process was stopped for a while, several deadlines have passed. Keep their order.
  if (late > 1) std::ranges::stable_sort(resumable_, {}, &Wait::deadline_);
  // A resumed coroutine may wait again, but must not destroy another one that waits here.
  for (const Wait* wait : resumable_) wait->waiting_.resume();
}

}  // namespace raftkv::client
