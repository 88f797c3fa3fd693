// shards, shards create, shards add, shards replace.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "client/cli/output/text_table.h"
#include "client/shards/shard_joins.h"

namespace raftkv::client {
namespace {

int print_shards_outcome(const Console& console, const CommonFlags& common,
                         const Result<JoinReport>& outcome, bool dry_run, int failure) {
  if (!outcome) {
    report_error(console, common, outcome.error().text);
    return failure;
  }
  nlohmann::json fates = nlohmann::json::array();
  for (const SlotFate& fate : outcome->fates) {
    fates.push_back(
        {{"shard", fate.shard},
         {"slots", fate.slots.text()},
         {"data", fate.data},
         {"time_ms", fate.unix_ms == 0 ? nlohmann::json() : nlohmann::json(fate.unix_ms)}});
  }
  nlohmann::json deleted = nlohmann::json::array();
  for (const auto& [shard, slots] : outcome->deleted)
    deleted.push_back({{"shard", shard}, {"slots", slots.text()}});
  console.out(common.json ? dump({{"ok", true},
                                  {"result", outcome->text},
                                  {"dry_run", dry_run},
                                  {"slots", fates},
                                  {"deleted", deleted}})
                          : outcome->text + "\n");
  return kExitOk;
}

std::string shard_activity_text(const ShardReport& report) {
  std::string text(report.record.replaced ? "replaced" : name_of(report.phase));
  if (!report.record.importing.empty()) {
    text += ", importing " + slots_text(report.record.importing);
    if (report.import_idle_ms >= 10'000)
      text += fmt::format(" (no progress for {} s)", report.import_idle_ms / 1000);
  }
  return report.record.cleaning ? text + ", cleaning up" : text;
}

// All shards must have answered. Only they can see the shards of another cluster.
Result<> check_served_once(ClusterAdmin& cluster) {
  for (const auto& [number, shard] : cluster.shards()) {
    if (shard->report().has_slot_conflict)
      return shard->error("sees slots that have no owner or two owners; run 'raftkv-cli doctor'");
  }
  return cluster.check_coverage();
}

class ShardsListCommand : public CliCommand {
 public:
  void declare(Flags&) override {}

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    auto cluster = ClusterAdmin::open(nodes, common.timeout());
    if (!cluster) return report_error(console, common, cluster.error().text);
    const Topology& topology = cluster->topology();
    if (!cluster->outdated_nodes().empty())
      console.err(fmt::format("raftkv-cli shards: {}\n", cluster->outdated_nodes()));
    if (!cluster->check_given_nodes()) {
      // The other addresses in restored data are those of the cluster that was backed up.
      std::erase_if(cluster->shards(), [](const auto& entry) {
        return !entry.second || entry.second->is_connected();
      });
    }
    std::string errors;
    for (const auto& [number, shard] : cluster->shards()) {
      add_shard_row(number, shard, topology);
      if (const auto serves = cluster->serving(number); !serves)
        errors += fmt::format("raftkv-cli shards: {}\n", serves.error().text);
    }
    if (const auto once = errors.empty() ? check_served_once(*cluster) : Result<>(); !once)
      errors = fmt::format("raftkv-cli shards: {}\n", once.error().text);
    if (common.json) {
      console.out(dump(
          {{"ok", errors.empty()}, {"cluster_id", topology.cluster_id}, {"shards", objects_}}, 2));
    } else {
      console.out(format_table(rows_));
      console.err(errors);
    }
    return errors.empty() ? kExitOk : kExitFailed;
  }

 private:
  void add_shard_row(uint32_t number, const Result<ShardAdmin>& shard, const Topology& topology) {
    const ShardReport unknown;
    const ShardReport& report = shard ? shard->report() : unknown;
    const ShardInfo& info = shard ? report.self : *topology.find(number);
    const SlotSet slots = report.phase == ShardPhase::kSingle && shard
                              ? SlotSet::all()
                              : topology.slots.slots_of(number);
    std::vector<std::string> addresses;
    for (const Address& address : client_addresses(info)) addresses.push_back(address.to_string());
    rows_.push_back({std::to_string(number), std::to_string(slots.size()),
                     shard ? std::to_string(report.keys) : "-",
                     shard ? memory_text(report.used_memory) : "-", addresses.front(),
                     std::to_string(addresses.size()),
                     shard ? shard_activity_text(report) : "unreachable", slots_text(slots)});
    nlohmann::json object = {{"shard", number},
                             {"shard_id", info.shard_id},
                             {"state", shard ? name_of(report.phase) : "unreachable"},
                             {"slot_count", slots.size()},
                             {"slots", slots.text()},
                             {"leader", addresses.front()},
                             {"nodes", addresses}};
    if (shard) {
      object.update({{"keys", report.keys},
                     {"used_memory", report.used_memory},
                     {"maxmemory", report.maxmemory},
                     {"importing", report.record.importing.text()},
                     {"cleaning", report.record.cleaning}});
    } else {
      object["error"] = shard.error().text;
    }
    objects_.push_back(std::move(object));
  }

  std::vector<std::vector<std::string>> rows_{
      {"shard", "slots", "keys", "memory", "leader", "nodes", "state", "ranges"}};
  nlohmann::json objects_ = nlohmann::json::array();
};

// A list with commas names nodes of one shard, unlike that of --nodes. Nodes that are down pass.
Result<> check_one_shard(const std::vector<Address>& addresses, const ShardAdmin& group) {
  for (const Address& address : addresses) {
    if (addresses.size() == 1 || std::ranges::count(group.nodes(), address) != 0) continue;
    ClusterClient node({address}, {.command_timeout = group.timeout()});
    const auto report = read_shard_report(node);
    if (!report || report->self.shard_id == group.report().self.shard_id) continue;
    return std::unexpected(
        "these addresses belong to different shards; separate shards with spaces, not commas");
  }
  return {};
}

// A command that takes one address for each of several shards.
class ShardsJoinCommand : public CliCommand {
 public:
  explicit ShardsJoinCommand(JoinCommand kind) : kind_(kind) {}

