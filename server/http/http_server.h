// A small HTTP/1 server, for the status page, metrics and health checks. The thread that serves the
// clients answers. To protect them, it allows few connections and small requests, and each has a
// deadline. When there are too many connections, a new one replaces an old one (shed_queue.h). Only
// for the thread that runs the loop.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/http/http_request_parser.h"
#include "server/net/byte_stream.h"
#include "server/net/shed_queue.h"
#include "server/net/tls_policy.h"

namespace raftkv::server {

struct HttpResponse {
  int status = 200;
  std::string_view type = "text/plain; charset=utf-8";
  std::string body{};
};

// The head of the response, followed by the body unless `head_only`.
std::string http_response_text(const HttpResponse& response, bool head_only, bool keep_alive);

class HttpServer {
 public:
  static constexpr size_t kConnectionsMax = 64;
  // A connection is closed if the next request takes longer than this to arrive, or a response to
  // be sent.
  static constexpr uint64_t kRequestTimeoutMs = 5000;

  // Computes the response to a request; nullopt leaves the request queued. During the call, another
  // thread may run the loop and call answer().
  using Answer = std::function<std::optional<HttpResponse>(const HttpRequest&)>;

  explicit HttpServer(uv_loop_t* loop) : loop_(loop) {}
  // Allowed before start(), after a failed start(), or after stop() has called `done`.
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // The error is one line for the operator.
  Result<> start(ListenRequest where);
  // Sets up TLS from `config`, the TLS settings of the client port. Health checks must work without
  // TLS and without a client certificate, so this port accepts such connections, and only sets
  // HttpRequest::tls_refusal.
  void set_tls(const TlsPortConfig& config);
  // Closes all connections. `done` is called from the loop, or at once if the server was not
  // started.
  void stop(std::function<void()> done);

  // Call this in each turn of the loop: requests are answered here only. It ends after a few
  // milliseconds. True: some requests are left for the next turn.
  bool answer(const Answer& answer);

  bool has_connections() const { return !connections_.empty() || tls_.handshakes != 0; }
  uint16_t port() const { return listener_.port(); }
  const ListeningSocket& socket() const { return listener_; }

 private:
  class Connection;

  void accept(int status);
  std::string_view tls_refusal(const tls::Stream* tls_stream) const;
  void closed(Connection& connection);
  void close_timed_out();
  void handle_closed();

  uv_loop_t* loop_;
  TlsPortConfig client_port_tls_;
  TlsPolicy tls_{.handshake_timeout_ms = kRequestTimeoutMs};
  ListeningSocket listener_;
  uv_timer_t timer_{};
  std::map<Connection*, std::shared_ptr<Connection>> connections_;
  std::deque<Connection*> awaiting_answer_;  // connections with a request that waits for answer()
  ShedQueue<Connection> eviction_queue_;     // evicts by age since the last accept or response
  int open_handle_count_ = 0;                // of listener_ and timer_: open or closing
  std::function<void()> done_;
};

}  // namespace raftkv::server
