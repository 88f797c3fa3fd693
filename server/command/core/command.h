// Each command is declared once, as a CommandSpec. Everything else is derived from that: COMMAND
// and its subcommands, arity and key checks, routing, docs/reference/commands.md.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/shard/slots.h"
#include "resp/reply_writer.h"
#include "server/command/core/key_events.h"
#include "server/command/core/key_spec.h"
#include "storage/data/databases.h"

namespace raftkv::server {

namespace acl {
struct Credentials;
}

struct CommandSpec;
struct LocalContext;
class PatternResults;

// The context of a data command, identical on every replica. Nothing else may influence a write.
struct DataContext {
  data::Databases& databases;
  uint32_t database = 0;  // the number of the database that the command runs in
  data::Clock clock;      // a write: its entry's time. A read: see data::Clock
  Args args;
  resp::ReplyWriter& reply;  // a follower discards the replies of writes
  // The state of random(). For a write it comes from a seed in the log, which advances with each
  // logged write, so that all replicas draw the same numbers.
  uint64_t random_state = 0;
  uint64_t keyspace_hits = 0;
  uint64_t keyspace_misses = 0;
  data::Keyspace& keyspace = databases.at(database);  // the keys of `database`
  KeyListener* listener = nullptr;                    // null: nobody wants keyspace events
  bool needs_upgrade = false;                         // see require_version()
  // If set, there may be keys of other slots, which a command that lists keys must leave out.
  const SlotSet* visible_slots = nullptr;
  const SlotSet* owned_slots = nullptr;  // for a read; null without shards
  // Each match of a regular expression must go through this. Null for a read, which is not logged.
  PatternResults* pattern_results = nullptr;

  bool is_visible(std::string_view key) const {
    return visible_slots == nullptr || visible_slots->contains(key_slot(key));
  }

  // Checks that the cluster version allows an option or value that was introduced with `version`.
  // If false, the handler must return without a reply: its changes are rolled back, and the client
  // gets an error. Call it exactly where an older release rejects the option with kSyntaxError,
  // which that release may have stored for RAFT.ONCE.
  [[nodiscard]] bool require_version(uint32_t version) {
    needs_upgrade |= version > databases.cluster_version();
    return !needs_upgrade;
  }

  // Convert between Unix time, which clients use, and the log's clock. Both saturate, and a time
  // before the log's clock began becomes 0.
  data::TimeMs from_unix(int64_t unix_ms) const {
    return shift_time(unix_ms, databases.unix_epoch());
  }
  int64_t to_unix(data::TimeMs time) const { return shift_time(time, -databases.unix_epoch()); }
  static int64_t shift_time(int64_t time, int64_t by) {
    if (by == 0) return time;
    return by > 0 && time > INT64_MAX - by ? INT64_MAX : std::max(time, -by) + by;
  }

  // Emits a keyspace event. A handler must emit its events in Redis's order.
  void notify(EventClass event_class, std::string_view event, std::string_view key) {
    notify_in(database, event_class, event, key);
  }
  void notify_in(uint32_t where, EventClass event_class, std::string_view event,
                 std::string_view key) {
    if (listener != nullptr) [[unlikely]]
      listener->on_key_event(where, event_class, event, key);
  }

