// Derives events for the operator by comparing the node's state with its previous state. Main
// thread only.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "raft/node.h"
#include "server/command/core/persistence.h"
#include "server/health/findings.h"
#include "server/stats/event_log.h"

namespace raftkv::server {

class EventWatch {
 public:
  using Report = std::function<void(Severity severity, std::string_view kind, std::string text)>;

  // An fsync or event loop turn that takes this long is reported: it delays clients noticeably.
  static constexpr uint64_t kSlowSyncOrTurnUs = 100'000;

  explicit EventWatch(Report report) : report_(std::move(report)) {}

  // True if on_leadership() has an event to report. Cheap, because it is called in each turn.
  bool leader_changed(raft::Term term, raft::NodeId leader) const {
    return leader != leader_ || (leader != 0 && term != term_);
  }
  void on_leadership(const raft::Status& status, uint64_t now_us);
  // Inspects each incoming Raft message, to tell a leadership transfer from a failover.
  void on_message(const raft::Message& message);
  // Reports the duration of a turn of the loop.
  void on_turn(uint64_t us, uint64_t now_us) {
    if (us >= kSlowSyncOrTurnUs) report_slow_turn(us, now_us);
  }
  // Reports a FLUSHALL or FLUSHDB (`command`) in the log entry `index`. `client` has sent it,
  // directly or by a script; empty if that is not known.
  void on_flush(std::string_view command, std::string_view client, raft::Index index,
                uint64_t now_us);
  // Call this when a membership takes effect, and again when it is committed. Reports the first
  // one, and then the changes that are complete and committed.
  void on_membership(const MembershipStatus& membership, const std::vector<Member>& members,
                     uint64_t now_us);
  // Reports the members whose data have diverged.
  void on_members(const ClusterStatus& cluster);
  // Reports what has happened to this shard and its slots, and which other shards fall silent. Call
  // it only once the node has caught up, because the replay of the log is no news.
  void on_shards(const ClusterStatus& cluster);
  // Records the duration of the slowest sync since the last call. Call it before tick().
  void record_slowest_sync(uint64_t us) { slowest_sync_us_ = std::max(slowest_sync_us_, us); }
  // Reports snapshots, slow syncs and flushes. Call this twice a second.
  void tick(const Persistence& persistence, uint64_t now_us);

 private:
  // Events of one kind (slow turn, slow sync, flush) are reported at most once in this time, or
  // they would push all other events out of the event log.
  static constexpr uint64_t kRepeatIntervalUs = 10'000'000;
  // The log does not say that several membership changes are one replacement. So changes count as
  // a series if they are at most this far apart, or if a learner catches up between them.
  static constexpr uint64_t kSeriesGapUs = 60'000'000;

  void report_slow_turn(uint64_t us, uint64_t now_us);
  void report_snapshots(const SnapshotStatus& snapshots);
  void report_slow_syncs(const DiskStats& disk, uint64_t now_us);
  void report_flushes(uint64_t now_us);
  void report_slots(const ShardRecord& before, const ShardRecord& now);

  const Report report_;

  raft::Term term_ = 0;
  raft::NodeId leader_ = 0;
  // The term whose election a leadership transfer has started. Atomic, because the standby thread
  // calls on_message(), too.
  std::atomic<raft::Term> transfer_term_ = 0;
  uint64_t leader_lost_at_us_ = 0;             // when the last leader was lost
  std::vector<Member> members_;                // as last reported; empty before the first report
  std::vector<Member> members_before_series_;  // the members before the present series of changes
  uint64_t members_changed_us_ = 0;
  SnapshotStatus snapshots_;
  uint64_t slow_syncs_ = 0;
  uint64_t slowest_sync_us_ = 0;  // of the syncs that are not reported yet
  uint64_t sync_reported_us_ = 0;
  uint64_t turn_reported_us_ = 0;
  std::string first_flush_text_;  // the first unreported flush
  uint64_t flush_count_ = 0;      // unreported flushes
  uint64_t flush_reported_us_ = 0;
  std::map<uint64_t, uint64_t> differed_s_;  // by member: NodeReport::differed_s
  std::optional<ShardStatus> shard_;
  std::set<uint32_t> silent_shards_;
};

}  // namespace raftkv::server
