// The decisions of raftkv-cli shards add and replace (docs/internals/shards.md, "Identity"). These
// are pure functions, which the simulator calls, too.
#pragma once

#include <cstdint>
#include <map>
#include <span>

#include "base/shard/topology.h"

namespace raftkv {

// Lists the Raft group `group` under `number`, with a grant above that of the present entry.
// `token` must be random.
void list_group(Topology& topology, uint32_t number, ShardInfo group, uint64_t token);

// True if `record` is that of the group that `topology` lists under its number.
bool is_listed(const ShardRecord& record, const Topology& topology);

struct ReplacementPlan {
  Topology topology{};          // for the JOIN of each replacement
  uint64_t shared_version = 0;  // that each needs before it serves
};

// `granted` lists the replacements. `replacements` has their records by number; that of an empty
// group is empty. The plan is final only if `survivors` has the record of each other shard, read
// after that shard has committed the grants.
ReplacementPlan plan_replacement(const Topology& granted, std::span<const ShardRecord> survivors,
                                 const std::map<uint32_t, ShardRecord>& replacements);

// How well the data of a replacement cover the slots that it gets.
struct SlotCoverage {
  SlotSet missing{};  // it has none of their keys
  SlotSet partial{};  // its data are from the middle of their import
  // A former owner's archive may have a newer state of these, and the restore has not looked there.
  SlotSet unsearched{};
};
SlotCoverage coverage_of(const ShardRecord& replacement, uint32_t number, const SlotMap& planned);

}  // namespace raftkv
