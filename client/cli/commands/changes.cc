// changes create, changes list, changes delete, changes follow.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/parse_number.h"
#include "base/printable_key.h"
#include "client/admin/fastest_first.h"
#include "client/admin/known_error.h"
#include "client/changes/change_reader.h"
#include "client/changes/stream_parts.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/console_reporter.h"
#include "client/cli/output/json_text.h"
#include "client/cli/output/text_table.h"
#include "client/shards/core/move_plan.h"

namespace raftkv::client {
namespace {

std::string escaped_word(std::string_view bytes) {
  return bytes.empty() || bytes.contains(' ') ? "'" + escaped_key(bytes) + "'" : escaped_key(bytes);
}

// A command that takes the name of a stream.
class ChangeStreamCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("name", &rule_.stream, "the name of the stream");
    flags.number("db", &database_, 0, UINT16_MAX, "the database of the stream and its keys");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) final {
    rule_.database = static_cast<uint32_t>(database_);
    nodes_ = fastest_first(nodes, common.timeout());
    options_ = {.command_timeout = common.timeout(), .database = rule_.database};
    if (database_ != 0) {
      // A client with ClientOptions::database would take this error for an unusable node.
      ClusterClient client(nodes_, {.command_timeout = common.timeout()});
      const auto selected = client.command({"SELECT", std::to_string(database_)}, Retry::kRead);
      if (!selected) {
        return report_error(
            console, common,
            fmt::format("could not select database {}: {}", database_, selected.error().text));
      }
    }
    return run_on_stream(console, common);
  }

 protected:
  virtual int run_on_stream(const Console& console, const CommonFlags& common) = 0;

  Result<RuleMap> read_rules() const {
    auto cluster = RAFTKV_TRY(ClusterAdmin::open(nodes_, options_.command_timeout));
    return read_rule_map(cluster);
  }

  // Names the parts, followed by `advice`, if there are any and the user may list them.
  std::string no_such_stream(std::string_view advice) const {
    std::string parts;
    for (const ChangeRule& part : find_parts(read_rules().value_or(RuleMap()), rule_))
      parts += " " + escaped_word(part.stream);
    return fmt::format("database {} has no change stream {}{}", rule_.database,
                       printable_key(rule_.stream),
                       parts.empty() ? "; list the streams with 'raftkv-cli changes list'"
                                     : fmt::format(", only its parts:{}. {}", parts, advice));
  }

  ChangeRule rule_;
  std::vector<Address> nodes_;
  ClientOptions options_;

 private:
  int64_t database_ = 0;
};

// Sends one RAFT.CHANGES command for each of some rules, and prints the names of their streams.
class ChangeRulesCommand : public ChangeStreamCommand {
 public:
  void declare(Flags& flags) override {
    ChangeStreamCommand::declare(flags);
    flags.toggle("dry_run", &dry_run_, "run the checks, without changing anything");
  }

 protected:
  virtual Result<std::vector<ChangeRule>> select_rules(const RuleMap& map) const = 0;
  virtual std::vector<std::string> command_for(const ChangeRule& rule) const = 0;
  // Has the leaders check the selected rules before the first one changes.
  virtual Result<> check(const RuleMap& /*map*/, std::span<const ChangeRule> /*rules*/) const {
    return {};
  }
  // A warning about the existing rules together with the selected ones, or an empty string.
  virtual std::string warning_for(std::span<const ChangeRule> /*rules*/) const { return ""; }

  bool dry_run_ = false;

 private:
  int run_on_stream(const Console& console, const CommonFlags& common) final {
    const auto map = read_rules();
    if (!map) return report_error(console, common, map.error().text);
    const auto rules = select_rules(*map);
    if (!rules) return report_error(console, common, rules.error().text);
    if (const auto may = check(*map, *rules); !may)
      return report_error(console, common, may.error().text);
    std::vector<ChangeRule> all = map->rules;
    all.insert(all.end(), rules->begin(), rules->end());
    if (const std::string warning = warning_for(all); !warning.empty())
      ConsoleReporter(console, common.command).warn(warning);
    ClusterClient client(nodes_, options_);
    std::vector<std::string> done;
    for (const ChangeRule& rule : *rules) {
      const auto reply =
          dry_run_
              ? Reply()
              : client.command({.args = command_for(rule), .retry = Retry::kSafe, .key_at = 2});
      if (!reply && done.empty())
        return report_failure(console, common, reply.error(),
                              "It is safe to run the command again");
      if (!reply) {
        return report_error(console, common,
                            fmt::format("stopped after {} of {} parts: {}. The other parts are "
                                        "unchanged or missing until you run the command again",
                                        done.size(), rules->size(), reply.error().text));
      }
      done.push_back(rule.stream);
      if (!common.json) console.out(rule.stream + "\n");
    }
    nlohmann::json object = {{"ok", true}, {"streams", done}};
    if (dry_run_) object["dry_run"] = true;
    if (common.json) console.out(dump(object));
    if (dry_run_ && !common.json) console.err("Dry run: nothing was changed.\n");
    return kExitOk;
  }
};