  void declare(Flags& flags) override {
    if (kind_ == JoinCommand::kAdd) {
      flags.argument("address", &addresses_.emplace_back(), "host:port of a node in the new shard");
    } else {
      flags.arguments("address", &addresses_, "host:port of one node in each shard");
    }
    if (kind_ == JoinCommand::kReplace) {
      flags.toggle(
          "yes_i_accept_data_loss", &accepts_loss_,
          "confirm that any writes missing from the replacement shards will be permanently lost");
    }
    if (kind_ == JoinCommand::kCreate) {
      flags.toggle(
          "supersede", &request_.options.supersede,
          "make the cluster that was backed up, and each --predecessor, stop serving. A cluster "
          "that is running must be named with --predecessor. Never use this in a restore drill");
      flags.texts(
          "predecessor", &request_.predecessors,
          "a cluster that may serve the same slots: host:port of one of its nodes, an .rdb file "
          "restored from its latest backup, or the ID of the cluster that was backed up");
      flags.toggle(
          "forget_predecessors", &request_.options.forget_predecessors,
          "stop watching the addresses of earlier clusters, once their nodes are gone for good");
    }
    flags.toggle("force", &request_.options.force,
                 "accept the risks that the command lists when it is run without this flag");
    flags.toggle("dry_run", &request_.dry_run,
                 "run the checks and show what would be done, without changing anything");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto finish = [&](const Result<JoinReport>& outcome, int failure) {
      return print_shards_outcome(console, common, outcome, request_.dry_run, failure);
    };
    if (kind_ == JoinCommand::kReplace && !accepts_loss_ && !request_.dry_run) {
      return finish(
          std::unexpected("any writes missing from the replacement shards will be permanently "
                          "lost. Use --dry_run to see what is affected. To proceed, stop the old "
                          "nodes, then rerun with --yes_i_accept_data_loss"),
          kExitUsage);
    }
    const std::chrono::milliseconds timeout = common.timeout();
    std::vector<ShardAdmin> groups;
    for (const std::string& text : addresses_) {
      const auto addresses = parse_addresses(text);
      if (!addresses) return finish(std::unexpected(addresses.error()), kExitUsage);
      auto group = ShardAdmin::open(*addresses, timeout);
      if (!group) return finish(std::unexpected(group.error()), kExitFailed);
      if (auto one = check_one_shard(*addresses, *group); !one)
        return finish(std::unexpected(one.error()), kExitUsage);
      groups.push_back(*std::move(group));
    }
    request_.nodes = nodes;
    request_.options.command = kind_;
    return finish(join_shards(std::move(groups), request_), kExitFailed);
  }

 private:
  const JoinCommand kind_;
  std::vector<std::string> addresses_;
  JoinRequest request_;
  bool accepts_loss_ = false;
};

}  // namespace

CliCommandSpecs shards_commands() {
  return {
      {"shards", "show the slots, keys and state of each shard",
       "Exits with code 1 if any shard is not serving requests, or if a slot has no owner or two.",
       make_command<ShardsListCommand>},
      {"shards create", "create a cluster from empty or restored shards",
       "Each shard's number comes from its `shard` setting or from its restored data. If you\n"
       "specify only one restored shard, it becomes an unsharded cluster. It is safe to run the\n"
       "command again; doing so updates every shard with the current addresses of the others.",
       make_command<ShardsJoinCommand, JoinCommand::kCreate>},
      {"shards add", "add an empty shard to the cluster",
       "Start the new shard first. It needs an unused number in its `shard` setting, and the\n"
       "same cluster secret as the other shards. After adding the shard, move slots to it with\n"
       "'raftkv-cli shards rebalance'. It is safe to run either command again.",
       make_command<ShardsJoinCommand, JoinCommand::kAdd>},
      {"shards replace", "replace lost shards with restored or empty ones",
       "Stop the old nodes first, because they keep serving clients until they contact another\n"
       "shard. Point --nodes at a surviving shard. All surviving shards must be reachable. It is\n"
       "safe to run the command again.",
       make_command<ShardsJoinCommand, JoinCommand::kReplace>},
  };
}

}  // namespace raftkv::client
