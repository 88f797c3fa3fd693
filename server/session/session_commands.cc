// WAIT, SAVE, SYNC, MIGRATE, PUBLISH and changes of members.
#include <fmt/format.h>

#include <algorithm>
#include <expected>
#include <limits>
#include <optional>
#include <utility>

#include "server/command/args/args.h"
#include "server/command/args/number_args.h"
#include "server/replica/replica.h"
#include "server/session/session.h"

namespace raftkv::server {

namespace {

// The arguments of WAIT. WAITAOF has one more, in front of them.
struct WaitCall {
  std::optional<bool> here;  // WAITAOF: whether to wait for this node's own sync
  int64_t replicas = 0;
  int64_t timeout_ms = 0;
};
std::expected<WaitCall, std::string> read_wait(Args args) {
  std::optional<bool> here;
  if (args.size() == 4) {
    const std::optional<int64_t> local = parse_integer(args[1]);
    if (!local) return std::unexpected(kNotAnInteger);
    if (*local != 0 && *local != 1) return std::unexpected(out_of_range(0, 1));
    here = *local == 1;
    args = args.subspan(1);
  }
  const std::optional<int64_t> replicas = parse_integer(args[1]);
  if (!replicas) return std::unexpected(kNotAnInteger);
  if (here && *replicas < 0) return std::unexpected(kNotPositive);
  const std::optional<int64_t> timeout_ms = parse_integer(args[2]);
  if (!timeout_ms) return std::unexpected("ERR timeout is not an integer or out of range");
  if (*timeout_ms < 0) return std::unexpected("ERR timeout is negative");
  return WaitCall{here, *replicas, *timeout_ms};
}

// Whether this node has synced the entry at `index`.
bool is_durable(const Replica& replica, raft::Index index) {
  return replica.node().status().durable >= index;
}

void reply_wait(resp::ReplyWriter& reply, const WaitCall& call, bool durable_here,
                size_t replicas) {
  if (call.here) {
    reply.array(2);
    reply.integer(durable_here ? 1 : 0);
  }
  reply.integer(static_cast<int64_t>(replicas));
}

}  // namespace

// --- RAFT.MEMBERS, RAFT.TRANSFER -----------------------------------------------------------------

Execution Session::add_member(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_add);
}
Execution Session::remove_member(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_remove);
}
Execution Session::promote_member(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_promote);
}
Execution Session::update_member(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_update);
}
Execution Session::transfer_leadership(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_transfer);
}
Execution Session::reset_clock(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_clock_reset);
}
Execution Session::finish_upgrade(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_upgrade);
}

// The first call begins the change. When the change is over, the command is executed again and
// answered.
Execution Session::administer(const CommandSpec& spec, Args args, BeginAdmin begin) {
  if (!replies_.drained()) return wait_for(Wait::kDrained);
  std::string error;
  if (admin_ == nullptr) {
    auto begun = begin(replica_, args);
    if (!begun) return refuse(begun.error(), &spec);
    admin_ = std::move(*begun);
    replica_.access().audit().command(acl::Audit::describe(state_, spec, args));
  }
  if (admin_ != nullptr) {
    begun_ = &spec;
    if (!admin_->over(replica_)) return wait_for(Wait::kAdmin);
    error = admin_->outcome();
  }
  admin_.reset();
  begun_ = nullptr;
  if (!error.empty()) return refuse(error, &spec);
  begin_own(spec);
  return answer_ok();
}

// The snapshot must contain the connection's earlier writes, so these are answered first.
Execution Session::save(const CommandSpec& spec, Args) {
  if (!replies_.drained()) return wait_for(Wait::kDrained);
  if (!save_) {
    auto begun = SaveWait::begin(replica_);
    if (!begun) return refuse(begun.error(), &spec);
    save_ = std::move(*begun);
  }
  begun_ = &spec;
  if (!save_->over(replica_)) return wait_for(Wait::kSaved);
  const std::string error = save_->outcome();
  save_.reset();
  begun_ = nullptr;
  if (!error.empty()) return refuse(error, &spec);
  begin_own(spec);
  return answer_ok();
}

// --- SYNC, PSYNC ---------------------------------------------------------------------------------

// From here on only the link writes to the output.
Execution Session::sync(const CommandSpec& spec, Args args) {
  if (!replies_.drained()) return wait_for(Wait::kDrained);
  if (!replica_.executor().is_current()) return wait_for(Wait::kWritable);
  const auto link = replica_.feed().attach(
      {state_, requester_.host, output_, [this] { replies_.owner().output_ready(); }}, args);
  if (!link) return refuse(link.error(), &spec);
  begin_own(spec);
  replica_.access().audit().command(acl::Audit::describe(state_, spec, args));
  stop_listening();
  link_ = *link;
  state_.is_replica = true;
  return Execution::kDone;
}

