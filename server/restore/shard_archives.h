// The archives of several shards in one location: which belong together, and why their states may
// not have each slot (docs/internals/shards.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/shard/topology.h"
#include "server/restore/history.h"

namespace raftkv::server {

// What an archive says about its shard, usually at its end.
struct ArchivedShard {
  const History* history = nullptr;
  uint32_t number = 0;  // 0: the group has never joined a cluster
  Topology topology{};  // only its cluster ID and its list of shards are sure to be current

  const std::string& cluster_id() const { return topology.cluster_id; }
};

// Reads the start of the newest snapshot and the entries after it, and keeps their copies for a
// replay. Nothing if the archive is of another shard than `number` (0: any). Ignores the
// snapshots and entries after `last`.
std::optional<ArchivedShard> identify_shard(const History& history, uint32_t number,
                                            raft::Index last = UINT64_MAX);
// The shard as of entry `index`, if it was then a member of a cluster with another ID.
std::optional<ArchivedShard> former_identity(const ArchivedShard& shard, raft::Index index);
// True if another archive of the cluster, `witness`, knows that the group was replaced or has
// left. Its last state then has no part in the newest state of the cluster.
bool is_superseded(const ArchivedShard& shard, const ArchivedShard& witness);

// The Unix time from which `witness` knows that shard `number` has left the cluster. Nothing if
// its oldest snapshot knows that already.
std::optional<int64_t> time_of_removal(const History& witness, uint32_t number);

// The state of a shard that was replayed.
struct ReplayedShard {
  const ArchivedShard* archive = nullptr;
  ShardRecord record{};
  raft::Index index = 0;
  int64_t unix_us = 0;
  int64_t epoch_us = 0;  // the log's time minus Unix time
};

struct SlotDivision {
  Topology topology;  // what the states know together
  // For each state the record of its file. Nothing: it has no part in the result, because it had
  // not joined yet, or was replaced or removed.
  std::vector<std::optional<ShardRecord>> records;
  SlotSet missing;  // that no state serves
};

// Gives each slot to at most one of the states. If two serve it, the higher epoch wins.
SlotDivision divide_slots(const std::vector<ReplayedShard>& states);

// The newest archived state of some slots.
struct SlotSource {
  const ArchivedShard* archive = nullptr;
  raft::Index index = 0;  // the last entry after which its shard owned them
  SlotSet slots{};
};

// Finds the newest state of each of `wanted` in the archives of one cluster, up to the given
// entry of each. Slots that no archive has are left out.
std::vector<SlotSource> find_slot_sources(
    const std::vector<std::pair<const ArchivedShard*, raft::Index>>& archives,
    const SlotSet& wanted);

// The Unix time at which the shard began to serve `slots` with at least `epoch`, after this state.
std::optional<int64_t> time_of_takeover(const ReplayedShard& state, const SlotSet& slots,
                                        uint64_t epoch);

}  // namespace raftkv::server