  uint64_t random();
  // Returns the initial state for the `index`th logged write after `seed`. It is a hash of both: a
  // sum would be the same for many writes, and so would their numbers.
  static uint64_t random_state_at(uint64_t seed, uint64_t index);
};

using DataHandler = void (*)(DataContext&);
using LocalHandler = void (*)(LocalContext&);

// The commands that a session executes itself, because they affect the commands before and after
// them, or wait (server/session/session_handlers.h).
enum class SessionOperation : uint8_t {
  kNone,
  kMulti,
  kExec,
  kDiscard,
  kWatch,
  kUnwatch,
  kWait,
  kSave,
  kSync,
  kMigrate,
  kPublish,
  kDebug,
  // The sidecar proxy's clients may use none from here on.
  kAddMember,
  kRemoveMember,
  kPromoteMember,
  kUpdateMember,
  kTransferLeadership,
  kResetClock,
  kFinishUpgrade,
  kPauseForHandoff,
  kOfferShard,
  kVerifyGrants,
  // All from here on are subcommands of RAFT.PROXY.
  kLocateLeader,
  kRenewProxy,
  kAttachProxy,
};

// True if the session can also run it inside of a transaction or a script.
constexpr bool can_nest(SessionOperation operation) {
  return operation == SessionOperation::kUnwatch || operation == SessionOperation::kWait ||
         operation == SessionOperation::kDebug;
}

using CommandFlags = uint64_t;

// Redis's command flags, as COMMAND INFO names them, and our own.
enum CommandFlag : CommandFlags {
  kWrite = CommandFlags{1} << 0,
  kReadonly = CommandFlags{1} << 1,
  kDenyOom = CommandFlags{1} << 2,
  kAdmin = CommandFlags{1} << 3,
  kNoScript = CommandFlags{1} << 4,
  kLoading = CommandFlags{1} << 5,  // allowed while the node loads
  kStale = CommandFlags{1} << 6,
  kFast = CommandFlags{1} << 7,
  kNoAuth = CommandFlags{1} << 8,
  kMovableKeys = CommandFlags{1} << 9,
  kNoMulti = CommandFlags{1} << 10,
  kBlocking = CommandFlags{1} << 11,
  kPubsub = CommandFlags{1} << 12,
  kSkipMonitor = CommandFlags{1} << 13,
  kSkipSlowlog = CommandFlags{1} << 14,
  kAllowBusy = CommandFlags{1} << 15,
  kNoAsyncLoading = CommandFlags{1} << 16,
  kNoMandatoryKeys = CommandFlags{1} << 17,  // a call without keys is valid, too
  // Ours, not shown: allowed for a RESP2 client in subscribed mode.
  kAllowSubscribed = CommandFlags{1} << 18,
  // Ours, not shown: chooses the database of the commands after it (SELECT).
  kSelectsDatabase = CommandFlags{1} << 19,
  // Ours, not shown: a write, though Redis does not call it one.
  kHiddenWrite = CommandFlags{1} << 20,
  // Ours, not shown: the leader runs or compiles a script first, and the log gets its effects
  // instead of the call.
  kRunsScript = CommandFlags{1} << 21,
  // Ours, not shown: only the leader runs the command, even if followers answer reads.
  kLeaderOnly = CommandFlags{1} << 22,
  // Ours, not shown: ends a transaction, even if the command itself is refused (EXEC).
  kEndsMulti = CommandFlags{1} << 23,
  // Ours, not shown: a local command that may run before the earlier commands of its connection are
  // complete, because it neither sees nor changes what they do (PING), or because they may wait for
  // it (SCRIPT KILL). Other local commands wait.
  kOvertakes = CommandFlags{1} << 24,
  // Ours, not shown: runs immediately between MULTI and EXEC, where other commands are queued.
  kNotQueuedInMulti = CommandFlags{1} << 25,
  // ACL categories that follow neither from the flags above nor from the group. Shown by COMMAND
  // INFO among the categories.
  kKeyspaceCategory = CommandFlags{1} << 26,
  kConnectionCategory = CommandFlags{1} << 27,
  kDangerousCategory = CommandFlags{1} << 28,
  kSortCategories = CommandFlags{1}
                    << 29,  // SORT: those of the types that it sorts, instead of @keyspace
  // Ours, not shown: the state machine runs the command on data outside of the keyspace: the
  // sessions of RAFT.SESSION and RAFT.ONCE, and the scripts.
  kStateMachine = CommandFlags{1} << 30,
  // Ours, not shown: replies with the time. A script gets the time of its entry instead.
  kReturnsTime = CommandFlags{1} << 31,
  // Ours, not shown: delete all keys of the client's database, or of all databases.
  kFlushesDatabase = CommandFlags{1} << 32,
  kFlushesAllDatabases = CommandFlags{1} << 33,
  // Ours, not shown: subscribe to the channels, or to the patterns, that are the arguments.
  kSubscribesToChannels = CommandFlags{1} << 34,
  kSubscribesToPatterns = CommandFlags{1} << 35,
  // Ours, not shown: CONFIG SET, which becomes a write if it names a setting of the whole cluster.
  kSetsConfig = CommandFlags{1} << 36,
  // Ours, not shown: a preceding CLIENT CACHING still applies to the command after this one.
  kKeepsClientCaching = CommandFlags{1} << 37,
  // Ours, not shown: the session handler records its own duration (DEBUG SLEEP).
  kTimesItself = CommandFlags{1} << 38,
  // Ours, not shown. A command counts as one use (LRU, LFU) of each key that it looks up or
  // changes, unless its client has sent CLIENT NO-TOUCH. These commands never count, or count
  // regardless.
  kNeverTouches = CommandFlags{1} << 39,
  kAlwaysTouches = CommandFlags{1} << 40,
  // In the ACL category @admin, but without the flag kAdmin (ROLE).
  kAdminCategory = CommandFlags{1} << 48,
  // In @fast, for the command of a module (modules.h). Otherwise that is in neither @fast nor
  // @slow.
  kFastCategory = CommandFlags{1} << 49,
  // Ours, not shown: unless the handler replies, the session waits until the process exits or the
  // shutdown fails.
  kShutsDown = CommandFlags{1} << 50,
};

enum class ArgType : uint8_t {
  kKey,
  kString,
  kInteger,
  kDouble,
  kUnixTime,
  kPattern,
  kPureToken,
  kOneOf,
  kBlock
};

// An argument in COMMAND DOCS, from which redis-cli builds its hints. doc_args.h has the builders.
struct ArgDoc {
  enum : uint32_t { kOptional = 1, kMultiple = 2, kMultipleToken = 4 };

