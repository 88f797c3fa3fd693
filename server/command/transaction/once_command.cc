#include "server/command/transaction/once_command.h"

#include <fmt/format.h>

#include <charconv>

#include "base/parse_number.h"
#include "resp/sidecar_protocol.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

constexpr size_t kSequenceArgIndex = 2;
constexpr size_t kAckArgIndex = 3;
constexpr char kSessionSyntax[] = "ERR session ID must be a number returned by RAFT.SESSION OPEN";

std::optional<uint64_t> parse_positive_number(std::string_view text) {
  const std::optional<int64_t> value = parse_integer(text);
  if (!value || *value <= 0) return std::nullopt;
  return static_cast<uint64_t>(*value);
}

// Parses a number that the command's validate function has already checked.
uint64_t parse_validated_number(std::string_view text) {
  uint64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

bool has_ack(Args args) {
  return args.size() > kAckArgIndex && same_word(args[kAckArgIndex], "ACK");
}

size_t once_wrapped_at(Args args) {
  return has_ack(args) ? kAckArgIndex + 2 : kAckArgIndex;
}

// --- admission ------------------------------------------------------------------------------

std::string validate_wrapped(Args inner) {
  if (inner.empty()) return "ERR RAFT.ONCE requires a command to execute";
  const CommandSpec* spec = CommandTable::instance().resolve(inner);
  // Detect a nested RAFT.ONCE before calling admission_error(), which would recurse into this
  // function once per level of nesting.
  const bool script =
      spec != nullptr && spec->runs_script() && !spec->is_write() && !(spec->flags & kReadonly);
  const bool nested = spec != nullptr && (spec->flags & kStateMachine) && !script;
  if (!nested) {
    std::string error = CommandTable::instance().admission_error(inner, &spec);
    if (!error.empty()) return error;
  }
  const char* why = nullptr;
  if (nested) {
    why =
        "nested calls are not allowed, nor are commands that manage sessions, "
        "scripts or cluster-wide settings";
  } else if (!spec->is_write() && !script) {
    why = "only writes are allowed; other commands are safe to retry without RAFT.ONCE";
  } else if (spec->flags & (kBlocking | kNoMulti)) {
    why = "blocking commands and commands that cannot run in a transaction are not allowed";
  }
  if (why == nullptr) return {};
  return fmt::format("ERR RAFT.ONCE cannot execute '{}': {}", lower_word(inner[0]), why);
}

std::string validate_once(Args args) {
  if (!parse_positive_number(args[1])) return kSessionSyntax;
  const std::optional<uint64_t> sequence = parse_positive_number(args[kSequenceArgIndex]);
  if (!sequence) return "ERR RAFT.ONCE sequence number must be a positive integer";
  if (has_ack(args)) {
    const auto lowest = args.size() > kAckArgIndex + 1
                            ? parse_positive_number(args[kAckArgIndex + 1])
                            : std::nullopt;
    if (!lowest) return "ERR RAFT.ONCE ACK must be a positive integer";
    if (*lowest > *sequence) {
      return "ERR RAFT.ONCE ACK must not be greater than the command's sequence number";
    }
  }
  return validate_wrapped(args.subspan(std::min(once_wrapped_at(args), args.size())));
}

std::string validate_session_open(Args args) {
  if (args.size() == 2) return {};
  if (args.size() != 4 || !same_word(args[2], "TTL")) return kSyntaxError;
  const std::optional<uint64_t> ttl = parse_positive_number(args[3]);
  if (ttl && *ttl <= kSessionTtlMaxS) return {};
  return fmt::format("ERR TTL must be between 1 and {} seconds", kSessionTtlMaxS);
}

std::string validate_session_close(Args args) {
  return parse_positive_number(args[2]) ? std::string() : kSessionSyntax;
}

std::string validate_session_list(Args args) {
  if (args.size() == 2) return {};
  if (args.size() != 4 || !same_word(args[2], "FROM")) return kSyntaxError;
  return parse_positive_number(args[3]) ? std::string() : kSessionSyntax;
}

// --- declarations ---------------------------------------------------------------------------

constexpr ArgDoc kOpenArguments[] = {arg::integer("seconds", "TTL").optional()};
constexpr ArgDoc kCloseArguments[] = {arg::integer("session")};
constexpr ArgDoc kSessionListArguments[] = {arg::integer("session", "FROM").optional()};
constexpr ArgDoc kOnceArguments[] = {
    arg::integer("session"), arg::integer("sequence"), arg::integer("lowest", "ACK").optional(),
    arg::string("command"), arg::string("arg").optional().multiple()};

// RaftKV's own commands are not in any version of Redis. They get the version that RaftKV was first
// compatible with.
constexpr char kOnceSinceVersion[] = "7.0.0";

constexpr CommandSpec kSessionSubcommands[] = {
    {.name = "open",
     .arity = -2,
     .flags = kWrite | kNoScript | kNoMulti | kFast | kStateMachine,
     .keys = {},
     .operation = StateOperation::kOpenSession,
     .group = "raft",
     .summary = "Opens a session for RAFT.ONCE and returns its ID.",
     .since = kOnceSinceVersion,
     .complexity = "O(log N), where N is the number of sessions",
     .arguments = kOpenArguments,
     .remark = "The session expires after `TTL` seconds of inactivity, measured by the log clock. "
               "`TTL` defaults to the leader's `--session_ttl_s` setting. Returns `MAXSESSIONS` "
               "if the `--sessions_max` or `--sessions_bytes_max` limit has been reached.",
     .validate = validate_session_open},
    {.name = "close",
     .arity = 3,
     .flags = kWrite | kNoScript | kNoMulti | kFast | kStateMachine,
     .keys = {},
     .operation = StateOperation::kCloseSession,
     .group = "raft",
     .summary = "Closes a session and discards its stored replies.",
     .since = kOnceSinceVersion,
     .complexity = "O(N), where N is the number of stored replies",
     .arguments = kCloseArguments,
     .remark = "Returns 1 if the session was open, and 0 otherwise.",
     .validate = validate_session_close},
    {.name = "list",
     .arity = -2,
     .flags = kAdmin | kReadonly | kStateMachine,
     .keys = {},
     .operation = StateOperation::kListSessions,
     .group = "raft",
     .summary = "Lists the open sessions, ordered by ID.",
     .since = kOnceSinceVersion,
     .complexity = "O(N), where N is the number of sessions listed",
     .arguments = kSessionListArguments,
     .remark = "Returns at most 1000 sessions. Use `FROM` to continue from a session ID.",
     .tips = "nondeterministic_output",
     .validate = validate_session_list},
    help_subcommand("raft", kOnceSinceVersion),
};

constexpr ArgDoc kProxyRenewArguments[] = {arg::string("secret"), arg::integer("session"),
                                           arg::integer("number").optional().multiple()};
constexpr ArgDoc kProxyAttachArguments[] = {arg::string("secret"), arg::integer("session"),
                                            arg::integer("term"), arg::integer("connection"),
                                            arg::integer("request")};
constexpr ArgDoc kProxyRecordArguments[] = {arg::string("record")};
constexpr CommandFlags kProxyFlags = kAdmin | kNoScript | kNoMulti | kLoading | kStale | kAllowBusy;

constexpr CommandSpec kProxySubcommands[] = {
    {.name = "leader",
     .arity = 2,
     .flags = kProxyFlags,
     .keys = {},
     .session = SessionOperation::kLocateLeader,
     .group = "raft",
     .summary = "Returns the term in which this node leads, and the addresses of all members.",
     .since = kOnceSinceVersion,
     .complexity = "O(N), where N is the number of members"},
    {.name = "renew",
     .arity = -4,
     .flags = kProxyFlags,
     .keys = {},
     .session = SessionOperation::kRenewProxy,
     .group = "raft",
     .summary = "Extends the session of a sidecar proxy, and discards acknowledged replies.",
     .since = kOnceSinceVersion,
     .complexity = "O(N), where N is the number of discarded replies",
     .arguments = kProxyRenewArguments},
    {.name = "attach",
     .arity = 7,
     .flags = kProxyFlags,
     .keys = {},
     .session = SessionOperation::kAttachProxy,
     .group = "raft",
     .summary = "Starts or resumes a client connection of a sidecar proxy.",
     .since = kOnceSinceVersion,
     .complexity = "O(N), where N is the size of the connection's stored replies",
     .arguments = kProxyAttachArguments},
    {.name = "record",
     .arity = 3,
     .flags = kAdmin | kNoScript | kHiddenWrite | kSkipSlowlog | kStateMachine,
     .keys = {},
     .operation = StateOperation::kApplyProxyRecord,
     .group = "raft",
     .summary = "Used internally to store and discard the replies for a sidecar proxy.",
     .since = kOnceSinceVersion,
     .cluster_version = resp::sidecar::kClusterVersion,
     .complexity = "O(log N), where N is the number of stored replies",
     .arguments = kProxyRecordArguments,
     .remark = "Written to the log by the leader. Clients cannot send this command.",
     .validate = refuse_leader_record},
    help_subcommand("raft", kOnceSinceVersion),
};

}  // namespace

