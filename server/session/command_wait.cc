#include "server/session/command_wait.h"

#include "server/replica/replica.h"
#include "server/session/admission.h"

namespace raftkv::server {

Execution CommandWait::begin(WaitReason reason) {
  if (reason_ == reason) return Execution::kWait;
  end();
  reason_ = reason;
  if (reason != WaitReason::kNone) replica_.turn_waits().add(this, reason);
  return Execution::kWait;
}

Execution CommandWait::begin(WaitReason reason, PendingOperation& operation) {
  operation_ = &operation;
  return begin(reason);
}

Execution CommandWait::begin(WaitReason reason, size_t followers, uint64_t deadline_us) {
  if (reason_ == reason) return Execution::kWait;
  end();
  reason_ = reason;
  replica_.replication_waits().add(this, followers, replies_.last_write_index(), deadline_us);
  return Execution::kWait;
}

bool CommandWait::begin_for_memory(uint64_t command, const Item& item) {
  const bool was_first = memory_.is_for(command);
  if (!memory_.renew(command, item, replica_.memory())) return false;
  end();
  reason_ = WaitReason::kMemory;
  TurnWaits& waits = replica_.turn_waits();
  was_first ? waits.add_first(this, reason_) : waits.add(this, reason_);
  return true;
}

void CommandWait::unregister() {
  if (for_replication()) {
    replica_.replication_waits().remove(this);
  } else {
    replica_.turn_waits().remove(this, reason_);
  }
  reason_ = WaitReason::kNone;
}

// True if the command should be tried again: it can run now, or it would get BUSY or a redirect.
bool CommandWait::can_resume() {
  const Executor& executor = replica_.executor();
  const Admission admission(replica_);
  const uint64_t now_us = replica_.monotonic_us();
  switch (reason_) {
    case WaitReason::kNone:
    case WaitReason::kReplicated:  // ReplicationWaits knows
    case WaitReason::kSynced:
      break;
    case WaitReason::kDrained:
      return replies_.drained();
    case WaitReason::kIdle:
      return executor.idle() || admission.busy();
    case WaitReason::kReadable:
      return executor.may_read() || admission.busy();
    case WaitReason::kWritable:
      return executor.may_write() || !replica_.is_leader() || admission.busy();
    case WaitReason::kReadIndex:
      return read_index_.is_ready(replica_) || now_us >= read_index_.deadline_us() ||
             executor.is_ready_leader();
    case WaitReason::kAdmin:
    case WaitReason::kSaved:
      return operation_->over(replica_);
    case WaitReason::kUsers:
      return !replica_.access().is_changing(client_.login);
    case WaitReason::kBus:
      return !replica_.pub_sub().full();
    case WaitReason::kSubscribers:
      return !replica_.sidecar_links().hides_counts() ||
             replica_.sidecar_links().lacks_disk_space() || admission.busy();
    case WaitReason::kHandoff:
      return !admission.expects_handoff();
    case WaitReason::kSuccessor:
      return !replica_.consensus().awaits_successor() && !admission.awaits_own_election(client_);
    case WaitReason::kMemory:
      return memory_.is_due(replica_.memory(), now_us);
    case WaitReason::kPause:
      return !replica_.pause().holds_all(now_us);
    case WaitReason::kWritePause:
      return !replica_.pause().holds_writes(now_us);
  }
  return true;
}

uint64_t CommandWait::deadline_us() const {
  // Replies free their memory when they are sent, which happens after the turn.
  constexpr uint64_t kMemoryPollUs = 1000;
  if (reason_ == WaitReason::kMemory) return replica_.monotonic_us() + kMemoryPollUs;
  if (reason_ == WaitReason::kReadIndex) return read_index_.deadline_us();
  return for_operation() ? operation_->deadline_us() : UINT64_MAX;
}

void CommandWait::resume() {
  reason_ = WaitReason::kNone;
  replies_.owner().may_resume();
}

}  // namespace raftkv::server