  constexpr ArgDoc optional() const { return with(kOptional); }
  constexpr ArgDoc multiple() const { return with(kMultiple); }
  // The token is repeated before each of the multiple values.
  constexpr ArgDoc multiple_token() const { return with(kMultipleToken); }

  const char* name;
  ArgType type;
  const char* token = nullptr;  // the keyword before the value, such as "EX"
  uint32_t flags = 0;
  std::span<const ArgDoc> children = {};  // of kOneOf and kBlock

 private:
  constexpr ArgDoc with(uint32_t flag) const { return {name, type, token, flags | flag, children}; }
};

// What a command does with scripts and libraries. These commands have no handlers on the keyspace:
// the leader's run of a script and the state machine act on this value.
enum class Scripting : uint8_t {
  kNone,
  kRunSource,
  kRunBySha,
  kCallFunction,
  kShowScript,
  kFlushScripts,
  // All from here on concern libraries.
  kLoadLibrary,
  kRestoreLibraries,
  kDeleteLibrary,
  kFlushLibraries,
  kListLibraries,
  kDumpLibraries,
  kCountLibraries,
};

// What a kStateMachine command does with the replicated state beside the keys. kNone for RAFT.ONCE
// and for the group "scripting".
enum class StateOperation : uint8_t {
  kNone,
  kChangeSettings,
  kChangeUsers,
  kExpectBackup,
  kRecordBackup,
  kRecordVerification,
  kEndBackup,
  kOpenSession,
  kCloseSession,
  kListSessions,
  kApplyProxyRecord,
  kBeginImport,
  kApplyImport,
  kEndImport,
  kShowImport,
  kSetChangeRule,
  kDeleteChangeRule,
  kListChangeRules,
  kCountDroppedEvents,
  // All from here on are subcommands of RAFT.SHARD.
  kShowShard,
  kJoinShard,
  kGrantShards,
  kLearnTopology,
  kFenceSlots,
  kImportSlots,
  kHandOffSlots,
  kLeaveCluster,
  // Only a leader writes the rest, into its log.
  kEndCleanup,
  kSetSharedVersion,
  kRecordReplacement,
};

// What external replicas get for a write (docs/internals/external-replicas.md). The first form is
// right for any write of keys; the others are cheaper.
enum class Propagation : uint8_t {
  kValues,      // the values of the keys that it has changed
  kVerbatim,    // the command itself: Redis 7.0 has it, and each server gets the same result
  kUnblocked,   // its non-blocking form: LPOP for BLPOP
  kMove,        // MOVE, with a DEL in place of REPLACE
  kTtl,         // the absolute TTL of its key
  kElements,    // the elements that it has changed (data::EditWatcher)
  kLibrary,     // FUNCTION LOAD
  kNothing,     // a replica has no such state
  kExpiration,  // not a command: the deletion of expired keys and fields
  // The command itself, with these arguments in canonical notation. Servers disagree on others.
  kScoreBounds,
  kStreamIds,
};

// Numbers all commands and subcommands from 0, as an index for arrays. It differs between releases,
// so it must never be stored or sent.
using CommandId = uint16_t;
inline constexpr CommandId kNoCommandId = UINT16_MAX;

// Code that treats a command specially checks a flag or a field. It never compares the name or a
// handler (tests/structure/check_tree.py).
struct CommandSpec {
  const char* name;  // lower case; of a subcommand the second word only
  int arity;         // as Redis: negative means "at least"; counts the container's name too
  CommandFlags flags;
  KeySpecs keys;
  // The handler: exactly one of `data`, `local` and `session` is set. Exceptions: a container may
  // have none. A kStateMachine command has none, or `local`, which replies while a script is
  // paused. The `data` of a kBlocking command never waits: if it replies null, the session blocks
  // and runs it again later.
  DataHandler data = nullptr;
  LocalHandler local = nullptr;
  SessionOperation session = SessionOperation::kNone;
  // For a write: true if this call can't change anything, so that it may run as a read. False is
  // always safe.
  bool (*only_reads)(Args) = nullptr;
  Scripting scripting = Scripting::kNone;
  StateOperation operation = StateOperation::kNone;
  Propagation propagation = Propagation::kValues;
  // As COMMAND DOCS names it: "string", "sorted-set", "server" ... It also decides the ACL category
  // and the chapter of docs/reference/commands.md.
  const char* group = "";
  const char* summary = "";  // our own words
  const char* since = "";    // the first version of Redis that has the command
  // The first cluster version that has the command (docs/operating/upgrades.md). Only for data
  // commands.
  uint32_t cluster_version = 1;
  const char* complexity = "";
  std::span<const ArgDoc> arguments = {};
  std::span<const CommandSpec> subcommands = {};
  const char* remark = "";  // what differs from Redis, for docs/reference/commands.md
  // Hints for clients that route commands or merge replies themselves, as COMMAND INFO lists them,
  // separated by spaces ("request_policy:all_shards nondeterministic_output").
  const char* tips = "";
  const char* deprecated_since = "";  // empty: not deprecated
  const char* replaced_by = "";
  // An additional check of the arguments before the call enters the log, so that replicas need not
  // check them again. Returns the error, or an empty text.
  std::string (*validate)(Args) = nullptr;
  // For a command that wraps another one (RAFT.ONCE): returns the index of the wrapped command's
  // name, or an index past the last argument if there is none.
  size_t (*wrapped_at)(Args) = nullptr;
  // True if the argument at `index` is a password, which SLOWLOG and MONITOR must not show.
  bool (*secret)(Args, size_t index) = nullptr;
  // For a command that can log in: the credentials of this call, if it has any.
  std::optional<acl::Credentials> (*credentials)(Args) = nullptr;
  // For a command that may read keys which it does not name, so that its user must be allowed to
  // read all keys: the option that makes this call do so ("" if it needs none), or null.
  const char* (*reads_any_key)(Args) = nullptr;
  // For a command that may use keys which it does not name: the error of this call if there are
  // several shards, or null.
  const char* (*error_with_shards)(Args) = nullptr;
  // True if each call is recorded in the audit trail, because it controls the cluster or the node,
  // or copies data out. A node that may lack changes of users does not run such a command.
  bool audited = false;
  // True if the command exists only for raftkv-cli or as a record in the log, and may change in any
  // release (docs/reference/stability.md). Subcommands inherit it from their container.
  bool internal = false;

