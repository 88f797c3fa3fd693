// What SAVE and SHUTDOWN wait for. Only the connection waits, as in WAIT.
#pragma once

#include <string>

#include "base/error.h"
#include "raft/types.h"
#include "server/session/pending_operation.h"

namespace raftkv::server {

class NodeControl;
class RedisDump;
class Replica;

// Waits until there is a snapshot of this moment, or a later one, from which a restart would begin.
class SaveWait final : public PendingOperation {
 public:
  // Fails if the snapshot could leave too little disk space for writes. The error has neither '-'
  // nor CRLF.
  static Result<SaveWait> begin(Replica& replica);
  // For a caller that has checked the disk space itself. An entry must have been applied.
  explicit SaveWait(Replica& replica);

  // Asks for a snapshot if none is in progress that is recent enough: an earlier one may have been
  // abandoned without a failure.
  bool over(Replica& replica) override;
  const std::string& outcome() const override { return outcome_; }

 private:
  raft::Index wanted_index_;  // the snapshot must have at least this index
  uint64_t failures_;         // of snapshots, before SAVE began
  bool over_ = false;
  std::string outcome_;
};

// On a node that has replaced Redis, waits for a new dump, which includes such a snapshot.
class DumpWait final : public PendingOperation {
 public:
  DumpWait(const Replica& replica, RedisDump& dump);

  bool over(Replica& replica) override;
  const std::string& outcome() const override { return outcome_; }

 private:
  const RedisDump& dump_;
  const uint64_t request_;
  const raft::Index wanted_index_;
  std::string outcome_;
};

// Ends only if the shutdown that was just requested fails.
class ShutdownWait final : public PendingOperation {
 public:
  explicit ShutdownWait(const NodeControl& node);

  bool over(Replica& replica) override;
  const std::string& outcome() const override { return outcome_; }

 private:
  const NodeControl& node_;
  const uint64_t failures_;
  const std::string outcome_ = "ERR Errors trying to SHUTDOWN. Check logs.";
};

}  // namespace raftkv::server
