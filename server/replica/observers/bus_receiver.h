// Delivers the messages that were published on other nodes (bus_messages.h). If one is lost, all
// subscribers of this node are disconnected: its channel is not known, and a closed connection is
// the only way in which Redis's protocol tells a subscriber that it has missed something. Main
// thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "server/replica/core/consensus.h"
#include "server/replica/observers/bus_messages.h"
#include "server/replica/observers/local_delivery.h"

namespace raftkv::server {

class BusReceiver {
 public:
  BusReceiver(Consensus& consensus, LocalDelivery& delivery, BusRoute& route)
      : consensus_(consensus), delivery_(delivery), route_(route) {}

  void on_fragment(raft::NodeId from, const BusFragment& fragment);
  // Call these at the end of each turn.
  void release_held();
  void acknowledge();
  // When they must be called again, on the monotonic clock. UINT64_MAX: never.
  raft::MonotonicUs next_deadline() const;

 private:
  struct Sender {
    uint64_t stream = 0;
    uint64_t offset = 0;  // of the fragment that must come next
    uint64_t end = 0;     // the end of the stream, as the sender has announced it
    raft::MonotonicUs timeout_us = 0;
    bool ack_due = false;
    // The fragments of a message that is not complete. The sender's --max_entry_bytes limits it.
    std::string partial{};

    bool owes_messages() const { return offset < end; }
  };

  // A message waits until this node knows the changes of users that its sender knew, because these
  // may revoke a subscriber. Later messages wait behind it.
  struct Held {
    BusPublication message;
    raft::NodeId from = 0;
    size_t bytes = 0;
    raft::MonotonicUs timeout_us = 0;
  };
  static constexpr size_t kHeldBytesMax = size_t{16} << 20;

  Sender& sender_of(raft::NodeId from, const BusFragment& fragment);
  void assemble(raft::NodeId from, Sender& sender, const BusFragment& fragment);
  void give_up(raft::NodeId id, Sender& sender);
  void drop_held();
  void report_loss(raft::NodeId from);

  Consensus& consensus_;
  LocalDelivery& delivery_;
  BusRoute& route_;
  std::map<raft::NodeId, Sender> senders_;
  std::deque<Held> held_;
  size_t held_bytes_ = 0;
};

}  // namespace raftkv::server