std::span<const CommandSpec> once_commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "raft.session",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "raft",
       .summary = "Manages RAFT.ONCE sessions.",
       .since = kOnceSinceVersion,
       .complexity = "Depends on the subcommand.",
       .subcommands = kSessionSubcommands},
      {.name = "raft.proxy",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "raft",
       .summary = "Serves the sidecar proxy.",
       .since = kOnceSinceVersion,
       .complexity = "Depends on the subcommand.",
       .subcommands = kProxySubcommands,
       .internal = true},
      {.name = "raft.once",
       .arity = -4,
       .flags = kWrite | kDenyOom | kNoScript | kMovableKeys | kSkipSlowlog | kStateMachine,
       .keys = {},
       .group = "raft",
       .summary = "Executes a write at most once. A retry returns the original reply.",
       .since = kOnceSinceVersion,
       .complexity = "Same as the wrapped command, plus O(log N), "
                     "where N is the total number of sessions and stored replies",
       .arguments = kOnceArguments,
       .remark =
           "The client numbers its writes, starting at 1, and sends them roughly in order. "
           "`ACK` is the lowest sequence number that the client may still retry. "
           "A `NOSESSION` error means that the session no longer exists, "
           "so the outcome of its writes is unknown. "
           "`REPLYGONE` means that the write was executed, but its reply is no longer stored. "
           "`ACKED` means that the sequence number is lower than an earlier `ACK`. "
           "`SEQGAPS` means that too many sequence numbers were skipped.",
       .validate = validate_once,
       .wrapped_at = once_wrapped_at},
  };
  return kCommands;
}

