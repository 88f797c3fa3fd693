// Executes RAFT.SESSION and RAFT.ONCE, on every replica.
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/printable_key.h"
#include "resp/sidecar_protocol.h"
#include "resp/translate_reply.h"
#include "server/command/acl/changes.h"
#include "server/command/admin/changes_command.h"
#include "server/command/core/local_text.h"
#include "server/command/scripting/eval_command.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

namespace {

void open_session(OnceTable& table, Args args, uint64_t now_us, uint32_t shard,
                  resp::ReplyWriter& reply) {
  const std::optional<SessionOpenRecord> record = parse_logged_session_open(args);
  RAFTKV_CHECK(record,
               "the log opens a session in a form that this version does not know; "
               "upgrade this node");
  if (const std::optional<uint64_t> id = table.open(*record, now_us, shard)) {
    return reply.integer(static_cast<int64_t>(*id));
  }
  const std::string full =
      table.count() >= record->sessions_max
          ? fmt::format("the number of open sessions ({}) has reached --sessions_max",
                        table.count())
          : fmt::format(
                "the memory used by open sessions ({} bytes) has reached --sessions_bytes_max",
                table.bytes());
  reply.error(
      fmt::format("MAXSESSIONS {}; close sessions with RAFT.SESSION CLOSE, use a shorter TTL, or "
                  "increase the limit on every node",
                  full));
}

void apply_proxy_record(OnceTable& table, const ProxyRecord& record, uint64_t now_us,
                        uint32_t version, resp::ReplyWriter& reply) {
  const bool applied = table.apply(record, now_us);
  const bool only_acknowledges = record.key == 0 && record.first == record.end;
  if (applied && !only_acknowledges && version >= resp::sidecar::kResumptionVersion)
    table.count_proxy_write();
  reply.integer(applied ? 1 : 0);
}

void list_sessions(const OnceTable& table, uint64_t first_id, uint64_t now_us,
                   resp::ReplyWriter& reply) {
  const std::vector<OnceTable::SessionInfo> all =
      table.list(first_id, OnceTable::kListedMax, now_us);
  reply.array(all.size());
  const auto field = [&reply](std::string_view name, uint64_t value) {
    reply.bulk(name);
    reply.integer(static_cast<int64_t>(value));
  };
  for (const OnceTable::SessionInfo& session : all) {
    reply.map(9);
    field("session", session.id);
    field("ttl", session.ttl_us / 1'000'000);
    field("idle_ms", (now_us - session.used_us) / 1000);
    field("executed", session.executed);
    field("lowest", session.acked);
    field("next", session.next);
    field("replies", session.replies);
    field("reply_bytes", session.reply_bytes);
    field("resp", static_cast<uint64_t>(session.protocol));
  }
}

// The error if a command is not executed, or if its first reply can't be repeated.
std::string once_verdict_error(const OnceCall& call, const OnceTable::Answer& answer) {
  using Verdict = OnceTable::Verdict;
  switch (answer.verdict) {
    case Verdict::kReplyGone:
      return fmt::format(
          "REPLYGONE command {} of session {} was executed, but its reply is no longer available. "
          "A session keeps at most 1024 replies, subject to --session_reply_bytes and "
          "--sessions_bytes_max",
          call.sequence, call.session);
    case Verdict::kAcked:
      return fmt::format(
          "ACKED command {} of session {} has already been acknowledged (ACK {}); this attempt was "
          "not executed, and the outcome of any earlier attempt is no longer known",
          call.sequence, call.session, answer.acked);
    case Verdict::kTooManyGaps:
      return fmt::format(
          "SEQGAPS command {} of session {} was not executed because there are too many gaps in "
          "the session's sequence numbers (at most {}, or fewer if --sessions_bytes_max is "
          "reached). Gaps are numbers that were skipped or refused with WRONGSHARD. Send the "
          "missing commands, or release their numbers with ACK",
          call.sequence, call.session, OnceTable::kGapsMax);
    default:
      return fmt::format(
          "NOSESSION session {} has expired, was closed, or never existed; command {} was not "
          "executed this time, and the outcome of any earlier attempt is unknown",
          call.session, call.sequence);
  }
}

}  // namespace

void StateMachine::run_internal_command(const CommandSpec& spec, DataContext& context) {
  data::UndoLog& undo = databases_.undo();
  const data::UndoLog::Position before = undo.position();
  const uint64_t import_epoch = shard_.record().import_epoch;
  run_operation(spec, context);
  // A command that is replayed has changed something, or it would not be in the log.
  if (changes_shared_state(spec) && (!undo.recording() || undo.position() != before))
    shard_.count_shared_change(spec.operation == StateOperation::kChangeUsers, undo);
  if (shard_.record().import_epoch != import_epoch) databases_.resume_expiry();
}

