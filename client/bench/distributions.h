// When the bench sends a request, and for which key.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <random>

namespace raftkv::client {

enum class Arrivals : uint8_t {
  kEven,    // at a constant interval
  kRandom,  // a Poisson process, like the requests of many independent users
};

// The times at which batches are due, counted from the start of the load. They do not depend on
// when replies arrive. Thread-safe, if each thread passes its own generator.
class ArrivalSchedule {
 public:
  ArrivalSchedule(Arrivals arrivals, std::chrono::duration<double> mean_interval)
      : arrivals_(arrivals), mean_interval_(mean_interval) {}

  // Removes the earliest time from the schedule and returns it. The first time is 0.
  std::chrono::nanoseconds take(std::mt19937_64& random);
  // The time that take() will return next.
  std::chrono::nanoseconds next() const { return std::chrono::nanoseconds(next_ns_.load()); }
  // An upper bound for the interval between two consecutive times.
  std::chrono::nanoseconds interval_max() const;

 private:
  const Arrivals arrivals_;
  const std::chrono::duration<double> mean_interval_;
  std::atomic<int64_t> next_ns_ = 0;
};

// Returns a number k from 0 to `count` - 1, with a probability proportional to
// 1 / (k + 1)^exponent. An exponent of 0 is the uniform distribution. `count` must be positive.
// Needs no table, and on average at most 2^exponent attempts.
int64_t draw_zipf(int64_t count, double exponent, std::mt19937_64& random);

}  // namespace raftkv::client
