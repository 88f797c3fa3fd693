// The transport for Raft messages, over TCP. Each node dials every other one and sends its own
// messages on the connection it dialled. Only a follower's part in replication and reads goes back
// on the leader's connection, so that TCP needs no separate packets for its acknowledgements.
//
// The members may change while it runs. The connection to a removed member stays for a moment,
// because the message that commits the removal needs a reply. A node that is not a member is
// refused, unless it may know a newer membership than this node (server/peer/peer_registry.h). Then
// it gets replies at the address that it names.
//
// Snapshots travel on connections of their own, rate-limited, so that no message waits for them.
//
// Delivery is best effort and in order on one connection: what can't be sent (no connection, queue
// full) is dropped, because Raft retransmits it. Confined to its event loop.
#pragma once

#include <uv.h>

#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "raft/types.h"
#include "server/peer/dialer.h"
#include "server/peer/hello.h"
#include "server/peer/peer_options.h"

namespace raftkv::server {

struct PeerLinkStatus {
  uint64_t id = 0;
  bool connected = false;     // our link to it passed the handshake
  uint64_t queued_bytes = 0;  // not yet taken by the kernel
  uint64_t dropped_messages = 0;
  uint64_t round_trip_us = 0;  // smoothed, 0 if not measured
  uint64_t last_round_trip_us = 0;
  PeerError last_error;  // why the link is down, none while it is up
  bool member = true;    // false: it leaves, or is not known as a member yet
  bool awaited = false;  // the cluster can't be founded before this node has answered
  uint64_t age_ms = 0;   // of our link, while it is connected
  std::optional<uint64_t> inbound_age_ms{};  // of its link to us, if there is one
};

class PeerTransport {
 public:
  // `on_message` is called from socket reads, on the event loop.
  PeerTransport(uv_loop_t* loop, PeerOptions options,
                std::function<void(raft::Message)> on_message);
  // The transport may be destroyed only before start(), after a failed start(), or once stop() has
  // completed.
  ~PeerTransport();

  // Binds and starts to dial. Ignores SIGPIPE. The error is one line for the operator ("can't
  // listen on ...: address already in use; ...").
  Result<> start();
  // Sets the identity from the data directory, if that was not known before start(); see
  // PeerRegistry::restore(). Only before the loop runs: handshakes send it. While the identity has
  // no cluster, all messages are dropped.
  void restore(const storage::Identity& identity, std::map<uint64_t, KnownPeer> known);
  // Closes everything; `done` is called from the loop when no handle is left, and may destroy the
  // transport.
  void stop(std::function<void()> done);

  // Call this after start(), when another membership is in force (raft::Node::membership(): after
  // an append or a rollback), or is known to be committed. New members and changed addresses are
  // dialled, and removed members are disconnected. This node need not be among the members.
  void set_members(const std::vector<Member>& members, const MembershipStatus& membership);

  // Sends a snapshot to a member, or queues it. `done` is called once, from the loop and never from
  // within this call, and not at all once stop() was called.
  void send_snapshot(uint64_t to, std::shared_ptr<SnapshotSource> source,
                     std::function<void(SnapshotResult)> done);
  std::vector<SnapshotProgress> snapshots() const;

  // Returns what to dial to proxy clients to the member `to`: the address at which our link has
  // reached it. An error while that link is down. For the clients' loop: takes PeerOptions::lock.
  std::expected<Dialer::Request, PeerError> proxy_request(uint64_t to) const;
  // True while this node accepts the messages of that process. For the clients' loop, too.
  bool is_connected_from(const PeerProcess& peer) const;
  // A dialer for such requests in the clients' loop. It must not outlive the transport.
  std::unique_ptr<Dialer> make_dialer(uv_loop_t* loop);

  // Sends a join request (server/cluster/join_request.h) on a new connection. `done` gets the
  // answer or an error, once, from the loop, and not at all after stop().
  void request_join(Dialer::Request request, std::function<void(const Result<std::string>&)> done);

  // Queues the message for its `to`. The message is dropped if that node is unknown, which happens
  // when members change. Nothing is written to a socket before flush().
  void send(const raft::Message& message);
  // One vectored write per peer. Called once at the end of a turn.
  void flush();

  // See PeerRegistry::reached().
  Member reached(const Member& logged) const;

  // Returns the state of the link to each peer, sorted by node id.
  std::vector<PeerLinkStatus> status() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace raftkv::server
