#include "server/command/cluster/shard_command.h"

#include <fmt/format.h>

#include <algorithm>
#include <expected>
#include <utility>

#include "base/parse_number.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

constexpr uint64_t kHandoffPauseMsMax = 5000;
// Leaves room for the increments of all future migrations.
constexpr uint64_t kSlotEpochMax = uint64_t{1} << 60;

// Reads the arguments after the subcommand in their order, and keeps the first error.
class ShardArgs {
 public:
  explicit ShardArgs(Args args) : rest_(args.subspan(2)) {}

  std::string_view word() { return std::exchange(rest_, rest_.subspan(1)).front(); }
  uint64_t number(std::string_view name, uint64_t min, uint64_t max) {
    uint64_t value = 0;
    if (parse_number(word(), value) && value >= min && value <= max) return value;
    fail(fmt::format("the {} must be a number from {} to {}", name, min, max));
    return min;
  }
  uint32_t shard() { return static_cast<uint32_t>(number("shard", 1, kShardsMax)); }
  std::string_view token() {
    const std::string_view text = word();
    if (text.empty() || text.size() > 64 ||
        !std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; })) {
      fail("a token has 1 to 64 printable characters, and no space");
    }
    return text;
  }
  SlotSet slots() {
    const auto slots = SlotSet::parse(word());
    if (!slots || slots->empty()) fail(slots ? "no slot is named" : slots.error().text);
    return slots.value_or(SlotSet());
  }
  Topology topology() {
    const auto topology = Topology::decode(word());
    auto valid = topology ? topology->validate() : without_value(topology);
    if (valid && topology->slots.newest(SlotSet::all()).epoch > kSlotEpochMax)
      valid = std::unexpected("an epoch is too high");
    if (!valid) fail("invalid topology: " + valid.error().text);
    return topology.value_or(Topology());
  }
  const std::string& error() const { return error_; }

 private:
  void fail(const std::string& reason) {
    if (error_.empty()) error_ = "ERR " + reason;
  }

  Args rest_;
  std::string error_;
};

ShardCall read_shard_call(StateOperation operation, ShardArgs& in) {
  const auto epoch = [&in] { return in.number("epoch", 1, kSlotEpochMax); };
  const auto version = [&in] { return in.number("version", 0, INT64_MAX); };
  ShardCall call;
  if (operation == StateOperation::kJoinShard) {
    call.shard = in.shard();
    call.topology = in.topology();
    call.shared_version = version();
  } else if (operation == StateOperation::kLearnTopology ||
             operation == StateOperation::kGrantShards) {
    call.topology = in.topology();
  } else if (operation == StateOperation::kMigrateSlots) {
    call.slots = in.slots();
  } else if (operation == StateOperation::kImportSlots) {
    call.token = in.token();
    call.slots = in.slots();
    call.epoch = epoch();
  } else if (operation == StateOperation::kHandOffSlots) {
    call.slots = in.slots();
    call.epoch = epoch();
    call.shard = in.shard();
    call.grant_token = in.number("grant token", 0, UINT64_MAX);
    call.replication_id = in.word();
    call.offset = in.number("offset", 0, INT64_MAX);
  } else if (operation == StateOperation::kSetSharedVersion) {
    call.shared_version = version();
    call.definitions_version = version();
    call.definitions_settled = in.number("flag", 0, 1) == 1;
  }
  return call;
}

ShardCall read_offer(Args args, ShardArgs& in) {
  ShardCall call;
  if (args.size() == 4) call.shard = in.shard();
  call.topology = in.topology();
  return call;
}

std::string validate_offer(Args args) {
  ShardArgs in(args);
  read_offer(args, in);
  return in.error();
}

template <StateOperation kOperation>
std::string validate_shard_call(Args args) {
  ShardArgs in(args);
  read_shard_call(kOperation, in);
  return in.error();
}

std::string validate_handoff_pause(Args args) {
  ShardArgs in(args);
  in.number("pause in milliseconds", 1, kHandoffPauseMsMax);
  return in.error();
}

std::string refuse_leader_record(Args) {
  return "ERR only a leader writes this command into its log; see raftkv-cli shards";
}

constexpr ArgDoc kTopologyArg = {.name = "topology", .type = "string"};
constexpr ArgDoc kSlotsArg = {.name = "slots", .type = "string"};
constexpr ArgDoc kSlotEpochArg = {.name = "epoch", .type = "integer"};
constexpr ArgDoc kSharedVersionArg = {.name = "shared-version", .type = "integer"};
constexpr ArgDoc kShardJoinArguments[] = {
    {.name = "number", .type = "integer"}, kTopologyArg, kSharedVersionArg};
constexpr ArgDoc kShardAdoptedArguments[] = {kSharedVersionArg,
                                             {.name = "definitions-version", .type = "integer"},
                                             {.name = "settled", .type = "integer"}};
constexpr ArgDoc kShardImportArguments[] = {
    {.name = "token", .type = "string"}, kSlotsArg, kSlotEpochArg};
constexpr ArgDoc kShardPauseArguments[] = {{.name = "milliseconds", .type = "integer"}};
constexpr ArgDoc kShardHandoffArguments[] = {kSlotsArg,
                                             kSlotEpochArg,
                                             {.name = "target", .type = "integer"},
                                             {.name = "grant-token", .type = "integer"},
                                             {.name = "replication-id", .type = "string"},
                                             {.name = "offset", .type = "integer"}};

