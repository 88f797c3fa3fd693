// The ports for clients: the client port, the standalone port with the unix socket, and the
// Sentinel port. Main thread, without the consensus lock, except where a function says otherwise.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/command/core/host.h"
#include "server/net/listener.h"
#include "server/process/bind_hosts.h"
#include "server/process/loop/peer_loop.h"
#include "server/process/peer_network.h"
#include "server/process/startup/loading_responder.h"
#include "server/replica/replica_views.h"
#include "server/sentinel/sentinel.h"
#include "server/settings/config.h"
#include "server/standalone/standalone_port.h"

namespace raftkv::server {

class ClientPorts final : public ClientRegistry {
 public:
  // The references must outlive this object.
  ClientPorts(const Config& config, uv_loop_t* loop, PeerLoop& peer_loop,
              const ReplicaSlot& replica, PeerNetwork& peers);

  // Sets the callbacks that accept client connections proxied by other members.
  void add_peer_callbacks(PeerOptions& options);
  // `host` must outlive the sessions. The errors are one line for the operator.
  Result<> bind_client_port(Host& host);
  // Call this after the peer transport has started.
  Result<> bind_other_ports(Host& host, const BindHosts& hosts);
  // Call this after all ports are bound.
  std::vector<LoadingPort> share_ports() const;
  // Holds all connections at a safe point from now on, in preparation for stop().
  void hold_for_shutdown();
  void release_held();
  // True once a leadership transfer or hold_for_shutdown() need not wait for any more clients.
  bool at_safe_point() const { return hold_ && hold_->reached; }
  // Asks the leader to close the connections that this node proxies, and closes all others.
  // Calls `done` when all connections have got their replies, or after --shutdown_grace_ms.
  // The connections of `waiting_clients` stay open until the process exits, and so do the ports of
  // a single node.
  void stop(std::span<const uint64_t> waiting_clients, const std::function<void()>& done);

  // Call this whenever the node can serve data. Logs the line that Redis's tools wait for, once.
  void announce_ready();
  // Call this in each turn, before messages to peers and replies are sent.
  void propagate_leader_change();
  // Call this next. It steers the connections that planned work will close to a safe point.
  void seek_safe_points();
  // When a turn is needed even without input, on the monotonic clock; UINT64_MAX: never.
  uint64_t deadline_us() const;
  // False if the message is not for these ports.
  bool on_side_message(raft::NodeId from, std::string_view message);
  // Under the consensus lock: publishes whether this node accepts proxied clients.
  void publish_to_peer_loop() { serves_proxied_ = standalone_->serves_clients(); }
  bool has_pending_work() const {
    return (sentinel_ && sentinel_->has_pending_work()) || listener_->has_pending_work();
  }

  ClientListener& listener() { return *listener_; }
  const StandalonePort& standalone_port() const { return *standalone_; }
  // Empty without --sentinel_listen.
  std::optional<Sentinel>& sentinel() { return sentinel_; }

  void for_each(const std::function<void(const ClientState&)>& visit) const override {
    listener_->for_each(visit);
  }
  const ClientState* find(uint64_t id) const override { return listener_->find(id); }
  size_t count() const override { return listener_->size(); }
  ClientBuffers buffers() const override { return listener_->buffers(); }
  size_t proxied_count() const override { return standalone_->proxied(); }
  bool kill(uint64_t id) override { return listener_->kill(id); }
  // True if bind_other_ports() has continued without port 6379.
  bool lacks_default_port() const { return lacks_default_port_; }

 private:
  struct Hold {
    uint64_t since_ms = 0;  // loop time
    bool for_shutdown = false;
    bool reached = false;
  };

  Result<> bind_sentinel_port(Host& host, const std::string& listen_host);
  Result<> listen_on_all(const std::vector<ListenRequest>& requests);
  StandalonePort::Leader current_leader() const;
  StandalonePort::Leader choose_standalone_server(const StandalonePort::Leader& leader);

  const Config& config_;
  uv_loop_t* const loop_;
  PeerLoop& peer_loop_;
  const ReplicaSlot& replica_;
  PeerNetwork& peers_;

  std::optional<Sentinel> sentinel_;
  std::unique_ptr<ClientListener> listener_;
  std::unique_ptr<StandalonePort> standalone_;
  std::optional<Hold> hold_;
  bool dismissing_ = false;      // clients of a node that is leaving have yet to reach a safe point
  bool serves_proxied_ = false;  // under the consensus lock: as of the last turn
  uint64_t loading_replies_from_us_ = 0;  // UINT64_MAX once a leader has been known
  bool serves_provisionally_ = false;
  bool lacks_default_port_ = false;
  bool owes_ready_line_ = false;
  int draining_ports_ = 0;  // after stop(): those that still have connections
};

}  // namespace raftkv::server
