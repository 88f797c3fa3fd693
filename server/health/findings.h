// Findings about a cluster, for its operator: whether all is well and, if not, what to do. One pure
// function computes them from a ClusterStatus, for the page, for /readyz?verbose and, by
// RAFT.FINDINGS, for raftkv-cli.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/command/core/host.h"
#include "server/health/node_report.h"
#include "server/health/process_status.h"
#include "server/stats/finding.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {

struct MemberStatus {
  uint64_t id = 0;
  MemberRole role = MemberRole::kVoter;
  std::string address{};  // for clients
  std::string peer_address{};
  std::string name{};  // of a node with --node_name
  bool answers = true;
  uint64_t silent_us = 0;              // since its last report, or since it was added
  PeerError last_error{};              // why there is no connection to it
  std::optional<uint64_t> behind{};    // log entries that it lacks, as the leader knows
  uint64_t behind_s = 0;               // how long it has been behind the leader's commits
  int64_t clock_us = 0;                // how far its clock is ahead of this node's
  std::optional<NodeReport> report{};  // its newest report about itself
  bool awaits_promotion = false;       // a learner that will become a voter automatically
};

// The cluster as one node sees it.
struct ClusterStatus {
  uint64_t self = 0;
  MembershipState own_state = MembershipState::kVoter;
  uint64_t leader = 0;                  // 0: none is known
  uint64_t leaderless_us = 0;           // how long no leader has been known
  bool changing = false;                // the members are being changed
  uint64_t data_undecided = 0;          // DigestStatus::undecided
  uint64_t now_s = 0;                   // Unix time
  int64_t clock_skew_us = 0;            // how far the cluster's time is ahead of this node's clock
  std::vector<MemberStatus> members{};  // by id, this node included
  size_t listed_nodes = 0;         // in this node's --cluster; known only if it is the sole member
  std::string awaited_founders{};  // ProcessStatus::awaited_founders
  EnrollmentStatus enrollment{};
  VersionStatus versions{};
  BackupsStatus backups{};
  std::vector<ChangeStreamStatus> change_streams{};
  std::string import_source{};  // empty unless the cluster is in import mode
  ShardStatus shard{};
  std::vector<ShardLink> shard_links{};  // this shard first; empty until a leader has reported
};

// The most severe finding comes first, and there is always at least one. The first says whether all
// is well. Unless it is an error, it also names the leader, and says whether a node may be taken
// down. Where the cause of a problem is known, its symptoms have no findings of their own.
std::vector<Finding> findings(const ClusterStatus& cluster);

// The members that have reported that they have loaded their data and replayed the log.
std::set<uint64_t> loaded_members(const ClusterStatus& cluster);

// True if the shard is heard, has the latest shared state, and has no warning or error about
// itself.
bool is_healthy(const ShardLink& link);

// What the leader tells the other shards, and its followers. The findings that other shards have
// reported are left out.
ShardSummary summarize_shard(const ClusterStatus& cluster);

// The backup of all shards that own slots: the age of the oldest and the shortest window. Nothing
// if one of them has no backup, or has not reported.
struct BackupOfAllShards {
  std::optional<uint64_t> age_s{};
  std::optional<uint64_t> window_s{};
};
BackupOfAllShards backup_of_all_shards(const ClusterStatus& cluster);

}  // namespace raftkv::server
