#include "server/sentinel/sentinel_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "server/command/core/describe.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/local_text.h"
#include "server/command/pubsub/handlers.h"
#include "server/sentinel/sentinel_replies.h"

namespace raftkv::server {
namespace {

using SentinelHandler = void (*)(Sentinel&, LocalContext&);

// Clients without a password may subscribe, so they must not be able to fill the memory.
constexpr size_t kSentinelSubscriptionsMax = 32;
constexpr size_t kSentinelChannelBytesMax = 64;

template <ChannelKind kKind>
void subscribe_to_events(Sentinel& sentinel, LocalContext& context) {
  const Args names = context.args.subspan(1);
  const auto is_long = [](std::string_view name) { return name.size() > kSentinelChannelBytesMax; };
  if (context.client.subscriber->subscribed(kKind) + names.size() > kSentinelSubscriptionsMax ||
      std::ranges::any_of(names, is_long)) {
    return context.reply.error(
        fmt::format("ERR a Sentinel client is limited to {} subscriptions, and each name is "
                    "limited to {} bytes",
                    kSentinelSubscriptionsMax, kSentinelChannelBytesMax));
  }
  pubsub::subscribe_by_kind(sentinel.subscriptions(), context, kKind);
}

template <ChannelKind kKind>
void unsubscribe_from_events(Sentinel& sentinel, LocalContext& context) {
  pubsub::unsubscribe_by_kind(sentinel.subscriptions(), context, kKind);
}

void reply_sentinel_id(Sentinel&, LocalContext& context) {
  context.reply.bulk(
      cluster_node_name(context.host.cluster.shard_id(), context.host.cluster.self_id()));
}

void refuse_reconfiguration(Sentinel&, LocalContext& context) {
  context.reply.error(
      "ERR this Sentinel monitors only its own cluster and cannot be reconfigured; change the node "
      "settings, or use 'raftkv-cli members' to change the membership");
}

void reply_sentinel_help(Sentinel&, LocalContext& context);
void describe_commands(Sentinel&, LocalContext& context);

struct SentinelSubcommand {
  const char* name;
  int arity;
  SentinelHandler run;
  SentinelCommand::Needs needs;
  const char* summary;
  std::span<const ArgDoc> arguments = {};
};

std::span<const SentinelSubcommand> sentinel_subcommands() {
  using enum SentinelCommand::Needs;
  namespace replies = sentinel_replies;
  static constexpr ArgDoc kName[] = {arg::string("master-name")};
  static constexpr ArgDoc kPattern[] = {arg::pattern("pattern")};
  static constexpr char kRefused[] = "Not supported. Change the node settings instead.";
  static constexpr SentinelSubcommand kSubcommands[] = {
      {"get-master-addr-by-name", 3, replies::master_address, kMaster,
       "Returns the host and port of the master.", kName},
      {"masters", 2, replies::masters, kMaster,
       "Lists the monitored masters and their state. There is always exactly one."},
      {"master", 3, replies::master, kMaster,
       "Returns the state of the master (the leader's standalone port).", kName},
      {"get-primary-addr-by-name", 3, replies::master_address, kMaster,
       "Alias for GET-MASTER-ADDR-BY-NAME.", kName},
      {"primaries", 2, replies::masters, kMaster, "Alias for MASTERS."},
      {"primary", 3, replies::master, kMaster, "Alias for MASTER.", kName},
      {"replicas", 3, replies::replicas, kMaster,
       "Lists the replicas (the standalone ports of the other nodes).", kName},
      {"slaves", 3, replies::replicas, kMaster, "Alias for REPLICAS.", kName},
      {"sentinels", 3, replies::sentinels, kNothing, "Lists the Sentinel ports of the other nodes.",
       kName},
      {"ckquorum", 3, replies::check_quorum, kMaster,
       "Checks whether this node can reach a leader.", kName},
      {"failover", -3, replies::failover, kPassword, "Asks the leader to transfer leadership.",
       kName},
      {"myid", 2, reply_sentinel_id, kNothing, "Returns the ID of this Sentinel."},
      {"reset", 3, replies::reset, kNothing,
       "Returns the number of matching masters without resetting anything.", kPattern},
      {"flushconfig", 2, [](Sentinel&, LocalContext& context) { context.reply.ok(); }, kNothing,
       "Does nothing: there is no state to save."},
      {"pending-scripts", 2, [](Sentinel&, LocalContext& context) { context.reply.array(0); },
       kNothing, "Returns an empty list: no scripts are pending."},
      {"monitor", 6, refuse_reconfiguration, kNothing, kRefused},
      {"remove", 3, refuse_reconfiguration, kNothing, kRefused},
      {"set", -5, refuse_reconfiguration, kNothing, kRefused},
      {"config", -4, refuse_reconfiguration, kNothing, kRefused},
      {"help", 2, reply_sentinel_help, kNothing, "Prints this help."},
  };
  return kSubcommands;
}

// Immutable after the first use.
class SentinelTable {
 public:
  static const SentinelTable& instance() {
    static const SentinelTable table;
    return table;
  }