class ChangesCreateCommand : public ChangeRulesCommand {
 public:
  void declare(Flags& flags) override {
    ChangeRulesCommand::declare(flags);
    flags.text("prefix", &rule_.prefix, "report only keys with this prefix (default: all keys)");
    flags.text("only", &only_, "the operations to report, separated by commas");
    flags.text("values", &values_,
               "include values up to this size in the events, such as 4KiB; 0 means no values");
    flags.text("max_bytes", &max_bytes_, "the memory limit of the stream, or of each part");
    flags.toggle("keep_unacknowledged", &rule_.keep,
                 "when the stream is full, refuse writes to its keys instead of dropping events "
                 "that a consumer group has not acknowledged");
    flags.number("parts", &parts_, 1, 1024,
                 "divide the slots into this many equal ranges, and create a stream named "
                 "NAME:{number} for each. A range that spans shards is divided further. Existing "
                 "parts keep their names and ranges. Use a power of two, so that the parts of all "
                 "streams align");
    flags.toggle("replace", &replace_,
                 "allow changing which events an existing stream reports or keeps");
  }

 private:
  Result<std::vector<ChangeRule>> select_rules(const RuleMap& map) const override {
    const ChangeRule whole = RAFTKV_TRY(parse_options());
    auto rules = RAFTKV_TRY(parts_ == 0 ? Result<std::vector<ChangeRule>>(std::vector{whole})
                                        : plan_parts(map, whole, static_cast<size_t>(parts_)));
    for (ChangeRule& rule : rules) {
      const auto old = std::ranges::find_if(
          map.rules, [&rule](const ChangeRule& one) { return one.has_stream_of(rule); });
      if (old == map.rules.end()) continue;
      // A part must not grow into the ranges of the other parts.
      if (slots_of_prefix(old->prefix) == rule.slots) rule.slots = old->slots;
      if (replace_ || (rule.gives_events_of(*old) && (rule.keep || !old->keep))) continue;
      return std::unexpected(fmt::format(
          "the change stream {} already exists with different options. Repeat the options that "
          "'raftkv-cli changes list' shows, or use --replace to change them",
          printable_key(rule.stream)));
    }
    return rules;
  }

  Result<> check(const RuleMap& map, std::span<const ChangeRule> rules) const override {
    // Until the upgrade is finished, any leader may be of a release that lacks DRYRUN.
    const auto is_old = [](const ShardReport& shard) {
      return shard.cluster_version < kShardRecoveryVersion;
    };
    if (!dry_run_ && (rules.size() == 1 || std::ranges::any_of(map.shards, is_old))) return {};
    if (std::ranges::count(map.shards, 0, &ShardReport::supported_version) != 0)
      return std::unexpected("--dry_run requires leaders of release 1.2 or later");
    ClusterClient client(nodes_, options_);
    for (const ChangeRule& rule : rules) {
      std::vector<std::string> args = command_for(rule);
      args.emplace_back("DRYRUN");
      RAFTKV_TRY(client.command({.args = args, .retry = Retry::kSafe, .key_at = 2}));
    }
    return {};
  }

  std::string warning_for(std::span<const ChangeRule> rules) const override {
    return overlap_warning(rules);
  }

  Result<ChangeRule> parse_options() const {
    const auto ops = parse_change_ops(only_);
    const auto values = parse_bytes(values_);
    const auto bytes = parse_bytes(max_bytes_);
    if (!ops)
      return std::unexpected(
          "--only must be a comma-separated list of put, del, expired and evicted");
    if (!values || !bytes)
      return std::unexpected("--values and --max_bytes must be sizes, such as 4096 or 64KiB");
    if (rule_.prefix.ends_with('*')) {
      return std::unexpected(
          "--prefix is not a pattern; omit the '*'. To match a literal '*', use RAFT.CHANGES SET");
    }
    ChangeRule rule = rule_;
    rule.ops = *ops;
    rule.value_bytes_max = *values;
    rule.bytes_max = *bytes;
    rule.slots = slots_of_prefix(rule.prefix);
    return rule;
  }