// --- MIGRATE -------------------------------------------------------------------------------------

Execution Session::migrate(const CommandSpec& spec, Args args) {
  if (migration_ == nullptr) {
    const auto call = generic::read_migrate(args);
    if (!call) return refuse(call.error(), &spec);
    if (!replies_.drained()) return wait_for(Wait::kDrained);
    if (!replica_.executor().may_write()) return wait_for(Wait::kWritable);
    begin_own(spec);
    migration_ = std::make_unique<Migration>(replica_, requester_, replies_, *call);
    begun_ = &spec;
  }
  if (const std::optional<Wait> reason = migration_->advance()) return wait_for(*reason);
  end_wait();
  begun_ = nullptr;
  const std::unique_ptr<Migration> over = std::move(migration_);
  if (!over->error().empty()) return fail(spec, over->error());
  replies_.add_text(over->found_keys() ? "+OK\r\n" : "+NOKEY\r\n");
  return Execution::kDone;
}

// --- WAIT ----------------------------------------------------------------------------------------

// Every acknowledged write is on a majority already. WAIT says how many followers have synced this
// connection's last write, and waits for more of them if the client wants that.
Execution Session::wait(const CommandSpec& spec, Args args) {
  const auto call = read_wait(args);
  if (!call) return refuse(call.error(), &spec);
  if (!replies_.drained()) return wait_for(Wait::kDrained);
  // Leadership may have been lost since the command was admitted.
  if (!replica_.is_leader()) {
    replica_wait_ = {};
    begun_ = nullptr;
    return refuse(replica_.leadership().redirect(0), &spec);
  }
  replica_wait_.replicas = call->replicas > 0 ? static_cast<size_t>(call->replicas) : 0;
  const size_t reached = replica_.consensus().replicas_with(replies_.last_write_index());
  if (replica_wait_.deadline_us == 0) {
    constexpr int64_t kLongestMs = std::numeric_limits<int64_t>::max() / 1'000'000;
    const auto timeout_us = static_cast<uint64_t>(std::min(call->timeout_ms, kLongestMs)) * 1000;
    replica_wait_.deadline_us = timeout_us == 0 ? UINT64_MAX : replica_.monotonic_us() + timeout_us;
  }
  const bool durable_here = is_durable(replica_, replies_.last_write_index());
  const bool wants_sync = call->here.value_or(false) && !durable_here;
  if ((wants_sync || reached < replica_wait_.replicas) &&
      replica_.monotonic_us() < replica_wait_.deadline_us) {
    begun_ = &spec;
    return wait_for(wants_sync ? Wait::kSynced : Wait::kReplicated);
  }
  const bool unblocked = std::exchange(replica_wait_, {}).unblocked_with_error;
  begun_ = nullptr;
  begin_own(spec);
  if (unblocked) return fail(spec, kUnblockedError);
  resp::ReplyBuffer out;
  resp::ReplyWriter reply(out, state_.protocol);
  reply_wait(reply, *call, durable_here, reached);
  replies_.add(out);
  return Execution::kDone;
}

// Within a transaction WAIT does not wait. It replies with the present number.
void Session::wait_in_exec(Args args, resp::ReplyWriter& reply) {
  const auto call = read_wait(args);
  if (!call) return reply.error(call.error());
  reply_wait(reply, *call, is_durable(replica_, replies_.last_write_index()),
             replica_.consensus().replicas_with(replies_.last_write_index()));
}

// --- PUBLISH, SPUBLISH --------------------------------------------------------------------------

// The message leaves with the reply, so the connection's earlier writes are visible when it
// arrives.
Execution Session::publish(const CommandSpec& spec, Args args) {
  begin_own(spec);
  const Gate gate = requester_.last_gate;
  Publication publication{!spec.keys.empty(), std::string(args[1]), std::string(args[2])};
  const size_t receivers = replica_.pub_sub().subscriptions().listeners_of(publication);
  resp::ReplyBuffer out;
  resp::ReplyWriter(out).integer(static_cast<int64_t>(receivers));
  replies_.add(out, {gate}, command_slot(spec, args));
  // After the reply, for a client that subscribes to the channel itself.
  replica_.pub_sub().publish(std::move(publication), gate);
  return Execution::kDone;
}

}  // namespace raftkv::server
