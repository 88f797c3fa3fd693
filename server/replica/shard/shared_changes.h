// Shard 1 orders the changes of users, libraries and cluster-wide settings. The leader that gets
// such a change from a client forwards it there, also if that is its own shard. A follower forwards
// changes of the script cache to its own leader. This class carries the requests and replies;
// server/session/shared_change.h has both ends. Main thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/command/core/client_state.h"
#include "server/command/core/key_spec.h"
#include "server/replica/group/shard_peers.h"

namespace raftkv::server {

class SharedChanges {
 public:
  // A place in the order of changes, from the leader of shard 1. That leader refuses a change once
  // it has accepted one with a later ticket. So a request that is late in the network can't undo
  // what its client has done since.
  struct Ticket {
    uint64_t term = 0;  // 0: none
    uint64_t number = 0;
  };
  struct Request {
    ShardPeer from{};  // shard 0: a member of this Raft group, whose ticket has only a term
    uint64_t id = 0;
    Ticket ticket{};
    ClientState client{};  // with the user, the address and the protocol of the real client
    bool password_required = false;  // at the client's node
    std::vector<std::string> args{};

    bool is_from_follower() const { return from.shard == 0; }
  };
  struct Reply {
    std::string bytes;            // RESP
    uint64_t shared_version = 0;  // that has the change
    Ticket ticket{};              // for the next attempt, if the request had no valid one
  };

  // The ids of requests begin after `first_id`, which must differ from that of earlier processes.
  SharedChanges(Consensus& consensus, ShardPeers& peers, const ShardState& shard, uint64_t first_id)
      : consensus_(consensus), peers_(peers), shard_(shard), last_id_(first_id) {}

  // --- where the client is

  // Sends the command once, and returns the id of the request. Requires ShardState::shares_state().
  // Without a ticket it only asks for one.
  uint64_t forward(const ClientState& client, bool password_required, Args args, Ticket ticket);
  // The same for this node's leader, which must be known. It executes the command only in this
  // term.
  uint64_t forward_to_leader(const ClientState& client, bool password_required, Args args);
  // Null until the reply has arrived. Valid until forget().
  const Reply* reply_to(uint64_t id) const;
  void forget(uint64_t id) { waiting_.erase(id); }
  bool is_waiting(const ClientState& client) const;

  // --- at the leader

  bool has_requests() const { return !requests_.empty(); }
  std::vector<Request> take_requests() { return std::exchange(requests_, {}); }
  void answer(const Request& request, const Reply& reply);

  // Each takes the message after its type.
  void on_request(ShardPeer from, std::string_view bytes);
  void on_reply(std::string_view bytes);

 private:
  struct Waiting {
    uint64_t client_id = 0;
    std::optional<Reply> reply{};
  };

  std::string begin_request(const ClientState& client, bool password_required, Args args,
                            Ticket ticket);

  Consensus& consensus_;
  ShardPeers& peers_;
  const ShardState& shard_;
  uint64_t last_id_;
  std::map<uint64_t, Waiting> waiting_;  // by the id of the request
  std::vector<Request> requests_;        // of this turn
};

}  // namespace raftkv::server
