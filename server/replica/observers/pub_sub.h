// Published messages: the subscribers of this node, and the buses to those of the other members
// and of the other shards.
// Main thread only.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "server/command/pubsub/subscriptions.h"
#include "server/replica/core/consensus.h"
#include "server/replica/group/members.h"
#include "server/replica/group/shard_peers.h"
#include "server/replica/observers/bus_receiver.h"
#include "server/replica/observers/bus_sender.h"
#include "server/replica/observers/local_delivery.h"
#include "server/replica/state/state_machine.h"
#include "server/replica/write/gates.h"

namespace raftkv::server {

class PubSub final : private GatedOutput {
 public:
  PubSub(Consensus& consensus, const Members& members, ShardPeers& shard_peers, Gates& gates,
         const StateMachine& state, LocalDelivery& delivery)
      : members_(members),
        gates_(gates),
        held_bytes_max_(consensus.options().queue_bytes_max),
        delivery_ns_max_(consensus.options().delivery_ns_max()),
        delivery_(delivery),
        member_route_(consensus, members, state.users()),
        shard_route_(shard_peers, state.shard()),
        member_bus_(consensus, delivery, member_route_),
        shard_bus_(consensus, delivery, shard_route_) {}

  Subscriptions& subscriptions() const { return delivery_.subscriptions(); }

  // Sends the message to the subscribers of all nodes once `gate` is open. That of SPUBLISH stays
  // in this shard.
  void publish(Publication publication, Gate gate);
  // True if clients must wait before they publish more.
  bool full() const {
    return member_bus_.sender.full() || shard_bus_.sender.full() ||
           held_bytes_ >= held_bytes_max_ || relay_is_behind_;
  }
  // Whether messages for a subscriber wait for its I/O thread or proxy, and not for the subscriber.
  // Returns the previous value.
  bool set_relay_is_behind(bool behind) { return std::exchange(relay_is_behind_, behind); }
  // True if messages are in flight to a member that is not known to be down.
  bool awaits_acks() const {
    return member_bus_.sender.awaits_acks() || shard_bus_.sender.awaits_acks();
  }

  // Side messages of the bus (bus_messages.h).
  void on_message(raft::NodeId from, std::string_view message) {
    member_bus_.on_message(from, message);
  }
  void on_message(ShardPeer from, std::string_view message) {
    shard_bus_.on_message(from.id(), message);
  }
  void end_turn();
  // When a turn is needed even without input, on the monotonic clock.
  raft::MonotonicUs next_deadline() const;

 private:
  struct MemberRoute final : BusRoute {
    MemberRoute(Consensus& its_consensus, const Members& its_members, const acl::Users& its_users)
        : consensus(its_consensus), members(its_members), users(its_users) {}
    const std::vector<Member>& nodes() const override { return members.all(); }
    void send(uint64_t to, std::string message) override {
      consensus.send_side_message(to, std::move(message));
    }
    uint64_t user_changes() const override { return users.in_force().changes; }
    std::string name(uint64_t id) const override;

    Consensus& consensus;
    const Members& members;
    const acl::Users& users;
  };
  struct ShardRoute final : BusRoute {
    ShardRoute(ShardPeers& its_peers, const ShardState& its_shard)
        : peers(its_peers), shard(its_shard) {}
    const std::vector<Member>& nodes() const override { return peers.all(); }
    void send(uint64_t to, std::string message) override { peers.send(ShardPeer::of(to), message); }
    uint64_t user_changes() const override { return shard.committed_shared_version(); }
    std::string name(uint64_t id) const override;

    ShardPeers& peers;
    const ShardState& shard;
  };
  struct Bus {
    Bus(Consensus& consensus, LocalDelivery& delivery, BusRoute& route)
        : sender(consensus, route), receiver(consensus, delivery, route) {}
    void on_message(uint64_t from, std::string_view message);

    BusSender sender;
    BusReceiver receiver;
  };
  struct HeldPublication {
    Publication publication;
    Gate gate;

    size_t bytes() const {
      return sizeof(HeldPublication) + publication.channel.size() + publication.message.size();
    }
  };

  std::optional<Gate> release() override;
  void roll_back() override;
  void send(const Publication& publication);

  const Members& members_;
  Gates& gates_;
  const size_t held_bytes_max_;
  const uint64_t delivery_ns_max_;
  LocalDelivery& delivery_;
  MemberRoute member_route_;
  ShardRoute shard_route_;
  Bus member_bus_;
  Bus shard_bus_;
  std::vector<HeldPublication> held_;  // for the other members
  size_t held_bytes_ = 0;
  bool is_member_ = false;
  bool relay_is_behind_ = false;
};

}  // namespace raftkv::server
