// Finds the shards to which the given nodes belong, by INFO raft, and asks all of them.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/shard/slots.h"
#include "client/admin/node_status.h"

namespace raftkv::client {

struct ProbedShard {
  uint32_t number = 0;  // a cluster without shards is shard 1; 0: no node has answered
  ClusterStatus status{};
  std::vector<Address> nodes{};    // that were asked first
  SlotSet slots{};                 // as its leader knows them, or else another shard
  bool listed = true;              // false: found through a given node, but listed by no shard
  bool is_one_of_several = false;  // by what any of the shards says

  // True if it has a quorum, and serves its slots as part of the cluster.
  bool serves() const;
  // True if the group at its addresses has a leader, but waits for raftkv-cli shards create, add
  // or replace. An empty group in the place of shard 1 does not know that itself.
  bool has_not_joined() const;
};

// Which nodes are trusted if they report that the cluster is unsharded. A follower may have missed
// the creation of the shards, but some commands must work without a leader.
enum class TopologySource : uint8_t { kLeader, kAnyNode };

class ClusterProbe {
 public:
  // `only`: the number of the one shard that matters; 0: all do.
  ClusterProbe(std::vector<Address> nodes, int64_t only,
               ShardProbe::Events events = ShardProbe::Events::kNone);

  // The listed shards by number, then unlisted ones among the given nodes. A single element means
  // that there are no other shards to mention. Empty if there is no shard `only`.
  std::vector<ProbedShard> ask(std::chrono::milliseconds timeout);
  // Repeats ask() until a node that knows the topology has answered, and fails after `timeout`.
  // Never empty. If all nodes reject the query, for example because of a wrong password, the result
  // has the given nodes as shard 0, and the caller's next request reports that.
  Result<std::vector<ProbedShard>> discover(std::chrono::milliseconds timeout,
                                            TopologySource source);

 private:
  struct Shard {
    uint32_t number = 0;
    std::vector<Address> nodes{};
    SlotSet slots{};
    bool listed = true;
  };

  bool learn(const std::vector<ProbedShard>& answers);
  void add_unlisted(const ClusterStatus& given);
  std::vector<ProbedShard> ask_shards(std::chrono::milliseconds timeout);

  std::vector<Address> nodes_;
  const uint32_t only_;
  const ShardProbe::Events events_;
  ShardProbe given_;
  // By shard ID. Empty if there is only one shard.
  std::map<std::string, Shard> shards_;
  std::map<std::string, ShardProbe> probes_;
};

// The error if ClusterProbe::ask() has returned nothing.
std::string no_such_shard(int64_t number);

// The shards of `nodes`, or only shard `only` unless that is 0. See ClusterProbe::discover().
// Without shards, `status` may be empty.
Result<std::vector<ProbedShard>> find_shards(const std::vector<Address>& nodes, int64_t only,
                                             std::chrono::milliseconds timeout,
                                             TopologySource source = TopologySource::kLeader);

}  // namespace raftkv::client
