#include "server/replica/session/session.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "server/command/admin/shared_setting.h"
#include "server/command/args/local_text.h"
#include "server/command/connection/client_command.h"
#include "server/command/pubsub/handlers.h"
#include "server/command/stream/waiting.h"
#include "server/command/work.h"
#include "server/replica/replica.h"
#include "server/replica/session/only_reads.h"

namespace raftkv::server {

namespace {

// Limit for replies that are ready, but must wait for the replies of earlier commands.
constexpr size_t kHeldBytesMax = size_t{1} << 20;

// True for the first word of an HTTP POST request, or of its Host header. As in Redis, such a
// connection is closed, because an attacker may have made a browser send the request. Neither word
// is a command, so only refused commands are checked.
bool begins_http_line(std::string_view word) {
  return same_word(word, "post") || same_word(word, "host:");
}

// Whether the error is a redirect, which helps only clients that know several nodes.
bool names_others(std::string_view error) {
  return error.starts_with("MOVED ") || error.starts_with("CLUSTERDOWN ");
}

constexpr std::string_view kUnanswered =
    "CLUSTERDOWN leadership was lost before this command; it did not take effect";

// Whether the session executes the command itself. XREAD and XREADGROUP are its own only with
// BLOCK.
bool is_own(const CommandSpec& spec, Args args) {
  if (spec.session == &SessionCommands::read_stream) return stream::waits(args);
  return spec.session != nullptr;
}

}  // namespace

Session::Session(Replica& replica, Host& host, SessionOwner& owner, ClientState state)
    : RequestSink(std::move(state)),
      replica_(replica),
      admission_(replica),
      host_(host),
      owner_(&owner) {
  state_.listener = this;
}

Session* Session::open(Replica& replica, Host& host, SessionOwner& owner, ClientState state) {
  replica.begin_turn();
  state.created_us = state.last_command_us = replica.monotonic_us();
  return new Session(replica, host, owner, std::move(state));
}

void Session::close() {
  RAFTKV_CHECK(!closed(), "a session was closed twice");
  owner_ = nullptr;
  unwatch();
  stop_listening();
  end_wait();
  if (pop_wait_) replica_.effects().key_waits().remove(pop_wait_->order);
  admin_.reset();
  save_.reset();
  held_.clear();
  if (issued_ == completed_) delete this;
}

void Session::stop_listening() {
  replica_.effects().subscriptions().remove_all(*this);
  replica_.effects().tracking().leave(state_.id);
  state_.tracker = nullptr;
  replica_.monitors().remove(*this);
}

Execution Session::execute(Args args) {
  replica_.begin_turn();
  // Checked for each command, because each may get a reply that must be held, even if it is an
  // error.
  if (held_bytes_ > kHeldBytesMax) return wait_for(Wait::kDrained);
  if (completed_ < undo_command_) return wait_for(Wait::kDrained);
  if (begun_ != nullptr) {
    const Execution execution = run_own(*begun_, args);
    return execution == Execution::kDone && must_leave() ? leave() : execution;
  }
  if (must_leave()) return leave();
  const Verdict verdict = admission_.judge(state_, args, queued_bytes_.size());
  if (verdict.needs_dataset) return wait_for(Wait::kDataset);
  if (must_wait_for_memory(verdict)) return wait_for(Wait::kMemory);
  // A blocked client is refused only when it has something to take. It may have been woken for
  // nothing.
  if (pop_wait_) {
    const bool may_go_on = replica_.is_leader() && !replica_.dataset().loading();
    pop_wait_->refusal = may_go_on ? verdict.error : "";
    if (!pop_wait_->refusal.empty()) return run_own(*verdict.spec, args);
  }
  if (!verdict.error.empty()) {
    if (begins_http_line(args[0])) return Execution::kHangUp;
    const bool exec = verdict.spec != nullptr && (verdict.spec->flags & kEndsMulti) != 0;
    return exec ? refuse_exec(verdict.error, *verdict.spec, args)
                : refuse(verdict.error, verdict.spec);
  }
  if (replica_.pause().holds_writes(replica_.monotonic_us())) [[unlikely]] {
    const Wait pause = pause_for(*verdict.spec, args);
    if (pause != Wait::kNone) return wait_for(pause);
  }
  const CommandSpec& spec = *verdict.spec;
  if (replica_.effects().bus_is_full()) [[unlikely]] {
    if (is_publish(spec) || (scripts_publish_ && spec.runs_script())) return wait_for(Wait::kBus);
  }
  if (is_config_set(spec)) [[unlikely]] {
    if (const auto setting = shared_setting_of(args)) return execute(*setting);
  }
  if (in_multi_ && !(spec.flags & kActsInMulti)) return queue(verdict, args);
  if (replica_.monitors().any()) [[unlikely]]
    return run_shown(verdict, args);
  return run(verdict, args);
}

Execution Session::run(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  if (is_own(spec, args)) return run_own(spec, args);
  // While a script uses the dataset, FUNCTION STATS tells about that script, and needs no data.
  const bool beside = spec.local != nullptr && replica_.scripts().running_script() != nullptr;
  return spec.is_data() && !beside ? run_data(verdict, args) : run_local(spec, args);
}

// Shows the command to clients in MONITOR. As in Redis, commands that need no data are shown after
// their replies. Others are shown when they come, and only once, even if they have to wait.
Execution Session::run_shown(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  const bool local = !spec.is_data() && !is_own(spec, args);
  if (!local && !std::exchange(shown_, true)) show_to_monitors(spec, args);
  const Execution execution = run(verdict, args);
  if (local && execution == Execution::kDone) show_to_monitors(spec, args);
  return execution;
}

void Session::protocol_error(std::string_view error) {
  replica_.begin_turn();
  silent_ = false;
  answer_error(error);
  state_.close_after_reply = true;
}

// If a command has begun something and waits for it (such as RAFT.TRANSFER), that is answered
// first: see execute().
void Session::send_off() {
  if (begun_ == nullptr) leave();
}

// A client of the single port must be connected to the leader.
bool Session::must_leave() const {
  return state_.standalone && !replica_.is_leader();
}

Execution Session::leave() {
  state_.close_after_reply = true;
  return Execution::kDone;
}

void Session::rest() {
  discarded_ = {};
  if (queued_.empty()) std::vector<Queued>().swap(queued_);
  if (watched_.empty()) decltype(watched_)().swap(watched_);
}

// --- the steps of a command ----------------------------------------------------------------------

// Called once for each command, as soon as it does not have to wait any more.
void Session::begin_command(const CommandSpec* spec) {
  if (pop_wait_) replica_.effects().key_waits().remove(pop_wait_->order);
  pop_wait_.reset();
  run_beside_.reset();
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
  silent_ = state_.reply_mode != ReplyMode::kOn;
  tracked_ = tracks_next();
  if (state_.caching_said) [[unlikely]]
    forget_caching(spec);
  waited_for_memory_ = ends_with_error_ = shown_ = false;
  ++state_.commands;
  ++replica_.stats().commands_processed;
  state_.last_command_us = replica_.monotonic_us();
  if (spec != nullptr) state_.last_command = spec;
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
  if (in_multi_ || (spec != nullptr && spec->session == &SessionCommands::multi)) return;
  const auto is_this = [spec](const CommandSpec& one) { return &one == spec; };
  if (std::ranges::none_of(client_subcommands(), is_this)) state_.caching_said = false;
}

ReplyTo Session::take_origin() {
  ++issued_;
  ++state_.outstanding;
  return ReplyTo{.session = this,
                 .protocol = state_.protocol,
                 .silent = silent_,
                 .tracked = tracked_,
                 .database = state_.database};
}

// Finds out whether the reply may take much memory. Replies refer to long strings without copying
// them, but replies of many small parts, such as those of KEYS, HGETALL or LRANGE, are copies.
Session::ReadSize Session::measure_read(const CommandSpec& spec, Args args) const {
  constexpr size_t kLongBytes = size_t{64} << 10;
  if (spec.flags & kFast) return {};
  if (spec.keys.empty()) {
    return {.long_reply = (spec.flags & (kDangerousCategory | kStateMachine)) != 0};
  }
  if (replica_.state().lent()) return {.long_reply = true};  // can't be measured now
  uint64_t bytes = 0;
  uint64_t elements = 0;
  for_each_key(spec, args, [&](std::string_view key) {
    data::Clock clock = data::Clock::at(replica_.state().log_time_ms());
    const data::Entry* entry = replica_.state().keyspace(state_.database).find(key, clock);
    if (entry == nullptr || data::Keyspace::type_of(*entry) == data::Type::kString) return;
    bytes += data::Keyspace::memory_of(*entry);
    elements += data::Keyspace::trees_of(entry, data::Keyspace::type_of(*entry)).front().size();
  });
  if (bytes <= kLongBytes) return {};
  // Many commands reply with only a few elements of a large value.
  const uint64_t given = steps_of(spec, args, replica_.state().databases(), state_.database);
  return {.long_reply = given >= elements || bytes / elements * given > kLongBytes,
          .short_work = given < replica_.options().lent_steps_min};
}

Execution Session::refuse(std::string_view error, const CommandSpec* spec) {
  if (state_.standalone && names_others(error)) return leave();
  begin_command(spec);
  if (spec != nullptr) ++replica_.counter().of(*spec).rejected;
  if (in_multi_) multi_failed_ = true;
  answer_error(error);
  return Execution::kDone;
}

Execution Session::wait_for(Wait reason) {
  if (wait_ == reason) return Execution::kWait;
  end_wait();
  wait_ = reason;
  if (reason == Wait::kReplicated || reason == Wait::kSynced) {
    const size_t followers = reason == Wait::kSynced ? 0 : wait_replicas_;
    replica_.replication_waits().add(this, followers, last_write_index_, wait_deadline_us_);
  } else {
    replica_.turn_waits().add(this, reason);
  }
  if (reason == Wait::kMemory) replica_.memory().count_waiting(1);
  return Execution::kWait;
}

void Session::end_wait() {
  if (wait_ == Wait::kReplicated || wait_ == Wait::kSynced) {
    replica_.replication_waits().remove(this);
  } else if (wait_ == Wait::kElement) {
    if (pop_wait_) replica_.effects().key_waits().remove(pop_wait_->order);
  } else if (wait_ != Wait::kNone) {
    replica_.turn_waits().remove(this, wait_);
  }
  forget_wait();
}

void Session::forget_wait() {
  if (wait_ == Wait::kMemory) replica_.memory().count_waiting(-1);
  wait_ = Wait::kNone;
}

// What CLIENT PAUSE makes the command wait for. A client that already waits for an element may take
// it during a pause.
Session::Wait Session::pause_for(const CommandSpec& spec, Args args) const {
  const uint64_t now_us = replica_.monotonic_us();
  if (pop_wait_) return Wait::kNone;
  if (replica_.pause().holds_all(now_us)) return Wait::kPause;
  const auto pause_of = [this](const CommandSpec& command, Args words) {
    if (command.runs_script()) {
      if (replica_.state().lent()) return Wait::kDataset;  // the dataset has the scripts' flags
      return script_only_reads(command, words, replica_.state()) ? Wait::kNone : Wait::kWritePause;
    }
    return command.is_write() || is_publish(command) ? Wait::kWritePause : Wait::kNone;
  };
  if (!(spec.flags & kEndsMulti)) return pause_of(spec, args);
  PayloadReader reader(queued_bytes_);
  for (const Queued& queued : queued_) {
    reader.next_item();
    const Wait pause = pause_of(*queued.spec, reader.next_command());
    if (pause != Wait::kNone) return pause;
  }
  return Wait::kNone;
}

// If an element arrives at the same moment, the client still gets it.
bool Session::unblock(bool with_error) {
  if (pop_wait_) {
    pop_wait_->deadline_us = 0;
  } else if (wait_ == Wait::kReplicated || wait_ == Wait::kSynced) {
    wait_deadline_us_ = replica_.monotonic_us();
  } else {
    return false;
  }
  ends_with_error_ = with_error;
  if (wait_ == Wait::kDrained) return true;  // it is trying to pop, and ends when that fails
  end_wait();
  owner_->may_resume();
  return true;
}

Execution Session::answer_unblocked(const CommandSpec& spec) {
  begin_own(spec);
  return fail(spec, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
}

// Shows SELECT with the database that it selects. EXEC is not shown here, but after its commands:
// see show_transaction().
void Session::show_to_monitors(const CommandSpec& spec, Args args) {
  if (spec.flags & kEndsMulti) return;
  const uint32_t database =
      spec.flags & kSelectsDatabase
          ? parse_database(args[1], host_.database_count()).value_or(state_.database)
          : state_.database;
  replica_.monitors().show(spec, args, database, state_.address);
}

// A command waits only once, and is then judged by what is known. But if keys can be evicted to
// make room for it, it waits until that is done.
bool Session::must_wait_for_memory(const Verdict& verdict) {
  return verdict.memory_unclear &&
         (!std::exchange(waited_for_memory_, true) || replica_.evictions().may_evict());
}

bool Session::can_resume() {
  switch (wait_) {
    case Wait::kNone:
      return true;
    case Wait::kDrained:
      return issued_ == completed_;
    case Wait::kDataset:
    case Wait::kOwnLoan:
      return !replica_.state().lent();
    case Wait::kReplica:
      return replica_.accepts_commands() && !replica_.memory().awaited();
    case Wait::kMemory:
      return replica_.memory().known();
    case Wait::kApplied:
      return watches_settled() || admission_.busy();
    case Wait::kScripts:
      return !replica_.batches().scripts_wait() || watches_touched();
    case Wait::kReplicated:
    case Wait::kSynced:
      break;  // ReplicationWaits knows
    case Wait::kAdmin:
      return admin_->over(replica_);
    case Wait::kSaved:
      return save_->over(replica_);
    case Wait::kBus:
      return !replica_.effects().bus_is_full();
    case Wait::kElement:
      return false;  // KeyWaits wakes it
    case Wait::kPause:
      return !replica_.pause().holds_all(replica_.monotonic_us());
    case Wait::kWritePause:
      return !replica_.pause().holds_writes(replica_.monotonic_us());
  }
  return true;
}

void Session::resume() {
  forget_wait();
  if (owner_ != nullptr) owner_->may_resume();
}

Execution Session::run_local(const CommandSpec& spec, Args args) {
  if (issued_ != completed_ && !(spec.flags & kOvertakes)) return wait_for(Wait::kDrained);
  begin_command(&spec);
  // SUBSCRIBE and its relatives reply with messages, and clients get messages even with CLIENT
  // REPLY OFF.
  constexpr uint32_t kListens = kPubsub | kWhileListening;
  if ((spec.flags & kListens) == kListens) silent_ = false;
  if (!silent_) {
    answer_with([&](resp::ReplyBuffer& reply) { run_local_into(spec, args, reply); });
    apply_reset();
    return Execution::kDone;
  }
  resp::ReplyBuffer reply;
  run_local_into(spec, args, reply);
  apply_reset();
  // CLIENT REPLY ON and RESET end the silence, and the client gets their own replies already.
  silent_ = state_.reply_mode != ReplyMode::kOn;
  answer_with([&](resp::ReplyBuffer& to) { to.append(reply); });
  return Execution::kDone;
}

void Session::apply_reset() {
  if (!std::exchange(state_.reset_requested, false)) return;
  end_multi();
  unwatch();
  replica_.effects().subscriptions().remove_all(*this);
  stop_tracking(replica_.effects().tracking(), state_);
  replica_.monitors().remove(*this);
  state_.readonly = false;
  state_.reply_mode = ReplyMode::kOn;
}

void Session::run_local_into(const CommandSpec& spec, Args args, resp::ReplyBuffer& out) {
  CommandStats& stats = replica_.counter().of(spec);
  const std::string& text = out.text();
  const size_t before = text.size();
  resp::ReplyWriter reply(out, state_.protocol);
  LocalContext context{host_, state_, args, reply};
  ++stats.calls;
  const auto clock_ns = replica_.options().precise_clock_ns;
  const uint64_t began_ns = clock_ns != nullptr ? clock_ns() : 0;
  spec.local(context);
  if (clock_ns != nullptr) note_time(spec, args, clock_ns() - began_ns);
  if (text.size() > before && text[before] == '-') {
    ++stats.failed;
    replica_.counter().count_error(std::string_view(text).substr(before));
  }
}

void Session::note_time(const CommandSpec& spec, Args args, uint64_t ns) {
  replica_.counter().of(spec).add_time(ns);
  replica_.state().timing().see(spec, args, ns, &state_);
}

void Session::answer_in_script(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  LocalContext context{host_, state_, args, reply};
  spec.local(context);
}

Execution Session::run_data(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  if (verdict.route == Route::kStale) return run_here(spec, args);
  if (!replica_.accepts_commands()) return wait_for(Wait::kReplica);
  const bool writes = spec.runs_script() || (spec.is_write() && !only_reads(spec, args));
  if (!writes && replica_.options().read_mode == ReadMode::kStale &&
      replica_.batches().applied() >= reads_after_) {
    return run_here(spec, args);
  }
  if (writes) {
    // Other writes wait until it is known how much memory is free. This one must not overtake them.
    if (replica_.memory().awaited()) return wait_for(Wait::kReplica);
    begin_command(&spec);
    replica_.batches().add_write(take_origin(), spec, args, verdict.growth);
    return Execution::kDone;
  }
  // A client gets one long reply at a time. So a client that does not read its replies is noticed
  // before the next one is made.
  const ReadSize size = issued_ != completed_ ? measure_read(spec, args) : ReadSize{};
  if (size.long_reply) return wait_for(Wait::kDrained);
  begin_command(&spec);
  replica_.reads().add(take_origin(), spec, args, size.short_work);
  return Execution::kDone;
}

// A read that does not involve the leader: on a follower after READONLY, or in the stale read mode.
Execution Session::run_here(const CommandSpec& spec, Args args) {
  // If the reply had to wait, the client could get the message that a key has changed before the
  // reply with the old value.
  if (tracks_next() && issued_ != completed_) return wait_for(Wait::kDrained);
  if (replica_.state().lent()) return wait_for(Wait::kDataset);
  if (const auto run = std::exchange(run_beside_, nullptr)) {
    begin_command(&spec);
    return answer_lent(*run);
  }
  run_beside_ = replica_.reads().lend_stale_read(spec, args, state_);
  if (run_beside_ != nullptr) return wait_for(Wait::kOwnLoan);
  begin_command(&spec);
  answer_with([&](resp::ReplyBuffer& out) {
    resp::ReplyWriter reply(out, state_.protocol);
    const bool settled = replica_.state().run_read(spec, args, state_.database,
                                                   replica_.reads().local_clock(), reply, &state_);
    RAFTKV_CHECK(settled, "a read that settles its own time met an unsettled deadline");
    if (tracked_) replica_.effects().remember_read(*this, spec, args);
  });
  return Execution::kDone;
}

// --- replies -------------------------------------------------------------------------------------

void Session::notify_output() {
  if (!output_.empty()) return;
  message_bytes_ = pushed_.size();
  owner_->output_ready();
}

// The client learns of a HELLO in a transaction by the reply to EXEC. A message that comes while
// this reply is written is sent after it.
resp::Protocol Session::listens_in() const {
  return before_exec_ != nullptr && !replying_ ? before_exec_->protocol : state_.protocol;
}

void Session::push(std::string_view bytes) {
  // Like Redis's limit for subscribers. A client with so many unread bytes gets no more messages,
  // and is disconnected.
  constexpr size_t kUnreadBytesMax = size_t{32} << 20;
  if (closed() || state_.close_after_reply) return;
  notify_output();
  message_bytes_ += bytes.size();
  if (message_bytes_ > kUnreadBytesMax) {
    overrun_ = true;
    return disconnect();
  }
  (replying_ ? pushed_ : output_.text()).append(bytes);
}

void Session::disconnect() {
  state_.close_after_reply = true;
  owner_->output_ready();
}

void Session::send_pushed() {
  replying_ = false;
  if (pushed_.empty()) [[likely]]
    return;
  output_.text().append(pushed_);
  pushed_ = {};
}

void Session::answer(std::string_view reply) {
  answer_with([&](resp::ReplyBuffer& out) { out.text().append(reply); });
}

void Session::answer_error(std::string_view error) {
  answer_with([&](resp::ReplyBuffer& out) {
    const size_t before = out.text().size();
    resp::ReplyWriter(out, state_.protocol).error(error);
    replica_.counter().count_error(std::string_view(out.text()).substr(before));
  });
}

Execution Session::fail(const CommandSpec& spec, std::string_view error) {
  ++replica_.counter().of(spec).failed;
  answer_error(error);
  return Execution::kDone;
}

resp::ReplyBuffer& Session::begin_reply(const ReplyTo& origin) {
  if (closed()) return discarded_;
  if (origin.for_session) return popped_;
  if (origin.silent) return discarded_;
  notify_output();
  if (!unanswered_.empty()) [[unlikely]]
    output_.append(unanswered_);
  replying_ = true;
  return output_;
}

void Session::fail(const ReplyTo& origin, std::string_view error) {
  give_up_oldest();
  if (passes_over(origin, error)) return;
  resp::ReplyBuffer& out = begin_reply(origin);
  const size_t before = out.text().size();
  resp::ReplyWriter(out, origin.protocol).error(error);
  replica_.counter().count_error(std::string_view(out.text()).substr(before));
  end_reply(origin);
}

bool Session::passes_over(const ReplyTo& origin, std::string_view error) {
  if (!state_.standalone || closed() || !names_others(error)) return false;
  if (origin.for_session) {
    // Nothing was popped. The session judges again whether the client may go on waiting.
    resp::ReplyWriter(popped_, origin.protocol).null_array();
  } else if (!origin.silent) {
    resp::ReplyWriter(unanswered_, origin.protocol).error(kUnanswered);
  }
  end_reply(origin);
  return true;
}

void Session::end_reply(const ReplyTo& origin) {
  if (claim_ != 0) replica_.effects().key_waits().remove(std::exchange(claim_, 0));
  if (origin.for_session && pop_wait_ && !closed()) fix_stream_ids();
  ++completed_;
  --state_.outstanding;
  send_pushed();
  if (origin.silent || closed()) discarded_.clear();
  // The client gets no bytes, but the owner must notice that fewer commands are outstanding, and
  // replies that were held may be sent now.
  if (origin.silent && !closed()) notify_output();
  while (!held_.empty() && held_.front().after == completed_) {
    held_bytes_ -= held_.front().reply.size();
    (unanswered_.empty() ? output_ : unanswered_).append(held_.front().reply);
    held_.pop_front();
  }
  if (issued_ != completed_) return;
  slow_ = false;
  before_exec_.reset();
  if (closed()) {
    delete this;
  } else if (state_.close_after_reply) {
    owner_->output_ready();
  }
}

}  // namespace raftkv::server
