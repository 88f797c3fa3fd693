#include "server/command/cluster/shard_command.h"

#include <fmt/format.h>

#include <algorithm>
#include <expected>
#include <utility>

#include "base/ascii.h"
#include "base/parse_number.h"
#include "server/command/args/arg_reader.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

constexpr uint64_t kHandoffPauseMsMax = 5000;
// Leaves room for the increments of all future slot moves.
constexpr uint64_t kSlotEpochMax = uint64_t{1} << 60;

uint64_t read_unsigned(ArgReader& in, std::string_view name, uint64_t min, uint64_t max) {
  uint64_t value = 0;
  if (parse_number(in.word(), value) && value >= min && value <= max) return value;
  in.fail(fmt::format("ERR {} must be an integer between {} and {}", name, min, max));
  return min;
}

uint32_t read_shard_number(ArgReader& in) {
  return static_cast<uint32_t>(read_unsigned(in, "shard", 1, kShardsMax));
}

std::string_view read_import_token(ArgReader& in) {
  const std::string_view text = in.word();
  if (text.empty() || text.size() > 64 ||
      !std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; })) {
    in.fail("ERR the token must consist of 1 to 64 printable characters, with no spaces");
  }
  return text;
}

SlotSet read_slot_set(ArgReader& in) {
  const auto slots = SlotSet::parse(in.word());
  if (!slots || slots->empty())
    in.fail(slots ? "ERR no slots specified" : "ERR " + slots.error().text);
  return slots.value_or(SlotSet());
}

Topology read_topology(ArgReader& in) {
  const auto topology = Topology::decode(in.word());
  auto valid = topology ? topology->validate() : without_value(topology);
  if (valid && topology->slots.newest(SlotSet::all()).epoch > kSlotEpochMax)
    valid = std::unexpected("slot epoch out of range");
  if (!valid) in.fail("ERR invalid topology: " + valid.error().text);
  return topology.value_or(Topology());
}

// The optional last argument. Release 1.0 does not know it, so it is omitted if there is no rule.
std::vector<ChangeRule> read_moving_rules(ArgReader& in, const SlotSet& slots) {
  if (!in.more()) return {};
  auto rules = decode_change_rules(in.word()).value_or(std::vector<ChangeRule>());
  const auto moves = [&slots](const ChangeRule& rule) { return rule.lies_within(slots); };
  if (rules.empty() || in.more() || !std::ranges::all_of(rules, moves))
    in.fail("ERR invalid change stream rules");
  return rules;
}

ShardCall read_shard_call(StateOperation operation, ArgReader& in) {
  const auto epoch = [&in] { return read_unsigned(in, "epoch", 1, kSlotEpochMax); };
  const auto version = [&in] { return read_unsigned(in, "version", 0, INT64_MAX); };
  ShardCall call;
  if (operation == StateOperation::kJoinShard) {
    call.shard = read_shard_number(in);
    call.topology = read_topology(in);
    call.shared_version = version();
  } else if (operation == StateOperation::kLearnTopology ||
             operation == StateOperation::kGrantShards) {
    call.topology = read_topology(in);
  } else if (operation == StateOperation::kFenceSlots) {
    call.slots = read_slot_set(in);
  } else if (operation == StateOperation::kImportSlots) {
    call.token = read_import_token(in);
    call.slots = read_slot_set(in);
    call.epoch = epoch();
    call.rules = read_moving_rules(in, call.slots);
  } else if (operation == StateOperation::kHandOffSlots) {
    call.slots = read_slot_set(in);
    call.epoch = epoch();
    call.shard = read_shard_number(in);
    call.grant_token = read_unsigned(in, "grant token", 0, UINT64_MAX);
    call.replication_id = in.word();
    call.offset = read_unsigned(in, "offset", 0, INT64_MAX);
    call.rules = read_moving_rules(in, call.slots);
  } else if (operation == StateOperation::kSetSharedVersion) {
    call.shared_version = version();
    call.definitions_version = version();
    call.definitions_settled = read_unsigned(in, "flag", 0, 1) == 1;
  } else if (operation == StateOperation::kRecordReplacement && in.more()) {
    call.suspension = in.word();
  }
  return call;
}

ShardCall read_offer(Args args, ArgReader& in) {
  ShardCall call;
  call.is_probe = args.size() > 4;
  if (args.size() >= 4) call.shard = read_shard_number(in);
  call.topology = read_topology(in);
  return call;
}

