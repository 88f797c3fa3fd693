// Chooses a node and has it take a snapshot.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "client/cluster_client.h"

namespace raftkv::client {

struct SnapshotInfo {
  uint64_t node = 0;
  uint64_t index = 0;  // 0: the node has none
  uint64_t term = 0;
  uint64_t time_ms = 0;  // of its last log entry, since 1970
  uint64_t bytes = 0;
  // The last index in the log of a node that has not reached a leader, and so can't tell which of
  // its entries are committed. 0: a leader has confirmed that the snapshot is up to date.
  uint64_t unconfirmed_log_end = 0;
  std::string shard_id{};
};

// Called with the number of keys written so far, and the number of all keys.
using SaveProgress = std::function<void(uint64_t, uint64_t)>;

struct SnapshotPlan {
  std::vector<Address> nodes;
  std::string node;  // the id or address of the node that takes the snapshot; empty: the leader
  std::optional<Deadline> deadline{};  // when the snapshot must be done
  // How long to wait for a leader, or for the node to answer.
  std::chrono::milliseconds find_timeout{5000};
  // Applies without a deadline. It is long because progress is counted in keys, and neither a huge
  // key nor the final sync shows any.
  std::chrono::milliseconds stall_timeout = std::chrono::hours(1);
};

struct TakenSnapshot {
  Address node;
  SnapshotInfo info;
};

// Has a node take a snapshot and waits until it is durable there. If the node has written nothing
// since its newest snapshot, that one is returned.
//
// The leader's snapshot has all writes that were acknowledged before the call. So has that of
// another node, unless the node is partitioned or serves stale reads.
//
// `progress` may be empty.
Result<TakenSnapshot> take_snapshot(const SnapshotPlan& plan, const SaveProgress& progress);

}  // namespace raftkv::client
