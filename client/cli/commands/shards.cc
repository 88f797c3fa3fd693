// shards, shards create, shards add, shards replace.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "client/cli/output/text_table.h"
#include "client/shards/shard_joins.h"
#include "storage/archive/shard_files.h"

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

Result<ShardRecord> read_predecessor(const std::string& text, std::chrono::milliseconds timeout) {
  ShardRecord record;
  if (text.ends_with(".rdb")) {
    record = RAFTKV_TRY(storage::read_shard_record(text));
  } else {
    const auto addresses = RAFTKV_TRY(parse_addresses(text));
    const ShardAdmin shard = RAFTKV_TRY(ShardAdmin::open(addresses, timeout));
    if (shard.report().supported_version == 0) {
      return shard.error(
          "runs a release before 1.2, which ignores restored clusters; stop the nodes of its "
          "cluster yourself");
    }
    record = shard.record();
  }
  if (!record.topology.cluster_id.empty()) return record;
  return std::unexpected("it does not belong to a sharded cluster; stop its nodes yourself");
}

// A command that takes one address for each of several shards.
class ShardsJoinCommand : public CliCommand {
 public:
  enum class Kind : uint8_t { kCreate, kAdd, kReplace };
  explicit ShardsJoinCommand(Kind kind) : kind_(kind) {}

  void declare(Flags& flags) override {
    if (kind_ == Kind::kAdd) {
      flags.argument("address", &addresses_.emplace_back(), "host:port of a node in the new shard");
    } else {
      flags.arguments("address", &addresses_, "host:port of one node in each shard");
    }
    if (kind_ == Kind::kReplace) {
      flags.toggle(
          "yes_i_accept_data_loss", &accepts_loss_,
          "confirm that any writes missing from the replacement shards will be permanently lost");
    }
    if (kind_ == Kind::kCreate) {
      flags.toggle("supersede", &options_.supersede,
                   "make any running shards of the cluster that was backed up, and of each "
                   "--predecessor, stop serving. Never use this in a restore drill");
      flags.texts("predecessor", &predecessors_,
                  "another cluster that may serve the same slots: host:port of one of its nodes, "
                  "or an .rdb file restored from its latest backup");
      flags.toggle(
          "forget_predecessors", &options_.forget_predecessors,
          "stop watching the addresses of earlier clusters, once their nodes are gone for good");
    }
    flags.toggle(
        "force", &options_.force,
        kind_ == Kind::kAdd
            ? "proceed even if sharding would break existing applications, or if the new "
              "shard has its own users or function libraries"
        : kind_ == Kind::kCreate
            ? "proceed even if users or function libraries would be "
              "overwritten, if the data for some slots is missing, or if a shard is outdated"
            : "proceed even if another shard's archive may contain "
              "keys that are missing from the replacement shards, or "
              "if these would delete keys, or do not match the "
              "cluster's version, change streams or migration");
    flags.toggle("dry_run", &options_.dry_run,
                 "run the checks and show what would be done, without changing anything");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto finish = [&](const Result<JoinReport>& outcome, int failure) {
      return print_shards_outcome(console, common, outcome, options_.dry_run, failure);
    };
    if (kind_ == Kind::kReplace && !accepts_loss_ && !options_.dry_run) {
      return finish(
          std::unexpected("any writes missing from the replacement shards will be permanently "
                          "lost. Use --dry_run to see what is affected. To proceed, stop the old "
                          "nodes, then rerun with --yes_i_accept_data_loss"),
          kExitUsage);
    }
    const std::chrono::milliseconds timeout = common.timeout();
    for (const std::string& text : predecessors_) {
      const auto record = read_predecessor(text, timeout);
      if (!record) {
        return finish(std::unexpected("--predecessor " + text + ": " + record.error().text),
                      kExitFailed);
      }
      options_.predecessors.push_back(*record);
    }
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
    return finish(join(std::move(groups), nodes, timeout), kExitFailed);
  }

 private:
  Result<JoinReport> join(std::vector<ShardAdmin> groups, const std::vector<Address>& nodes,
                          std::chrono::milliseconds timeout) const {
    if (kind_ == Kind::kCreate) return create_cluster(std::move(groups), options_);
    auto cluster = RAFTKV_TRY(ClusterAdmin::open(nodes, timeout));
    return kind_ == Kind::kAdd ? add_shard(cluster, std::move(groups[0]), options_)
                               : replace_shards(cluster, std::move(groups), options_);
  }

  const Kind kind_;
  std::vector<std::string> addresses_;
  std::vector<std::string> predecessors_;
  JoinOptions options_;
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
       make_command<ShardsJoinCommand, ShardsJoinCommand::Kind::kCreate>},
      {"shards add", "add an empty shard to the cluster",
       "Start the new shard first. It needs an unused number in its `shard` setting, and the\n"
       "same cluster secret as the other shards. After adding the shard, move slots to it with\n"
       "'raftkv-cli shards rebalance'. It is safe to run either command again.",
       make_command<ShardsJoinCommand, ShardsJoinCommand::Kind::kAdd>},
      {"shards replace", "replace lost shards with restored or empty ones",
       "Stop the old nodes first, because they keep serving clients until they contact another\n"
       "shard. Point --nodes at a surviving shard. All surviving shards must be reachable. It is\n"
       "safe to run the command again.",
       make_command<ShardsJoinCommand, ShardsJoinCommand::Kind::kReplace>},
  };
}

}  // namespace raftkv::client