std::string validate_offer(Args args) {
  if (args.size() > 5 || (args.size() == 5 && !same_word(args[4], "probe"))) return kSyntaxError;
  ArgReader in(args, 2);
  read_offer(args, in);
  return in.error();
}

template <StateOperation kOperation>
std::string validate_shard_call(Args args) {
  ArgReader in(args, 2);
  read_shard_call(kOperation, in);
  return in.error();
}

std::string validate_handoff_pause(Args args) {
  ArgReader in(args, 2);
  read_unsigned(in, "the pause duration in milliseconds", 1, kHandoffPauseMsMax);
  return in.error();
}

constexpr ArgDoc kTopologyArg = arg::string("topology");
constexpr ArgDoc kSlotsArg = arg::string("slots");
constexpr ArgDoc kSlotEpochArg = arg::integer("epoch");
constexpr ArgDoc kSharedVersionArg = arg::integer("shared-version");
constexpr ArgDoc kMovingRulesArg = arg::string("rules").optional();
constexpr ArgDoc kShardJoinArguments[] = {arg::integer("number"), kTopologyArg, kSharedVersionArg};
constexpr ArgDoc kShardOfferArguments[] = {kShardJoinArguments[0], kTopologyArg,
                                           arg::token("probe", "PROBE").optional()};
constexpr ArgDoc kShardAdoptedArguments[] = {kSharedVersionArg, arg::integer("definitions-version"),
                                             arg::integer("settled")};
constexpr ArgDoc kShardImportArguments[] = {arg::string("token"), kSlotsArg, kSlotEpochArg,
                                            kMovingRulesArg};
constexpr ArgDoc kShardReplacedArguments[] = {arg::string("cause").optional()};
constexpr ArgDoc kShardPauseArguments[] = {arg::integer("milliseconds")};
constexpr ArgDoc kShardHandoffArguments[] = {kSlotsArg,
                                             kSlotEpochArg,
                                             arg::integer("target"),
                                             arg::integer("grant-token"),
                                             arg::string("replication-id"),
                                             arg::integer("offset"),
                                             kMovingRulesArg};

constexpr CommandFlags kShardFlags = kAdmin | kNoScript | kNoMulti;

template <StateOperation kOperation>
constexpr CommandSpec shard_write(const char* name, std::span<const ArgDoc> arguments,
                                  const char* summary, const char* remark) {
  const bool by_leader = kOperation >= StateOperation::kEndCleanup;
  const int words = 2 + static_cast<int>(arguments.size());
  const bool last_is_optional = !arguments.empty() && arguments.back().flags == ArgDoc::kOptional;
  return {.name = name,
          .arity = last_is_optional ? -(words - 1) : words,
          .flags = kShardFlags | kStateMachine | kHiddenWrite,
          .keys = {},
          .operation = kOperation,
          .group = "raft",
          .summary = summary,
          .since = "7.0.0",
          .complexity = "O(N), where N is the number of slots",
          .arguments = arguments,
          .remark = remark,
          .validate = by_leader ? refuse_leader_record : validate_shard_call<kOperation>,
          .audited = !by_leader};
}

