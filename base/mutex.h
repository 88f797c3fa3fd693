// A mutex that knows its owner, so that a function can assert that its caller holds it.
#pragma once

#include <atomic>
#include <mutex>
#include <thread>

#include "base/check.h"

namespace raftkv {

class Mutex {
 public:
  void lock() {
    mutex_.lock();
    owner_.store(std::this_thread::get_id(), std::memory_order_relaxed);
  }
  bool try_lock() {
    if (!mutex_.try_lock()) return false;
    owner_.store(std::this_thread::get_id(), std::memory_order_relaxed);
    return true;
  }
  void unlock() {
    owner_.store({}, std::memory_order_relaxed);
    mutex_.unlock();
  }
  void assert_held() const {
    RAFTKV_CHECK(owner_.load(std::memory_order_relaxed) == std::this_thread::get_id(),
                 "the calling thread does not hold the lock");
  }

 private:
  std::mutex mutex_;
  // Relaxed order is enough: only a thread itself stores its id.
  std::atomic<std::thread::id> owner_;
};

}  // namespace raftkv
