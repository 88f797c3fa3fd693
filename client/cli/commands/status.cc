// status: a table of the nodes, all figures of each node, or JSON.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/plural.h"
#include "client/admin/diagnosis.h"
#include "client/admin/known_error.h"
#include "client/admin/node_status.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "client/cli/output/text_table.h"
#include "client/cli/output/watch.h"

namespace raftkv::client {
namespace {

using Json = nlohmann::json;

std::string leader_name(uint64_t id) {
  return id == 0 ? "none" : fmt::format("n{}", id);
}

std::string lag_text(const ClusterStatus& status, const NodeStatus& node) {
  const auto lag = status.lag_of(node);
  return lag ? std::to_string(*lag) : "-";
}

bool reports_loading(const NodeStatus& node) {
  return node.info.text("loading") == "1";
}

std::string_view node_state_name(const ClusterStatus& status, const NodeStatus& node) {
  if (node.refused) return node.error.starts_with("LOADING") ? "loading" : "error";
  if (!node.up()) return "unreachable";
  const std::string_view membership = node.member_state;
  if (membership == "removed" || membership == "waiting") return membership;
  return status.is_cut_off(node) ? "cut off" : reports_loading(node) ? "loading" : "up";
}

std::string state_text(const ClusterStatus& status, const NodeStatus& node) {
  const std::string_view state = node_state_name(status, node);
  if (const uint64_t total = node.info.number("loading_total_bytes").value_or(0);
      state == "loading" && total != 0)
    return fmt::format("loading ({}%)",
                       100 * node.info.number("loading_loaded_bytes").value_or(0) / total);
  return node.up() ? std::string(state) : fmt::format("{} ({})", state, node.error);
}

// Returns the leader's findings about an unfinished upgrade or import, as text; "" if none.
std::string unfinished_work(const ClusterStatus& status) {
  if (status.leader() == nullptr) return "";
  std::string text;
  for (const Finding& finding : status.leader()->findings) {
    if (finding.rule != Rule::kUpgrade && finding.rule != Rule::kImport) continue;
    text += fmt::format("{}\n{}\n", finding.what, finding.advice);
  }
  return text;
}

std::string summary(const ClusterStatus& status) {
  if (const auto mixed = status.mixed()) return fmt::format("{}\n{}\n", mixed->what, mixed->advice);
  const std::string members = status.members == 1
                                  ? plural(status.up, "member")
                                  : fmt::format("{} of {} members", status.up, status.members);
  std::string text = fmt::format("leader: {}, {} up", leader_name(status.leader_id), members);
  const auto loading = std::ranges::count_if(status.nodes, reports_loading);
  if (loading != 0) text += fmt::format(", {} still loading", loading);
  if (status.healthy()) return text + "\n" + unfinished_work(status);
  for (const NodeStatus& node : status.nodes) {
    const KnownError* known_error = node.refused ? node.known_error : nullptr;
    if (known_error != nullptr) {
      return fmt::format("{}.\n{}: {}\n", text, node.address.to_string(), known_error->advice);
    }
  }
  const Diagnosis diagnosis = diagnose(status).value_or(Diagnosis{});
  for (const Finding& finding : diagnosis.findings) {
    // For an unfinished bootstrap or lost data, show that advice instead of "start more nodes".
    if (finding.rule != Rule::kFounding && finding.rule != Rule::kLostData) continue;
    return fmt::format("{}.\n{}\n{}\n", text, finding.what, finding.advice);
  }
  if (std::ranges::none_of(status.nodes, &NodeStatus::up)) {
    return text +
           ": no node is reachable at these addresses; check --nodes and make sure the nodes are "
           "running\n";
  }
  if (loading != 0 && status.up > status.members / 2)
    return text + ": wait for loading to finish\n";
  text += status.up > status.members / 2 ? ": an election may be in progress; try again"
                                         : fmt::format(
                                               ": the cluster needs at least {} to accept writes; "
                                               "start the other nodes, or check --nodes",
                                               status.members / 2 + 1);
  return text + "\n";
}

// To Raft a learner is a follower.
std::string role_text(const NodeStatus& node) {
  return node.member_state == "learner" ? "learner" : node.role;
}

std::string status_table(const ClusterStatus& status) {
  std::vector<std::vector<std::string>> rows = {{"node", "address", "role", "term", "leader",
                                                 "commit/applied/last", "lag", "snapshot_index",
                                                 "keys", "state"}};
  for (const NodeStatus& node : status.nodes) {
    std::vector<std::string> row = {node_display_name(node), node.address.to_string()};
    if (node.up()) {
      row.insert(
          row.end(),
          {role_text(node), std::to_string(node.term), leader_name(node.leader_id),
           fmt::format("{}/{}/{}", node.commit_index, node.applied_index, node.last_index),
           lag_text(status, node), std::to_string(node.snapshot_index), std::to_string(node.keys)});
    } else {
      row.insert(row.end(), {"-", "-", "-", "-", lag_text(status, node), "-", "-"});
    }
    row.push_back(state_text(status, node));
    rows.push_back(std::move(row));
  }
  return format_table(rows);
}

std::string long_status_text(const ClusterStatus& status) {
  std::string out;
  for (const NodeStatus& node : status.nodes) {
    out += fmt::format("node: {}\n  address: {}\n  state: {}\n", node_display_name(node),
                       node.address.to_string(), state_text(status, node));
    if (node.up()) {
      out += fmt::format(
          "  role: {}\n  term: {}\n  leader: {}\n  commit_index: {}\n  applied_index: {}\n"
          "  last_index: {}\n  lag: {}\n  snapshot_index: {}\n  keys: {}\n",
          role_text(node), node.term, leader_name(node.leader_id), node.commit_index,
          node.applied_index, node.last_index, lag_text(status, node), node.snapshot_index,
          node.keys);
      for (const auto& [field, value] : node.info.fields()) {
        if (field.starts_with("raft_") || field == "raftkv_version") {
          out += fmt::format("  {}: {}\n", field, value);
        }
      }
    }
    out += "\n";
  }
  return out;
}

Json json_of(const ClusterStatus& status) {
  Json nodes = Json::array();
  for (const NodeStatus& node : status.nodes) {
    Json one = {{"node", node_display_name(node)},
                {"address", node.address.to_string()},
                {"state", node_state_name(status, node)}};
    if (!node.up()) one["reason"] = node.error;
    if (const auto lag = status.lag_of(node)) one["lag"] = *lag;
    if (node.up()) {
      one.update({{"id", node.id},
                  {"role", role_text(node)},
                  {"term", node.term},
                  {"leader", node.leader_id},
                  {"commit_index", node.commit_index},
                  {"applied_index", node.applied_index},
                  {"last_index", node.last_index},
                  {"snapshot_index", node.snapshot_index},
                  {"digest_mismatches", node.digests.mismatches},
                  {"digest_last_ok_time", node.digests.last_ok_time},
                  {"keys", node.keys}});
    }
    nodes.push_back(std::move(one));
  }
  Json object = {{"healthy", status.healthy()}, {"up", status.up},
                 {"members", status.members},   {"leader_id", status.leader_id},
                 {"leader_address", nullptr},   {"nodes", std::move(nodes)}};
  if (const NodeStatus* leader = status.leader()) {
    object["leader_address"] = leader->address.to_string();
  }
  return object;
}

std::string shard_heading(const ProbedShard& shard) {
  if (!shard.listed) return fmt::format("shard {} (not part of this cluster)\n", shard.number);
  const NodeStatus* leader = shard.status.leader();
  const bool waits = leader != nullptr && shard.status.healthy() && !shard.serves();
  return fmt::format("shard {}: {}{}\n", shard.number, plural(shard.slots.size(), "slot"),
                     waits ? ", not serving; run 'raftkv-cli doctor' for details" : "");
}

class StatusCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.toggle("long", &long_,
                 "show all fields of each node, one per line, instead of the table");
    flags.toggle("watch", &watch_,
                 "refresh continuously until you press q or Ctrl-C. If the output is not a "
                 "terminal, print a block of text at each refresh");
    flags.number("interval", &interval_s_, 1, 3600, "refresh interval for --watch, in seconds");
  }
  bool takes_shard() const override { return true; }
  std::chrono::milliseconds default_timeout() const override { return kNodeTimeout; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    if (watch_ && (common.json || long_))
      return report_usage_error(console, common,
                                "--watch cannot be combined with --json or --long");
    const auto timeout = common.timeout();
    if (watch_)
      watch_cluster(console, nodes, common.shard, std::chrono::seconds(interval_s_), timeout);
    const std::vector<ProbedShard> shards = ClusterProbe(nodes, common.shard).ask(timeout);
    if (shards.empty()) return report_error(console, common, no_such_shard(common.shard));
    if (shards.size() > 1) return print_shards(console, shards, common.json);
    const ClusterStatus& status = shards.front().status;
    Json object = json_of(status);
    std::string text = text_of(status);
    if (status.healthy() && shards.front().has_not_joined()) {
      object.update({{"healthy", false}, {"joined", false}});
      text +=
          "This shard has not joined the cluster, or is outdated; run 'raftkv-cli doctor' for "
          "details\n";
    }
    console.out(common.json ? dump(object, 2) : text);
    return object["healthy"] == true ? kExitOk : kExitFailed;
  }

