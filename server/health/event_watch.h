// Finds a node's events by comparing its state with the previous state, and describes them in a
// text. Loop thread only.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "raft/node.h"
#include "server/command/table/persistence.h"
#include "server/health/findings.h"
#include "server/stats/event_log.h"

namespace raftkv::server {

class EventWatch {
 public:
  using Tell = std::function<void(Severity severity, std::string_view kind, std::string text)>;

  // A sync or a turn of this length delays clients noticeably.
  static constexpr uint64_t kSlowUs = 100'000;

  explicit EventWatch(Tell tell) : tell_(std::move(tell)) {}

  // Whether see_leadership() has an event to report. This is cheap, because each turn asks it.
  bool led_otherwise(raft::Term term, raft::NodeId leader) const {
    return leader != leader_ || (leader != 0 && term != term_);
  }
  void see_leadership(const raft::Status& status, uint64_t now_us);
  // Each message of another node, for the reason of an election.
  void see_message(const raft::Message& message);
  // Reports the duration of a turn of the loop.
  void see_turn(uint64_t us, uint64_t now_us) {
    if (us >= kSlowUs) tell_slow_turn(us, now_us);
  }
  // A client, or a script of that client, has deleted all keys by this command, in the entry
  // `index`. `client` is empty if it is not known.
  void see_emptied(std::string_view command, std::string_view client, raft::Index index,
                   uint64_t now_us);
  // Takes each membership that comes into force, and again when it is committed. Reports the first
  // one, and then the changes that are complete and committed.
  void on_membership(const MembershipStatus& facts, const std::vector<Member>& members,
                     uint64_t now_us);
  // What the other members say of themselves.
  void see_members(const ClusterStatus& cluster);
  // Records the duration of the slowest sync since the last call. Call it before see().
  void record_slowest_sync(uint64_t us) { slowest_sync_us_ = std::max(slowest_sync_us_, us); }
  // Snapshots and syncs. Twice a second is enough.
  void see(const Persistence& persistence, uint64_t now_us);

 private:
  // Limits repeated events, which would push all others out of the list.
  static constexpr uint64_t kAgainUs = 10'000'000;
  // The log does not say that several membership changes are one replacement. So changes count as
  // a series if they are at most this far apart, or if a learner catches up between them.
  static constexpr uint64_t kSeriesGapUs = 60'000'000;

  void tell_slow_turn(uint64_t us, uint64_t now_us);
  void see_snapshots(const SnapshotStatus& snapshots);
  void see_syncs(const DiskStats& disk, uint64_t now_us);
  void tell_emptied(uint64_t now_us);

  const Tell tell_;

  raft::Term term_ = 0;
  raft::NodeId leader_ = 0;
  // The leader has asked for the election in this term. The standby thread sees messages, too.
  std::atomic<raft::Term> handover_term_ = 0;
  uint64_t leaderless_us_ = 0;         // since when
  std::vector<Member> members_;        // as last reported; empty before the first report
  std::vector<Member> before_series_;  // the members before the present series of changes
  uint64_t members_changed_us_ = 0;
  SnapshotStatus snapshots_;
  uint64_t slow_syncs_ = 0;
  uint64_t slowest_sync_us_ = 0;  // of the syncs that are not reported yet
  uint64_t sync_told_us_ = 0;
  uint64_t turn_told_us_ = 0;
  std::string emptied_how_;  // the first time since that was told, in words
  uint64_t emptied_ = 0;     // how often, since that was told
  uint64_t emptied_told_us_ = 0;
  std::map<uint64_t, uint64_t> differed_s_;  // by member: NodeReport::differed_s
};

}  // namespace raftkv::server