  // Not declared: the CommandTable sets these in its copy of the declaration.
  CommandId id = kNoCommandId;
  const CommandSpec* container = nullptr;  // of a subcommand
  bool may_cross_slots = false;            // a call may have several keys, or error_with_shards
  bool disabled = false;                   // see CommandTable::disable()

  bool is_write() const { return flags & (kWrite | kHiddenWrite); }
  bool runs_script() const { return flags & kRunsScript; }
  bool concerns_libraries() const { return scripting >= Scripting::kLoadLibrary; }
  bool concerns_shards() const { return operation >= StateOperation::kShowShard; }
  bool concerns_proxies() const { return session >= SessionOperation::kLocateLeader; }
  bool is_data() const { return data != nullptr || (flags & kStateMachine); }
};

// The declarations of the families, besides those in families.h. The CommandTable copies them.
std::span<const CommandSpec> string_commands();
std::span<const CommandSpec> generic_commands();
std::span<const CommandSpec> scripting_commands();   // EVAL SCRIPT: kStateMachine
std::span<const CommandSpec> connection_commands();  // PING ECHO HELLO CLIENT SELECT RESET QUIT ...
std::span<const CommandSpec> cluster_commands();     // CLUSTER READONLY READWRITE
std::span<const CommandSpec> server_commands();      // INFO CONFIG TIME ...
std::span<const CommandSpec> save_commands();        // BGSAVE SAVE LASTSAVE
std::span<const CommandSpec> command_commands();     // COMMAND
std::span<const CommandSpec> raft_commands();        // RAFT.MEMBERS RAFT.TRANSFER
std::span<const CommandSpec> snapshot_commands();    // RAFT.SNAPSHOT
std::span<const CommandSpec> transaction_commands();  // MULTI EXEC DISCARD WATCH UNWATCH WAIT
std::span<const CommandSpec> once_commands();         // RAFT.SESSION RAFT.ONCE: kStateMachine

// The table of all commands; immutable once the server has started.
class CommandTable {
 public:
  static const CommandTable& instance();
  // Makes a top-level command unknown to clients and their scripts. find() and resolve() still
  // return it, because the log may contain it. Call this before any other thread uses the table.
  static void disable(std::string_view name);

