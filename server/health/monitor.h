// Gathers facts about this node and the others once a second. Sends this node's facts to the others
// twice a second. Loop thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/table/host.h"
#include "server/health/findings.h"
#include "server/health/history.h"
#include "server/health/node_report.h"
#include "server/health/process_status.h"

namespace raftkv::server {

class Monitor {
 public:
  using Send = std::function<void(uint64_t to, std::string note)>;

  // `http`: NodeReport::http.
  Monitor(Host& host, const ProcessStatus& process, std::string http, Send send);

  // To be called twice a second, with the monotonic clock.
  void tick(uint64_t now_us);
  // A note of another member. False if the note is not for this class.
  bool hear(uint64_t from, std::string_view note, uint64_t waited_us = 0);

  ClusterStatus cluster() const;
  const History& history() const { return history_; }
  // What this node told the others last.
  const NodeReport& own() const { return own_; }
  // Whether this node has reached the commit index that it saw when it learned of a leader. Only
  // then are its data worth reading. This stays true, because a follower always lags a little.
  bool caught_up() const { return caught_up_; }

 private:
  struct Heard {
    uint64_t at_us = 0;  // monotonic
    NodeReport facts;
    std::deque<int64_t> clock_us;  // how far it seemed ahead, the last times
  };

  NodeReport measure();
  uint64_t take_rate(uint64_t counter, uint64_t& previous) const;
  void note_members(uint64_t since_us);
  void note_followers();
  void note_unheard();
  void note_disk_wait();
  uint64_t write_wait_us(const raft::Status& status);
  bool lacks_memory();
  void tell_others();
  void take_sample(uint64_t second);
  void look_for_leader();
  bool is_member(uint64_t id) const;
  MemberStatus member_facts(const Member& member, const raft::Status& status) const;
  // The member's recent facts; null if the member is silent.
  const NodeReport* facts_of(uint64_t member) const;
  uint64_t behind_s(uint64_t applied) const;
  uint64_t sync_minute_p99(const std::vector<uint64_t>& histogram);

  Host& host_;
  const ProcessStatus& process_;
  const std::string http_;
  const Send send_;

  History history_;
  NodeReport own_;
  std::map<uint64_t, Heard> heard_;
  // By member: since when this node knows that it is one.
  std::map<uint64_t, uint64_t> member_since_us_;
  // By member: since when the leader hears the member, and this node does not.
  std::map<uint64_t, uint64_t> missed_since_us_;
  uint64_t second_ = 0;  // the last one that was measured
  bool caught_up_ = false;
  uint64_t target_ = 0;  // the index at which it has caught up, 0: not known
  uint64_t now_us_ = 0;
  uint64_t led_us_ = 0;  // when a leader was known last

  // The last entry of the log at `awaited_since_us_`. Once it is applied, the next one is chosen.
  uint64_t awaited_index_ = 0;
  uint64_t awaited_since_us_ = 0;
  uint64_t durable_index_ = 0;
  uint64_t disk_progress_us_ = 0;  // when the disk last finished a write, or had none to do
  uint64_t memory_errors_ = 0;     // errors with the code OOM
  uint64_t memory_lacked_us_ = 0;  // when there was a new one, 0: never

  // What the last second is computed from.
  uint64_t measured_us_ = 0;
  uint64_t commands_ = 0;
  uint64_t errors_ = 0;
  DurationHistogram replies_;
  std::vector<uint64_t> syncs_;  // DiskStats::sync_histogram
  // The same, half a minute to a minute ago, and up to half a minute ago.
  std::vector<uint64_t> minute_syncs_;
  std::vector<uint64_t> half_minute_syncs_;
  uint64_t half_minute_us_ = 0;  // when these were
};

}  // namespace raftkv::server
