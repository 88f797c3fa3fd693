#include "server/replica/execute/item.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "base/text/reply_markers.h"
#include "server/command/acl/changes.h"
#include "server/command/connection/access.h"
#include "server/command/core/local_text.h"
#include "server/command/core/pattern_results.h"
#include "server/command/transaction/once_command.h"
#include "server/replica/execute/only_reads.h"

namespace raftkv::server {

namespace {

// A buffer for records up to this size is kept for the next item.
constexpr size_t kKeptBytes = size_t{64} << 10;

constexpr std::string_view kMemoryCeilingError =
    "OOM command not allowed when used memory > 'maxmemory'. There is not enough memory for the "
    "command or its reply. No changes were made";

std::string time_ceiling_error(uint64_t limit_us) {
  return fmt::format(
      "ERR the command was stopped because it blocked other clients for longer than "
      "--main_thread_busy_ms={}. No changes were made; split the command or increase the limit on "
      "every node",
      limit_us / 1000);
}

std::string read_only_error(std::string_view source) {
  return fmt::format(
      "READONLY The cluster is in import mode: write to {} until you run 'raftkv-cli migrate "
      "cutover'",
      source);
}

}  // namespace

void Item::begin(Requester* requester, const View& view) {
  data::UndoLog& undo = state_.databases().undo();
  requester_ = requester;
  view_ = view.kind;
  may_write_ = view_ == View::Kind::kExecuted && !view.only_reads;
  checks_slots_ = requester != nullptr && state_.shard().checks_slots();
  clock_ = view.clock;
  if (view_ == View::Kind::kExecuted) {
    replay_inputs_ = state_.replay_inputs();
    clock_ = {.settled = state_.log_time_ms(), .now = replay_inputs_.time_ms()};
    savepoint_ = undo.savepoint();
    undo.set_recording(true);
    undo.take_dependency();
  }
  memory_class_ = MemoryClass::kSlack;
  used_data_ = saw_uncommitted_expiry_ = is_import_batch_ = mandatory_ = false;
  timed_out_ = too_large_ = out_of_memory_ = false;
  logged_message_ = false;
  published_bytes_ = dependency_ = 0;
  flush_.reset();
  changes_.begin_item();
  error_.clear();
  reply_.clear();
  records_.clear();
  if (records_.capacity() > kKeptBytes) records_.shrink_to_fit();
  if (requester == nullptr) return;
  allowance_ =
      view_ == View::Kind::kCommitted ? memory_.allowance_during_replay() : memory_.allowance();
  if (view.yields_memory) [[unlikely]]
    allowance_ = memory_.without_reserved(allowance_);
  ceiling_.emplace(allowance_, consensus_.command_deadline());
}

void Item::end() {
  ceiling_.reset();
  data::UndoLog& undo = state_.databases().undo();
  undo.set_recording(false);
  if (!stopped()) {
    RAFTKV_CHECK(view_ != View::Kind::kExecuted || wrote() == (undo.position() != savepoint_),
                 "an item changed the state without being logged, or was logged without a change");
    return;
  }
  reply_.clear();
  records_.clear();
  observers_.discard();
  if (view_ != View::Kind::kExecuted) return;
  undo.roll_back(savepoint_);
  state_.set_replay_inputs(replay_inputs_);
}

void Item::stop(std::string_view error) {
  if (!stopped()) error_ = error;
}

void Item::stop_for_size(std::string_view error) {
  too_large_ |= !stopped();
  stop(error);
}

void Item::stop_at_entry_limit(std::string_view subject, size_t bytes) {
  stop_for_size(
      fmt::format("ERR {} would exceed {}={}. No changes were made; split the command, or {}",
                  subject, kEntryTooLargeMarker, consensus_.options().command_bytes_max,
                  memory_.advice_for_entry(bytes)));
}

// Asks the budget instead of ceiling_, which does not notice that another thread frees the heap of
// a large script.
void Item::check_room_for_entry(size_t charge) {
  if (ceiling_ && charge + reply_.memory() > memory_.allowance()) stop_at_ceiling();
}

void Item::check_ceiling() {
  if (ceiling_ && ceiling_->exceeded()) stop_at_ceiling();
}

void Item::stop_at_ceiling() {
  if (stopped()) return;
  out_of_memory_ = !ceiling_->out_of_time();
  if (out_of_memory_) return stop(kMemoryCeilingError);
  timed_out_ = true;
  ++state_.counter().stats().commands_timed_out;
  stop(time_ceiling_error(consensus_.options().main_busy_us));
}

void Item::on_result(RunResult result, const CommandSpec& spec, Args args) {
  if (result == RunResult::kNeedsUpgrade) [[unlikely]]
    stop(needs_upgrade_error(*unwrap(spec, args).spec, state_.cluster_version()));
  if (result == RunResult::kStopped) stop_at_ceiling();
  saw_uncommitted_expiry_ |= result == RunResult::kUnsettled;
}

void Item::run(const CommandSpec& spec, Args args, uint32_t database, resp::ReplyWriter& reply,
               const ClientState* client) {
  if (used_data_) check_ceiling();
  if (stopped() || !admits(spec, args, reply)) return;
  used_data_ = true;
  Caller caller{client, observers_.listener(), ceiling_ ? &*ceiling_ : nullptr};
  if (!spec.is_write() || only_reads(spec, args)) {
    if (spec.concerns_shards()) [[unlikely]]
      return show_shard(spec, reply);
    return on_result(state_.run_read(spec, args, database, clock_, reply, caller), spec, args);
  }
  RAFTKV_CHECK(may_write_, "a write ran in an item that was not admitted for writing");
  if (state_.in_import_mode() && !is_import_batch_ && unwrap(spec, args).spec->data != nullptr) {
    depend_on_all();
    return stop(read_only_error(state_.import().source()));
  }
  if (!state_.change_rules().empty()) [[unlikely]] {
    if (!admits_consumer(spec, args, database)) return;
    caller.listener = changes_.listener(caller.listener);
    changes_.before_write(spec, args, database);
  }
  caller.recorder = recorder_.this_if_recording();
  if (spec.data != nullptr) return run_write(spec, args, database, reply, caller);
  run_own_write(spec, args, database, reply, caller);
}

void Item::run_as_logged(Args args, uint32_t database) {
  RAFTKV_CHECK(requester_ == nullptr && may_write_,
               "an unchecked write ran for a client, or in a read-only item");
  used_data_ = mandatory_ = true;
  auto unread = resp::ReplyBuffer::unread();
  resp::ReplyWriter reply(unread);
  run_write(*CommandTable::instance().resolve(args), args, database, reply,
            {.listener = observers_.listener(), .recorder = recorder_.this_if_recording()});
}

bool Item::log_proxy_record(const ProxyRecord& record) {
  const std::string bytes = record.encode();
  const std::string_view args[] = {"RAFT.PROXY", "RECORD", bytes};
  static const CommandSpec& spec = *CommandTable::instance().resolve(args);
  resp::ReplyBuffer result;
  resp::ReplyWriter reply(result);
  run_write(spec, args, 0, reply, {});
  return result.text() == ":1\r\n";
}

// Runs a write to state other than keys: users, import mode, settings, scripts or RAFT.ONCE
// sessions. Some of these are rewritten before they are logged.
void Item::run_own_write(const CommandSpec& spec, Args args, uint32_t database,
                         resp::ReplyWriter& reply, const Caller& caller) {
  const StateOperation operation = spec.operation;
  if (operation == StateOperation::kChangeUsers) return change_users(spec, args, reply, caller);
  if (operation == StateOperation::kApplyImport) return apply_import(spec, args, reply, caller);
  if (spec.concerns_shards()) return run_shard_command(spec, args, reply, caller);
  if (operation == StateOperation::kSetChangeRule || operation == StateOperation::kDeleteChangeRule)
    return change_rule(spec, args, database, reply, caller);
  if (rejects_foreign_session(spec, args, reply)) return;
  if (spec.audited) audit(acl::Audit::describe(requester_->client, spec, args));
  if (operation != StateOperation::kOpenSession)
    return run_write(spec, args, database, reply, caller);
  if (rejects_excess_session(reply)) return;
  const auto record = session_open_for_log(args, consensus_.options().once,
                                           requester_->client.protocol, session_owner());
  run_write(spec, std::vector<std::string_view>(record.begin(), record.end()), database, reply,
            caller);
}

void Item::change_users(const CommandSpec& spec, Args args, resp::ReplyWriter& reply,
                        const Caller& caller) {
  if (spec.cluster_version > state_.cluster_version()) {
    return on_result(RunResult::kNeedsUpgrade, spec, args);
  }
  if (acl::loads_acl_file(spec) && requester_->client.proxied)
    return stop(acl::kForwardedLoadError);
  depend_on_all();
  const size_t begin = reply.buffer().text().size();
  const std::vector<std::string> planned =
      acl::plan_change(state_.users(), requester_->host.settings,
                       state_.shard().record().shared_version, args, reply);
  if (planned.empty()) {
    const std::string_view text = std::string_view(reply.buffer().text()).substr(begin);
    state_.counter().count_call(spec, text);
    if (text.starts_with('-')) state_.counter().count_error(text);
    return;
  }
  const std::vector<std::string_view> logged(planned.begin(), planned.end());
  // Audits ACL SETUSER without its rules, which may contain passwords. Each node reports the
  // resulting user after the commit.
  const size_t named = same_word(args[1], "setuser") ? 3 : args.size();
  audit(acl::Audit::describe(requester_->client, args.first(named)));
  auto unread = resp::ReplyBuffer::unread();
  resp::ReplyWriter unanswered(unread);
  run_write(spec, logged, 0, unanswered, caller);
}

void Item::audit(acl::Audit::Record record) {
  observers_.defer([this, record = std::move(record)] {
    requester_->host.services.access().audit().command(record);
  });
}

acl::Denial Item::check_permission(const CommandSpec& spec, Args args, std::string_view context) {
  acl::Access& access = requester_->host.services.access();
  const acl::Denial denial = access.check(requester_->client.login, spec, args);
  if (!denial) [[likely]]
    return denial;
  access.record(requester_->host.node, requester_->client, denial, context);
  if (view_ == View::Kind::kExecuted) depend_on_all();  // the rule may be in flight
  return denial;
}

uint64_t Item::session_owner() const {
  const acl::Login& login = requester_->client.login;
  return session_owner_for(login.user, login.user_id);
}

bool Item::user_is_unrestricted() const {
  const acl::User* user =
      requester_->host.services.access().accounts()->find(requester_->client.login);
  return user != nullptr && user->is_unrestricted();
}

// A restricted user gets at most nine tenths of the sessions that the other users have left, so
// that it can't take all of them.
bool Item::rejects_excess_session(resp::ReplyWriter& reply) {
  const size_t limit = consensus_.options().once.sessions_max;
  const size_t own = state_.once().count_of(session_owner());
  const size_t open = state_.once().count();
  if (open >= limit || own < 9 * (limit - open) || user_is_unrestricted()) return false;
  depend_on_all();
  reply.error(
      fmt::format("MAXSESSIONS this user has reached its share of --sessions_max (open sessions: "
                  "{}); close sessions with RAFT.SESSION CLOSE or increase the limit",
                  own));
  state_.counter().count_error("-MAXSESSIONS ");
  return true;
}

bool Item::rejects_foreign_session(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  const std::optional<uint64_t> owner = state_.once().owner_of(session_id_of_call(spec, args));
  if (!owner || *owner == session_owner() || user_is_unrestricted()) return false;
  depend_on_all();
  reply.error("NOPERM this session belongs to another user");
  state_.counter().count_error("-NOPERM ");
  return true;
}

void Item::run_write(const CommandSpec& spec, Args args, uint32_t database,
                     resp::ReplyWriter& reply, const Caller& caller) {
  const uint64_t writes = state_.replay_inputs().writes;
  const size_t used = spec.wrapped_at != nullptr ? state_.databases().live_memory() : 0;
  // A migration flushes only its own copy, which nobody needs to undo.
  const CommandSpec* flushes = state_.in_import_mode() ? nullptr : find_flush_command(spec, args);
  const size_t keys = flushes != nullptr ? state_.databases().size() : 0;
  const std::string_view given = imported_pattern_results_;
  PatternResults pattern_results = given.empty() ? PatternResults() : PatternResults(given);
  on_result(state_.run_write(spec, args, database, pattern_results, reply, caller), spec, args);
  if (stopped() || state_.replay_inputs().writes == writes) return;
  add_record(args, database, given.empty() ? pattern_results.recorded() : given);
  // A retry of RAFT.ONCE is logged, but does not run the command that it carries.
  const CommandSpec& command = *unwrap(spec, args).spec;
  const bool ran = &command == &spec || state_.databases().live_memory() != used;
  if (ran && (command.flags & kDenyOom) != 0) raise_memory_class(MemoryClass::kLimited);
  if (ran && flushes != nullptr) {
    if (!flush_)
      flush_ = {.command = flushes, .client = acl::Audit::client_label(requester_->client)};
    flush_->keys += keys - state_.databases().size();
  }
}

// Adds a command to the item's log records. They are limited by --max_entry_bytes, and charged
// only by check_room_for_entry(), so that a DEL of many keys runs even if memory is full.
void Item::add_record(Args args, uint32_t database, std::string_view pattern_results) {
  if (!ceiling_) return append_command(records_, args, database, pattern_results);
  ceiling_->pause();
  append_command(records_, args, database, pattern_results);
  ceiling_->resume();
  const size_t limit = consensus_.options().command_bytes_max;
  if (records_.size() > limit + (is_import_batch_ ? kImportSlackBytes : 0))
    stop_at_entry_limit("the command's log entry", records_.size());
}

size_t Item::expire(size_t limit) {
  if (change_streams_overflow()) return 0;
  KeyListener* const listener = changes_.listener(observers_.listener());
  size_t steps = 0;
  if (recorder_.this_if_recording() != nullptr) {
    steps = state_.expire(limit, recorder_.begin(Propagation::kExpiration, listener));
    recorder_.end(nullptr);
  } else {
    steps = state_.expire(limit, listener);
  }
  data::UndoLog& undo = state_.databases().undo();
  // Also a pass that only sets importing keys aside is logged, so that the followers keep pace.
  if (state_.shard().imports_slots()) undo.add([] {}, 0);
  if (undo.position() != savepoint_) append_expiry(records_, steps);
  return steps;
}

const data::Entry* Item::find(const DatabaseKeyView& key) {
  used_data_ = true;
  data::Clock clock = clock_;
  const data::Entry* found = state_.keyspace(key.database).find(key.key, clock);
  saw_uncommitted_expiry_ |= clock.unsettled;
  return found;
}

void Item::depend_on_all() {
  used_data_ = true;
  state_.databases().undo().depend_on_all();
}

size_t Item::publish(Publication publication) {
  const size_t limit = consensus_.options().command_bytes_max;
  published_bytes_ += publication.channel.size() + publication.message.size();
  if (published_bytes_ > limit) stop_at_entry_limit("the command's log entry", published_bytes_);
  const bool from_link = requester_->receipts != nullptr && requester_->receipts->logs_messages();
  if (from_link) before_counting_subscribers();
  const size_t receivers = pub_sub_.subscriptions().subscribers_of(publication);
  if (may_write_ && from_link) {
    log_message(std::move(publication));
  } else {
    observers_.defer([this, kept = std::move(publication)]() mutable {
      pub_sub_.publish(std::move(kept), gates_.push_gate());
    });
  }
  check_ceiling();
  return receivers;
}

void Item::log_message(Publication publication) {
  ceiling_->pause();
  append_message(records_, {publication.to_shard, publication.channel, publication.message});
  ceiling_->resume();
  const size_t limit = consensus_.options().command_bytes_max;
  if (records_.size() > limit) stop_at_entry_limit("the command's log entry", records_.size());
  // Every logged item must have a place in the undo log.
  state_.databases().undo().add([] {}, 0);
  observers_.defer_message(std::move(publication));
  logged_message_ = true;
}

void Item::log_cutoff(const SubscriberCutoff& cutoff) {
  append_cutoff(records_, cutoff);
  state_.databases().undo().add([] {}, 0);
  observers_.defer_cutoff(cutoff);
}

void Item::before_counting_subscribers() {
  if (requester_->may_count_subscribers && !requester_->may_count_subscribers())
    stop("TRYAGAIN subscribers are still being resumed");
}

void Item::depend_on_subscribers() {
  before_counting_subscribers();
  if (view_ == View::Kind::kExecuted && observers_.history().active()) depend_on_all();
}

// Starts CLIENT TRACKING of the keys, deferred in order with the key events. So a transaction that
// reads a key and then changes it invalidates the key, but not one that changes and then reads it.
void Item::track_read_keys(const CommandSpec& spec, Args args) {
  for_each_key(spec, args, [this](std::string_view key) {
    observers_.defer([this, name = std::string(key)] {
      if (const Tracker* tracker = requester_->client.tracker) {
        observers_.tracking().remember(*tracker, name);
      }
    });
  });
}

}  // namespace raftkv::server