  std::vector<std::string> command_for(const ChangeRule& rule) const override {
    std::vector<std::string> args = {"RAFT.CHANGES", "SET", rule.stream, "PREFIX", rule_.prefix};
    args.insert(args.end(), {"ONLY", only_, "VALUES", values_, "MAXBYTES", max_bytes_});
    if (rule_.keep) args.emplace_back("KEEP");
    args.insert(args.end(), {"SLOTS", SlotSet(rule.slots).text()});
    return args;
  }

  std::string only_ = "put,del,expired,evicted";
  std::string values_ = "0";
  std::string max_bytes_ = fmt::format("{}MiB", rule_.bytes_max >> 20);
  int64_t parts_ = 0;
  bool replace_ = false;
};

class ChangesDeleteCommand : public ChangeRulesCommand {
 public:
  void declare(Flags& flags) override {
    ChangeRulesCommand::declare(flags);
    flags.toggle("all_parts", &all_parts_,
                 "delete the rules of all parts, NAME:{number}, instead of the rule of NAME");
  }

 private:
  Result<std::vector<ChangeRule>> select_rules(const RuleMap& map) const override {
    if (all_parts_) {
      if (auto parts = find_parts(map, rule_); !parts.empty()) return parts;
      return std::unexpected(fmt::format("{} has no parts in database {}",
                                         printable_key(rule_.stream), rule_.database));
    }
    for (const ChangeRule& rule : map.rules) {
      if (rule.has_stream_of(rule_)) return std::vector{rule};
    }
    return std::unexpected(no_such_stream("Use --all_parts to delete them"));
  }

  std::vector<std::string> command_for(const ChangeRule& rule) const override {
    return {"RAFT.CHANGES", "DEL", rule.stream};
  }

  bool all_parts_ = false;
};

class ChangesListCommand : public CliCommand {
 public:
  void declare(Flags&) override {}

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    auto cluster = ClusterAdmin::open(nodes, common.timeout());
    if (!cluster) return report_error(console, common, cluster.error().text);
    int code = kExitOk;
    for (const auto& [number, shard] : cluster->shards()) {
      if (const auto added = add_streams(*cluster, number); !added)
        code = ConsoleReporter(console, common.command).fail(added.error().text, kExitFailed);
    }
    for (const auto& [what, advice] :
         find_missing_parts(*cluster).value_or(std::vector<MissingParts>()))
      ConsoleReporter(console, common.command).warn(with_advice(what, advice));
    console.out(common.json ? dump({{"ok", code == kExitOk}, {"streams", objects_}}, 2)
                            : format_table(rows_));
    return code;
  }

 private:
  Result<> add_streams(ClusterAdmin& cluster, uint32_t number) {
    ShardAdmin* const shard = RAFTKV_TRY(cluster.serving(number));
    RAFTKV_TRY(check_supports_rules(shard->report()));
    const Reply list = RAFTKV_TRY(shard->call({"RAFT.CHANGES", "LIST"}));
    for (const Reply& stream : list.elements) {
      nlohmann::json& object = objects_.emplace_back();
      object["shard"] = number;
      for (size_t i = 0; i + 1 < stream.elements.size(); i += 2) {
        const Reply& value = stream.elements[i + 1];
        object[stream.elements[i].text] = value.type == Reply::Type::kInteger
                                              ? nlohmann::json(value.integer)
                                              : nlohmann::json(value.text);
      }
      std::vector<std::string>& row = rows_.emplace_back();
      for (const std::string& column : rows_.front()) {
        const nlohmann::json& cell = object[column];
        row.push_back(cell.is_string() ? escaped_word(cell.get<std::string>()) : cell.dump());
      }
    }
    return {};
  }

  std::vector<std::vector<std::string>> rows_{
      {"stream", "db", "prefix", "only", "values", "shard", "slots", "keep", "last", "events",
       "bytes", "maxbytes", "groups", "slowest_group", "backlog", "dropped"}};
  nlohmann::json objects_ = nlohmann::json::array();
};

