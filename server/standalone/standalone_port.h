// The standalone port (--standalone_listen), for clients that know only one address. There the
// cluster looks like one Redis, whichever node leads.
//
// The unix socket (--unixsocket) is a second way to the same port. With several shards nothing is
// proxied: each node is given itself as the leader, and serves cluster clients here.
//
// On the leader, a connection to this port is an ordinary session that says
// `redis_mode:standalone`. Any other node proxies the connection to the leader
// (proxy_link.h), which serves the client as its own. When the leader changes, all these
// connections end after their pending replies. To a client library this looks like a restart of
// Redis, so it connects again. The new connection waits here for the new leader.
//
// Protected mode is checked twice: by the node that accepts the connection and by the leader, each
// with its own settings. Only the leader checks passwords, because only it parses the commands. A
// leader without a password refuses the clients of a node with one.
//
// Once a second, a node with this port checks that the leader would take a new link. So a fault is
// reported before a client hits it, and is cleared even if a load balancer has stopped sending
// clients.
//
// Each node serves proxied clients, even if it has no standalone port itself. Main thread only.
#pragma once

#include <uv.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

#include "base/error.h"
#include "base/log_throttle.h"
#include "base/sweep.h"
#include "server/net/byte_stream.h"
#include "server/net/listener.h"
#include "server/net/relay.h"
#include "server/peer/transport/transport.h"
#include "server/standalone/proxy_link.h"

namespace raftkv::server {

class StandalonePort final : private Relay::Owner, private ProxyLink::Owner {
 public:
  // The leader, as this node knows it.
  struct Leader {
    uint64_t id = 0;  // 0: no leader is known
    uint64_t term = 0;
    bool here = false;  // this node, and it takes commands
    // No leader is known, but this node answers because it is loading its data. The clients stay
    // connected if it is then elected.
    bool provisional = false;

    friend bool operator==(const Leader&, const Leader&) = default;
  };

  // The references must outlive it.
  StandalonePort(uv_loop_t* loop, ClientListener& clients, PeerTransport& peers,
                 uint64_t election_timeout_ms);
  // Destroy the port only before start(), after a failed start(), or once stop() has called `done`.
  ~StandalonePort() override;

  // Listens on `host` and `port`. With an empty `host` no port is opened, and only clients that
  // other nodes proxy are served. The error is one line for the operator.
  Result<> start(const std::string& host, uint16_t port);
  // After start(): also accepts clients at this address, with the client port's backlog and TLS.
  Result<> listen(ListenRequest request);
  // After start(): also accepts clients at a unix socket (bind_unix_socket()), unless `path` is
  // empty.
  Result<> listen_unix(const std::string& path, uint32_t mode);
  // Stops accepting clients, and gives the leader safe_point_timeout_ms to close the proxied ones
  // (dismiss_clients()). Then closes each remaining connection once its replies have passed or
  // `grace_ms` is over, and calls `done`.
  void stop(uint64_t grace_ms, std::function<void()> done);

  // Tells the port who leads; on a change it ends the connections to the old leader. Call it in
  // each turn, before the replies of the turn are written.
  void follow(const Leader& leader);

  // For the clients that another member proxies: whether they are served here, and their link.
  bool serves_clients() const { return leader_.here && !leader_.provisional && !stopping_; }
  void serve(OpenSocket socket, PeerProcess from);
  // Ends the sessions of nodes that have stopped answering in Raft. Call it in each turn.
  // `silence_of` gives the milliseconds since a node's last answer; nothing if it is no member.
  using SilenceOf = std::function<std::optional<uint64_t>(uint64_t node)>;
  void reset_silent_links(const SilenceOf& silence_of);
  // On the leader: begins to close, each at a safe point, the connections proxied by the nodes for
  // which `is_leaving` is true.
  void dismiss_clients(const std::function<bool(uint64_t node)>& is_leaving);
  // Continues that work; call it before each flush. While it returns false, call it again soon.
  bool close_dismissed_clients();