  const SentinelCommand* find(std::string_view full_name) const {
    const auto found = std::ranges::find_if(
        commands_, [&](const SentinelCommand& one) { return same_word(one.full_name, full_name); });
    return found == commands_.end() ? nullptr : &*found;
  }
  const std::vector<const CommandSpec*>& top_level() const { return top_level_; }

 private:
  SentinelTable() {
    reuse_server_commands({"ping", "auth", "hello", "quit"});
    reuse_server_commands({"role"}, sentinel_replies::role);
    reuse_server_commands({"info"}, sentinel_replies::info);
    reuse_server_commands({"subscribe"}, subscribe_to_events<ChannelKind::kChannel>);
    reuse_server_commands({"psubscribe"}, subscribe_to_events<ChannelKind::kPattern>);
    reuse_server_commands({"unsubscribe"}, unsubscribe_from_events<ChannelKind::kChannel>);
    reuse_server_commands({"punsubscribe"}, unsubscribe_from_events<ChannelKind::kPattern>);
    reuse_server_commands({"command", "command|count", "command|docs", "command|info"},
                          describe_commands);
    // Only the CLIENT subcommands that concern the client's own connection.
    reuse_server_commands({"client", "client|id", "client|info", "client|getname", "client|setname",
                           "client|setinfo", "client|capa"});
    add_sentinel();
  }

  void reuse_server_commands(std::initializer_list<const char*> names,
                             SentinelHandler run = nullptr) {
    for (const char* name : names) {
      const NamedCommand named = find_by_full_name(CommandTable::instance(), name);
      commands_.push_back({.spec = named.spec, .run = run, .full_name = name});
      if (named.parent == nullptr) top_level_.push_back(named.spec);
    }
  }

  void add_sentinel() {
    const auto spec_of = [](const SentinelSubcommand& one) {
      return CommandSpec{.name = one.name,
                         .arity = one.arity,
                         .flags = kAdmin,
                         .keys = {},
                         .group = "sentinel",
                         .summary = one.summary,
                         .since = "2.8.4",
                         .complexity = "O(N), where N is the number of members",
                         .arguments = one.arguments};
    };
    subcommands_.reserve(sentinel_subcommands().size());  // `commands_` points into it
    for (const SentinelSubcommand& one : sentinel_subcommands()) {
      commands_.push_back({&subcommands_.emplace_back(spec_of(one)), one.run, one.needs,
                           fmt::format("sentinel|{}", one.name)});
    }
    container_ =
        spec_of({"sentinel", -2, nullptr, {}, "Container command for the Sentinel subcommands."});
    container_.subcommands = subcommands_;
    commands_.push_back({.spec = &container_, .full_name = container_.name});
    top_level_.push_back(&container_);
  }

  std::vector<SentinelCommand> commands_;
  std::vector<const CommandSpec*> top_level_;
  std::vector<CommandSpec> subcommands_;
  CommandSpec container_{};
};

void reply_sentinel_help(Sentinel&, LocalContext& context) {
  reply_help_of(*SentinelTable::instance().find("sentinel")->spec, context.reply);
}

// COMMAND, and its COUNT, INFO and DOCS. Each command is described once at most.
void describe_commands(Sentinel&, LocalContext& context) {
  const std::string_view form = context.args.size() > 1 ? context.args[1] : "info";
  const Args names = context.args.subspan(std::min<size_t>(2, context.args.size()));
  std::vector<const CommandSpec*> specs = SentinelTable::instance().top_level();
  std::erase_if(specs, [names](const CommandSpec* one) {
    const auto is_it = [one](std::string_view name) { return same_word(name, one->name); };
    return !names.empty() && std::ranges::none_of(names, is_it);
  });
  if (same_word(form, "count")) return context.reply.integer(static_cast<int64_t>(specs.size()));
  const bool docs = same_word(form, "docs");
  docs ? context.reply.map(specs.size()) : context.reply.array(specs.size());
  for (const CommandSpec* spec : specs) {
    (docs ? reply_docs : reply_info)(context.reply, {nullptr, spec});
  }
}

}  // namespace

Result<const SentinelCommand*> find_sentinel_command(Args args) {
  const SentinelTable& table = SentinelTable::instance();
  const SentinelCommand* command = args[0].contains('|') ? nullptr : table.find(args[0]);
  if (command == nullptr) return std::unexpected(unknown_command_error(args));
  if (!command->spec->subcommands.empty() && args.size() > 1) {
    command = table.find(fmt::format("{}|{}", command->full_name, args[1]));
    if (command == nullptr) return std::unexpected(unknown_subcommand_error(args));
  }
  if (arity_fits(*command->spec, args.size())) return command;
  return std::unexpected(
      fmt::format("ERR wrong number of arguments for '{}' command", command->full_name));
}

}  // namespace raftkv::server
