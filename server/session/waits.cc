// Commands that can't run yet. They stay in the connection's input, and are admitted again when the
// reason for the wait has cleared.
#include "server/command/pubsub/handlers.h"
#include "server/replica/execute/only_reads.h"
#include "server/replica/replica.h"
#include "server/session/session.h"

namespace raftkv::server {

Execution Session::wait_for(Wait reason) {
  if (wait_ == reason) return Execution::kWait;
  end_wait();
  wait_ = reason;
  if (reason == Wait::kReplicated || reason == Wait::kSynced) {
    const size_t followers = reason == Wait::kSynced ? 0 : replica_wait_.replicas;
    replica_.replication_waits().add(this, followers, replies_.last_write_index(),
                                     replica_wait_.deadline_us);
  } else if (reason != Wait::kNone) {
    replica_.turn_waits().add(this, reason);
  }
  return Execution::kWait;
}

void Session::end_wait() {
  if (wait_ == Wait::kReplicated || wait_ == Wait::kSynced) {
    replica_.replication_waits().remove(this);
  } else if (wait_ != Wait::kNone) {
    replica_.turn_waits().remove(this, wait_);
  }
  wait_ = Wait::kNone;
}

// A wait for the executor also ends when admission would refuse the command now.
bool Session::can_resume() {
  const Executor& executor = replica_.executor();
  const uint64_t now_us = replica_.monotonic_us();
  switch (wait_) {
    case Wait::kNone:
    case Wait::kReplicated:  // ReplicationWaits knows
    case Wait::kSynced:
      break;
    case Wait::kDrained:
      return replies_.drained();
    case Wait::kIdle:
      return executor.idle() || admission_.busy();
    case Wait::kReadable:
      return executor.may_read() || admission_.busy();
    case Wait::kWritable:
      return executor.may_write() || !replica_.is_leader() || admission_.busy();
    case Wait::kReadIndex:
      return ticket_is_ready() || now_us >= ticket_->deadline_us || executor.is_current();
    case Wait::kAdmin:
      return admin_->over(replica_);
    case Wait::kSaved:
      return save_->over(replica_);
    case Wait::kUsers:
      return !replica_.access().is_changing(state_.login);
    case Wait::kBus:
      return !replica_.pub_sub().full();
    case Wait::kPause:
      return !replica_.pause().holds_all(now_us);
    case Wait::kWritePause:
      return !replica_.pause().holds_writes(now_us);
  }
  return true;
}

uint64_t Session::deadline_us() const {
  if (wait_ == Wait::kReadIndex) return ticket_->deadline_us;
  return wait_ == Wait::kAdmin ? admin_->deadline_us() : UINT64_MAX;
}

void Session::resume() {
  wait_ = Wait::kNone;
  replies_.owner().may_resume();
}

void Session::on_answered() {
  deferred_ = Deferred::kAnswered;
  replies_.owner().may_resume();
}

// What CLIENT PAUSE makes the command wait for.
Session::Wait Session::pause_for(const CommandSpec& spec, Args args) const {
  if (replica_.pause().holds_all(replica_.monotonic_us())) return Wait::kPause;
  const auto writes = [this](const CommandSpec& command, Args words) {
    if (command.runs_script()) return !script_only_reads(command, words, replica_.state());
    return command.is_write() || is_publish(command);
  };
  bool any = writes(spec, args);
  if (spec.flags & kEndsMulti) {
    multi_.for_each([&](const CommandSpec& queued, Args words) {
      any = writes(queued, words);
      return !any;
    });
  }
  return any ? Wait::kWritePause : Wait::kNone;
}

bool Session::unblock(bool with_error) {
  if (awaits_element()) {
    blocked_->unblock(with_error);
    return true;
  }
  if (wait_ != Wait::kReplicated && wait_ != Wait::kSynced) return false;
  replica_wait_.deadline_us = replica_.monotonic_us();
  replica_wait_.unblocked_with_error = with_error;
  end_wait();
  replies_.owner().may_resume();
  return true;
}

}  // namespace raftkv::server
