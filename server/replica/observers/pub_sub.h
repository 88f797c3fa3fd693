// Published messages: the subscribers of this node, and the bus to those of the other members.
// Loop thread only.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>
#include <vector>

#include "server/command/pubsub/subscriptions.h"
#include "server/replica/core/consensus.h"
#include "server/replica/gate/gates.h"
#include "server/replica/group/members.h"
#include "server/replica/observers/bus_receiver.h"
#include "server/replica/observers/bus_sender.h"

namespace raftkv::server {

class PubSub final : private GatedOutput {
 public:
  PubSub(Consensus& consensus, const Members& members, Gates& gates, const acl::Users& users)
      : members_(members),
        gates_(gates),
        users_(users),
        held_bytes_max_(consensus.options().queue_bytes_max),
        matching_ns_max_(consensus.options().main_busy_us * 1000 / 4),
        sender_(consensus, members),
        receiver_(consensus, subscriptions_, users) {}

  Subscriptions& subscriptions() { return subscriptions_; }
  const Subscriptions& subscriptions() const { return subscriptions_; }

  // Sends the message to the subscribers of all members once `gate` is open.
  void publish(Publication publication, Gate gate);
  // True if clients must wait before they publish more.
  bool full() const { return sender_.full() || held_bytes_ >= held_bytes_max_; }
  // True if messages are in flight to a member that is not known to be down.
  bool awaits_acks() const { return sender_.awaits_acks(); }

  // Side messages of the bus (bus_messages.h).
  void on_fragment(raft::NodeId from, std::string_view message);
  void on_ack(raft::NodeId from, std::string_view message);
  void end_turn();
  // When a turn is needed even without input, on the monotonic clock.
  raft::MonotonicUs next_deadline() const;

 private:
  struct HeldPublication {
    Publication publication;
    Gate gate;

    size_t bytes() const {
      return sizeof(HeldPublication) + publication.channel.size() + publication.message.size();
    }
  };

  std::optional<Gate> release() override;
  void roll_back() override;

  const Members& members_;
  Gates& gates_;
  const acl::Users& users_;
  const size_t held_bytes_max_;
  const uint64_t matching_ns_max_;  // for the patterns of subscribers, in one turn
  Subscriptions subscriptions_;
  BusSender sender_;
  BusReceiver receiver_;
  std::vector<HeldPublication> held_;  // for the other members
  size_t held_bytes_ = 0;
  bool is_member_ = false;
};

}  // namespace raftkv::server