  // Finds a top-level command or a container ("client") by its name, ignoring case. Null if there
  // is none.
  const CommandSpec* find(std::string_view name) const;
  // The command that `args` call: if args[0] is a container and there is a second word, its
  // subcommand. Null if the command or subcommand is unknown.
  const CommandSpec* resolve(Args args) const;

  // Returns the error if the command is unknown or has a wrong number of arguments, in Redis's
  // words, without '-' and CRLF ("ERR unknown command 'foo', with args beginning with: 'bar' ").
  // Else empty. Sets `spec` to the result of resolve().
  std::string lookup_error(Args args, const CommandSpec** spec) const;
  // Like lookup_error(), and also checks CommandSpec::validate.
  std::string admission_error(Args args, const CommandSpec** spec) const;

  std::span<const CommandSpec* const> all() const;  // top-level, sorted by name
  // All commands and subcommands; the index is the id.
  std::span<const CommandSpec> by_id() const;
  // "get", "client|list". `spec` must be from this table.
  std::string_view full_name(const CommandSpec& spec) const;

 private:
  CommandTable();
  struct Impl;
  Impl* impl_;  // lives as long as the process
};

// The subcommand of that name, in any case. Null if there is none.
const CommandSpec* find_subcommand(const CommandSpec& container, std::string_view name);

// Redis's errors if args[0] is no command, or args[1] no subcommand of it.
std::string unknown_command_error(Args args);
std::string unknown_subcommand_error(Args args);

bool arity_fits(const CommandSpec& spec, size_t args);
// The error for a call that needs a newer version than the cluster's, without '-' and CRLF.
std::string needs_upgrade_error(const CommandSpec& spec, uint32_t cluster_version);
// A command may wrap another one as its last arguments (RAFT.ONCE). Then this is the wrapped
// command with its arguments, or a null spec if there is no such command. Else it is `spec` and
// `args` themselves.
struct WrappedCommand {
  const CommandSpec* spec = nullptr;
  Args args;
};
WrappedCommand unwrap(const CommandSpec& spec, Args args);
// Calls visit(index, access) for each key argument of the command itself, in the order of its
// KeySpecs. Keys of a wrapped command do not count. If arguments are missing, some or all keys are
// left out.
void for_each_key_index(const CommandSpec& spec, Args args,
                        const std::function<void(size_t index, uint32_t access)>& visit);
// Returns how this call accesses a key, in case that depends on the options (kKeyVariable).
// `from_key`: the arguments from the key on.
uint32_t key_access_for_call(const CommandSpec& spec, uint32_t access, Args from_key);
// Calls visit(key) for each key argument, also of a wrapped command.
void for_each_key(const CommandSpec& spec, Args args,
                  const std::function<void(std::string_view)>& visit);

// These look at the wrapped command, if there is one.
// The slot of the first key; nothing if there is none.
std::optional<uint16_t> first_key_slot(const CommandSpec& spec, Args args);
inline uint16_t command_slot(const CommandSpec& spec, Args args) {
  return first_key_slot(spec, args).value_or(0);
}
// True if the keys have different slots.
bool crosses_slots(const CommandSpec& spec, Args args);
// See CommandSpec::error_with_shards.
inline const char* error_with_shards(const CommandSpec& spec, Args args) {
  const WrappedCommand call = unwrap(spec, args);
  return call.spec->error_with_shards != nullptr ? call.spec->error_with_shards(call.args)
                                                 : nullptr;
}

// docs/reference/commands.md, generated (raftkv-server --print_commands_md).
std::string commands_markdown(const CommandTable& table);

}  // namespace raftkv::server
