#include "server/session/session.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "server/command/acl/changes.h"
#include "server/command/admin/config_command.h"
#include "server/command/admin/shared_setting.h"
#include "server/command/args/local_text.h"
#include "server/command/connection/client_command.h"
#include "server/command/pubsub/handlers.h"
#include "server/replica/replica.h"

namespace raftkv::server {

Session::Session(Replica& replica, Host& host, SessionOwner& owner, ClientState state)
    : RequestSink(std::move(state)),
      replica_(replica),
      admission_(replica),
      requester_{state_, host, *this},
      replies_(replica, requester_, output_, owner),
      multi_(state_),
      watches_(replica.observers().watches()) {
  state_.listener = this;
}

Session* Session::open(Replica& replica, Host& host, SessionOwner& owner, ClientState state) {
  replica.begin_turn();
  state.created_us = state.last_command_us = replica.monotonic_us();
  auto* session = new Session(replica, host, owner, std::move(state));
  session->self_.reset(session, [](Session* unused) { delete unused; });
  return session;
}

void Session::close() {
  RAFTKV_CHECK(!replies_.closed(), "a session was closed twice");
  replies_.close();
  clear_watches();
  migration_.reset();
  if (link_ != nullptr) replica_.feed().detach(*std::exchange(link_, nullptr));
  stop_listening();
  end_wait();
  const std::shared_ptr<Session> last = std::move(self_);
}

void Session::stop_listening() {
  stop_blocking();
  replica_.pub_sub().subscriptions().remove_all(*this);
  replica_.observers().tracking().leave(state_.id);
  state_.tracker = nullptr;
  replica_.monitors().remove(*this);
}

Execution Session::execute(Args args) {
  replica_.begin_turn();
  if (deferred_ != Deferred::kNo || begun_ != nullptr) return continue_command(args);
  if (link_ != nullptr) [[unlikely]] {
    link_->hear(args);
    return Execution::kDone;
  }
  if (replies_.may_roll_back_connection()) return wait_for(Wait::kDrained);
  if (must_leave()) return leave();
  const Verdict verdict = admission_.judge(state_, args);
  if (!verdict.error.empty()) return verdict.denial ? deny(verdict, args) : reject(verdict, args);
  const CommandSpec& spec = *verdict.spec;
  if (replica_.pause().holds_writes(replica_.monotonic_us())) [[unlikely]] {
    const Wait pause = pause_for(spec, args);
    if (pause != Wait::kNone) return wait_for(pause);
  }
  if (is_publish(spec) || (requester_.scripts_publish && spec.runs_script())) {
    if (replica_.pub_sub().full()) return wait_for(Wait::kBus);
  }
  if (is_config_set(spec)) [[unlikely]] {
    if (const auto setting = shared_setting_of(args)) return set_shared(spec, args, *setting);
    if (const auto words = acl::setuser_for(args, replica_.state().users())) {
      return execute(std::vector<std::string_view>(words->begin(), words->end()));
    }
  }
  if (multi_.active() && !(spec.flags & kActsInMulti)) return queue(verdict, args);
  if (replica_.monitors().any()) [[unlikely]]
    return run_shown(verdict, args);
  return run(verdict, args);
}

Execution Session::reject(const Verdict& verdict, Args args) {
  if (begins_http_line(args[0])) return Execution::kHangUp;
  const bool exec = verdict.spec != nullptr && (verdict.spec->flags & kEndsMulti) != 0;
  return exec ? refuse_exec(verdict.error, *verdict.spec, args)
              : refuse(verdict.error, verdict.spec);
}

// A CONFIG SET that names shared settings runs as `setting`, a write. The settings of this node in
// the same call are changed first, but only if that write is admitted. If it has to wait, changing
// them again does no harm.
Execution Session::set_shared(const CommandSpec& spec, Args args, Args setting) {
  const std::vector<std::string_view> own = node_settings_of(args);
  if (own.empty() || !admission_.judge(state_, setting).error.empty()) return execute(setting);
  if (multi_.active()) {
    return refuse(config_set_failure(setting[1],
                                     "all nodes have this setting in common: within MULTI, "
                                     "set it in a call of its own"),
                  &spec);
  }
  if (!replies_.drained()) return wait_for(Wait::kDrained);
  const std::string error = change_node_settings(requester_.host, own);
  if (!error.empty()) return refuse(error, &spec);
  replica_.access().audit().command(acl::Audit::describe(state_, spec, args));
  return execute(setting);
}

Execution Session::continue_command(Args args) {
  if (deferred_ == Deferred::kRunning) return Execution::kWait;
  if (begun_ != nullptr && run_own(*begun_, args) == Execution::kWait) return Execution::kWait;
  deferred_ = Deferred::kNo;
  blocked_.reset();
  return must_leave() ? leave() : Execution::kDone;
}

Execution Session::run(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  if (spec.session != nullptr) return run_own(spec, args);
  // While a script is paused, FUNCTION STATS tells about that script, and needs no data.
  const bool beside = spec.local != nullptr && replica_.executor().scripts().running() != nullptr;
  return spec.is_data() && !beside ? run_data(verdict, args) : run_local(spec, args);
}

// Shows the command to clients in MONITOR. As in Redis, commands that need no data are shown after
// their replies. Others are shown when they come, and only once, even if they have to wait.
Execution Session::run_shown(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  const bool local = !spec.is_data() && spec.session == nullptr;
  if (!local && !std::exchange(shown_, true)) show_to_monitors(spec, args);
  const Execution execution = run(verdict, args);
  if (local && execution == Execution::kDone) show_to_monitors(spec, args);
  return execution;
}

Execution Session::run_own(const CommandSpec& spec, Args args) {
  SessionCommands& own = *this;
  const auto clock_ns = replica_.options().precise_clock_ns;
  // DEBUG measures its sleep itself.
  const bool timed = clock_ns != nullptr && spec.session != &SessionCommands::debug;
  const uint64_t began_ns = timed ? clock_ns() : 0;
  const Execution execution = (own.*spec.session)(spec, args);
  if (timed && execution == Execution::kDone) note_time(spec, args, clock_ns() - began_ns);
  return execution;
}

void Session::protocol_error(std::string_view error) {
  replica_.begin_turn();
  replies_.set_silent(false);
  replies_.add_error(error);
  state_.close_after_reply = true;
}

// If a command has begun something and waits for it (such as RAFT.TRANSFER), that is answered
// first: see execute().
void Session::send_off() {
  if (begun_ == nullptr && (deferred_ != Deferred::kRunning || blocked_ != nullptr)) leave();
}

// A client of the single port must be connected to the leader.
bool Session::must_leave() const {
  return state_.standalone && !replica_.is_leader();
}

Execution Session::leave() {
  state_.close_after_reply = true;
  return Execution::kDone;
}

void Session::prefetch_keys(Args keys) const {
  replica_.state().keyspace(state_.database).prefetch(keys);
}

size_t Session::buffer_bytes() const {
  return replies_.buffer_bytes() + multi_.memory() + watches_.memory() + subscription_bytes() +
         script_call_.capacity() + (blocked_ != nullptr ? blocked_->memory() : 0) +
         (migration_ != nullptr ? migration_->memory() : 0) +
         (state_.tracker != nullptr ? state_.tracker->prefix_bytes : 0) + state_.name.capacity() +
         state_.library_name.capacity() + state_.library_version.capacity();
}

void Session::rest() {
  replies_.release_idle_buffers();
  if (deferred_ == Deferred::kNo) std::string().swap(script_call_);
}

// --- the steps of a command ----------------------------------------------------------------------

// Called once for each command, as soon as it does not have to wait any more.
void Session::begin_command(const CommandSpec* spec) {
  end_wait();
  switch (state_.reply_mode) {
    case ReplyMode::kOn:
    case ReplyMode::kOff:
      break;
    case ReplyMode::kSkipNext:
      state_.reply_mode = ReplyMode::kSkipThis;
      break;
    case ReplyMode::kSkipThis:
      state_.reply_mode = ReplyMode::kOn;
      break;
  }
  replies_.set_silent(state_.reply_mode != ReplyMode::kOn);
  tracked_ = tracks_next();
  if (state_.caching_said) [[unlikely]]
    forget_caching(spec);
  shown_ = false;
  ++state_.commands;
  ++replica_.stats().commands_processed;
  state_.last_command_us = replica_.monotonic_us();
  if (spec != nullptr) state_.last_command = spec;
}

void Session::begin_own(const CommandSpec& spec) {
  begin_command(&spec);
  ++replica_.counter().of(spec).calls;
}

// CLIENT TRACKING: whether the client may cache what the next command reads.
bool Session::tracks_next() const {
  if (state_.tracker == nullptr) [[likely]]
    return false;
  const TrackingOptions& options = state_.tracker->options;
  if (options.broadcast || (options.opt_in && !state_.caching_said)) return false;
  return !options.opt_out || !state_.caching_said;
}

// CLIENT CACHING counts for one command, or one transaction.
void Session::forget_caching(const CommandSpec* spec) {
  if (multi_.active() || (spec != nullptr && spec->session == &SessionCommands::multi)) return;
  const auto is_this = [spec](const CommandSpec& one) { return &one == spec; };
  if (std::ranges::none_of(client_subcommands(), is_this)) state_.caching_said = false;
}

Execution Session::refuse(std::string_view error, const CommandSpec* spec) {
  if (state_.standalone && is_redirect(error)) return leave();
  begin_command(spec);
  if (spec != nullptr) ++replica_.counter().of(*spec).rejected;
  if (multi_.active()) multi_.set_failed();
  replies_.add_error(error);
  return Execution::kDone;
}

// Answers a command that was admitted and has failed.
Execution Session::fail(const CommandSpec& spec, std::string_view error) {
  ++replica_.counter().of(spec).failed;
  replies_.add_error(error);
  return Execution::kDone;
}

Execution Session::answer_ok() {
  replies_.add_text("+OK\r\n");
  return Execution::kDone;
}

// Shows SELECT with the database that it selects. EXEC is not shown here, but after its commands.
void Session::show_to_monitors(const CommandSpec& spec, Args args) {
  if (spec.flags & kEndsMulti) return;
  const uint32_t database =
      spec.flags & kSelectsDatabase
          ? parse_database(args[1], requester_.host.database_count()).value_or(state_.database)
          : state_.database;
  replica_.monitors().show(spec, args, database, state_.address);
}

// --- commands that need no data ------------------------------------------------------------------

Execution Session::run_local(const CommandSpec& spec, Args args) {
  if (!replies_.drained() && !(spec.flags & kOvertakes)) return wait_for(Wait::kDrained);
  if ((spec.flags & kNoAuth) != 0 && may_log_in_soon(spec, args)) return wait_for(Wait::kReadIndex);
  begin_command(&spec);
  resp::ReplyBuffer reply;
  run_local_into(spec, args, reply);
  apply_reset();
  // SUBSCRIBE and its relatives reply with messages, and clients get messages even with CLIENT
  // REPLY OFF. CLIENT REPLY ON and RESET end the silence, and the client gets their replies
  // already.
  constexpr uint32_t kListens = kPubsub | kWhileListening;
  if ((spec.flags & kListens) == kListens || state_.reply_mode == ReplyMode::kOn) {
    replies_.set_silent(false);
  }
  replies_.add(reply);
  return Execution::kDone;
}

void Session::apply_reset() {
  if (!std::exchange(state_.reset_requested, false)) return;
  end_transaction();
  replica_.pub_sub().subscriptions().remove_all(*this);
  stop_tracking(replica_.observers().tracking(), state_);
  replica_.monitors().remove(*this);
  state_.readonly = false;
  state_.reply_mode = ReplyMode::kOn;
}

void Session::run_local_into(const CommandSpec& spec, Args args, resp::ReplyBuffer& out) {
  CommandStats& stats = replica_.counter().of(spec);
  const std::string& text = out.text();
  const size_t before = text.size();
  resp::ReplyWriter reply(out, state_.protocol);
  LocalContext context{requester_.host, state_, args, reply};
  ++stats.calls;
  const auto clock_ns = replica_.options().precise_clock_ns;
  const uint64_t began_ns = clock_ns != nullptr ? clock_ns() : 0;
  spec.local(context);
  if (clock_ns != nullptr) note_time(spec, args, clock_ns() - began_ns);
  if (text.size() > before && text[before] == '-') {
    ++stats.failed;
    replica_.counter().count_error(std::string_view(text).substr(before));
  } else if (spec.audited) {
    replica_.access().audit().command(acl::Audit::describe(state_, spec, args));
  }
}

void Session::note_time(const CommandSpec& spec, Args args, uint64_t ns) {
  replica_.counter().of(spec).add_time(ns);
  replica_.state().timing().see(spec, args, ns, &state_);
}

// --- messages ------------------------------------------------------------------------------------

// The client learns of a HELLO in a transaction only by the reply to EXEC.
resp::Protocol Session::listens_in() const {
  return before_exec_ != nullptr ? before_exec_->protocol : state_.protocol;
}

void Session::push(std::string_view bytes) {
  if (replies_.closed() || state_.close_after_reply || replies_.push(bytes)) return;
  overrun_ = true;
  disconnect();
}

void Session::disconnect() {
  state_.close_after_reply = true;
  if (!replies_.closed()) replies_.owner().output_ready();
}

}  // namespace raftkv::server