void StateMachine::run_operation(const CommandSpec& spec, DataContext& context) {
  const Args args = context.args;
  switch (spec.operation) {
    case StateOperation::kNone:
      run_script_table_command(spec, context);
      if (spec.is_write()) scripts_changed_at_ = databases_.undo().position();
      return;
    case StateOperation::kChangeSettings:
      settings_.record_change(databases_.undo(), access_meter_);
      for (size_t i = 1; i + 1 < args.size(); i += 2) {
        RAFTKV_CHECK(settings_.set(args[i], args[i + 1]),
                     "the log holds a setting that this version does not know; upgrade this node");
        if (!context.require_version(SharedSettings::cluster_version(args[i], args[i + 1]))) return;
      }
      access_meter_.set_rules(settings_.eviction.access);
      return context.reply.ok();
    case StateOperation::kChangeUsers:
      for (const acl::UserRef& deleted : acl::apply_change(users_, args, databases_.undo())) {
        once_.close_all_of(session_owner_for(deleted->name(), deleted->id()));
      }
      return context.reply.ok();
    case StateOperation::kExpectBackup:
    case StateOperation::kRecordBackup:
    case StateOperation::kRecordVerification:
    case StateOperation::kEndBackup:
      return backups_.run(spec.operation, context, replay_inputs_.time_us);
    case StateOperation::kOpenSession:
      return open_session(once_, args, replay_inputs_.time_us, shard_.record().number,
                          context.reply);
    case StateOperation::kCloseSession:
      return context.reply.integer(once_.close(read_session_id(args), replay_inputs_.time_us) ? 1
                                                                                              : 0);
    case StateOperation::kApplyProxyRecord:
      return apply_proxy_record(once_, ProxyRecord::decode(args[2]), replay_inputs_.time_us,
                                cluster_version(), context.reply);
    case StateOperation::kListSessions:
      return list_sessions(once_, read_session_id(args),
                           std::max(replay_inputs_.time_us, log_time_us_), context.reply);
    case StateOperation::kBeginImport:
    case StateOperation::kEndImport:
    case StateOperation::kApplyImport:
    case StateOperation::kShowImport:
      return run_import_operation(spec.operation, context);
    case StateOperation::kSetChangeRule:
    case StateOperation::kDeleteChangeRule:
    case StateOperation::kCountDroppedEvents:
      return change_rules_.run(spec.operation, context);
    case StateOperation::kListChangeRules:
      return reply_change_streams(change_streams(context.clock.now), context.reply);
    default:
      return run_shard_operation(spec.operation, context);
  }
}

void StateMachine::run_import_operation(StateOperation operation, DataContext& context) {
  const bool begins = operation == StateOperation::kBeginImport;
  if ((begins || operation == StateOperation::kEndImport) && shard_.imports_slots()) {
    return context.reply.error(
        "ERR this shard is importing slots; to cancel the import, run 'raftkv-cli shards abort'");
  }
  if (begins && !change_rules_.empty()) {
    return context.reply.error(fmt::format(
        "ERR an import requires an empty cluster, but this one has the change stream {}. Delete "
        "its rule with RAFT.CHANGES DEL, then the key, and recreate it after the cutover",
        printable_key(change_rules_.at(0).stream)));
  }
  import_.run(operation, context, databases_.size() == 0 && libraries().all().empty());
}

// A shard has a change stream rule for exactly as long as it owns or imports the rule's slots.
void StateMachine::run_shard_operation(StateOperation operation, DataContext& context) {
  const ShardCall call = parse_shard_call(operation, context.args);
  if (!call.rules.empty() && !context.require_version(kChangeStreamsVersion)) return;
  if (call.topology != call.topology.for_version(cluster_version()) &&
      !context.require_version(kShardRecoveryVersion)) {
    return;
  }
  const bool was_importing = shard_.imports_slots();
  shard_.run(operation, call, context, import_);
  if (shard_.imports_slots() && !was_importing) change_rules_.set(call.rules, databases_.undo());
  change_rules_.keep_only(shard_.record().owned() | shard_.record().importing, databases_.undo());
}

bool StateMachine::has_foreign_key(const WrappedCommand& command) const {
  bool foreign = false;
  if (shard_.record().number == 0) return foreign;
  for_each_key(*command.spec, command.args,
               [&](std::string_view key) { foreign |= !shard_.owns(key_slot(key)); });
  return foreign;
}

std::string StateMachine::wrong_shard_reply(const WrappedCommand& command) const {
  const uint16_t slot = command_slot(*command.spec, command.args);
  return fmt::format(
      "-WRONGSHARD {} {} the slot belongs to another shard; send the command to that shard in a "
      "separate session. No changes were made, and this sequence number cannot be reused\r\n",
      slot, shard_.topology().slots.at(slot).shard);
}

bool StateMachine::would_execute_once(const OnceCall& call) {
  data::UndoLog& undo = databases_.undo();
  const data::UndoLog::Position savepoint = undo.savepoint();
  const OnceTable::Verdict verdict =
      once_.arrived(call.session, call.sequence, call.lowest_needed, replay_inputs_.time_us)
          .verdict;
  undo.roll_back(savepoint);
  return verdict == OnceTable::Verdict::kFresh;
}