std::span<const CommandSpec> shard_subcommands() {
  using enum StateOperation;
  static const CommandSpec kSubcommands[] = {
      {.name = "state",
       .arity = 2,
       .flags = kShardFlags | kStateMachine | kReadonly,
       .keys = {},
       .operation = kShowShard,
       .group = "raft",
       .summary = "Returns this shard's state and committed topology.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of slots plus the number of clients",
       .tips = "nondeterministic_output"},
      shard_write<kJoinShard>("join", kShardJoinArguments, "Adds this shard to a cluster.",
                              "If `shared-version` is not 0, the shard does not serve clients "
                              "until it has received that version of the shared configuration "
                              "(users, function libraries and settings)."),
      {.name = "offer",
       .arity = -4,
       .flags = kShardFlags | kLeaderOnly,
       .keys = {},
       .session = SessionOperation::kOfferShard,
       .group = "raft",
       .summary = "Requests a shard number for this shard from the shards in the "
                  "specified topology.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of nodes",
       .arguments = kShardOfferArguments,
       .remark = "The request is sent to the peer ports, and delivery is not guaranteed. With "
                 "`PROBE`, only tests the link between two Raft groups, and returns `NOLINK` until "
                 "the other group's probe has arrived.",
       .validate = validate_offer},
      {.name = "verify",
       .arity = 3,
       .flags = kShardFlags | kLeaderOnly,
       .keys = {},
       .session = SessionOperation::kVerifyGrants,
       .group = "raft",
       .summary = "Checks whether this shard would accept the new shard number assignments in "
                  "the specified topology.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of slots",
       .arguments = {&kTopologyArg, 1},
       .remark = "Returns `INUSE` if the Raft group "
                 "that currently holds a shard number is still reachable. Returns `NOOFFER` "
                 "if no `RAFT.SHARD OFFER` request has been received from the new group.",
       .validate = validate_offer},
      shard_write<kGrantShards>(
          "grant", {&kTopologyArg, 1},
          "Assigns shard numbers to Raft groups according to the specified topology.",
          "Returns the same errors as `VERIFY`."),
      shard_write<kLearnTopology>("learn", {&kTopologyArg, 1},
                                  "Merges another shard's topology into this shard's topology.",
                                  "Does not change any shard number assignments, "
                                  "or the set of slots that this shard owns."),
      shard_write<kFenceSlots>("fence", {&kSlotsArg, 1},
                               "Increments the epoch of the specified slots "
                               "and returns the new epoch.",
                               "Cancels all earlier moves of these slots."),
      shard_write<kImportSlots>("import", kShardImportArguments,
                                "Starts importing the keys in the specified slots "
                                "from another shard.",
                                "The keys are written with `RAFT.IMPORT APPLY`. "
                                "The import remains active "
                                "until the epoch of one of the slots is incremented."),
      {.name = "pause",
       .arity = 3,
       .flags = kShardFlags | kBlocking | kLeaderOnly,
       .keys = {},
       .session = SessionOperation::kPauseForHandoff,
       .group = "raft",
       .summary = "Pauses all writes and returns the replication offset of the last write.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kShardPauseArguments,
       .remark = "Also pauses expiration and eviction. "
                 "Writes resume when the slots are handed off.",
       .validate = validate_handoff_pause,
       .audited = true},
      shard_write<kHandOffSlots>("handoff", kShardHandoffArguments,
                                 "Hands off slots to the shard that imported them.",
                                 "Returns `TRYAGAIN` if any writes occurred after `offset`, "
                                 "and `STALEEPOCH` if the slot move was canceled or `rules` are "
                                 "not the current change stream rules of the slots. Returns "
                                 "`NOLINK` if the two shards have no contact."),
      shard_write<kLeaveCluster>(
          "leave", {}, "Removes this shard from its cluster. The shard must not own any slots.",
          ""),
      shard_write<kEndCleanup>(
          "cleaned", {},
          "Records that this shard has finished cleaning up the slots that it no longer owns.",
          "Written to the log by the leader. Clients cannot send this command."),
      shard_write<kSetSharedVersion>(
          "adopted", kShardAdoptedArguments,
          "Records the version of the shared configuration "
          "(users, function libraries and settings).",
          "Written to the log by the leader. Clients cannot send this command."),
      shard_write<kRecordReplacement>(
          "replaced", kShardReplacedArguments,
          "Records that this Raft group was replaced, superseded or reverted.",
          "Written to the log by the leader. Clients cannot send this command."),
      help_subcommand("raft", "7.0.0"),
  };
  return kSubcommands;
}

}  // namespace

ShardCall parse_shard_call(StateOperation operation, Args args) {
  ArgReader in(args, 2);
  return read_shard_call(operation, in);
}

ShardCall parse_offer(Args args) {
  ArgReader in(args, 2);
  return read_offer(args, in);
}

uint64_t handoff_pause_us(Args args) {
  ArgReader in(args, 2);
  return read_unsigned(in, "", 1, kHandoffPauseMsMax) * 1000;
}

std::span<const CommandSpec> shard_commands() {
  static const CommandSpec kCommands[] = {{.name = "raft.shard",
                                           .arity = -2,
                                           .flags = 0,
                                           .keys = {},
                                           .group = "raft",
                                           .summary = "Manages shards for raftkv-cli.",
                                           .since = "7.0.0",
                                           .complexity = "Depends on the subcommand.",
                                           .subcommands = shard_subcommands(),
                                           .internal = true}};
  return kCommands;
}

}  // namespace raftkv::server
