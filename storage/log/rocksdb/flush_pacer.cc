#include "storage/log/rocksdb/flush_pacer.h"

#include <chrono>
#include <mutex>
#include <thread>

#include "base/rate_limiter.h"

namespace raftkv::storage {
namespace {

class FlushPacer final : public rocksdb::RateLimiter {
 public:
  explicit FlushPacer(int64_t bytes_per_second)
      : bucket_(static_cast<uint64_t>(bytes_per_second)) {}

  using rocksdb::RateLimiter::Request;
  void Request(int64_t bytes, rocksdb::Env::IOPriority, rocksdb::Statistics*) override {
    std::this_thread::sleep_for(reserve(bytes));
  }
  void SetBytesPerSecond(int64_t bytes_per_second) override {
    const std::lock_guard lock(mutex_);
    bucket_.set_rate(static_cast<uint64_t>(bytes_per_second));
  }
  int64_t GetBytesPerSecond() const override {
    const std::lock_guard lock(mutex_);
    return static_cast<int64_t>(bucket_.rate());
  }
  int64_t GetSingleBurstBytes() const override { return kRequestBytesMax; }
  int64_t GetTotalBytesThrough(rocksdb::Env::IOPriority) const override {
    const std::lock_guard lock(mutex_);
    return total_bytes_;
  }
  int64_t GetTotalRequests(rocksdb::Env::IOPriority) const override {
    const std::lock_guard lock(mutex_);
    return total_requests_;
  }

 private:
  // RocksDB splits larger writes.
  static constexpr int64_t kRequestBytesMax = int64_t{1} << 20;

  // Returns how long the caller must wait before it writes these bytes.
  std::chrono::nanoseconds reserve(int64_t bytes) {
    const std::lock_guard lock(mutex_);
    const std::chrono::nanoseconds now = std::chrono::steady_clock::now().time_since_epoch();
    const auto now_ns = static_cast<uint64_t>(now.count());
    total_bytes_ += bytes;
    ++total_requests_;
    bucket_.take(static_cast<size_t>(bytes), now_ns);
    return std::chrono::nanoseconds(bucket_.delay_ns(now_ns));
  }

  mutable std::mutex mutex_;
  raftkv::RateLimiter bucket_;
  int64_t total_bytes_ = 0;  // of all priorities
  int64_t total_requests_ = 0;
};

}  // namespace

std::shared_ptr<rocksdb::RateLimiter> make_flush_pacer(int64_t bytes_per_second) {
  return std::make_shared<FlushPacer>(bytes_per_second);
}

}  // namespace raftkv::storage
