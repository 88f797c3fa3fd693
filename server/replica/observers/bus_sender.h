// Sends the messages published on this node to the other members (bus_messages.h), as fast as
// each of them acknowledges. Main thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "server/replica/core/consensus.h"
#include "server/replica/observers/bus_messages.h"

namespace raftkv::server {

class BusSender {
 public:
  // The limit for unacknowledged pub/sub bytes to one member. Raft's messages use the same
  // connection, and wait behind these bytes.
  static constexpr uint64_t kWindowBytes = uint64_t{2} << 20;
  // Publishers wait while the backlog of the slowest member is at least this large.
  static constexpr uint64_t kBacklogBytes = uint64_t{8} << 20;

  BusSender(Consensus& consensus, BusRoute& route)
      : consensus_(consensus), route_(route), stream_(consensus.options().raft.random_seed) {}

  // Takes the message even if full(), because the transaction or script that has published it is
  // committed. A member loses it only if its backlog exceeds the limit by twice --max_entry_bytes.
  void add(const Publication& publication);
  bool full() const { return !backlog_.empty() && end_ - backlog_.front().offset >= kBacklogBytes; }

  // True if a member that is not known to be down has yet to acknowledge a message.
  bool awaits_acks() const;

  void on_ack(raft::NodeId from, const BusAck& ack);
  // Call this at the end of each turn.
  void send();
  // When send() must be called again, on the monotonic clock. UINT64_MAX: never.
  raft::MonotonicUs next_deadline() const;

 private:
  struct Fragment {
    uint64_t offset = 0;
    bool first = false;
    bool last = false;
    std::string bytes{};
  };
  // acknowledged <= sent <= end_. The times count only while acknowledged < end_.
  struct Peer {
    uint64_t acknowledged = 0;
    uint64_t sent = 0;               // or skipped
    bool announced_backlog = false;  // it knows that more follows its last fragment
    raft::MonotonicUs timeout_us = 0;
    raft::MonotonicUs probe_us = 0;
  };

  void follow_members();
  void restart_timers(Peer& peer) const;
  void append(Fragment fragment);
  void send_to(raft::NodeId id, Peer& peer);
  void drop_sent();

  Consensus& consensus_;
  BusRoute& route_;
  const uint64_t stream_;
  uint64_t end_ = 0;
  std::deque<Fragment> backlog_;        // what is not sent to all peers
  std::map<raft::NodeId, Peer> peers_;  // empty until the first message
};

}  // namespace raftkv::server
