// The connections to the nodes of other shards. They go to the peer ports, and need the cluster's
// secret. Each carries messages in one direction, and is opened when its first message is sent.
// Messages arrive in order and at most once; what can't be sent is dropped.
//
// Runs in the main thread's loop, so that no Raft message waits for another shard.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/address.h"
#include "base/log_throttle.h"
#include "server/peer/dialer.h"

namespace raftkv::server {

class ShardNetwork {
 public:
  // `on_message` returns false if the message was meant for another node.
  ShardNetwork(uv_loop_t* loop, std::unique_ptr<Dialer> dialer,
               std::function<bool(std::string_view message)> on_message);
  // If it was used, stop() must have completed.
  ~ShardNetwork();

  void send(const std::string& host, uint16_t port, std::string message);
  // Takes a connection of Purpose::kShard after its handshake.
  void serve(OpenSocket socket);
  // Checks the timeouts. Call this about twice a second.
  void check();
  // Calls `done` when no connection is left, which may be at once.
  void stop(std::function<void()> done);

 private:
  class Connection;
  struct Destination {
    Connection* connection = nullptr;
    Dialer::Id dial = 0;               // 0: none is in flight
    std::vector<std::string> waiting;  // for the dial
    size_t waiting_bytes = 0;
    uint64_t attempts = 0;
    uint64_t retry_ms = 0;  // loop time before which it is not dialled again
    uint64_t used_ms = 0;
  };

  void dialled(const Address& address, const Dialer::Outcome& result);
  void on_closed(const Connection& connection);
  void finish_if_stopped();

  uv_loop_t* const loop_;
  const std::unique_ptr<Dialer> dialer_;
  const std::function<bool(std::string_view)> on_message_;
  std::map<Address, Destination> destinations_;
  std::list<Connection> connections_;  // in both directions
  LogThrottle failures_;
  bool stopping_ = false;
  bool dialer_stopped_ = false;
  std::function<void()> done_;
};

}  // namespace raftkv::server