 private:
  std::string text_of(const ClusterStatus& status) const {
    return (long_ ? long_status_text(status) : status_table(status)) + summary(status);
  }

  int print_shards(const Console& console, const std::vector<ProbedShard>& shards,
                   bool json) const {
    const auto serving = static_cast<size_t>(std::ranges::count_if(shards, &ProbedShard::serves));
    const bool healthy = serving == shards.size();
    Json objects = Json::array();
    std::string text;
    for (const ProbedShard& shard : shards) {
      objects.emplace_back(json_of(shard.status))
          .update({{"shard", shard.number},
                   {"slots", shard.slots.size()},
                   {"healthy", shard.serves()}});
      text += shard_heading(shard) + text_of(shard.status) + "\n";
    }
    console.out(json ? dump({{"healthy", healthy}, {"shards", std::move(objects)}}, 2)
                     : fmt::format("{}{} of {} shards serving\n", text, serving, shards.size()));
    return healthy ? kExitOk : kExitFailed;
  }

  bool long_ = false;
  bool watch_ = false;
  int64_t interval_s_ = 1;
};

}  // namespace

CliCommandSpecs status_commands() {
  return {
      {"status", "show the leader, and each node's role and lag",
       "Queries each node directly. Exits with code 0 if there is a leader and a majority of\n"
       "nodes are up. Use --watch for a live view.",
       make_command<StatusCommand>},
  };
}

}  // namespace raftkv::client
