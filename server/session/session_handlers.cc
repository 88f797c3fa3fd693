#include "server/session/session_handlers.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <utility>

#include "base/check.h"
#include "server/command/args/args.h"
#include "server/command/args/number_args.h"
#include "server/command/cluster/shard_command.h"
#include "server/command/inspection/debug_command.h"
#include "server/replica/replica.h"
#include "server/session/save_wait.h"
#include "server/session/shared_change.h"
#include "server/session/sidecar_link.h"

namespace raftkv::server {

namespace {

// The arguments of WAIT. WAITAOF has one more, in front of them.
struct WaitCommandArgs {
  std::optional<bool> local_fsync;  // WAITAOF: whether to wait for this node's own sync
  int64_t replicas = 0;
  int64_t timeout_ms = 0;
};
Result<WaitCommandArgs> parse_wait_args(Args args) {
  std::optional<bool> local_fsync;
  if (args.size() == 4) {
    const std::optional<int64_t> local = parse_integer(args[1]);
    if (!local) return std::unexpected(kNotAnInteger);
    if (*local != 0 && *local != 1) return std::unexpected(out_of_range(0, 1));
    local_fsync = *local == 1;
    args = args.subspan(1);
  }
  const std::optional<int64_t> replicas = parse_integer(args[1]);
  if (!replicas) return std::unexpected(kNotAnInteger);
  if (local_fsync && *replicas < 0) return std::unexpected(kNotPositive);
  const std::optional<int64_t> timeout_ms = parse_integer(args[2]);
  if (!timeout_ms) return std::unexpected("ERR timeout is not an integer or out of range");
  if (*timeout_ms < 0) return std::unexpected("ERR timeout is negative");
  return WaitCommandArgs{local_fsync, *replicas, *timeout_ms};
}

// True if this node has synced the entry at `index`.
bool is_durable(const Replica& replica, raft::Index index) {
  return replica.consensus().status().durable >= index;
}

void reply_wait(resp::ReplyWriter& reply, const WaitCommandArgs& call, bool durable_here,
                size_t replicas) {
  if (call.local_fsync) {
    reply.array(2);
    reply.integer(durable_here ? 1 : 0);
  }
  reply.integer(static_cast<int64_t>(replicas));
}

}  // namespace

SessionHandlers::SessionHandlers(SessionContext& context, Transaction& transaction)
    : context_(context), transaction_(transaction) {
  context.requester.session = this;
}

Execution SessionHandlers::run(const CommandSpec& spec, Args args) {
  if (spec.session == SessionOperation::kNone)
    return (spec.flags & kShutsDown) != 0 ? await_shutdown(spec) : forward(spec, args);
  const auto clock_ns = context_.replica.options().precise_clock_ns;
  const bool timed = clock_ns != nullptr && !(spec.flags & kTimesItself);
  const uint64_t began_ns = timed ? clock_ns() : 0;
  const Execution execution = dispatch(spec, args);
  if (timed && execution == Execution::kDone) {
    context_.record_duration(spec, args, clock_ns() - began_ns);
  }
  return execution;
}

Execution SessionHandlers::dispatch(const CommandSpec& spec, Args args) {
  using enum SessionOperation;
  switch (spec.session) {
    case kMulti:
      return transaction_.multi(spec);
    case kExec:
      return transaction_.exec(spec, args);
    case kDiscard:
      return transaction_.discard(spec);
    case kWatch:
      return transaction_.watch(spec, args);
    case kUnwatch:
      return transaction_.unwatch(spec);
    case kWait:
      return wait(spec, args);
    case kSave:
      return save(spec);
    case kSync:
      return sync(spec, args);
    case kMigrate:
      return migrate(spec, args);
    case kPublish:
      return publish(spec, args);
    case kDebug:
      return debug(spec, args);
    case kAddMember:
      return run_admin_command(spec, args, begin_add);
    case kRemoveMember:
      return run_admin_command(spec, args, begin_remove);
    case kPromoteMember:
      return run_admin_command(spec, args, begin_promote);
    case kUpdateMember:
      return run_admin_command(spec, args, begin_update);
    case kTransferLeadership:
      return run_admin_command(spec, args, begin_transfer);
    case kResetClock:
      return run_admin_command(spec, args, begin_clock_reset);
    case kFinishUpgrade:
      return run_admin_command(spec, args, begin_upgrade);
    case kPauseForHandoff:
      return run_admin_command(spec, args, begin_handoff_pause);
    case kOfferShard:
      return run_admin_command(spec, args, begin_offer);
    case kVerifyGrants:
      return run_admin_command(spec, args, verify_grants);
    case kLocateLeader:  // the dispatcher runs these three
    case kRenewProxy:
    case kAttachProxy:
    case kNone:
      break;
  }
  std::unreachable();
}

void SessionHandlers::run_nested(SessionOperation operation, Args args, resp::ReplyWriter& reply) {
  if (operation == SessionOperation::kWait) return wait_in_exec(args, reply);
  if (operation == SessionOperation::kDebug) return debug_in_exec(args, reply);
  RAFTKV_CHECK(operation == SessionOperation::kUnwatch,
               "a session command other than UNWATCH was nested");
  reply.ok();  // EXEC has checked the watched keys already
}

void SessionHandlers::close() {
  migration_.reset();
  operation_.reset();
  if (link_ != nullptr) context_.replica.feed().detach(*std::exchange(link_, nullptr));
}

// --- changes of the cluster, SAVE ----------------------------------------------------------------

Execution SessionHandlers::forward(const CommandSpec& spec, Args args) {
  if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
  if (operation_ == nullptr && changes_shared_state(spec)) {
    operation_ = std::make_unique<SharedChange>(context_.replica, context_.client, args);
  } else if (operation_ == nullptr) {
    operation_ = std::make_unique<ForwardedWrite>(context_.replica, context_.client, args);
  }
  const Execution execution = await_operation(spec, WaitReason::kAdmin);
  // The connection of a deleted user was left open only for this reply.
  if (execution == Execution::kDone && context_.replica.access().is_revoked(context_.client))
    context_.client.close_after_reply = true;
  return execution;
}

Execution SessionHandlers::run_admin_command(const CommandSpec& spec, Args args, BeginAdmin begin) {
  if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
  if (operation_ == nullptr) {
    auto change = begin(context_.replica, args);
    if (!change) return context_.refuse(change.error().text, &spec);
    operation_ = std::move(*change);
    if (spec.audited)
      context_.replica.access().audit().command(acl::Audit::describe(context_.client, spec, args));
  }
  if (operation_ != nullptr) return await_operation(spec, WaitReason::kAdmin);
  context_.begin_session_command(spec);  // there is nothing to change
  return context_.answer_ok();
}

// The snapshot must contain the connection's earlier writes, so these are answered first.
Execution SessionHandlers::save(const CommandSpec& spec) {
  if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
  RedisDump* const dump = context_.requester.host.persistence.dump();
  if (operation_ == nullptr && dump != nullptr) {
    operation_ = std::make_unique<DumpWait>(context_.replica, *dump);
  } else if (operation_ == nullptr) {
    auto snapshot = SaveWait::begin(context_.replica);
    if (!snapshot) return context_.refuse(snapshot.error().text, &spec);
    operation_ = std::make_unique<SaveWait>(std::move(*snapshot));
  }
  return await_operation(spec, WaitReason::kSaved);
}

Execution SessionHandlers::await_shutdown(const CommandSpec& spec) {
  if (operation_ == nullptr)
    operation_ = std::make_unique<ShutdownWait>(context_.requester.host.node);
  return await_operation(spec, WaitReason::kAdmin);
}

// The first call of the command has begun the operation. When that is over, the command is executed
// again and answered.
Execution SessionHandlers::await_operation(const CommandSpec& spec, WaitReason reason) {
  waiting_command_ = &spec;
  if (!operation_->over(context_.replica)) return context_.wait.begin(reason, *operation_);
  context_.wait.end();
  waiting_command_ = nullptr;
  const std::unique_ptr<PendingOperation> over = std::move(operation_);
  if (over->must_restart()) return context_.wait.begin(WaitReason::kSuccessor);
  if (!over->outcome().empty()) return context_.refuse(over->outcome(), &spec);
  context_.begin_session_command(spec);
  context_.replies.add_text(over->reply());
  return Execution::kDone;
}

// --- SYNC, PSYNC ---------------------------------------------------------------------------------

// Turns the connection into that of an external replica. Only its ReplicaLink writes to it
// afterwards.
Execution SessionHandlers::sync(const CommandSpec& spec, Args args) {
  if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
  if (!context_.replica.executor().is_ready_leader())
    return context_.wait.begin(WaitReason::kWritable);
  const auto link = context_.replica.feed().attach(
      {context_.client, context_.requester.host, context_.replies.output(),
       [this] { context_.replies.owner().output_ready(); }},
      args);
  if (!link) return context_.refuse(link.error().text, &spec);
  context_.begin_session_command(spec);
  context_.replica.access().audit().command(acl::Audit::describe(context_.client, spec, args));
  context_.stop_push_messages();
  link_ = *link;
  context_.client.is_replica = true;
  return Execution::kDone;
}

// --- MIGRATE -------------------------------------------------------------------------------------

Execution SessionHandlers::migrate(const CommandSpec& spec, Args args) {
  if (migration_ == nullptr) {
    const auto call = generic::read_migrate(args);
    if (!call) return context_.refuse(call.error().text, &spec);
    if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
    if (!context_.replica.executor().may_write()) return context_.wait.begin(WaitReason::kWritable);
    if (!context_.replica.access().audit().record_migration(context_.client, args,
                                                            context_.replica.monotonic_us())) {
      return context_.refuse(
          "ERR this user has run MIGRATE against too many different targets; try again in a minute",
          &spec);
    }
    context_.begin_session_command(spec);
    migration_ = std::make_unique<KeyMigration>(context_.replica, context_.requester,
                                                context_.replies, *call);
    waiting_command_ = &spec;
  }
  if (const std::optional<WaitReason> reason = migration_->advance()) {
    return context_.wait.begin(*reason);
  }
  context_.wait.end();
  waiting_command_ = nullptr;
  const std::unique_ptr<KeyMigration> over = std::move(migration_);
  if (!over->error().empty()) return context_.fail(spec, over->error());
  context_.replies.add_text(over->found_keys() ? "+OK\r\n" : "+NOKEY\r\n");
  return Execution::kDone;
}

// --- WAIT ----------------------------------------------------------------------------------------

// Every acknowledged write is on a quorum already. WAIT says how many followers have synced this
// connection's last write, and waits for more of them if the client wants that.
Execution SessionHandlers::wait(const CommandSpec& spec, Args args) {
  Replica& replica = context_.replica;
  const auto call = parse_wait_args(args);
  if (!call) return context_.refuse(call.error().text, &spec);
  if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
  // Leadership may have been lost since the command was admitted.
  if (!replica.is_leader()) {
    replica_wait_ = {};
    waiting_command_ = nullptr;
    return context_.refuse(replica.leadership().redirect(0), &spec);
  }
  const size_t wanted = call->replicas > 0 ? static_cast<size_t>(call->replicas) : 0;
  const size_t reached = replica.consensus().replicas_with(context_.replies.last_write_index());
  if (replica_wait_.deadline_us == 0) {
    constexpr int64_t kLongestMs = std::numeric_limits<int64_t>::max() / 1'000'000;
    const auto timeout_us = static_cast<uint64_t>(std::min(call->timeout_ms, kLongestMs)) * 1000;
    replica_wait_.deadline_us = timeout_us == 0 ? UINT64_MAX : replica.monotonic_us() + timeout_us;
  }
  const bool durable_here = is_durable(replica, context_.replies.last_write_index());
  const bool wants_sync = call->local_fsync.value_or(false) && !durable_here;
  if ((wants_sync || reached < wanted) && replica.monotonic_us() < replica_wait_.deadline_us) {
    waiting_command_ = &spec;
    if (wants_sync) return context_.wait.begin(WaitReason::kSynced, 0, replica_wait_.deadline_us);
    return context_.wait.begin(WaitReason::kReplicated, wanted, replica_wait_.deadline_us);
  }
  const bool unblocked = std::exchange(replica_wait_, {}).unblocked_with_error;
  waiting_command_ = nullptr;
  context_.begin_session_command(spec);
  if (unblocked) return context_.fail(spec, kUnblockedError);
  resp::ReplyBuffer out;
  resp::ReplyWriter reply(out, context_.client.protocol);
  reply_wait(reply, *call, durable_here, reached);
  context_.replies.add(out);
  return Execution::kDone;
}

// Within a transaction WAIT does not wait. It replies with the current number.
void SessionHandlers::wait_in_exec(Args args, resp::ReplyWriter& reply) {
  const auto call = parse_wait_args(args);
  if (!call) return reply.error(call.error().text);
  reply_wait(reply, *call, is_durable(context_.replica, context_.replies.last_write_index()),
             context_.replica.consensus().replicas_with(context_.replies.last_write_index()));
}

bool SessionHandlers::unblock(bool with_error) {
  if (!context_.wait.for_replication()) return false;
  replica_wait_ = {.deadline_us = context_.replica.monotonic_us(),
                   .unblocked_with_error = with_error};
  context_.wait.end();
  context_.replies.owner().may_resume();
  return true;
}

// --- PUBLISH, SPUBLISH ---------------------------------------------------------------------------

// The message and the reply wait until the connection's earlier writes are committed, so a
// subscriber that gets the message can read those writes.
Execution SessionHandlers::publish(const CommandSpec& spec, Args args) {
  if (context_.sidecar && context_.sidecar->logs_messages()) return publish_in_log(spec, args);
  context_.begin_session_command(spec);
  const Gate gate = context_.requester.last_gate;
  Publication publication{!spec.keys.empty(), std::string(args[1]), std::string(args[2])};
  const size_t receivers = context_.replica.pub_sub().subscriptions().subscribers_of(publication);
  resp::ReplyBuffer out;
  resp::ReplyWriter(out).integer(static_cast<int64_t>(receivers));
  context_.replies.add(out, {gate}, command_slot(spec, args));
  // Publishes after queuing the reply, so that a client that is itself subscribed gets the reply
  // first.
  context_.replica.pub_sub().publish(std::move(publication), gate);
  return Execution::kDone;
}

Execution SessionHandlers::publish_in_log(const CommandSpec& spec, Args args) {
  if (context_.replica.consensus().ports().disk_full())
    return context_.refuse(kDiskFullError, &spec);
  Executor& executor = context_.replica.executor();
  if (!executor.may_write()) return context_.wait.begin(WaitReason::kWritable);
  context_.begin_session_command(spec);
  Publication publication{!spec.keys.empty(), std::string(args[1]), std::string(args[2])};
  executor.execute(
      context_.requester, {View::Kind::kExecuted},
      [&publication](Item& item) {
        const size_t receivers = item.publish(std::move(publication));
        resp::ReplyWriter(item.reply()).integer(static_cast<int64_t>(receivers));
      },
      [this](Item& item, const Outcome& outcome) { context_.replies.add_item(item, outcome, 0); });
  return Execution::kDone;
}

// --- DEBUG ---------------------------------------------------------------------------------------

Execution SessionHandlers::debug(const CommandSpec& spec, Args args) {
  Replica& replica = context_.replica;
  // DEBUG may ask about the effects of earlier commands, so these are answered first.
  if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
  if (waiting_command_ != nullptr) {
    waiting_command_ = nullptr;
    context_.begin_session_command(spec);
    context_.record_duration(spec, args, (replica.monotonic_us() - slept_since_us_) * 1000);
    return context_.answer_ok();
  }
  // DEBUG OBJECT reads data.
  if (!replica.executor().idle()) return context_.wait.begin(WaitReason::kIdle);
  resp::ReplyBuffer out;
  resp::ReplyWriter reply(out, context_.client.protocol);
  LocalContext context{context_.requester.host, context_.client, args, reply};
  if (debug_allowed(context)) {
    replica.access().audit().command(acl::Audit::describe(context_.client, args));
    if (const auto sleep_us = debug_sleep_us(args)) {
      slept_since_us_ = replica.monotonic_us();
      replica.pause().hold_all(slept_since_us_ + *sleep_us);
      waiting_command_ = &spec;
      return *sleep_us == 0 ? debug(spec, args) : context_.wait.begin(WaitReason::kPause);
    }
    server::debug(context);
  }
  context_.begin_session_command(spec);
  if (out.text().starts_with('-')) {
    ++replica.counter().of(spec).failed;
    replica.counter().count_error(out.text());
  }
  context_.replies.add(out);
  return Execution::kDone;
}

// Within a transaction DEBUG SLEEP does not wait itself, but other clients wait from now on.
void SessionHandlers::debug_in_exec(Args args, resp::ReplyWriter& reply) {
  LocalContext context{context_.requester.host, context_.client, args, reply};
  if (!debug_allowed(context)) return;
  context_.replica.access().audit().command(acl::Audit::describe(context_.client, args));
  const auto sleep_us = debug_sleep_us(args);
  if (!sleep_us) return server::debug(context);
  context_.replica.pause().hold_all(context_.replica.monotonic_us() + *sleep_us);
  reply.ok();
}

}  // namespace raftkv::server
