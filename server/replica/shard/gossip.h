// The leaders of all shards tell each other their topology and the version of their shared state,
// twice a second and after each change. What is newer enters the receiver's log. Only committed
// state leaves a shard (docs/internals/shards.md). Loop thread only.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/replica/execute/executor.h"
#include "server/replica/group/shard_peers.h"
#include "server/replica/shard/shared_state.h"

namespace raftkv::server {

class Gossip {
 public:
  Gossip(Consensus& consensus, const StateMachine& state, const Members& members, ShardPeers& peers,
         Executor& executor)
      : consensus_(consensus),
        state_(state),
        shard_(state.shard()),
        members_(members),
        peers_(peers),
        executor_(executor) {}

  // Each takes the message after its type.
  void on_topology(const ShardPeers::Received& received, std::string_view bytes);
  void on_shared_state_request(ShardPeer from);
  void on_shared_state(std::string_view bytes);

  // For a leader, before it proposes: executes what it has learned.
  void write();
  // After the commits of a turn.
  void send();
  raft::MonotonicUs next_deadline() const;

  // The first shard that is not known to have committed this version of the shared state; 0 if all
  // have. Only a leader hears from the others.
  uint32_t shard_without(uint64_t shared_version) const;
  // Empty unless this node leads.
  std::vector<ShardContact> contacts() const;

 private:
  struct Contact {
    raft::MonotonicUs heard_us = 0;  // 0: never in this term
    uint64_t shared_version = 0;
    bool due = false;                     // it gets the topology before the next interval
    uint64_t shared_state_wanted_by = 0;  // the id of its node; 0: by none
  };
  // An import at another shard whose mover is gone.
  struct AbandonedImport {
    SlotSet slots;
    uint64_t epoch = 0;
  };

  bool is_active() const { return shard_.is_connected() && executor_.is_ready_leader(); }
  bool is_committed() const { return state_.databases().undo().is_committed(shard_.changed_at()); }
  bool is_silent(uint32_t shard) const;
  void follow_term();
  void write_own_report();
  void write_commands(const std::vector<std::vector<std::string>>& commands);
  std::string topology_message() const;

  Consensus& consensus_;
  const StateMachine& state_;
  const ShardState& shard_;
  const Members& members_;
  ShardPeers& peers_;
  Executor& executor_;

  // All of these are of one term.
  raft::Term term_ = 0;
  raft::MonotonicUs began_us_ = 0;
  std::array<Contact, kShardsMax + 1> contacts_{};  // by shard number
  std::optional<Topology> learned_;
  std::optional<SharedState> shared_state_;
  std::optional<AbandonedImport> abandoned_;
  uint64_t sent_revision_ = 0;  // ShardState::revision()
  raft::MonotonicUs send_us_ = 0;
  raft::MonotonicUs report_us_ = 0;
  raft::MonotonicUs request_us_ = 0;  // the shared state is not requested again before this
};

}  // namespace raftkv::server
