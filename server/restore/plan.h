// Decides which archives in a location restore which shards (docs/internals/shard-recovery.md).
// These are pure functions; shard_archives.h gathers the facts, and restore.h carries out the plan.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/shard/topology.h"
#include "server/restore/survey.h"

namespace raftkv::server {

struct RestoreRequest {
  std::string location{};  // for messages
  // At most one of these two. With neither, each shard gets its newest state.
  std::optional<int64_t> until_us{};  // Unix time
  raft::Index before_index = 0;
  // A cluster qualifies only if it has this ID (empty: any), and an archive of this shard (0: any).
  std::string cluster_id{};
  uint32_t shard = 0;
  bool takes_latest = false;  // if several clusters qualify, takes the last one instead of failing
};

// A shard's place in its cluster after a log entry. It is found without a replay, so `record` has
// only a current number, topology, `detached` and `replaced`.
struct ArchivedState {
  raft::Index index = 0;
  int64_t unix_us = 0;
  ShardRecord record{};
};

struct ArchiveFacts {
  const History* history = nullptr;  // the plan only passes it on
  std::string path{};
  std::string shard_id{};
  std::optional<ArchivedState> last{};      // the newest readable state
  Result<raft::Index> target{};             // the last entry that the request asks for
  Result<ArchivedState> state{};            // after that entry
  std::vector<RestorablePeriod> periods{};  // only with a time
};

// An archive as a part of its cluster.
struct ArchivedShard : ArchiveFacts {
  uint32_t number = 0;  // 0: its cluster has no shards
  Topology topology{};
  bool covers = true;  // the requested time, if there is one
};

struct RestorePlan {
  // Slots that their new owner had yet to take over.
  struct Handoff {
    uint32_t target = 0;
    SlotSet slots{};
    uint64_t epoch = 0;
  };

  std::vector<ArchivedShard> archives{};  // of one cluster, the oldest first; never empty
  Topology known{};                       // what they say together; empty without shards
  bool is_subdirectory = false;  // the location is itself an archive, so it hides any others

  // The cluster at the requested time.
  Result<> completeness{};              // fails unless `shards` have each slot
  std::map<uint32_t, size_t> shards{};  // by number, an index into `archives`
  Topology topology{};                  // gives each slot to one of `shards`; empty without shards
  std::optional<Handoff> handoff{};     // if that is why slots are missing
  std::vector<std::string> warnings{};
};

// `archives` are those of the location, the oldest first. Fails unless exactly one cluster
// qualifies; the error then lists the choices.
Result<RestorePlan> plan_restore(const std::vector<ArchiveFacts>& archives,
                                 const RestoreRequest& request);

// Filters the plan for RestoreRequest::shard, or else for its only archive. The plan need not be
// complete.
Result<const ArchivedShard*> select_shard(const RestorePlan& plan, const RestoreRequest& request);

}  // namespace raftkv::server