class ChangesFollowCommand : public ChangeStreamCommand {
 public:
  void declare(Flags& flags) override {
    ChangeStreamCommand::declare(flags);
    flags.text("after", &after_,
               "start after the event with this ID; 0 starts with the oldest event in the stream, "
               "and $ with the next new event");
    flags.number("count", &count_, 1, INT64_MAX - 1, "exit after this many events");
  }

 private:
  int run_on_stream(const Console& console, const CommonFlags& common) override {
    const auto after = ChangeId::parse(after_);
    if (!after && after_ != "$") {
      return report_usage_error(
          console, common,
          fmt::format("--after must be 0, $ or an ID such as 1798602939004-2, not '{}'", after_));
    }
    // Even with --json, errors go to stderr, where no program takes them for events.
    ConsoleReporter reporter(console, common.command);
    const Result<> followed = follow(after, console, reporter, common.json);
    if (followed) return kExitOk;
    const std::string& why = followed.error().text;
    return reporter.fail(with_advice(why, password_advice(why)), kExitFailed);
  }

  Result<> follow(std::optional<ChangeId> after, const Console& console, Reporter& reporter,
                  bool json) {
    ChangeReader reader(nodes_, options_, rule_.stream);
    const bool exists = RAFTKV_TRY(reader.seek(after));
    if (!exists) return std::unexpected(no_such_stream("Follow each part separately"));
    while (count_ > 0 && !reader.has_ended()) {
      const auto events = reader.read(count_);
      if (!events) {
        const auto& [code, why] = events.error();
        if (code != ErrorCode::kTimedOut && code != ErrorCode::kUnreachable)
          return without_value(events);
        reporter.warn(why + "; retrying");
        continue;
      }
      std::string lines;
      for (const ChangeEvent& event : *events) lines += json ? json_line(event) : text_line(event);
      console.out(lines);
      count_ -= std::ssize(*events);
    }
    if (reader.has_ended()) reporter.warn("the stream has ended, because its rule was deleted");
    return {};
  }

  static std::string text_line(const ChangeEvent& event) {
    std::string line = event.id.text();
    for (const auto& [name, value] : event.fields)
      line += fmt::format("  {} {}", escaped_word(name), escaped_word(value));
    return line + "\n";
  }

  static std::string json_line(const ChangeEvent& event) {
    nlohmann::json object = {{"id", event.id.text()}};
    for (const auto& [name, value] : event.fields) object[name] = value;
    // Replacing invalid UTF-8 and omitting it give the same text only if there is none.
    std::string line = dump(object);
    if (line == object.dump(-1, ' ', false, nlohmann::json::error_handler_t::ignore) + "\n")
      return line;
    object = {{"id", event.id.text()}, {"escaped", true}};
    for (const auto& [name, value] : event.fields) object[escaped_key(name)] = escaped_key(value);
    return dump(object);
  }

  std::string after_ = "$";
  int64_t count_ = INT64_MAX;  // still to print
};

}  // namespace

CliCommandSpecs changes_commands() {
  return {
      {"changes create", "create a change stream, or replace its options",
       "The leader appends an event to the stream for each change to a matching key. A sharded\n"
       "cluster requires --parts, unless the name and the prefix have the same hash tag. Prints\n"
       "the name of each stream. It is safe to run the command again, even with a different\n"
       "--max_bytes. Any option that you omit takes its default value.",
       make_command<ChangesCreateCommand>},
      {"changes list", "show the change streams and their backlogs",
       "The backlog is the number of events by which the slowest consumer group is behind.\n"
       "Exits with code 1 if any shard could not be queried.",
       make_command<ChangesListCommand>},
      {"changes delete", "delete the rule of a change stream",
       "The stream receives an 'end' event and becomes an ordinary stream. Remove it with DEL\n"
       "once its readers have finished. Prints the name of each stream.",
       make_command<ChangesDeleteCommand>},
      {"changes follow", "print the events of a change stream",
       "Prints each event once and in order, across failovers and slot moves, until the rule is\n"
       "deleted. If events are missing, the command stops and exits with code 1. It requires\n"
       "permission for XINFO STREAM and XREAD, and for CLUSTER SLOTS to discover other nodes.\n"
       "With --json, each line is one event. An event that is not valid UTF-8 is marked with\n"
       "\"escaped\":true, and its field names and values use \\xNN escapes, as in the text output.",
       make_command<ChangesFollowCommand>},
  };
}

}  // namespace raftkv::client
