// Group commit for clients that write at their own pace (for the others see returning_clients.h).
// Decides when the next batch waits for more writes. Each entry costs a sync on every node,
// and a sync costs the same for one write as for a hundred: time of the disk, and on a virtual
// machine processor time of its host. If each batch were proposed as early as possible, evenly
// spaced writes would cause more syncs than necessary. That time would be missing when the machine
// has to catch up.
//
// So the next batch waits until twice the usual time of a commit has passed since the last batch
// was proposed. It waits only while less than a third of the writing clients wait for a reply, and
// enough writes are expected from the others. If clients write only after each reply, soon a third
// of them wait. A single client never has to wait, because it is all of them. (PostgreSQL's
// commit_delay and commit_siblings have the same aim, with fixed numbers.)
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace raftkv::server {

// Times in microseconds on the monotonic clock. Main thread.
class GroupCommitDelay {
 public:
  // The period in which a client wrote last. The client's session keeps it. 0: the client never
  // wrote.
  using LastWritePeriod = uint64_t;

  // `longest_us`: no batch waits longer. 0: no batch waits.
  explicit GroupCommitDelay(uint64_t longest_us) : delay_us_max_(longest_us) {}

  // A client has sent its first write in a batch.
  void record_write(LastWritePeriod& last_write_period, uint64_t now) {
    advance_period(now);
    ++writes_;
    if (last_write_period != period_) ++writers_;
    last_write_period = period_;
  }

  void proposed(uint64_t now) { proposed_us_ = now; }
  // Records the latency of a batch that was alone in flight.
  void record_commit_latency(uint64_t us) {
    us = std::min(us, delay_us_max_);  // a stall says nothing about the next commit
    commit_us_ = commit_us_ == 0 ? us : (commit_us_ * (kAverageWeight - 1) + us) / kAverageWeight;
  }

  // Whether the batch should wait now, for the next write or until_us(). `waiting`: how many
  // clients have writes that are not answered.
  bool waits(uint64_t now, size_t waiting) {
    advance_period(now);
    return now < until_us() && waiting * kWaitingShareDivisor < writers() &&
           previous_period_writes_ * pause_us() >= kExpectedWritesMin * kPeriodUs;
  }
  uint64_t until_us() const { return proposed_us_ + pause_us(); }
  // How many clients have written lately.
  uint64_t writers() const { return std::max(writers_, previous_period_writers_); }

 private:
  static constexpr uint64_t kPeriodUs = 10'000;  // clients that wrote in one will soon write again
  static constexpr uint64_t kWaitingShareDivisor = 3;  // a third
  static constexpr uint64_t kAverageWeight = 8;        // a new commit is 1/kWeight of the average
  static constexpr uint64_t kExpectedWritesMin = 4;    // expected writes that justify a delay

  uint64_t pause_us() const { return std::min(delay_us_max_, 2 * commit_us_); }

  void advance_period(uint64_t now) {
    const uint64_t period = now / kPeriodUs + 1;
    if (period == period_) return;
    if (period != period_ + 1) writers_ = writes_ = 0;  // the counts are from an older period
    previous_period_writers_ = writers_;
    previous_period_writes_ = writes_;
    writers_ = writes_ = 0;
    period_ = period;
  }

  const uint64_t delay_us_max_;
  uint64_t period_ = 0;  // counted from 1
  // For this period and the one before it: how many clients wrote, and the sum over all batches of
  // the clients that wrote to each.
  uint64_t writers_ = 0;
  uint64_t writes_ = 0;
  uint64_t previous_period_writers_ = 0;
  uint64_t previous_period_writes_ = 0;

  uint64_t proposed_us_ = 0;
  uint64_t commit_us_ = 0;  // average of the last commits
};

}  // namespace raftkv::server
