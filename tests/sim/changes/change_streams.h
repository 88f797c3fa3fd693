// The change streams of a simulated world, with their clients and their checks. Nodes apply many
// entries in a turn, or skip them with a snapshot. So the committed log of each shard is replayed
// here once more, which shows every event before it can be trimmed.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "tests/sim/changes/stream_shadow.h"
#include "tests/sim/sim_client.h"

namespace raftkv::sim {

class ChangeStreams {
 public:
  enum class Setting : uint8_t { kOneShard, kOnlyCache, kShards };
  using AddClient =
      std::function<void(std::vector<std::unique_ptr<Workload>>, SimClient::Character)>;

  ChangeStreams(Random& random, Setting setting, size_t maxmemory, ChangeTotals& totals,
                const AddClient& add_client);

  // Call this before clients read the replies of the turn. A failed check throws.
  void after_turn(SimNode& node, const Safety& safety);

 private:
  struct Replay {
    server::Stats stats;
    server::StateMachine state{0, stats, nullptr};
  };

  void apply(uint32_t shard, const raft::Entry& entry);

  std::vector<std::unique_ptr<StreamShadow>> shadows_;
  std::map<uint32_t, Replay> replays_;  // by shard
};

}  // namespace raftkv::sim
