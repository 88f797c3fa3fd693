// The parts of a change stream: one rule for each range of slots, with streams named NAME:{number}.
// Nothing but these rules is stored, so a new run continues where an interrupted one has stopped.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/shard/change_rule.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

struct RuleMap {
  std::vector<ShardReport> shards;
  std::vector<ChangeRule> rules;  // of all shards, ordered by their first slot
};

// Fails unless the cluster version of the shard has change streams.
Result<> check_supports_rules(const ShardReport& shard);
// Fails unless the shards account for each slot exactly once, because a rule could be overlooked.
Result<RuleMap> read_rule_map(ClusterAdmin& cluster);

// The existing parts of the stream that has the name and the database of `whole`.
std::vector<ChangeRule> find_parts(const RuleMap& map, const ChangeRule& whole);

// The existing parts, and new ones for all other slots, in slot order. New parts end where one of
// `count` equal ranges ends, and at the boundaries between shards. All have the options of `whole`.
// Fails if a shard has no room for its parts.
Result<std::vector<ChangeRule>> plan_parts(const RuleMap& map, const ChangeRule& whole,
                                           size_t count);

// A stream whose parts do not cover all slots, as after a shard was replaced.
struct MissingParts {
  std::string what;
  std::string advice;  // has the command that creates them
};
// Fails like read_rule_map().
Result<std::vector<MissingParts>> find_missing_parts(ClusterAdmin& cluster);

}  // namespace raftkv::client
