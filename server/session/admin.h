// RAFT.MEMBERS ADD, REMOVE, PROMOTE, UPDATE, RAFT.TRANSFER, RAFT.RESETCLOCK, RAFT.UPGRADE FINISH
// and RAFT.SHARD PAUSE. They begin on the leader, and are answered when the change is committed.
// Their connection waits meanwhile, as in WAIT.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/error.h"
#include "raft/node.h"
#include "server/command/core/command.h"
#include "server/session/pending_operation.h"

namespace raftkv::server {

class Replica;

class AdminWait final : public PendingOperation {
 public:
  // Waits for a change of members whose first entry is at `index`.
  AdminWait(const Replica& replica, raft::MemberChange change, raft::Index index);
  // Waits for a transfer to `target`, or to any node if that is 0. `then_redirect`: the client is
  // redirected to the new leader, and must send its command again.
  AdminWait(const Replica& replica, raft::NodeId target, bool then_redirect = false);
  // Waits until the entry at `index` is applied.
  struct Barrier {
    raft::Index index = 0;
  };
  AdminWait(const Replica& replica, Barrier barrier);

  bool over(Replica& replica) override;
  const std::string& outcome() const override { return outcome_; }
  uint64_t deadline_us() const override {
    return outcome_deadline_us_ == 0 ? UINT64_MAX : outcome_deadline_us_;
  }

 private:
  std::optional<std::string> change_outcome(Replica& replica);
  std::optional<std::string> transfer_outcome(Replica& replica);
  std::optional<std::string> barrier_outcome(const Replica& replica) const;
  // True if leadership was lost so long ago that this node is unlikely to learn the outcome.
  bool outcome_timed_out(const Replica& replica);

  std::optional<raft::MemberChange> change_;  // nothing: a transfer, or a barrier
  raft::Index index_ = 0;                     // 0: a transfer
  raft::NodeId target_ = 0;
  bool then_redirect_ = false;
  raft::Term term_ = 0;
  uint64_t outcome_deadline_us_ = 0;
  bool over_ = false;
  std::string outcome_;
};

// Begins the operation in `args`, on the leader. Null if there is nothing to change. The error has
// neither '-' nor CRLF.
using BegunAdmin = Result<std::unique_ptr<PendingOperation>>;
using BeginAdmin = BegunAdmin (*)(Replica& replica, Args args);
BegunAdmin begin_add(Replica& replica, Args args);
BegunAdmin begin_remove(Replica& replica, Args args);
BegunAdmin begin_promote(Replica& replica, Args args);
BegunAdmin begin_update(Replica& replica, Args args);
BegunAdmin begin_transfer(Replica& replica, Args args);
BegunAdmin begin_clock_reset(Replica& replica, Args args);
BegunAdmin begin_upgrade(Replica& replica, Args args);
BegunAdmin begin_handoff_pause(Replica& replica, Args args);
BegunAdmin begin_offer(Replica& replica, Args args);
BegunAdmin verify_grants(Replica& replica, Args args);

}  // namespace raftkv::server
