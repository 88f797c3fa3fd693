#include "server/command/admin/changes_command.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>
#include <vector>

#include "base/parse_number.h"
#include "base/printable_key.h"
#include "server/command/args/arg_reader.h"
#include "server/command/core/doc_args.h"

namespace raftkv::server {
namespace {

uint8_t read_change_ops(ArgReader& in) {
  const std::string_view list = in.word();
  return in.require(
      parse_change_ops(list),
      "ERR ONLY must be a comma-separated list of put, del, expired and evicted, not " +
          printable_key(list));
}

uint64_t read_rule_size(ArgReader& in, std::string_view option) {
  const std::string_view text = in.word();
  return in.require(parse_bytes(text), fmt::format("ERR {} must be a size such as 4096 or 64kb, "
                                                   "not {}",
                                                   option, printable_key(text)));
}

SlotRange read_rule_slots(ArgReader& in) {
  const std::string_view text = in.word();
  const std::vector<SlotRange> ranges = SlotSet::parse(text).value_or(SlotSet()).ranges();
  if (ranges.size() == 1) return ranges.front();
  in.fail("ERR SLOTS must be a single range within 0-16383, not " + printable_key(text));
  return {};
}

std::string validate_change_rule(Args args) {
  const auto rule = parse_change_rule(args, 0);
  return rule ? "" : rule.error().text;
}

constexpr ArgDoc kChangeRuleArguments[] = {arg::key("key"),
                                           arg::string("prefix", "PREFIX").optional(),
                                           arg::string("operations", "ONLY").optional(),
                                           arg::integer("value-bytes", "VALUES").optional(),
                                           arg::integer("stream-bytes", "MAXBYTES").optional(),
                                           arg::token("keep", "KEEP").optional(),
                                           arg::string("range", "SLOTS").optional(),
                                           arg::token("update", "UPDATE").optional(),
                                           arg::token("dryrun", "DRYRUN").optional()};
constexpr ArgDoc kDroppedEventsArguments[] = {arg::key("key"), arg::integer("count")};

constexpr CommandFlags kChangesFlags = kAdmin | kNoScript | kNoMulti | kStateMachine;
constexpr KeySpec kChangeStreamKey = key_at(kChangeStreamAt, kKeyRw | kKeyInsert);

constexpr CommandSpec kChangesSubcommands[] = {
    {.name = "set",
     .arity = -3,
     .flags = kChangesFlags | kHiddenWrite,
     .keys = kChangeStreamKey,
     .operation = StateOperation::kSetChangeRule,
     .group = "raft",
     .summary = "Creates a change stream, or replaces its rule.",
     .since = "7.0.0",
     .cluster_version = kChangeStreamsVersion,
     .complexity = "O(N), where N is the number of rules",
     .arguments = kChangeRuleArguments,
     .remark = "Requires permission to read all keys. Does nothing if the rule is unchanged. "
               "Omitted options return to their defaults, unless you specify `UPDATE`. `DRYRUN` "
               "only runs the checks.",
     .validate = validate_change_rule,
     .reads_any_key = [](Args) { return ""; },
     .audited = true},
    {.name = "del",
     .arity = 3,
     .flags = kChangesFlags | kHiddenWrite,
     .keys = kChangeStreamKey,
     .operation = StateOperation::kDeleteChangeRule,
     .group = "raft",
     .summary = "Deletes the rule of a change stream, which becomes an ordinary stream.",
     .since = "7.0.0",
     .cluster_version = kChangeStreamsVersion,
     .complexity = "O(N), where N is the number of rules",
     .arguments = kKeyArgument,
     .remark = "Returns 1 on success, or 0 if the key has no rule.",
     .audited = true},
    {.name = "list",
     .arity = 2,
     .flags = kChangesFlags | kReadonly,
     .keys = {},
     .operation = StateOperation::kListChangeRules,
     .group = "raft",
     .summary = "Returns the rule, size and backlog of each change stream in this shard.",
     .since = "7.0.0",
     .cluster_version = kChangeStreamsVersion,
     .complexity = "O(N), where N is the number of rules and their consumer groups",
     .tips = "request_policy:all_shards nondeterministic_output"},
    {.name = "dropped",
     .arity = 4,
     .flags = kChangesFlags | kHiddenWrite,
     .keys = kChangeStreamKey,
     .operation = StateOperation::kCountDroppedEvents,
     .group = "raft",
     .summary = "Used internally to count the unacknowledged events that a stream has dropped.",
     .since = "7.0.0",
     .cluster_version = kChangeStreamsVersion,
     .complexity = "O(N), where N is the number of rules",
     .arguments = kDroppedEventsArguments,
     .remark = "Written to the log by the leader. Clients cannot send this command.",
     .validate = refuse_leader_record,
     .internal = true},
    help_subcommand("raft", "7.0.0"),
};

// The options that are not part of the rule.
struct RuleCallMode {
  bool updates = false;
  bool dry_run = false;
};

// Applies the options to `rule` and `mode`.
Result<ChangeRule> apply_rule_options(Args args, ChangeRule rule, RuleCallMode& mode) {
  ArgReader in(args, kChangeStreamAt);
  rule.stream = in.word();
  const SlotRange old_prefix_slots = slots_of_prefix(rule.prefix);
  std::optional<SlotRange> slots;
  bool has_prefix = false;
  while (in.more()) {
    if (in.option("PREFIX", 1)) {
      rule.prefix = in.word();
      // CLIENT TRACKING takes several prefixes, so users may expect that here.
      if (std::exchange(has_prefix, true))
        in.fail("ERR a rule has only one PREFIX; create a separate change stream for each prefix");
    } else if (in.option("ONLY", 1)) {
      rule.ops = read_change_ops(in);
    } else if (in.option("VALUES", 1)) {
      rule.value_bytes_max = read_rule_size(in, "VALUES");
    } else if (in.option("MAXBYTES", 1)) {
      rule.bytes_max = read_rule_size(in, "MAXBYTES");
    } else if (in.option("SLOTS", 1)) {
      slots = read_rule_slots(in);
    } else if (!in.flag("KEEP", rule.keep) && !in.flag("UPDATE", mode.updates) &&
               !in.flag("DRYRUN", mode.dry_run)) {
      in.fail(
          fmt::format("ERR syntax error at {}; the options are PREFIX prefix, ONLY op,..., "
                      "VALUES bytes, MAXBYTES bytes, KEEP, SLOTS first-last, UPDATE and DRYRUN",
                      printable_key(in.peek())));
    }
  }
  if (slots_of_prefix(rule.prefix) != old_prefix_slots) rule.slots = slots_of_prefix(rule.prefix);
  rule.slots = slots.value_or(rule.slots);
  if (const auto valid = rule.validate(); !valid) in.fail("ERR " + valid.error().text);
  return in.result(std::move(rule));
}

std::string change_ops_text(const ChangeRule& rule) {
  std::vector<std::string_view> ops;
  for (size_t op = 0; op < std::size(kChangeOpNames); ++op) {
    if (rule.reports(static_cast<ChangeOp>(op))) ops.push_back(kChangeOpNames[op]);
  }
  return fmt::to_string(fmt::join(ops, ","));
}

}  // namespace

Result<ChangeRule> parse_change_rule(Args args, uint32_t database) {
  RuleCallMode mode;
  return apply_rule_options(args, {.database = database}, mode);
}

bool is_rule_dry_run(Args args) {
  RuleCallMode mode;
  return apply_rule_options(args, {}, mode).has_value() && mode.dry_run;
}

Result<std::vector<std::string>> change_rule_for_log(Args args, const ChangeRule* old) {
  RuleCallMode mode;
  const auto rule = apply_rule_options(args, old != nullptr ? *old : ChangeRule(), mode);
  if (!mode.updates) return std::vector<std::string>(args.begin(), args.end());
  if (old == nullptr) {
    return std::unexpected(
        fmt::format("ERR {} has no rule in this database; omit UPDATE to create one",
                    printable_key(args[kChangeStreamAt])));
  }
  if (!rule) return std::unexpected(rule.error());
  std::vector<std::string> words = {"RAFT.CHANGES", "SET", rule->stream, "PREFIX", rule->prefix};
  words.insert(words.end(), {"ONLY", change_ops_text(*rule), "SLOTS", SlotSet(rule->slots).text()});
  words.insert(words.end(), {"VALUES", std::to_string(rule->value_bytes_max)});
  words.insert(words.end(), {"MAXBYTES", std::to_string(rule->bytes_max)});
  if (rule->keep) words.emplace_back("KEEP");
  return words;
}

void reply_change_streams(std::span<const ChangeStreamStatus> streams, resp::ReplyWriter& reply) {
  reply.array(streams.size());
  for (const ChangeStreamStatus& status : streams) {
    const ChangeRule& rule = status.rule;
    reply.map(15);
    text_field(reply, "stream", rule.stream);
    number_field(reply, "db", rule.database);
    text_field(reply, "prefix", rule.prefix);
    text_field(reply, "only", change_ops_text(rule));
    number_field(reply, "values", rule.value_bytes_max);
    number_field(reply, "maxbytes", rule.bytes_max);
    number_field(reply, "keep", rule.keep ? 1 : 0);
    text_field(reply, "slots", SlotSet(rule.slots).text());
    number_field(reply, "bytes", status.bytes);
    number_field(reply, "events", status.events);
    number_field(reply, "last", status.last_number);
    number_field(reply, "groups", status.groups);
    text_field(reply, "slowest_group", status.slowest_group);
    number_field(reply, "backlog", status.backlog);
    number_field(reply, "dropped", status.dropped);
  }
}

std::span<const CommandSpec> changes_commands() {
  static constexpr CommandSpec kCommands[] = {{.name = "raft.changes",
                                               .arity = -2,
                                               .flags = 0,
                                               .keys = {},
                                               .group = "raft",
                                               .summary = "Manages change streams.",
                                               .since = "7.0.0",
                                               .complexity = "Depends on the subcommand.",
                                               .subcommands = kChangesSubcommands}};
  return kCommands;
}

}  // namespace raftkv::server
