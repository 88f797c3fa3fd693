// Several simulated Raft groups as the shards of one cluster, on one clock. Each has its own
// faults. Clients, movers and the operator talk to all of them.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/shards/hostile_loop.h"
#include "tests/sim/shards/sharded_cluster.h"

namespace raftkv::sim {

struct ShardProfile {
  std::vector<Profile> shards;  // without clients
  uint32_t founders = 2;        // the other shards are added later
  bool removes = false;         // then shards are removed, from the last one on
  std::vector<HostileLoop::Habits> movers;
  size_t keys = 4;
  bool queue = false;  // clients wait for elements
  bool users = false;
  bool libraries = false;
  bool change_streams = false;
  uint64_t duration_us = 5'000'000;
  // Of a message between shards, as in Profile.
  double loss = 0;
  double late = 0;
  uint64_t delay_us_max = 500;
  double partitions = 0;  // between shards

  // With a limit, clients also write keys that may be evicted.
  void set_maxmemory(uint64_t bytes) {
    for (Profile& shard : shards) shard.node.options.maxmemory = bytes;
  }

  static ShardProfile of_seed(uint64_t seed);
  // The same world with change streams.
  static ShardProfile with_changes(uint64_t seed);
};

class ShardWorld {
 public:
  ShardWorld(uint64_t seed, ShardProfile profile);

  // Runs clients, movers and faults for the profile's duration. Then the faults end, the movers
  // die, and the shards must finish by themselves. Returns what went wrong, empty if nothing did.
  std::string run();
  const SimCluster::Totals& totals() const { return sharded_.totals; }
  void set_verbose();

 private:
  using Workloads = std::vector<std::unique_ptr<Workload>>;

  void watch(SimCluster& cluster);
  SimClient& add_client(Workloads workloads, SimClient::Character character);
  void add_programs();
  void route(const SimNode& from, const ShardNode& to, std::string envelope);
  void partition_tick();

  void play();
  template <typename Done>
  bool run_until(uint64_t within_us, Done done);
  void finish();
  void check_owners(SimNode& node);
  std::string unsettled();
  std::string check_keys() const;
  std::string check_histories();
  std::string states() const;
  void fail(const std::string& what);
  bool failed();

  const ShardProfile profile_;
  ShardedCluster sharded_;
  World& world_ = sharded_.world;
  Trace trace_{world_};
  CounterHistory counters_;
  OnceHistory once_;
  UserHistory users_;
  QueueHistory queue_{false};
  DeadlineHistory deadlines_{world_, false};
  RegisterHistory registers_{world_};
  std::optional<ChangeStreams> change_streams_;
  // Sessions must end before their replicas, so these come after sharded_.
  std::vector<std::unique_ptr<SimClient>> clients_;  // the operator, the movers, the programs
  std::vector<SimClient*> programs_;
  std::vector<HostileLoop*> movers_;
  std::set<std::pair<uint32_t, uint32_t>> cut_;  // from shard -> to shard
  bool faults_on_ = true;
  std::string failure_;
};

}  // namespace raftkv::sim
