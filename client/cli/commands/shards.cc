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
  console.out(
      common.json
          ? dump({{"ok", true}, {"result", outcome->text}, {"dry_run", dry_run}, {"slots", fates}})
          : outcome->text + "\n");
  return kExitOk;
}

std::string shard_activity_text(const ShardReport& report) {
  std::string text(report.record.replaced ? "replaced" : name_of(report.phase));
  if (!report.record.importing.empty()) {
    text += ", imports " + slots_text(report.record.importing);
    if (report.import_idle_ms >= 10'000)
      text += fmt::format(" (no mover for {} s)", report.import_idle_ms / 1000);
  }
  return report.record.trimming ? text + ", deletes foreign keys" : text;
}

class ShardsListCommand : public CliCommand {
 public:
  void declare(Flags&) override {}

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    auto deployment = DeploymentAdmin::open(nodes, common.timeout());
    if (!deployment) return report_error(console, common, deployment.error().text);
    const Topology& topology = deployment->topology();
    if (!deployment->outdated_nodes().empty())
      console.err(fmt::format("raftkv-cli shards: {}\n", deployment->outdated_nodes()));
    std::string errors;
    for (const auto& [number, shard] : deployment->shards()) {
      add_shard_row(number, shard, topology);
      if (const auto serves = deployment->serving(number); !serves)
        errors += fmt::format("raftkv-cli shards: {}\n", serves.error().text);
    }
    if (common.json) {
      console.out(dump(
          {{"ok", errors.empty()}, {"deployment", topology.deployment}, {"shards", objects_}}, 2));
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
                             {"cluster_id", info.cluster_id},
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
                     {"trimming", report.record.trimming}});
    } else {
      object["error"] = shard.error().text;
    }
    objects_.push_back(std::move(object));
  }

  std::vector<std::vector<std::string>> rows_{
      {"shard", "slots", "keys", "memory", "leader", "nodes", "state", "ranges"}};
  nlohmann::json objects_ = nlohmann::json::array();
};

// A list with commas names nodes of one cluster, unlike that of --nodes. Nodes that are down pass.
Result<> check_one_cluster(const std::vector<Address>& addresses, const ShardAdmin& cluster) {
  for (const Address& address : addresses) {
    if (addresses.size() == 1 || std::ranges::count(cluster.nodes(), address) != 0) continue;
    ClusterClient node({address}, {.command_timeout = cluster.timeout()});
    const auto report = read_shard_report(node);
    if (!report || report->self.cluster_id == cluster.report().self.cluster_id) continue;
    return std::unexpected(
        "these addresses belong to different clusters; separate clusters by spaces, not by commas");
  }
  return {};
}

// A command that is given one address of each of some clusters.
class ShardsJoinCommand : public CliCommand {
 public:
  enum class Kind : uint8_t { kCreate, kAdd, kReplace };
  explicit ShardsJoinCommand(Kind kind) : kind_(kind) {}

  void declare(Flags& flags) override {
    if (kind_ == Kind::kAdd) {
      flags.argument("address", &addresses_.emplace_back(), "host:port of a node of the new shard");
    } else {
      flags.arguments("address", &addresses_, "host:port of one node of each cluster");
    }
    if (kind_ == Kind::kReplace) {
      flags.toggle("yes_i_accept_data_loss", &accepts_loss_,
                   "the writes that these clusters lack are lost for good");
    }
    flags.toggle("force", &options_.force,
                 kind_ == Kind::kAdd
                     ? "although programs would break, or the new shard has users or libraries"
                 : kind_ == Kind::kCreate
                     ? "although users or libraries would be overwritten, or slots are missing"
                     : "although another shard's archive may have keys that these clusters lack");
    flags.toggle("dry_run", &options_.dry_run,
                 "check and show what would be done, and change nothing");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto finish = [&](const Result<JoinReport>& outcome, int failure) {
      return print_shards_outcome(console, common, outcome, options_.dry_run, failure);
    };
    if (kind_ == Kind::kReplace && !accepts_loss_ && !options_.dry_run) {
      return finish(std::unexpected("the writes that these clusters lack will be lost for good. "
                                    "--dry_run shows which. Stop the old nodes; then give "
                                    "--yes_i_accept_data_loss"),
                    kExitUsage);
    }
    const std::chrono::milliseconds timeout = common.timeout();
    std::vector<ShardAdmin> clusters;
    for (const std::string& text : addresses_) {
      const auto addresses = parse_addresses(text);
      if (!addresses) return finish(std::unexpected(addresses.error()), kExitUsage);
      auto cluster = ShardAdmin::open(*addresses, timeout);
      if (!cluster) return finish(std::unexpected(cluster.error()), kExitFailed);
      if (auto one = check_one_cluster(*addresses, *cluster); !one)
        return finish(std::unexpected(one.error()), kExitUsage);
      clusters.push_back(*std::move(cluster));
    }
    if (kind_ == Kind::kCreate)
      return finish(create_deployment(std::move(clusters), options_), kExitFailed);
    auto deployment = DeploymentAdmin::open(nodes, timeout);
    if (!deployment) return finish(std::unexpected(deployment.error()), kExitFailed);
    return finish(kind_ == Kind::kAdd ? add_shard(*deployment, std::move(clusters[0]), options_)
                                      : replace_shards(*deployment, std::move(clusters), options_),
                  kExitFailed);
  }

 private:
  const Kind kind_;
  std::vector<std::string> addresses_;
  JoinOptions options_;
  bool accepts_loss_ = false;
};

}  // namespace

CliCommandSpecs shards_commands() {
  return {
      {"shards", "the slots, keys and state of each shard",
       "Exits with 1 if a shard does not serve.", make_command<ShardsListCommand>},
      {"shards create", "join empty or restored clusters as shards",
       "Each has its number from its setting `shard`, or from its restored data. One restored\n"
       "shard alone becomes an ordinary cluster. Repeating the command is safe, and tells the\n"
       "shards each other's present addresses.",
       make_command<ShardsJoinCommand, ShardsJoinCommand::Kind::kCreate>},
      {"shards add", "add an empty cluster as a shard",
       "Start it first, with a free number as its setting `shard`, and with the same secret. It\n"
       "gets slots by shards rebalance. Repeating the command is safe.",
       make_command<ShardsJoinCommand, ShardsJoinCommand::Kind::kAdd>},
      {"shards replace", "replace lost shards with restored or empty clusters",
       "Stop the old nodes first: until they reach another shard, they serve their clients.\n"
       "--nodes names a surviving shard. All survivors must answer. Repeating the command\n"
       "is safe.",
       make_command<ShardsJoinCommand, ShardsJoinCommand::Kind::kReplace>},
  };
}

}  // namespace raftkv::client
