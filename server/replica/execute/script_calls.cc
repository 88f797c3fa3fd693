// The commands that a script calls by redis.call(). They don't pass the session's admission: Redis
// has other rules for them, and other error texts.
#include <fmt/format.h>

#include "server/command/connection/access.h"
#include "server/command/core/local_text.h"
#include "server/command/core/session_commands.h"
#include "server/replica/execute/script_runner.h"

namespace raftkv::server {

namespace {

constexpr char kReadOnlyScript[] = "ERR Write commands are not allowed from read-only scripts.";

}  // namespace

void ScriptRunner::call(Args args, resp::ReplyWriter& reply) {
  const CommandSpec* spec = CommandTable::instance().resolve(args);
  if (spec != nullptr && spec->disabled) spec = nullptr;
  const resp::ReplyBuffer::Position begin = reply.buffer().end();
  const std::string& text = reply.buffer().text();
  CommandCounter& counter = state_.counter();
  if (const std::string error = validate_call(spec, args); !error.empty()) {
    reply.error(error);
    if (spec != nullptr) ++counter.of(*spec).rejected;
    counter.count_error(text);
  } else if (!item_.stopped()) {
    if (monitors_.any()) [[unlikely]]
      show(*spec, args);
    if (spec->data != nullptr) {
      call_on_data(*spec, args, reply);
    } else {
      call_without_data(*spec, args, reply);
      counter.count_call(*spec, text);
      if (text.starts_with('-')) counter.count_error(text);
    }
  }
  // If the script was aborted, redis.call() fails. A script that catches the error with pcall is
  // ended when its time slice is over.
  if (item_.stopped()) {
    reply.buffer().truncate_to(begin);
    reply.error(item_.error());
  }
  if (text.starts_with('-')) script_.last_error.assign(text, 0, text.find('\r'));
}

bool ScriptRunner::permits(Args args) {
  const CommandSpec& spec = *CommandTable::instance().resolve(args);
  const Requester& requester = item_.requester();
  const acl::Access& access = requester.host.services.access();
  if (access.is_changing(requester.client.login)) item_.depend_on_all();
  return !access.check(requester.client.login, spec, args);
}

// Empty if the script may call the command.
std::string ScriptRunner::validate_call(const CommandSpec* spec, Args args) {
  if (spec == nullptr) return "ERR Unknown Redis command called from script";
  if (!arity_fits(*spec, args.size())) {
    return "ERR Wrong number of args calling Redis command from script";
  }
  if ((spec->flags & (kNoScript | kStateMachine)) != 0 || !spec->subcommands.empty()) {
    return "ERR This Redis command is not allowed from script";
  }
  if (const acl::Denial denial = item_.check_permission(*spec, args, "lua")) {
    return acl::denial_error_in_script(denial, item_.requester().client.login.user);
  }
  // A script may catch this error, as it could with a release that lacks the command.
  if (spec->cluster_version > state_.cluster_version()) {
    return needs_upgrade_error(*spec, state_.cluster_version());
  }
  if (spec->validate != nullptr) {
    if (std::string error = spec->validate(args); !error.empty()) return error;
  }
  if (spec->is_write() && (script_.read_only || !item_.may_write())) return kReadOnlyScript;
  if ((spec->flags & kDenyOom) != 0 && oom_at_start_ && !script_.may_exceed_memory) {
    script_.got_oom_error = true;
    return std::string(kOutOfMemoryError);
  }
  if (item_.checks_slots()) return validate_slots(*spec, args);
  if (state_.counter().samples_slots(*script_.spec)) count_if_shards_would_break(*spec, args);
  return "";
}

// raftkv-cli warns of these calls before it adds a shard. A key outside of the slot of the script's
// declared keys may be at another shard then.
void ScriptRunner::count_if_shards_would_break(const CommandSpec& spec, Args args) {
  const std::optional<uint16_t> slot = first_key_slot(spec, args);
  if (crosses_slots(spec, args) || error_with_shards(spec, args) != nullptr ||
      (slot && slot != first_key_slot(*script_.spec, script_.args))) {
    ++state_.counter().stats().cross_slot_calls;
  }
}

std::string ScriptRunner::validate_slots(const CommandSpec& spec, Args args) {
  if (crosses_slots(spec, args)) {
    return fmt::format(
        "ERR Command '{}' in script attempted to access keys that don't hash to the same slot",
        CommandTable::instance().full_name(spec));
  }
  const std::optional<uint16_t> slot = first_key_slot(spec, args);
  if (!slot) return "";
  // The script's declared keys are here, so a redirect would not help. Unlike in Redis it is
  // rolled back: a slot move must not leave its work half done.
  if (item_.foreign_slot(spec, args)) {
    item_.stop("ERR Script attempted to access a non local key in a cluster node");
    return "";
  }
  if (!script_.slot) script_.slot = slot;
  if (!script_.one_slot || script_.slot == slot) return "";
  return "ERR Script attempted to access keys that do not hash to the same slot";
}

// Shows a command to clients in MONITOR. SELECT is shown with the database that it selects.
void ScriptRunner::show(const CommandSpec& spec, Args args) {
  const uint32_t database =
      spec.flags & kSelectsDatabase
          ? parse_database(args[1], state_.database_count()).value_or(script_.database)
          : script_.database;
  monitors_.show(spec, args, database, "lua");
}

void ScriptRunner::call_on_data(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  item_.run(spec, args, script_.database, reply, nullptr);
  // As in Redis, a script gets no OOM error after its first write, even if that changed nothing.
  if (spec.is_write()) script_.may_exceed_memory = true;
  if (script_.tracked && !spec.is_write()) item_.track_read_keys(spec, args);
}

void ScriptRunner::call_without_data(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  Requester& requester = item_.requester();
  if (spec.flags & kPubsub && spec.session != SessionOperation::kNone) {  // PUBLISH, SPUBLISH
    if (script_.read_only) return reply.error(kReadOnlyScript);
    if (script_.inside_raft_once)
      return reply.error(
          "ERR a script cannot publish messages inside RAFT.ONCE, because sessions do not track "
          "whether a message was sent");
    requester.scripts_publish = true;
    return reply.integer(static_cast<int64_t>(
        item_.publish({!spec.keys.empty(), std::string(args[1]), std::string(args[2])})));
  }
  if (spec.flags & kReturnsTime) {  // stands still, also if the script runs for long
    const int64_t unix_us = static_cast<int64_t>(script_.time_us) - state_.unix_epoch() * 1000;
    reply.array(2);
    reply.bulk_integer(unix_us / 1'000'000);
    return reply.bulk_integer(unix_us % 1'000'000);
  }
  if (spec.flags & kSelectsDatabase) {  // for the rest of the script, and not for its client
    const auto number = parse_database(args[1], state_.database_count());
    if (!number) return reply.error(number.error().text);
    script_.database = *number;
    return reply.ok();
  }
  if (can_nest(spec.session)) {  // WAIT, WAITAOF
    return requester.session->run_nested(spec.session, args, reply);
  }
  if ((spec.flags & kPubsub) != 0) item_.depend_on_subscribers();
  LocalContext context{requester.host, requester.client, args, reply};
  item_.run_guarded([&] { spec.local(context); });
}

}  // namespace raftkv::server
