// The implementation of PeerTransport: the connections to the nodes that the PeerRegistry lists,
// and the accepted connections.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/log_throttle.h"
#include "server/net/byte_stream.h"
#include "server/net/shed_queue.h"
#include "server/net/tls_policy.h"
#include "server/peer/peer_registry.h"
#include "server/peer/snapshot/snapshot_channel.h"
#include "server/peer/transport/inbound.h"
#include "server/peer/transport/link.h"
#include "server/peer/transport/transport.h"

namespace raftkv::server {

class PeerTransport::Impl final : public InboundOwner {
 public:
  Impl(uv_loop_t* loop, PeerOptions options, std::function<void(raft::Message)> on_message);
  ~Impl() override;
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  // transport.cc
  Result<> start();
  void stop(std::function<void()> done);
  void restore(const storage::Identity& identity, std::map<uint64_t, KnownPeer> known);
  Member reached(const Member& logged) const { return registry_.reached(logged); }
  void send(const raft::Message& message);
  void flush();
  std::vector<PeerLinkStatus> status() const;
  Dialer& dialer() { return dialer_; }
  SnapshotChannel& snapshots() { return snapshots_; }
  const SnapshotChannel& snapshots() const { return snapshots_; }

  std::expected<Dialer::Request, PeerError> proxy_request(uint64_t to) const;
  bool is_connected_from(const PeerProcess& peer) const;
  std::unique_ptr<Dialer> make_dialer(uv_loop_t* loop) {
    return std::make_unique<Dialer>(loop, options_, registry_, options_.lock);
  }

  // transport_members.cc
  void set_members(const std::vector<Member>& members, const MembershipStatus& membership);

 private:
  using PeerState = PeerRegistry::PeerState;
  // The connections with one peer.
  struct Contact {
    PeerState state = PeerState::kMember;  // as last seen in the registry
    std::unique_ptr<Link> link;            // outgoing, to the registry's address
    std::unique_ptr<Link> earlier;         // to where the peer was, until `link` is connected
    Inbound* inbound = nullptr;            // incoming, once it is established
    // The peer's incoming connection has closed. Cleared when the peer reconnects or is reported
    // down.
    bool inbound_closed = false;
    uint64_t leaving_since_ms = 0;
    // Since when `link` has been dialling its address without an answer. Set by the next check(),
    // not at the dial, because the loop's clock stands still while the node starts.
    std::optional<uint64_t> dialling_since_ms;
    unsigned addresses_tried = 0;  // since the peer was last heard
    LogThrottle connect_log_throttle;

    // The link that carries the messages.
    Link& in_use() const { return earlier != nullptr && !link->connected() ? *earlier : *link; }
  };

  // InboundOwner: transport_members.cc
  PeerVerdict validate(const Hello& hello) override;
  void established(Inbound& connection, const Hello& hello) override;
  Result<std::unique_ptr<SnapshotReceiver>> begin_snapshot(Inbound& connection, FrameStream& stream,
                                                           const Hello& hello) override;
  Result<> validate_proxy() override;
  void proxy(OpenSocket socket, PeerProcess from) override {
    options_.on_proxy(std::move(socket), from);
  }
  Result<> message(uint64_t peer_id, std::string_view encoded) override;
  void part_of_message(uint64_t peer_id) override {
    if (options_.on_part_of_message) options_.on_part_of_message(peer_id);
  }
  void on_inbound_closed(Inbound& connection, const std::string& reason) override;

  void accept(int status);
  void check();
  void on_handle_closed();

  void update_links();
  void dial_all_again();
  void drop_removed_peers();
  void redirect(Contact& contact, const Member& where);
  void leave_old_addresses();
  void try_other_addresses();
  void retire(std::unique_ptr<Link> link);
  void on_port_closed(uint64_t id);
  Result<> on_returned_message(const Hello& welcome, std::string_view encoded);

  uv_loop_t* loop_;
  PeerOptions options_;
  std::function<void(raft::Message)> on_message_;
  PeerRegistry registry_;
  std::mt19937_64 random_;
  Dialer dialer_;
  SnapshotChannel snapshots_;

  TlsPolicy tls_;
  ListeningSocket listener_;
  uv_timer_t timer_{};
  std::map<uint64_t, Contact> contacts_;
  std::list<std::unique_ptr<Link>> retired_;  // replaced links, kept until their queues are sent
  std::unordered_map<Inbound*, std::unique_ptr<Inbound>> inbound_;
  ShedQueue<Inbound> unauthenticated_;  // those in inbound_ that are before the handshake
  LogThrottle refusals_;

  size_t open_ = 0;  // listener, timer, dialer, links and the snapshots: open or closing
  bool stopping_ = false;
  bool founding_ = false;  // the links were dialled before the cluster was founded
  std::function<void()> done_;
};

}  // namespace raftkv::server
