// Bounds how far the replay falls behind the commits, and so the time of a failover. A follower
// acknowledges an entry when it has synced it, so a slow replay would not slow the leader. Main
// thread only.
//
// A node is behind while an entry has been committed for more than
// ReplicaOptions::replay_lag_us_max and is not applied. It then tells its leader. Writes wait while
// a quorum of the voters is behind. One slow node delays nobody, and is elected only as a last
// resort.
#pragma once

#include <map>
#include <string_view>

#include "server/replica/core/consensus.h"
#include "server/replica/dataset/dataset_lifecycle.h"
#include "server/replica/group/members.h"

namespace raftkv::server {

class ReplayLag {
 public:
  // The references must outlive this object.
  ReplayLag(Consensus& consensus, const StateMachine& state, DatasetLifecycle& dataset,
            const Members& members)
      : consensus_(consensus), state_(state), dataset_(dataset), members_(members) {}

  // Call this once a turn, after the replay, with Applier::backlog_us().
  void advance(uint64_t backlog_us);
  static std::string encode(bool behind);
  void on_side_message(raft::NodeId from, std::string_view message);

  bool is_behind() const { return behind_; }
  // For a leader.
  bool holds_writes() const { return holds_writes_; }

 private:
  void report();
  bool quorum_is_behind() const;

  Consensus& consensus_;
  const StateMachine& state_;
  DatasetLifecycle& dataset_;
  const Members& members_;
  raft::Index awaited_index_ = 0;  // it was the commit index at awaited_since_us_
  raft::MonotonicUs awaited_since_us_ = 0;
  bool behind_ = false;
  raft::MonotonicUs reported_us_ = 0;
  std::map<raft::NodeId, raft::MonotonicUs> behind_until_us_;  // by the others' reports
  bool holds_writes_ = false;
};

}  // namespace raftkv::server
