// Why the next command of a connection can't run yet. The command stays in the connection's input.
// When the reason has cleared, the connection gets SessionOwner::may_resume(), and passes the
// command to its session again. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/command/core/client_state.h"
#include "server/command/core/session_commands.h"
#include "server/replica/observers/turn_waits.h"
#include "server/session/memory_request.h"
#include "server/session/pending_operation.h"
#include "server/session/read_index_request.h"
#include "server/session/reply_queue.h"

namespace raftkv::server {

class Replica;

class CommandWait final : private Waiter {
 public:
  CommandWait(Replica& replica, const ClientState& client, const ReplyQueue& replies,
              const ReadIndexRequest& read_index)
      : replica_(replica), client_(client), replies_(replies), read_index_(read_index) {}
  CommandWait(const CommandWait&) = delete;
  CommandWait& operator=(const CommandWait&) = delete;

  // Each begin() starts to wait for `reason`, ends any other wait, and returns Execution::kWait.
  // With kNone the caller has to call may_resume() itself.
  Execution begin(WaitReason reason);
  // For kAdmin and kSaved. `operation` must live until the wait has ended.
  Execution begin(WaitReason reason, PendingOperation& operation);
  // For WAIT and WAITAOF: waits until `followers` followers (0: this node) have synced the
  // connection's last write, or the monotonic clock reaches `deadline_us`.
  Execution begin(WaitReason reason, size_t followers, uint64_t deadline_us);
  // For kMemory, when the ceiling has stopped the item of the command with this number
  // (ClientState::commands). False if waiting would not help.
  bool begin_for_memory(uint64_t command, const Item& item);
  // True if the next command has waited for memory, and may now use what was reserved for it.
  bool has_waited_for_memory() const { return memory_.is_for(client_.commands); }
  // Ends the wait, if there is one, without may_resume(). Call this before the object is destroyed.
  void end() {
    if (reason_ != WaitReason::kNone) unregister();
  }

  WaitReason reason() const { return reason_; }
  bool for_pause() const {
    return reason_ == WaitReason::kPause || reason_ == WaitReason::kWritePause;
  }
  bool for_replication() const {
    return reason_ == WaitReason::kReplicated || reason_ == WaitReason::kSynced;
  }
  bool for_operation() const {
    return reason_ == WaitReason::kAdmin || reason_ == WaitReason::kSaved;
  }

 private:
  bool can_resume() override;
  void resume() override;
  uint64_t deadline_us() const override;
  size_t awaited_bytes() const override { return memory_.bytes(); }

  void unregister();

  Replica& replica_;
  const ClientState& client_;
  const ReplyQueue& replies_;
  const ReadIndexRequest& read_index_;
  PendingOperation* operation_ = nullptr;  // valid while for_operation()
  WaitReason reason_ = WaitReason::kNone;
  MemoryRequest memory_;
};

}  // namespace raftkv::server
