// Decides how long a shutdown waits for its snapshot, whose only purpose is a faster restart.
#pragma once

#include <cstdint>
#include <utility>

namespace raftkv::server {

class FinalSnapshotWait {
 public:
  // Container runtimes typically kill a process that has not exited after 15 to 30 seconds.
  static constexpr uint64_t kLimitUs = 10'000'000;

  struct Progress {
    uint64_t keys_done = 0;
    uint64_t keys_total = 0;
    uint64_t bytes_written = 0;

    friend bool operator==(const Progress&, const Progress&) = default;
  };

  // `extensible`: the service manager postpones its timeout while the node makes progress. Then
  // kLimitUs applies only to a period without progress.
  FinalSnapshotWait(uint64_t now_us, bool extensible)
      : extensible_(extensible), deadline_us_(now_us + kLimitUs) {}

  // Call this periodically. False if the snapshot has stalled, or would not finish in time.
  bool is_worthwhile(const Progress& progress, uint64_t now_us) {
    const Progress previous = std::exchange(last_, progress);
    if (extensible_ && progress != previous) deadline_us_ = now_us + kLimitUs;
    if (now_us >= deadline_us_) return false;
    // The snapshot may begin late, or follow one that was already in progress.
    if (previous.keys_done == 0 || progress.keys_done < previous.keys_done) {
      sample_began_us_ = now_us;
      keys_before_sample_ = progress.keys_done;
    }
    if (extensible_ || now_us - sample_began_us_ < kSampleUsMin) return true;
    const uint64_t keys_in_time = (progress.keys_done - keys_before_sample_) *
                                  (deadline_us_ - now_us) / (now_us - sample_began_us_);
    return progress.keys_done + keys_in_time >= progress.keys_total;
  }

 private:
  static constexpr uint64_t kSampleUsMin = 2'000'000;

  bool extensible_;
  uint64_t deadline_us_;
  Progress last_;
  uint64_t sample_began_us_ = 0;
  uint64_t keys_before_sample_ = 0;
};

}  // namespace raftkv::server
