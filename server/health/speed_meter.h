// Measures how fast this node's disk, CPU and network are. Each value is the median of the last
// few samples, so a single stall does not count. Main thread only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace raftkv::server {

struct NodeSpeed {
  uint64_t sync_us = 0;               // latency of the log's syncs
  uint64_t cpu_wait_percent = 0;      // share of the time spent in long waits for a CPU
  uint64_t quorum_round_trip_us = 0;  // to the nearest voters that form a quorum with this node
  // The node's own work may explain the waits for a CPU, or the round trips.
  bool cpu_is_busy = false;
  bool network_is_busy = false;
  uint64_t cpu_quota_percent = UINT64_MAX;  // of one core; UINT64_MAX: no quota

  friend bool operator==(const NodeSpeed&, const NodeSpeed&) = default;
};

// Totals since the process started.
struct CpuTimes {
  uint64_t running_us = 0;   // CPU time of the process
  uint64_t runnable_us = 0;  // time that the main thread has spent on a run queue
  uint64_t timeslices = 0;   // how often the main thread has been scheduled
  // Standby::overslept_us(). This also shows pauses of the whole process or virtual machine.
  uint64_t overslept_us = 0;
  uint64_t quota_percent = UINT64_MAX;  // the current limit, as in NodeSpeed
};

// A disk with slower syncs than this is reported. A suitable disk needs a tenth of it.
inline constexpr uint64_t kSlowSyncUs = 20'000;

class SpeedMeter {
 public:
  struct Reading {
    uint64_t now_us = 0;   // monotonic
    uint64_t syncs = 0;    // total number
    uint64_t sync_us = 0;  // total duration
    CpuTimes cpu{};
    uint64_t quorum_round_trip_us = 0;  // the latest measurement
    bool network_is_busy = false;
  };

  // Call this about once a second.
  void add(const Reading& reading);
  NodeSpeed speed() const;
  // True if the log has been idle for so long that a write is needed to measure the disk.
  bool needs_disk_probe() const;

 private:
  class RecentMedian {
   public:
    void add(uint64_t sample) { samples_[++count_ % samples_.size()] = sample; }
    uint64_t last() const { return samples_[count_ % samples_.size()]; }
    uint64_t get() const;

   private:
    std::array<uint64_t, 5> samples_{};
    size_t count_ = 0;
  };

  Reading previous_;
  uint64_t last_sync_at_us_ = 0;
  RecentMedian sync_us_;
  RecentMedian cpu_wait_percent_;
  RecentMedian cpu_percent_;
  RecentMedian round_trip_us_;
  RecentMedian network_is_busy_;
};

}  // namespace raftkv::server
