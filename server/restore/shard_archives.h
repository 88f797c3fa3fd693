// Reads what archives say about their shards and slots, without replaying them.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/shard/topology.h"
#include "server/restore/history.h"
#include "server/restore/plan.h"

namespace raftkv::server {

// The facts for plan_restore(). Keeps the copies of remote log segments for a replay. Fails with
// kIo if the store does not deliver the newest files of an archive.
Result<std::vector<ArchiveFacts>> read_archive_facts(const std::vector<History>& all,
                                                     const RestoreRequest& request);
// History::check_no_outage() for each.
Result<> check_no_outage(const std::vector<History>& all);

// The last entry that the request asks for. `shard` is only for the error: see
// before_index_flags().
Result<raft::Index> find_target(const History& history, const RestoreRequest& request,
                                uint32_t shard);
// Fails unless a snapshot with a valid checksum leads to entry `index`. Reads that whole file.
Result<> verify_base(const History& history, raft::Index index);

// The Unix time from which `witness` knows that shard `number` has left the cluster. Nothing if
// its oldest snapshot knows that already.
std::optional<int64_t> time_of_removal(const History& witness, uint32_t number);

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

// The Unix time at which the shard completed the handoff, after the state of `archive`.
std::optional<int64_t> time_of_takeover(const ArchivedShard& archive,
                                        const RestorePlan::Handoff& handoff);

}  // namespace raftkv::server
