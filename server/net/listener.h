// The listener for clients: accepts connections, reads requests, hands them to sessions, and writes
// replies, once a turn. Limits: number of clients, bytes buffered in each direction, commands
// outstanding. Main thread only.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/error.h"
#include "base/histogram.h"
#include "server/command/core/client_registry.h"
#include "server/command/core/command_services.h"
#include "server/command/core/dataset_view.h"
#include "server/command/core/node_control.h"
#include "server/net/byte_stream.h"
#include "server/net/client_options.h"
#include "server/net/client_source.h"
#include "server/net/multiplexer.h"
#include "server/net/shed_queue.h"
#include "server/net/tls_policy.h"
#include "server/session/request_sink.h"

namespace raftkv::server {

class ClientListener {
 public:
  // Makes the session of a new connection; the listener ends the session with close(). The id, the
  // addresses, the descriptor and the time of the connection are set in the state.
  using OpenSession = std::function<RequestSink*(SessionOwner&, ClientState)>;

  // The listener's dependencies. These must outlive it.
  struct Views {
    const DatasetView& dataset;  // for the memory that replies hold
    CommandServices& services;   // for the users
    const NodeControl& node;     // for the clock
  };

  ClientListener(uv_loop_t* loop, ClientOptions options, Stats& stats, Views views,
                 OpenSession open_session);
  // Allowed before start(), after a failed start(), or after stop() has called `done`.
  ~ClientListener();

  // Also raises the process's limit on open files as far as clients_max needs it, and ignores
  // SIGPIPE. The error is one line for the operator.
  Result<> start();
  // After start(), once at most: also accepts clients at a second port, and gives them other
  // sessions. They share all limits with the other clients.
  Result<> listen_on_second_port(const ListenRequest& request, OpenSession open_session);
  // Stops accepting clients and executing commands. Closes each connection once its outstanding
  // replies are sent, or after `grace_ms`. Then calls `done`, which may destroy the listener. The
  // host must keep calling flush() until then.
  void stop(uint64_t grace_ms, std::function<void()> done);

  // Serves a client of the standalone port (ClientState::standalone), or refuses it with an error
  // reply.
  void serve_standalone(OpenSocket socket, const ClientSource& source);
  // The same for a client that another node proxies, in Multiplexer::Carrier::on_open(). CLIENT
  // LIST shows the `descriptor` of the connection with that node.
  void serve_proxied(Multiplexer& proxy, uint64_t stream, int descriptor,
                     const ClientSource& source);
  // Closes all connections of the standalone port, because this node no longer leads, so that their
  // clients reconnect. Each client first gets the replies that it waits for.
  void disconnect_standalone();
  // Holds each connection that has reached a safe point, until release_held(). True if all have.
  // ClientConnection::seek_safe_point() explains `waited_ms`, and how often to call this.
  bool hold_at_safe_points(bool standalone_only, uint64_t waited_ms);
  void release_held();
  // Likewise, but for the connections that `proxy` carries, which are closed once all are held.
  bool close_at_safe_points(const Multiplexer& proxy, uint64_t waited_ms);
  // Reserves a maxclients slot for a client that this node proxies to the leader. Returns an empty
  // string, or the error reply for the client if it is refused.
  std::string_view reserve_proxy_slot(bool from_loopback);
  // Frees a slot that reserve_proxy_slot() has reserved.
  void release_proxy_slot();
  // Applies the limits for strangers to such a client, until it is removed.
  void add_stranger(Stranger& stranger);
  void remove_stranger(Stranger& stranger);
  // Call it whenever Stranger::bytes_before_login() changes. That begins and must end at 0.
  void count_stranger_bytes(size_t before, size_t now);
  bool password_required() const;

  // Executes the commands that had to wait and can run now, because may_resume() was called or
  // because the client is below a limit again. flush() calls this too. If the host calls it before
  // it proposes the writes of the turn, these commands are still part of the turn.
  void resume();
  // Call this at the end of each turn. It calls resume(), then writes the replies of each
  // connection with one write.
  void flush();
  // After flush(): true if there is more work at once, so that the loop must not sleep.
  bool has_pending_work() const;
  // True if messages pile up for a subscriber because its relay, and not the subscriber, is slow.
  bool has_delayed_subscribers() const;

  // How long clients have waited, from a request until its reply was written. A pipeline counts
  // once, from its first request to its last reply. Requests that are answered at once do not
  // count.
  const DurationHistogram& reply_times() const;

  // Large requests also wait while together they exceed `bytes`, although one may be larger.
  // Those of moderate size get as much again.
  void limit_large_requests(size_t bytes);
  ClientOptions& options();  // CONFIG SET changes limits in place
  TlsPolicy& tls();          // of this port and the other ports for clients
  uint16_t port() const;     // the port that it listens on
  const ListeningSocket& socket() const;
  const ListeningSocket& second_socket() const;
  size_t size() const;
  ClientBuffers buffers() const;
  void for_each(const std::function<void(const ClientState&)>& visit) const;  // by ascending id
  const ClientState* find(uint64_t client_id) const;  // null if there is no such client
  // Closes the client's connection at the next flush, after one attempt to send its output. False
  // if there is no such client.
  bool kill(uint64_t client_id);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace raftkv::server
