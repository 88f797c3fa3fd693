// Reads committed log entries from one node of a cluster.
#pragma once

#include <cstdint>
#include <string>

#include "base/error.h"
#include "client/admin/node_status.h"
#include "client/connection.h"

namespace raftkv::client {

// Names the node, and adds advice if it has refused the login.
std::unexpected<Error> source_error(const Address& node, std::string_view why);

// A reply to RAFT.BACKUP LOG: the range of indexes that the node can send, and encoded entries.
struct LogPart {
  std::string cluster_id;
  uint64_t first = 0;
  uint64_t last = 0;
  std::string records;
};

class LogSource {
 public:
  // Chooses a node that has the entry `wanted` (0: any), or else one whose log begins after it.
  // It prefers a follower that keeps up, to spare the leader, unless `leader_first`.
  static Result<LogSource> choose(const ClusterStatus& status, uint64_t wanted, bool leader_first);

  const Address& address() const { return address_; }
  // The node's log range when it was chosen; without records.
  const LogPart& extent() const { return extent_; }
  Result<LogPart> read(uint64_t index, uint64_t bytes);

 private:
  LogSource(Address address, Connection connection)
      : address_(std::move(address)), connection_(std::move(connection)) {}

  static Result<LogSource> connect(const Address& address);

  Address address_;
  Connection connection_;
  LogPart extent_;
};

}  // namespace raftkv::client
