// Executes RAFT.SESSION and RAFT.ONCE, on every replica.
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "resp/translate_reply.h"
#include "server/command/admin/shared_setting.h"
#include "server/command/scripting/eval_command.h"
#include "server/replica/payload.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

namespace {

void open_session(OnceTable& table, Args args, uint64_t now_us, resp::ReplyWriter& reply) {
  const std::optional<SessionOpening> opening = read_opening(args);
  RAFTKV_CHECK(opening,
               "the log opens a session in a form that this version does not know; "
               "upgrade this node");
  if (const std::optional<uint64_t> id = table.open(*opening, now_us)) {
    return reply.integer(static_cast<int64_t>(*id));
  }
  const std::string full =
      table.count() >= opening->sessions_max
          ? fmt::format("{} sessions are open, as many as --sessions_max allows", table.count())
          : fmt::format("the open sessions take {} bytes, as many as --sessions_bytes_max allows",
                        table.bytes());
  reply.error(
      fmt::format("MAXSESSIONS {}; close some with RAFT.SESSION CLOSE, give them a shorter "
                  "TTL, or raise the limit on every node",
                  full));
}

void list_sessions(const OnceTable& table, uint64_t first_id, uint64_t now_us,
                   resp::ReplyWriter& reply) {
  const std::vector<OnceTable::Facts> all = table.list(first_id, OnceTable::kListedMax, now_us);
  reply.array(all.size());
  const auto field = [&reply](std::string_view name, uint64_t value) {
    reply.bulk(name);
    reply.integer(static_cast<int64_t>(value));
  };
  for (const OnceTable::Facts& facts : all) {
    reply.map(9);
    field("session", facts.id);
    field("ttl", facts.ttl_us / 1'000'000);
    field("idle_ms", (now_us - facts.used_us) / 1000);
    field("executed", facts.executed);
    field("lowest", facts.acked);
    field("next", facts.next);
    field("replies", facts.replies);
    field("reply_bytes", facts.reply_bytes);
    field("resp", static_cast<uint64_t>(facts.protocol));
  }
}

// The error if a command is not executed, or if its first reply can't be repeated.
std::string refusal_of(const OnceCall& call, const OnceTable::Answer& answer) {
  using Verdict = OnceTable::Verdict;
  switch (answer.verdict) {
    case Verdict::kReplyGone:
      return fmt::format(
          "REPLYGONE command {} of session {} was executed, but its reply is no longer kept "
          "(--session_replies, --session_reply_bytes, --sessions_bytes_max)",
          call.sequence, call.session);
    case Verdict::kAcked:
      return fmt::format(
          "ACKED command {} of session {} is below {}, the lowest that its client said with ACK to "
          "need; whether it was executed is no longer known, and it is not executed now",
          call.sequence, call.session, answer.acked);
    case Verdict::kTooManyGaps:
      return fmt::format(
          "SEQGAPS command {} of session {} is not executed: its client has left out more than {} "
          "ranges of numbers, or the sessions together take --sessions_bytes_max; send those, or "
          "say "
          "with ACK that they won't come",
          call.sequence, call.session, OnceTable::kGapsMax);
    default:
      return fmt::format(
          "NOSESSION session {} is not open: it has expired, was closed, or never was; command {} "
          "is not executed now, and whether an earlier attempt was is unknown",
          call.session, call.sequence);
  }
}

}  // namespace

bool StateMachine::run_own(const CommandSpec& spec, DataContext& context,
                           const ClientState* client) {
  if (spec.wrapped_at != nullptr) return run_once(context, client);
  if (std::string_view(spec.group) == "scripting") {
    run_on_scripts(spec, context);
    return false;
  }
  if (is_shared_setting(spec)) {
    SharedValues& settings = lent_ ? lent_settings_ : settings_;
    settings_.record_change(databases_.undo(), access_meter_);
    RAFTKV_CHECK(settings.set(context.args[1], context.args[2]),
                 "the log holds a setting that this version does not know; upgrade this node");
    access_meter_.follow(settings.eviction.access);
    context.reply.ok();
  } else if (is_session_open(spec)) {
    open_session(once_, context.args, log_time_us_, context.reply);
  } else if (spec.is_write()) {
    const bool open = once_.close(read_session_id(context.args), log_time_us_);
    context.reply.integer(open ? 1 : 0);
  } else {
    list_sessions(once_, read_session_id(context.args), log_time_us_, context.reply);
  }
  return false;
}

bool StateMachine::run_once(DataContext& context, const ClientState* client) {
  const OnceCall call = read_once(context.args);
  const OnceTable::Answer answer =
      once_.arrived(call.session, call.sequence, call.lowest_needed, log_time_us_);
  if (answer.verdict == OnceTable::Verdict::kKept) {
    ++running_->stats().once_duplicates;
    once_reply_.text().assign(answer.reply);
    resp::translate_reply(once_reply_, answer.protocol, context.reply);
    return false;
  }
  if (answer.verdict != OnceTable::Verdict::kFresh) {
    context.reply.error(refusal_of(call, answer));
    return false;
  }
  const CommandSpec* spec = call.command.spec;
  RAFTKV_CHECK(spec != nullptr && (spec->data != nullptr || spec->runs_script()),
               "the log holds a command that this version does not know; upgrade this node");
  // The reply is replicated state, so all replicas write it in the session's protocol, and not in
  // that of the present client.
  resp::ReplyWriter reply(once_reply_, answer.protocol);
  const bool awaited = context.reply.buffer().keeps_all();
  once_reply_.keep_at_most(awaited ? SIZE_MAX : std::max<size_t>(answer.reply_bytes_max, 256));
  if (spec->runs_script()) {
    apply_outcome(call.command.args, reply);
  } else {
    DataContext carried{
        context.databases,   context.database, context.clock, call.command.args, reply,
        context.random_state};
    carried.listener = context.listener;
    run(*spec, carried, client);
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

// Applies the outcome of a script that ran before its batch entered the log.
void StateMachine::apply_outcome(Args outcome, resp::ReplyWriter& reply) {
  PayloadReader written(written_of_outcome(outcome));
  auto unread = resp::ReplyBuffer::unread();
  while (!written.done()) {
    written.next_item();
    const Args args = written.next_command();
    const CommandSpec* spec = CommandTable::instance().resolve(args);
    RAFTKV_CHECK(spec != nullptr, "a script wrote by a command that does not exist");
    resp::ReplyWriter ignored(unread);
    run_write(*spec, args, written.database(), ignored);
    unread.clear();
  }
  resp::ReplyBuffer text;
  text.text().assign(reply_of_outcome(outcome));
  resp::translate_reply(text, resp::Protocol::kResp3, reply);
}

data::Keyspace::Digest StateMachine::digest() const {
  const data::Keyspace::Digest keys = databases_.digest(log_time_ms());
  const data::Keyspace::Digest parts = digest_of_parts();
  return {keys.low + parts.low, keys.high + parts.high};
}

data::Keyspace::Digest StateMachine::digest_of_parts() const {
  const data::Keyspace::Digest sessions = once_.digest();
  const data::Keyspace::Digest scripts = scripts_.digest();
  const data::Keyspace::Digest libraries = libraries_.digest();
  const data::Keyspace::Digest settings = settings_.digest();
  return {sessions.low + scripts.low + libraries.low + settings.low,
          sessions.high + scripts.high + libraries.high + settings.high};
}

}  // namespace raftkv::server