  // The number of clients that this node proxies, or is about to.
  size_t proxied() const { return proxies_.size(); }
  // Why this node has been unable to open a link to the present leader for a second or more.
  // Empty if it can, if it leads, if it knows no leader, or if it has no standalone port.
  const PeerError& proxy_error() const { return proxy_error_; }
  bool listens() const { return std::ranges::any_of(listeners_, &ListeningSocket::is_open); }
  const std::deque<ListeningSocket>& sockets() const { return listeners_; }
  uint16_t port() const { return listeners_.empty() ? 0 : listeners_.front().port(); }

 private:
  struct Entry final : Stranger {
    explicit Entry(StandalonePort& its_port) : port(its_port) {}
    const std::string& address() const override { return source.address; }
    size_t bytes_before_login() const override { return stranger_bytes; }
    void shed(std::string_view reply) override { port.shed(*this, reply); }

    StandalonePort& port;
    std::unique_ptr<Relay> relay;
    ClientSource source;
    uint64_t accepted_ms = 0;
    size_t stranger_bytes = 0;
    uint64_t measured_ms = 0;  // the slow tick for which stranger_bytes was measured
    bool has_slot = false;     // of ClientListener::reserve_proxy_slot()
  };

  void on_opened(Relay& relay, bool accepted) override;
  void on_login(Relay& relay) override;
  void watch() override;
  void gone(Relay& relay) override;
  void on_client(ProxyLink& link, uint64_t stream, const ClientSource& source) override;
  void on_disconnected(ProxyLink& link) override;
  void gone(ProxyLink& link) override;

  void accept(ListeningSocket& listener, int status);
  void serve_waiting();
  void dial_leader();
  void dialled(std::unique_ptr<FrameStream>& stream);
  ProxyLink& add(std::unique_ptr<ProxyLink> link);
  void leave_link();
  void dial_failed(const PeerError& reason);
  void clear_failures();
  void serve_waiting_locally();
  bool has_waited_too_long(const Entry& entry) const;
  void give_up(Relay& relay);
  void drop_hung_up();
  void measure_stranger(Entry& entry);
  void forget_stranger(Entry& entry);
  void shed(Entry& entry, std::string_view reply);
  void release_slot(Entry& entry);
  void tick_fast();
  void check();
  void finish_if_stopped();

  uv_loop_t* loop_;
  const uint64_t wait_ms_;     // how long a new connection waits for a leader
  const uint64_t silence_ms_;  // how long clients stay while the other node is silent
  ClientListener& clients_;
  PeerTransport& peers_;
  std::unique_ptr<Dialer> dialer_;
  std::unique_ptr<char[]> buffer_;

  std::deque<ListeningSocket> listeners_;
  uv_timer_t timer_{};    // runs while the port is open or a timeout is possible
  int open_handles_ = 0;  // open or closing listeners and timer, plus the dialer while it stops

  Leader leader_;
  Leader last_known_;  // leader_, or the one before while none is known
  uint64_t leaderless_since_ms_ = 0;
  std::map<Relay*, Entry> proxies_;
  Sweep<Relay*> checks_;
  std::deque<Relay*> waiting_;  // for a leader, or for the link to it; oldest first
  // Those that this node has dialled, and those of nodes that proxy their clients to this one.
  std::unordered_map<ProxyLink*, std::unique_ptr<ProxyLink>> links_;
  std::unordered_map<ProxyLink*, uint64_t> dismissed_ms_;  // loop time of dismiss_clients()

  ProxyLink* link_ = nullptr;                 // to last_known_, for new clients; null: none
  Dialer::Id dial_ = 0;                       // 0: none is in flight
  uint64_t dial_began_ms_ = 0;                // of that dial
  uint64_t retry_at_ms_ = 0;                  // clients wait until then, after a failure
  uint64_t leader_last_reached_ms_ = 0;       // when the leader took the last client
  uint64_t slow_tick_ms_ = 0;                 // when the work of once a second was done last
  std::optional<uint64_t> failing_since_ms_;  // the first failed dial since the last good one
  PeerError proxy_error_;
  LogThrottle failures_;

  bool stopping_ = false;
  uint64_t forward_until_ms_ = 0;
  uint64_t stop_deadline_ms_ = 0;
  std::function<void()> done_;
};

}  // namespace raftkv::server
