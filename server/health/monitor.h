// The health monitor. Measures this node once a second, sends its NodeReport to the other members
// twice a second, and collects theirs. Main thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/command/core/host.h"
#include "server/health/findings.h"
#include "server/health/history.h"
#include "server/health/node_report.h"
#include "server/health/process_status.h"

namespace raftkv::server {

class HealthMonitor {
 public:
  using Send = std::function<void(uint64_t to, std::string message)>;

  // `http`: NodeReport::http.
  HealthMonitor(Host& host, const ProcessStatus& process, std::string http, Send send);

  // To be called twice a second, with the monotonic clock.
  void tick(uint64_t now_us);
  // Handles a side message from `from`. False if it is not a NodeReport.
  bool on_side_message(uint64_t from, std::string_view message, uint64_t waited_us = 0);

  ClusterStatus cluster() const;
  const SampleHistory& history() const { return history_; }
  // The report that this node sent last.
  const NodeReport& own() const { return own_; }
  // True if this node has reached the commit index that it saw when it learned of a leader. Only
  // then are its data worth reading. This stays true, because a follower always lags a little.
  bool caught_up() const { return caught_up_; }
  bool needs_disk_probe() const { return speed_.needs_disk_probe() && !own_.disk_full; }

 private:
  struct ReceivedReport {
    uint64_t at_us = 0;  // monotonic
    NodeReport report;
    std::deque<int64_t> clock_us;  // recent estimates of its clock offset
  };

  // A version of the shared state that a shard lacks.
  struct AwaitedVersion {
    uint64_t version = 0;
    uint64_t since_us = 0;
  };

  // Tells whether a counter has grown lately.
  class RecentGrowth {
   public:
    bool update(uint64_t count, uint64_t now_us, uint64_t window_us) {
      if (count > std::exchange(count_, count)) until_us_ = now_us + window_us;
      return now_us < until_us_;
    }

   private:
    uint64_t count_ = 0;
    uint64_t until_us_ = 0;
  };

  NodeReport build_own_report();
  uint64_t rate_since_previous(uint64_t counter, uint64_t& previous) const;
  void measure_cache(NodeReport& report);
  void update_members(uint64_t since_us);
  void update_followers();
  void sum_counters_of_others();
  void update_unreachable();
  void update_shard_links(uint64_t elapsed_us);
  std::vector<ShardLink> measure_shard_links(ShardStatus shard);
  NodeSpeed measure_speed(const raft::Status& status);
  uint64_t quorum_round_trip_us() const;
  bool link_flaps(const raft::Status& status);
  uint64_t write_wait_us(const raft::Status& status);
  bool lacks_memory();
  bool drops_clients();
  bool rejected_replicaof();
  void broadcast_report();
  void record_history_sample(uint64_t second);
  void update_caught_up();
  bool responds(const raft::PeerStatus& peer) const;
  bool is_member(uint64_t id) const;
  MemberStatus member_status(const Member& member, const raft::Status& status) const;
  // Returns the member's recent report; null if the member is silent.
  const NodeReport* report_of(uint64_t member) const;
  uint64_t behind_s(uint64_t applied) const;
  uint64_t sync_minute_p99(const std::vector<uint64_t>& histogram);

  Host& host_;
  const ProcessStatus& process_;
  const std::string http_;
  const Send send_;

  SampleHistory history_;
  NodeReport own_;
  std::map<uint64_t, ReceivedReport> received_;
  // By member: since when this node knows that it is one.
  std::map<uint64_t, uint64_t> member_since_us_;
  // By member: since when the member has been reachable for the leader, but not for this node.
  std::map<uint64_t, uint64_t> unreachable_since_us_;
  std::map<uint32_t, AwaitedVersion> awaited_versions_;  // by shard
  std::vector<ShardLink> shard_links_;                   // ClusterStatus::shard_links
  uint64_t measured_unix_second_ = 0;                    // the Unix time of the last measurement
  bool caught_up_ = false;
  uint64_t catch_up_index_ = 0;  // the commit index that caught_up() waits for; 0: not known
  uint64_t now_us_ = 0;
  uint64_t leader_last_known_us_ = 0;  // when a leader was known last

  // The log's last index at `awaited_since_us_`. write_wait_us() times how long that entry takes to
  // be applied, and then moves on to the newest entry.
  uint64_t awaited_index_ = 0;
  uint64_t awaited_since_us_ = 0;
  SpeedMeter speed_;
  // The last term in which a leader was known, and raft::Status::leader_changes at that time.
  std::pair<raft::Term, uint64_t> last_contact_;
  std::deque<uint64_t> reconnects_us_;  // when contact with that leader was regained
  RecentGrowth memory_errors_;
  RecentGrowth replicaof_calls_;
  RecentGrowth dropped_clients_;
  RecentGrowth rejected_clients_;
  RecentGrowth size_refusals_;

  // The time and the counters at the previous build_own_report(), from which rates and latencies
  // are computed.
  uint64_t measured_us_ = 0;
  uint64_t commands_ = 0;
  uint64_t hits_ = 0;
  uint64_t misses_ = 0;
  uint64_t evictions_ = 0;
  uint64_t evicted_idle_s_ = 0;
  uint64_t errors_ = 0;
  DurationHistogram replies_;
  std::vector<uint64_t> syncs_;  // DiskStats::sync_histogram
  // Earlier copies of syncs_: one is 30 to 60 s old, the other up to 30 s.
  std::vector<uint64_t> minute_syncs_;
  std::vector<uint64_t> half_minute_syncs_;
  uint64_t half_minute_us_ = 0;  // when half_minute_syncs_ was copied
};

}  // namespace raftkv::server
