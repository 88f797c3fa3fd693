// Finds out when this node has all changes of users that were committed before a login. Until then
// Access verifies that login again after each change. A ReadIndex round proves it for this shard's
// log. With several shards the node then asks shard 1 for its version of the shared state, and
// waits until it has that version (docs/internals/shards.md, "Logins"). Main thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "server/command/connection/access.h"
#include "server/replica/group/shard_peers.h"
#include "server/replica/state/state_machine.h"
#include "server/replica/write/read_barrier.h"

namespace raftkv::server {

class LoginConfirmation {
 public:
  LoginConfirmation(Consensus& consensus, const StateMachine& state, acl::Access& access,
                    ShardPeers& peers, const Gates& gates, ReadBarrier& barrier)
      : consensus_(consensus),
        state_(state),
        shard_(state.shard()),
        access_(access),
        peers_(peers),
        gates_(gates),
        barrier_(barrier),
        last_id_(consensus.options().raft.random_seed) {}

  // Before a turn applies entries, and before it starts its round.
  void begin_turn();
  // After the commits of a turn. True if the next turn will confirm logins. That is not done at
  // once, because the host must first close the connections that this turn's changes have revoked.
  bool end_turn();
  raft::MonotonicUs next_deadline() const;

  // Each takes the message after its type.
  void on_version_request(ShardPeer from, std::string_view bytes);
  void on_version(std::string_view bytes);

 private:
  // The confirmation of the logins up to `last_login`.
  struct Attempt {
    uint64_t id = 0;  // differs from those of earlier processes, whose replies may still come
    uint64_t last_login = 0;
    ReadRound round = 0;
    raft::MonotonicUs round_us = 0;            // when a round is requested again
    raft::MonotonicUs request_us = 0;          // when shard 1 is asked again; 0: not asked yet
    std::optional<uint64_t> shared_version{};  // of shard 1
    bool complete = false;
  };
  // At shard 1: an attempt of another shard's node, which is answered after the round.
  struct Request {
    uint64_t id = 0;
    ReadRound round = 0;
  };

  bool has_committed_shared_state() const;
  bool has_caught_up(const Attempt& attempt) const;
  void follow_joins();
  void request_version(Attempt& attempt);
  void answer_requests();

  Consensus& consensus_;
  const StateMachine& state_;
  const ShardState& shard_;
  acl::Access& access_;
  ShardPeers& peers_;
  const Gates& gates_;
  ReadBarrier& barrier_;

  uint64_t last_id_;
  std::optional<Attempt> attempt_;
  std::map<uint64_t, Request> requests_;  // by ShardPeer::id()
  // The cluster ID, and this shard's grant, of the last JOIN that has replaced its users.
  std::pair<std::string, ShardGrant> joined_;
  uint64_t shard_revision_ = 0;  // ShardState::revision() at the last follow_joins()
};

}  // namespace raftkv::server
