// Receives the keys and the writes of some slots from the leader of their shard
// (base/shard/mover_frames.h). A thread reads the socket at full speed into spools, so the shard's
// backlog need not hold the writes during the copy.
#pragma once

#include <mutex>
#include <string>
#include <thread>

#include "base/error.h"
#include "base/shard/slots.h"
#include "client/connection.h"
#include "client/transfer/spool.h"

namespace raftkv::client {

class SlotLink {
 public:
  Result<> start(const Address& leader, const SlotSet& slots, const std::string& spool_dir);

  // Both are closed when the link ends.
  Spool& snapshot() { return snapshot_; }
  Spool& writes() { return writes_; }
  // Known once a spool has bytes.
  std::string replication_id() const;
  // Why no more bytes will come; empty while they do.
  std::string end() const;

 private:
  Result<> receive_frames(Connection& connection, const std::stop_token& stop);
  Result<> on_frame(const Reply& frame);

  Spool snapshot_;
  Spool writes_;
  mutable std::mutex mutex_;  // guards the two members below
  std::string replication_id_;
  std::string end_;
  std::jthread thread_;
};

}  // namespace raftkv::client