OnceCall parse_once_call(Args args) {
  OnceCall call;
  call.session = parse_validated_number(args[1]);
  call.sequence = parse_validated_number(args[kSequenceArgIndex]);
  if (has_ack(args)) call.lowest_needed = parse_validated_number(args[kAckArgIndex + 1]);
  call.command.args = args.subspan(once_wrapped_at(args));
  call.command.spec = CommandTable::instance().resolve(call.command.args);
  return call;
}

uint64_t read_session_id(Args args) {
  return args.size() > 2 ? parse_validated_number(args.back()) : 0;
}

uint64_t session_id_of_call(const CommandSpec& spec, Args args) {
  if (spec.wrapped_at != nullptr) return parse_validated_number(args[1]);
  return spec.operation == StateOperation::kCloseSession ? read_session_id(args) : 0;
}

std::vector<std::string> session_open_for_log(Args args, const OnceLimits& limits,
                                              resp::Protocol protocol, uint64_t owner) {
  const uint64_t ttl_s = args.size() == 4 ? parse_validated_number(args[3]) : limits.ttl_s;
  return {std::string(args[0]),
          std::string(args[1]),
          std::to_string(ttl_s),
          std::to_string(static_cast<int>(protocol)),
          std::to_string(limits.replies_max),
          std::to_string(limits.reply_bytes_max),
          std::to_string(limits.sessions_max),
          std::to_string(limits.table_bytes_max),
          std::to_string(owner)};
}

std::optional<SessionOpenRecord> parse_logged_session_open(Args args) {
  if (args.size() != 9) return std::nullopt;
  uint64_t numbers[7] = {};
  for (size_t i = 0; i + 2 < args.size(); ++i) {
    const std::string_view text = args[i + 2];
    if (!parse_number(text, numbers[i])) return std::nullopt;
  }
  const auto protocol = static_cast<resp::Protocol>(numbers[1]);
  if (protocol != resp::Protocol::kResp2 && protocol != resp::Protocol::kResp3) return std::nullopt;
  return SessionOpenRecord{.ttl_s = numbers[0],
                           .protocol = protocol,
                           .replies_max = numbers[2],
                           .reply_bytes_max = numbers[3],
                           .sessions_max = numbers[4],
                           .table_bytes_max = numbers[5],
                           .owner = numbers[6]};
}

}  // namespace raftkv::server
