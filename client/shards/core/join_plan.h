// Decides what raftkv-cli shards create, add and replace do (docs/internals/shard-recovery.md).
// These are pure functions; client/shards/shard_joins.h gathers the facts and carries out the plan.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"
#include "base/error.h"
#include "client/shards/core/shard_report.h"

namespace raftkv::client {

enum class JoinCommand : uint8_t { kCreate, kAdd, kReplace };

struct JoinOptions {
  JoinCommand command = JoinCommand::kCreate;
  bool force = false;  // accepts all risks
  // Only for kCreate.
  bool supersede = false;            // stops the predecessors
  bool forget_predecessors = false;  // drops those that the shards know already
};

// A problem that --force overrides. Both texts are sentences without the final period.
struct JoinRisk {
  std::string what;
  std::string advice;
};

struct GroupFacts : ShardReport {
  uint64_t grant_token = 0;                          // random; used if the group gets a new grant
  bool is_migrating = false;                         // it is the target of raftkv-cli migrate
  std::string databases{};                           // the setting
  std::map<std::string, std::string> definitions{};  // by "user NAME" or "library NAME"
};

// A cluster that was backed up, or that the operator has named with --predecessor.
struct PredecessorFacts {
  ShardRecord record{};  // of any of its shards
  bool is_named = false;
  // Its nodes are contacted only with --supersede. Those that have stopped serving are in no list.
  std::vector<ShardReport> serving{};
  std::vector<Address> unconfirmed{};  // running, but without a leader, or cannot be queried
  std::vector<Address> unreachable{};
};

struct JoinFacts {
  std::vector<GroupFacts> groups{};  // from the command line; ascending by number, and not empty
  std::string new_cluster_id{};      // random
  std::vector<PredecessorFacts> predecessors{};  // only for kCreate
  // The running cluster, for kAdd and kReplace. With kAdd, its shard 1 must be serving.
  Topology cluster{};
  std::map<uint32_t, Result<GroupFacts>> shards{};
  std::optional<JoinRisk> application_risk{};  // of adding a second shard
};

// What some slots of a restored shard or a replacement are left with.
struct SlotFate {
  uint32_t shard = 0;
  SlotSet slots{};
  std::string_view data{};  // "none", "partial", or "earlier": a state of the past
  int64_t unix_ms = 0;      // of that state; 0: not known
};

struct JoinReport {
  std::string text{};  // for the user; it describes the fates, too
  std::vector<SlotFate> fates{};
  // By shard: slots that now belong to another shard, so that joining deletes their keys.
  std::map<uint32_t, SlotSet> deleted{};
};

struct JoinPlan {
  enum class Action : uint8_t {
    kNone,
    kMakeSingle,  // the only group gets all slots
    kFound,       // the groups form a new cluster
    kComplete,    // some groups have formed it already
    kAdd,
    kReplace,
  };

  Action action = Action::kNone;
  Topology topology{};  // lists each group that has yet to join with a new grant
  uint32_t source = 1;  // kFound: the shard whose users, libraries and settings the others get
  std::optional<Topology> first_join{};  // kAdd: an unsharded cluster must first join as shard 1
  std::vector<ShardReport> stopping{};   // the serving shards of superseded clusters
  std::vector<JoinRisk> risks{};         // that --force has accepted
  JoinReport data{};
  std::string notes{};  // lines about the predecessors and the risks
};

// The error is for the operator. Without --force, it lists all risks.
Result<JoinPlan> plan_join(const JoinFacts& facts, const JoinOptions& options);

// Adds to `report` each set of slots that the group gets, and the time to which it goes back.
void describe_data(const ShardReport& group, const SlotMap& planned, JoinReport& report);

// Fails unless `group` can hold all that `model` can.
Result<> check_compatible(const GroupFacts& group, const GroupFacts& model);
Result<> check_no_migration(const GroupFacts& group);

}  // namespace raftkv::client
