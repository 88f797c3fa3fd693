// A connection to one node for the proxy's own requests, one at a time, whose replies are single
// lines. It connects and logs in on demand. Loop thread only.
#pragma once

#include "client/proxy/core/proxied_connection.h"
#include "client/proxy/proxy.h"
#include "client/proxy/socket.h"

namespace raftkv::client::proxy {

// Returns the request for the words of Login::command(), or nothing if there are none.
std::string encode_login(const std::vector<std::string>& words);

// What the parts of a running proxy share.
struct Environment {
  uv_loop_t* loop;
  const ProxyPlan& plan;
  ProxyContext context;

  // Updates context.now_ms. That clock includes the time for which the machine was suspended.
  void read_clock();
  // As Login::confirm(), and updates context.login.
  void confirm_login(const std::vector<std::string>& sent);
};

// A node, and the endpoint at which it is reached.
struct Target {
  Address address{};
  Endpoint endpoint{};

  std::unique_ptr<Socket> connect(const Environment& environment, Socket::OnReady on_ready) const;
};

class NodeChannel {
 public:
  // Gets the line without its type and CRLF. An error reply has the code kErrorReply. It may call
  // ask(), but must not destroy the channel.
  using OnReply = std::function<void(const Result<std::string>&)>;

  explicit NodeChannel(Environment& environment) : environment_(environment) {}
  NodeChannel(const NodeChannel&) = delete;
  NodeChannel& operator=(const NodeChannel&) = delete;

  // Requires !busy(). `target` is used only if the channel is not connected.
  void ask(const Target& target, std::string_view request, OnReply on_reply);
  void check_timeout();
  // Disconnects, and forgets the request in progress.
  void reset();

  bool busy() const { return on_reply_ != nullptr; }
  bool connected() const { return socket_ != nullptr; }
  // The time since the last ask().
  uint64_t elapsed_ms() const { return environment_.context.now_ms - asked_at_ms_; }

 private:
  void log_in(std::vector<std::string> words);
  void on_ready();
  void flush();
  void finish(const Result<std::string>& reply);

  Environment& environment_;
  std::unique_ptr<Socket> socket_;
  ByteQueue input_;
  ByteQueue output_;
  std::vector<std::string> login_;  // sent, but not accepted yet
  std::string request_;             // waits for the login
  OnReply on_reply_;
  uint64_t asked_at_ms_ = 0;
};

}  // namespace raftkv::client::proxy
