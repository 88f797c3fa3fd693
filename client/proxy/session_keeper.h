// Maintains the session in the route: opens it, renews it, and replaces it if it is gone. Loop
// thread only.
#pragma once

#include <map>
#include <optional>

#include "client/proxy/node_channel.h"

namespace raftkv::client::proxy {

class SessionKeeper {
 public:
  explicit SessionKeeper(Environment& environment);

  // Call this every few milliseconds. The first renewal tells a new leader that all subscribers
  // have resumed, so it is delayed while `awaits_resumption` is true.
  void tick(const Target& leader, bool awaits_resumption);
  // Queues the result of ProxiedConnection::take_acknowledgement() for the next renewal.
  void acknowledge(uint64_t connection, uint64_t number);
  // Makes later ticks close the session.
  void close() { closing_ = true; }
  bool closed() const { return id_ == 0 && !channel_.busy(); }

 private:
  void open(const Target& leader);
  void renew(const Target& leader);
  bool succeeded(const Result<std::string>& reply);

  Environment& environment_;
  Route& route_;
  const uint64_t ttl_ms_;
  NodeChannel channel_;
  uint64_t epoch_ = 0;                           // of the route that the channel uses
  std::optional<uint64_t> new_leader_since_ms_;  // until the first renewal there
  uint64_t id_ = 0;
  uint64_t renewed_at_ms_ = 0;
  std::map<uint64_t, uint64_t> acknowledgements_;  // by connection
  bool closing_ = false;
  std::string problem_;  // of the last request
};

}  // namespace raftkv::client::proxy