// Executes RAFT.ONCE: runs the wrapped command, or repeats its cached reply. False if the wrapped
// command was aborted, for lack of memory or because it needs a newer cluster version.
bool StateMachine::run_once(DataContext& context, const Caller& caller) {
  const OnceCall call = parse_once_call(context.args);
  OnceTable::Answer answer =
      once_.arrived(call.session, call.sequence, call.lowest_needed, replay_inputs_.time_us);
  const bool is_script = call.command.spec != nullptr && call.command.spec->runs_script();
  if (answer.verdict == OnceTable::Verdict::kFresh && shard_.record().number != 0 &&
      (is_script ? reply_of_outcome(call.command.args).starts_with(kRefusalMark)
                 : call.command.spec != nullptr && has_foreign_key(call.command))) {
    answer.verdict = once_.refuse(call.session, call.sequence);
  }
  if (answer.verdict == OnceTable::Verdict::kRefused) {
    once_reply_.text() = is_script ? std::string(reply_of_outcome(call.command.args).substr(1))
                                   : wrong_shard_reply(call.command);
    counter_.count_error(once_reply_.text());
    resp::translate_reply(once_reply_, answer.protocol, context.reply);
    return true;
  }
  if (answer.verdict == OnceTable::Verdict::kKept) {
    ++counter_.stats().once_duplicates;
    if (answer.reply.starts_with('-')) counter_.count_error(answer.reply);
    once_reply_.text().assign(answer.reply);
    resp::translate_reply(once_reply_, answer.protocol, context.reply);
    return true;
  }
  if (answer.verdict != OnceTable::Verdict::kFresh) {
    const std::string refusal = once_verdict_error(call, answer);
    counter_.count_error("-" + refusal);
    context.reply.error(refusal);
    return true;
  }
  // The reply is replicated state, so all replicas write it in the session's protocol, and not in
  // that of the current client.
  resp::ReplyWriter reply(once_reply_, answer.protocol);
  const bool awaited = context.reply.buffer().keeps_all();
  once_reply_.keep_at_most(awaited ? SIZE_MAX
                                   : std::max<size_t>(answer.reply_bytes_max,
                                                      resp::ReplyBuffer::kDiscardedReplyBytesKept));
  if (!run_wrapped_command(call.command, context, reply, caller)) {
    once_reply_.clear();
    return false;
  }
  std::optional<std::string> kept;
  if (once_reply_.size() <= answer.reply_bytes_max) kept = once_reply_.str();
  once_.executed(call.session, call.sequence, std::move(kept));
  if (once_reply_.truncated()) {
    once_reply_.clear();
    context.reply.null();
  } else {
    resp::translate_reply(once_reply_, answer.protocol, context.reply);
  }
  return true;
}

// Runs the command that RAFT.ONCE wraps. For a script it only repeats the logged reply: the
// script's writes precede this command in the log.
bool StateMachine::run_wrapped_command(const WrappedCommand& command, DataContext& context,
                                       resp::ReplyWriter& reply, const Caller& caller) {
  const CommandSpec* spec = command.spec;
  RAFTKV_CHECK(spec != nullptr && (spec->data != nullptr || spec->runs_script()),
               "the log holds a command that this version does not know; upgrade this node");
  if (!spec->runs_script()) {
    DataContext carried{context.databases,   context.database, context.clock, command.args, reply,
                        context.random_state};
    carried.pattern_results = context.pattern_results;
    const bool done = run(*spec, carried, caller);
    // A leader of this release never logs such a call. One of an older release does not know the
    // option, and has logged the call in order to store its error.
    if (carried.needs_upgrade && !databases_.undo().recording()) {
      reply.error(kSyntaxError);
      return true;
    }
    context.needs_upgrade = carried.needs_upgrade;
    return done;
  }
  RAFTKV_CHECK(command.args.size() == outcome_of_eval("").size(),
               "a logged script reply of RAFT.ONCE has the wrong number of arguments");
  resp::ReplyBuffer text;
  text.text().assign(reply_of_outcome(command.args));
  resp::translate_reply(text, resp::Protocol::kResp3, reply);
  return true;
}

data::Keyspace::Digest StateMachine::digest() const {
  const data::Keyspace::Digest keys = databases_.digest(log_time_ms());
  const data::Keyspace::Digest parts = digest_of_parts();
  return {keys.low + parts.low, keys.high + parts.high};
}

data::Keyspace::Digest StateMachine::digest_of_parts() const {
  data::Keyspace::Digest sum{.low = cluster_version(), .high = 0};
  for (const data::Keyspace::Digest& part :
       {once_.digest(), scripts_.digest(), libraries_.digest(), settings_.digest(), users_.digest(),
        backups_.digest(), import_.digest(), shard_.digest(), change_rules_.digest()}) {
    sum.low += part.low;
    sum.high += part.high;
  }
  return sum;
}

}  // namespace raftkv::server