constexpr CommandFlags kShardFlags = kAdmin | kNoScript | kNoMulti;

template <StateOperation kOperation>
constexpr CommandSpec shard_write(const char* name, std::span<const ArgDoc> arguments,
                                  const char* summary, const char* remark) {
  const bool by_leader = kOperation >= StateOperation::kEndTrim;
  return {.name = name,
          .arity = 2 + static_cast<int>(arguments.size()),
          .flags = kShardFlags | kStateMachine | kHiddenWrite,
          .keys = {},
          .operation = kOperation,
          .group = "raft",
          .summary = summary,
          .since = "7.0.0",
          .complexity = "O(N) where N is the number of slots",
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
       .summary = "Describes this shard, with its committed topology.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of slots and clients",
       .remark = "RaftKV's own.",
       .tips = "nondeterministic_output"},
      shard_write<kJoinShard>("join", kShardJoinArguments,
                              "Makes this cluster a shard of a deployment.",
                              "RaftKV's own. With a version other than 0, it serves only when it "
                              "has that version of the users, libraries and settings."),
      {.name = "offer",
       .arity = 4,
       .flags = kShardFlags | kLeaderOnly,
       .keys = {},
       .session = SessionOperation::kOfferShard,
       .group = "raft",
       .summary = "Asks the shards of a topology to grant this cluster its number.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of nodes",
       .arguments = std::span(kShardJoinArguments).first(2),
       .remark = "RaftKV's own. The request goes to the peer ports, and may be lost.",
       .validate = validate_offer},
      {.name = "verify",
       .arity = 3,
       .flags = kShardFlags | kLeaderOnly,
       .keys = {},
       .session = SessionOperation::kVerifyGrants,
       .group = "raft",
       .summary = "Checks whether this shard would accept the new grants of a topology.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of slots",
       .arguments = {&kTopologyArg, 1},
       .remark = "RaftKV's own. `INUSE`: a shard still hears the present holder of a number. "
                 "`NOOFFER`: no offer of the new holder has arrived.",
       .validate = validate_offer},
      shard_write<kGrantShards>(
          "grant", {&kTopologyArg, 1},
          "Gives shard numbers to the clusters that a topology lists with new grants.",
          "RaftKV's own. It has the errors of `VERIFY`."),
      shard_write<kLearnTopology>(
          "learn", {&kTopologyArg, 1}, "Merges another shard's topology into that of this shard.",
          "RaftKV's own. It changes no grant, and neither gives nor takes a slot."),
      shard_write<kMigrateSlots>("migrate", {&kSlotsArg, 1},
                                 "Raises the epoch of slots, and returns it.",
                                 "RaftKV's own. This ends all earlier migrations of these slots."),
      shard_write<kImportSlots>("import", kShardImportArguments,
                                "Begins to import the keys of another shard's slots.",
                                "RaftKV's own. `RAFT.IMPORT APPLY` writes them. Only a higher "
                                "epoch of one of the slots ends the import."),
      {.name = "pause",
       .arity = 3,
       .flags = kShardFlags | kBlocking | kLeaderOnly,
       .keys = {},
       .session = SessionOperation::kPauseForHandoff,
       .group = "raft",
       .summary = "Pauses all writes, and returns the replication offset of the last one.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kShardPauseArguments,
       .remark = "RaftKV's own. Expiry and eviction pause, too. A handoff ends the pause.",
       .validate = validate_handoff_pause,
       .audited = true},
      shard_write<kHandOffSlots>("handoff", kShardHandoffArguments,
                                 "Gives slots to the shard that has imported them.",
                                 "RaftKV's own. `TRYAGAIN`: there are writes after the offset. "
                                 "`STALEEPOCH`: the migration was ended."),
      shard_write<kLeaveDeployment>(
          "leave", {}, "Takes a shard without slots out of its deployment.", "RaftKV's own."),
      shard_write<kEndTrim>("trimmed", {}, "Records that the keys of foreign slots are deleted.",
                            "RaftKV's own. Only a leader writes it, into its log."),
      shard_write<kSetSharedVersion>("adopted", kShardAdoptedArguments,
                                     "Records the version of the users, libraries and settings.",
                                     "RaftKV's own. Only a leader writes it, into its log."),
      shard_write<kRecordReplacement>("replaced", {},
                                      "Records that another cluster has this shard's number.",
                                      "RaftKV's own. Only a leader writes it, into its log."),
      {.name = "help",
       .arity = 2,
       .flags = kLoading | kStale,
       .keys = {},
       .local = reply_help,
       .group = "raft",
       .summary = "Prints this help.",
       .since = "7.0.0",
       .complexity = "O(1)"},
  };
  return kSubcommands;
}

}  // namespace

ShardCall parse_shard_call(StateOperation operation, Args args) {
  ShardArgs in(args);
  return read_shard_call(operation, in);
}

ShardCall parse_offer(Args args) {
  ShardArgs in(args);
  return read_offer(args, in);
}

uint64_t handoff_pause_us(Args args) {
  return ShardArgs(args).number("", 1, kHandoffPauseMsMax) * 1000;
}

std::span<const CommandSpec> shard_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "raft.shard",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "raft",
       .summary = "A container for the commands of raftkv-cli shards.",
       .since = "7.0.0",
       .complexity = "Depends on subcommand.",
       .subcommands = shard_subcommands(),
       .remark = "RaftKV's own."}};
  return kCommands;
}

}  // namespace raftkv::server
