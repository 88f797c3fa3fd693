// The nodes of one Raft group as a client knows them: whom to ask next, the connections, and the
// session. Not thread-safe.
#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/address.h"
#include "client/connection.h"
#include "client/once_session.h"

namespace raftkv::client {

class NodeGroup {
 public:
  explicit NodeGroup(std::vector<Address> nodes) { set_nodes(std::move(nodes)); }
  // Closes its session, if it can without waiting.
  ~NodeGroup();
  NodeGroup(const NodeGroup&) = delete;
  NodeGroup& operator=(const NodeGroup&) = delete;

  // Those that were set, then those learned from redirects.
  const std::vector<Address>& nodes() const { return nodes_; }
  // Not empty. Connections stay valid until close_unlisted_connections().
  void set_nodes(std::vector<Address> nodes);
  void close_unlisted_connections();
  bool lists(const Address& address) const;

  // The leader if one is known, else each node in turn.
  Address next_target();
  // Counts a failed attempt, and follows `refusal`, an error reply of `from`.
  void follow_redirect(const std::string& refusal, const Address& from);
  // Counts a failed attempt.
  void drop_connection(const Address& address);

  std::optional<Address> leader;
  std::map<std::string, Connection> connections;  // by address
  OnceSession session;
  Address session_node;  // at which the session was opened
  // Failed attempts since the last backoff, and the upper bound of the next backoff.
  size_t failed_attempts = 0;
  std::chrono::microseconds pause{0};
  bool busy = false;  // a coroutine is sending its commands

 private:
  std::vector<Address> nodes_;
  size_t given_nodes_ = 0;
  size_t next_node_ = 0;
};

}  // namespace raftkv::client
