#include "server/session/dispatcher.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/command/acl/changes.h"
#include "server/command/config/config_command.h"
#include "server/command/config/shared_setting.h"
#include "server/command/connection/client_command.h"
#include "server/command/connection/connection_commands.h"
#include "server/command/core/local_text.h"
#include "server/command/pubsub/handlers.h"
#include "server/replica/execute/only_reads.h"
#include "server/replica/replica.h"
#include "server/session/sidecar_link.h"

namespace raftkv::server {

namespace {

// True for the commands that a revoked user must not run on a node that is behind: those that
// control the node or copy its files out. And for PUBLISH, whose subscribers may be revoked.
bool needs_latest_users(const CommandSpec& spec) {
  const bool copies_files = (spec.flags & kAdmin) != 0 && spec.reads_any_key != nullptr;
  return spec.audited || copies_files || is_publish(spec);
}

// Unlike SCRIPT LOAD, which only compiles one.
bool is_script(const CommandSpec& spec) {
  return spec.runs_script() && !spec.is_write();
}

bool may_publish(const CommandSpec& spec) {
  return is_publish(spec) || is_script(spec);
}

}  // namespace

// After Execution::kWait the caller presents the same command again. Unless the command has already
// started, it then passes all checks again, because the node's state may have changed.
Execution Dispatcher::execute(Args args) {
  Replica& replica = context_.replica;
  replica.consensus().begin_turn();

  // Can this connection start a new command?
  if (has_command_in_progress()) return continue_command(args);
  if (handlers_.link() != nullptr) [[unlikely]]
    return pass_to_replica_link(args);
  if (context_.replies.may_roll_back_connection()) return context_.wait.begin(WaitReason::kDrained);
  if (must_disconnect()) return context_.close_unanswered();

  // May the command run on this node, and may it run now?
  const Verdict verdict = Admission(replica).admit(context_.client, args);
  if (!verdict.error.empty()) return verdict.denial ? deny(verdict, args) : reject(verdict, args);
  if (const std::optional<Execution> handled = intercept(verdict, args)) return *handled;

  // Queue it in the open transaction, or run it.
  if (context_.multi.active() && !(verdict.spec->flags & kNotQueuedInMulti))
    return transaction_.queue(verdict, args);
  if (replica.monitors().any()) [[unlikely]]
    return run_monitored(verdict, args);
  return run(verdict, args);
}

// Handles the rare cases in which an admitted command is delayed, forwarded, rewritten or refused.
// Returns nothing if the command takes the normal path.
inline std::optional<Execution> Dispatcher::intercept(const Verdict& verdict, Args args) {
  Replica& replica = context_.replica;
  const CommandSpec& spec = *verdict.spec;

  // A sidecar proxy must find the leader even during CLIENT PAUSE.
  if (context_.sidecar) [[unlikely]] {
    if (const auto handled = context_.sidecar->intercept(verdict, args)) return handled;
  } else if (spec.concerns_proxies()) [[unlikely]] {
    return run_proxy_command(context_, transaction_, spec, args);
  }

  // This node cannot run the command, or not yet.
  if (verdict.awaits_handoff) [[unlikely]]
    return context_.wait.begin(WaitReason::kHandoff);
  if (verdict.route == Route::kForward) [[unlikely]]
    return forward_to_leader(spec, args);
  if (replica.pause().holds_writes(replica.monotonic_us())) [[unlikely]] {
    const WaitReason pause = pause_for(spec, args);
    if (pause != WaitReason::kNone) return context_.wait.begin(pause);
  }
  if (replica.access().may_lack_changes()) [[unlikely]] {
    if (const std::optional<Execution> held = await_latest_users(spec, args)) return held;
  }
  const bool publishes =
      is_publish(spec) || (context_.requester.scripts_publish && spec.runs_script());
  if (publishes && replica.pub_sub().full()) return context_.wait.begin(WaitReason::kBus);
  if (replica.history().active()) [[unlikely]] {
    if (const std::optional<Execution> held = await_subscribers(spec, args)) return held;
  }

  // The command may change the whole cluster. These cases have effects, so they follow the waits.
  if (is_config_set(spec)) [[unlikely]] {
    if (const std::optional<Execution> rewritten = rewrite_config_set(spec, args)) return rewritten;
  }
  if (changes_shared_state(spec)) [[unlikely]] {
    if (const std::optional<Execution> shared = share_change(spec, args)) return shared;
  }
  if (changes_topology(spec)) [[unlikely]]
    return guard_topology(spec, args);
  return std::nullopt;
}

Execution Dispatcher::continue_command(Args args) {
  if (data_commands_.running()) return Execution::kWait;
  const CommandSpec* waiting_command = handlers_.waiting_command();
  if (waiting_command != nullptr && handlers_.run(*waiting_command, args) == Execution::kWait)
    return Execution::kWait;
  data_commands_.end_deferred();
  if (std::exchange(context_.restarts_script, false)) return execute(args);
  return must_disconnect() ? context_.close_unanswered() : Execution::kDone;
}

// The connection belongs to an external replica or a mover, whose link handles all its commands.
Execution Dispatcher::pass_to_replica_link(Args args) {
  handlers_.link()->on_command(args);
  return Execution::kDone;
}

// A client of the standalone port must be connected to the leader, or to a starting node that knows
// of no other leader (StandalonePort::Leader::provisional).
bool Dispatcher::must_disconnect() const {
  Replica& replica = context_.replica;
  if (!context_.client.standalone || replica.is_leader()) return false;
  const Consensus& consensus = replica.consensus();
  if (consensus.leader() != 0 && consensus.leader() != consensus.id()) return true;
  return !replica.dataset().loading() && !consensus.is_sole_voter();
}

// Delays a command that could reveal the absence of a subscriber that may still resume. Returns
// nothing if it may run.
std::optional<Execution> Dispatcher::await_subscribers(const CommandSpec& spec, Args args) {
  context_.requester.may_count_subscribers = nullptr;
  const bool is_exec = (spec.flags & kEndsMulti) != 0;
  if (context_.multi.active() && !is_exec) return std::nullopt;
  if (spec.runs_script() && start_script_tentatively()) return std::nullopt;
  const auto runs = [&](bool (*matches)(const CommandSpec&)) {
    return is_exec ? context_.multi.any(matches) : matches(spec);
  };
  const bool inspects = runs(inspects_subscriptions);
  const bool counts =
      (context_.sidecar && context_.sidecar->logs_messages() && runs(may_publish)) ||
      (context_.scripts_count_subscribers && runs(is_script));
  if (!inspects && !counts) return std::nullopt;
  // A leader whose commits have stalled cannot confirm that it still has the subscribers.
  if (inspects && context_.sidecar && !context_.replica.executor().is_ready_leader())
    return context_.wait.begin(WaitReason::kWritable);
  SidecarLinks& links = context_.replica.sidecar_links();
  links.log_cutoffs();
  if (!links.hides_counts()) return std::nullopt;
  if (!links.lacks_disk_space()) return context_.wait.begin(WaitReason::kSubscribers);
  // Read-only scripts must keep working on a full disk.
  if (!inspects) return std::nullopt;
  return reject({.error = std::string(kDiskFullError), .spec = &spec}, args);
}

// Few scripts count subscribers, so a script need not wait for the counts before it starts. If it
// asks for one too early, it is rolled back and restarted. False if that is not possible.
bool Dispatcher::start_script_tentatively() {
  // CLIENT CACHING and CLIENT REPLY SKIP would apply only to the first attempt.
  if (context_.scripts_count_subscribers || context_.client.caching_requested ||
      context_.client.reply_mode == ReplyMode::kSkipNext)
    return false;
  context_.replica.sidecar_links().log_cutoffs();
  context_.requester.may_count_subscribers = [this] {
    const SidecarLinks& links = context_.replica.sidecar_links();
    if (!links.hides_counts() || links.lacks_disk_space()) return true;
    context_.restarts_script = context_.scripts_count_subscribers = true;
    return false;
  };
  return true;
}

// What CLIENT PAUSE makes the command wait for.
WaitReason Dispatcher::pause_for(const CommandSpec& spec, Args args) const {
  if (context_.replica.pause().holds_all(context_.replica.monotonic_us())) {
    return WaitReason::kPause;
  }
  if (spec.concerns_shards()) return WaitReason::kNone;  // a handoff ends its own pause
  const auto writes = [this](const CommandSpec& command, Args words) {
    if (command.runs_script()) return !script_only_reads(command, words, context_.replica.state());
    return command.is_write() || is_publish(command);
  };
  bool any = writes(spec, args);
  if (spec.flags & kEndsMulti) {
    context_.multi.for_each([&](const CommandSpec& queued, Args words) {
      any = writes(queued, words);
      return !any;
    });
  }
  return any ? WaitReason::kWritePause : WaitReason::kNone;
}

// Executes a CONFIG SET of replicated state as the equivalent write. Returns nothing if it changes
// only this node.
std::optional<Execution> Dispatcher::rewrite_config_set(const CommandSpec& spec, Args args) {
  if (const auto setting = shared_setting_of(args)) return set_shared(spec, args, *setting);
  if (const auto words = acl::setuser_for_requirepass(args, context_.replica.state().users()))
    return execute(std::vector<std::string_view>(words->begin(), words->end()));
  return std::nullopt;
}

// A CONFIG SET that names shared settings runs as `setting`, a write. The settings of this node in
// the same call are changed first, but only if that write is admitted. If it has to wait, changing
// them again does no harm.
Execution Dispatcher::set_shared(const CommandSpec& spec, Args args, Args setting) {
  const std::vector<std::string_view> own = per_node_setting_pairs(args);
  if (own.empty() || !Admission(context_.replica).admit(context_.client, setting).error.empty()) {
    return execute(setting);
  }
  if (context_.multi.active()) {
    return context_.refuse(
        config_set_failure(setting[1],
                           "cluster-wide and per-node settings cannot be combined inside MULTI; "
                           "use a separate CONFIG SET command for this setting"),
        &spec);
  }
  if (std::ranges::find_first_of(setting, kEvictionListSettings) != setting.end()) {
    const StateMachine& state = context_.replica.state();
    if (state.cluster_version() < kEvictionListsVersion) return execute(setting);  // which fails
    // The limit would apply at once, even if the list waits or is lost in a failover.
    if (state.settings().eviction.policy.keys != EvictionPolicy::Keys::kNone &&
        has_any_word(own, {"maxmemory"})) {
      return context_.refuse(
          config_set_failure("maxmemory",
                             "it could evict keys before the list protects them; set the list "
                             "first, with a separate CONFIG SET command"),
          &spec);
    }
  }
  if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
  const std::string error = change_node_settings(context_.requester.host, context_.client, own);
  if (!error.empty()) return context_.refuse(error, &spec);
  context_.replica.access().audit().command(acl::Audit::describe(context_.client, spec, args));
  return execute(setting);
}

// Handles a change of the state that all shards share. Returns nothing if this shard executes it.
std::optional<Execution> Dispatcher::share_change(const CommandSpec& spec, Args args) {
  Replica& replica = context_.replica;
  const ShardState& shard = replica.state().shard();
  if (!shard.checks_slots()) {
    replica.stats().cross_slot_calls += context_.multi.active() ? 1 : 0;
    return std::nullopt;
  }
  // To join a restored shard needs a login, so the operator must be able to set a password before.
  if (!shard.shares_state() && context_.client.login.user_id == acl::kOperatorId)
    return std::nullopt;
  if (context_.multi.active()) return context_.refuse(kSharedChangeInMultiError, &spec);
  if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
  if (!replica.executor().may_write()) return context_.wait.begin(WaitReason::kWritable);
  // When this shard joins, the state of the others replaces its own.
  if (!shard.shares_state()) return context_.refuse(shard.down_error(), &spec);
  if (acl::loads_acl_file(spec) && shard.number() != 1)
    return context_.refuse(acl::kForwardedLoadError, &spec);
  // MONITOR shows the change where its client is, and not again at shard 1.
  const bool shown = std::exchange(context_.shown_to_monitors, true) || context_.client.forwarded;
  if (!shown && replica.monitors().any()) context_.show_to_monitors(spec, args);
  // So programs that load their functions at each start can start while shard 1 is down. That needs
  // the knowledge that all shards have this state. After a forwarded change, its sender checks
  // that.
  const auto reply = reply_if_unchanged(replica.state(), spec, args);
  if (reply && shard.phase() == ShardPhase::kServing &&
      (shard.record().definitions_settled || context_.client.forwarded)) {
    context_.begin_session_command(spec);
    context_.replies.add_text(*reply, {replica.executor().linearizable_read_gate()});
    return Execution::kDone;
  }
  if (context_.client.forwarded) return std::nullopt;
  return handlers_.run(spec, args);
}

// The leader gets only the name of the user. So this node first catches up, and checks the login.
Execution Dispatcher::forward_to_leader(const CommandSpec& spec, Args args) {
  Replica& replica = context_.replica;
  if (!context_.replies.drained()) return context_.wait.begin(WaitReason::kDrained);
  if (!context_.read_index.request_view(replica, context_.client)) {
    if (replica.monotonic_us() < context_.read_index.deadline_us())
      return context_.wait.begin(WaitReason::kReadIndex);
    return context_.refuse(replica.leadership().redirect(0), &spec);
  }
  if (replica.access().is_revoked(context_.client)) return context_.close_unanswered();
  return handlers_.run(spec, args);
}

// Delays or refuses a change of the topology. Returns nothing if it may run.
std::optional<Execution> Dispatcher::guard_topology(const CommandSpec& spec, Args args) {
  Replica& replica = context_.replica;
  const ShardState& shard = replica.state().shard();
  // A shard that is joining confirms no login, and must be able to leave.
  bool needs_login = shard.shares_state() && (shard.phase() != ShardPhase::kJoining ||
                                              spec.operation != StateOperation::kLeaveCluster);
  if (spec.operation == StateOperation::kGrantShards) {
    if (!replica.executor().may_write()) return context_.wait.begin(WaitReason::kWritable);
    const Topology proposed = parse_shard_call(spec.operation, args).topology;
    if (const std::string error = replica.grants().obstacle(proposed); !error.empty())
      return context_.refuse(error, &spec);
    needs_login &= replica.grants().needs_confirmed_login(proposed);
  }
  if (!needs_login) return std::nullopt;
  if (login_wait_ == nullptr) login_wait_ = std::make_unique<LoginWait>(replica, context_.client);
  if (!login_wait_->over(replica)) return context_.wait.begin(WaitReason::kAdmin, *login_wait_);
  context_.wait.end();
  std::string error = std::exchange(login_wait_, nullptr)->outcome();
  if (error.empty() && spec.operation == StateOperation::kHandOffSlots)
    error = replica.gossip().handoff_obstacle(parse_shard_call(spec.operation, args).shard);
  return error.empty() ? std::nullopt : std::optional(context_.refuse(error, &spec));
}

// --- commands that run ---------------------------------------------------------------------------

Execution Dispatcher::run(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  if (spec.session != SessionOperation::kNone) return handlers_.run(spec, args);
  // While a script is paused, FUNCTION STATS reports on that script, and needs no data.
  const bool beside =
      spec.local != nullptr && context_.replica.executor().scripts().running() != nullptr;
  return spec.is_data() && !beside ? data_commands_.run(verdict, args) : run_local(spec, args);
}

// Feeds the command to clients in MONITOR. As in Redis, commands that need no data are shown after
// their replies. Others are shown when they come, and only once, even if they have to wait.
Execution Dispatcher::run_monitored(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  const bool local = !spec.is_data() && spec.session == SessionOperation::kNone;
  if (!local && !std::exchange(context_.shown_to_monitors, true))
    context_.show_to_monitors(spec, args);
  const Execution execution = run(verdict, args);
  if (local && execution == Execution::kDone) context_.show_to_monitors(spec, args);
  return execution;
}

Execution Dispatcher::run_local(const CommandSpec& spec, Args args) {
  if (!context_.replies.drained() && !(spec.flags & kOvertakes)) {
    return context_.wait.begin(WaitReason::kDrained);
  }
  if ((spec.flags & kNoAuth) != 0 && login_may_succeed_later(spec, args)) {
    context_.login_waits = true;
    return context_.wait.begin(WaitReason::kReadIndex);
  }
  context_.begin_command(&spec);
  resp::ReplyBuffer reply;
  if (!context_.run_local_handler(spec, args, reply)) {
    context_.replies.add_error(kClientMemoryError);
    return Execution::kDone;
  }
  if ((spec.flags & kShutsDown) != 0 && reply.empty()) [[unlikely]]
    return handlers_.run(spec, args);
  apply_reset();
  // SUBSCRIBE and its relatives reply with messages, and clients get messages even with CLIENT
  // REPLY OFF. CLIENT REPLY ON and RESET end the silence, and the client gets their replies
  // already.
  if (changes_subscriptions(spec) || context_.client.reply_mode == ReplyMode::kOn) {
    context_.replies.set_silent(false);
  }
  // The proxies may already have moved their subscribers to a new leader.
  const bool confirms = inspects_subscriptions(spec) && context_.replica.history().active();
  context_.replies.add(reply,
                       {confirms ? context_.replica.executor().linearizable_read_gate() : Gate{}});
  return Execution::kDone;
}

void Dispatcher::apply_reset() {
  Replica& replica = context_.replica;
  ClientState& client = context_.client;
  if (!std::exchange(client.reset_requested, false)) return;
  if (context_.sidecar) context_.sidecar->on_reset();
  transaction_.end();
  replica.pub_sub().subscriptions().remove_all(*client.subscriber);
  stop_tracking(replica.observers().tracking(), client);
  replica.monitors().remove(*client.subscriber);
  client.readonly = false;
  client.reply_mode = ReplyMode::kOn;
}

// --- commands that are refused -------------------------------------------------------------------

Execution Dispatcher::reject(const Verdict& verdict, Args args) {
  if (begins_http_line(args[0])) return Execution::kHangUp;
  // A planned change of the leader gives no client an error.
  if (verdict.awaits_successor) return context_.wait.begin(WaitReason::kSuccessor);
  const bool exec = verdict.spec != nullptr && (verdict.spec->flags & kEndsMulti) != 0;
  return exec ? transaction_.refuse_exec(verdict.error, *verdict.spec, args)
              : context_.refuse(verdict.error, verdict.spec);
}

// Handles a call that the ACL denies. A client must not get NOPERM just because this node has not
// applied an ACL change yet, or because of a change that is rolled back later. So the call waits
// until the rules are certain, and is then checked again.
Execution Dispatcher::deny(const Verdict& verdict, Args args) {
  ClientState& client = context_.client;
  acl::Access& access = context_.replica.access();
  if (access.is_changing(client.login)) return context_.wait.begin(WaitReason::kUsers);
  if (access.is_revoked(client)) return context_.close_unanswered();
  if (users_may_be_stale()) return context_.wait.begin(WaitReason::kReadIndex);
  client.last_command = verdict.spec;
  access.record(context_.requester.host.node, client, verdict.denial,
                context_.multi.active() ? "multi" : "toplevel");
  return reject(verdict, args);
}

// Delays or refuses a command that needs the latest users. Returns nothing if it may run.
std::optional<Execution> Dispatcher::await_latest_users(const CommandSpec& spec, Args args) {
  const bool needs_them = (spec.flags & kEndsMulti) != 0 ? context_.multi.any(needs_latest_users)
                                                         : needs_latest_users(spec);
  if (!needs_them || context_.client.login.user_id == acl::kOperatorId) return std::nullopt;
  Replica& replica = context_.replica;
  if (replica.executor().is_ready_leader() ||
      context_.read_index.request_view(replica, context_.client))
    return std::nullopt;
  if (replica.monotonic_us() < context_.read_index.deadline_us())
    return context_.wait.begin(WaitReason::kReadIndex);
  return reject({.error = std::string(acl::kUsersOutdated), .spec = &spec}, args);
}

// True if AUTH or HELLO has a wrong password, but this node may lack the latest ACL changes.
bool Dispatcher::login_may_succeed_later(const CommandSpec& spec, Args args) {
  if (context_.replica.executor().is_ready_leader()) return false;
  const std::optional<acl::Credentials> credentials = credentials_of_call(spec, args);
  return credentials && context_.replica.access().is_wrong(context_.client, *credentials) &&
         users_may_be_stale();
}

// True if this node may lack ACL changes that were committed when the command arrived. Requests a
// ReadIndex round, and returns false once that is confirmed or has timed out.
bool Dispatcher::users_may_be_stale() {
  Replica& replica = context_.replica;
  if (replica.executor().is_ready_leader() || replica.consensus().leader() == 0) return false;
  return !context_.read_index.request_view(replica, context_.client) &&
         replica.monotonic_us() < context_.read_index.deadline_us();
}

}  // namespace raftkv::server
