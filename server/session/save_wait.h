// SAVE: waits until there is a snapshot of this moment, or a later one, from which a restart would
// begin. Only the connection waits, as in WAIT.
#pragma once

#include <string>

#include "base/error.h"
#include "raft/types.h"
#include "server/session/pending_operation.h"

namespace raftkv::server {

class RedisDump;
class Replica;

class SaveWait final : public PendingOperation {
 public:
  // The error has neither '-' nor CRLF. With `dump`, the wait also includes a new dump.
  static Result<SaveWait> begin(Replica& replica, RedisDump* dump = nullptr);

  // Asks for a snapshot if none is in progress that is recent enough: an earlier one may have been
  // abandoned without a failure.
  bool over(Replica& replica) override;
  const std::string& outcome() const override { return outcome_; }

 private:
  SaveWait(raft::Index wanted, uint64_t failures) : wanted_index_(wanted), failures_(failures) {}

  bool dump_is_over();

  const RedisDump* dump_ = nullptr;
  uint64_t dump_request_ = 0;
  raft::Index wanted_index_;  // the snapshot must have at least this index
  uint64_t failures_;         // of snapshots, before SAVE began
  bool over_ = false;
  std::string outcome_;
};

}  // namespace raftkv::server
