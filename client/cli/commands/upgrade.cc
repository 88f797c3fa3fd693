// upgrade status, upgrade finish.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <nlohmann/json.hpp>

#include "client/admin/fastest_first.h"
#include "client/admin/node_status.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "client/cli/output/text_table.h"
#include "client/cluster_client.h"

namespace raftkv::client {
namespace {

// The reply to RAFT.UPGRADE STATUS.
struct Versions {
  int64_t cluster = 0;
  std::map<int64_t, int64_t> supported;  // by the member's id; 0: not known

  bool unfinished() const {
    return std::ranges::any_of(supported, [this](const auto& one) { return one.second > cluster; });
  }
};

Versions parse_versions(const Reply& reply) {
  Versions versions{.cluster = reply.field("cluster_version").integer, .supported = {}};
  for (const Reply& member : reply.field("members").elements) {
    versions.supported[member.field("id").integer] = member.field("supports").integer;
  }
  return versions;
}

std::string versions_as_json(const Versions& versions) {
  nlohmann::json members = nlohmann::json::array();
  for (const auto& [id, version] : versions.supported) {
    members.push_back({{"id", id}, {"supports", nullptr}});
    if (version != 0) members.back()["supports"] = version;
  }
  return dump({{"ok", true},
               {"cluster_version", versions.cluster},
               {"unfinished", versions.unfinished()},
               {"members", std::move(members)}},
              2);
}

std::string versions_as_text(const Versions& versions) {
  std::vector<std::vector<std::string>> rows = {{"node", "supports"}};
  for (const auto& [id, version] : versions.supported) {
    rows.push_back({fmt::format("n{}", id), version == 0 ? "unknown" : std::to_string(version)});
  }
  std::string text = format_table(rows) + fmt::format("cluster version: {}\n", versions.cluster);
  if (!versions.unfinished()) return text;
  return text +
         "The upgrade is unfinished. Once all nodes are running the new release and you no longer "
         "need to roll back, run: raftkv-cli upgrade finish\n";
}

// A leader relies on its members' recent reports, so it may vouch for a node that has just stopped,
// and then refuse after another shard has finished.
Result<> confirm_with_members(const Versions& reported, const std::vector<Address>& nodes,
                              std::chrono::milliseconds timeout) {
  const ClusterStatus status = query_status(nodes, timeout);
  std::map<int64_t, int64_t> confirmed;
  for (const NodeStatus& node : status.nodes) {
    if (const auto version = node.info.number("raft_cluster_version_supported"))
      confirmed[static_cast<int64_t>(node.id)] = static_cast<int64_t>(*version);
  }
  for (const auto& [id, version] : reported.supported) {
    if (confirmed.contains(id) && confirmed.at(id) >= version) continue;
    return std::unexpected(fmt::format(
        "node {} did not confirm that it runs the new release; start it or remove it, and check "
        "that 'raftkv-cli status' reaches it from this machine",
        id));
  }
  return {};
}

constexpr int64_t kLoggedMessagesVersion = 4;
constexpr char kLoggedMessagesNote[] =
    "Note: sidecar proxies of 1.3 or later keep subscribers connected through a leader change. A\n"
    "message published through such a proxy waits for a commit, fails on a full disk, and is\n"
    "stored in the log and in backups. To opt out, start the proxy with --unlogged_pubsub.\n";

class UpgradeCommand : public CliCommand {
 public:
  explicit UpgradeCommand(bool finishes) : is_finish_command_(finishes) {}

  void declare(Flags& flags) override {
    if (is_finish_command_)
      flags.toggle("dry_run", &dry_run_, "run the checks, without changing anything");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    auto shards = find_shards(nodes, common.shard, common.timeout());
    if (shards && is_finish_command_ && common.shard == 1) {
      if (const auto others = find_shards(nodes, 0, common.timeout());
          !others || others->size() > 1)
        shards = std::unexpected(
            "the upgrade must be finished on shard 1 last; run this command without --shard");
    }
    if (!shards) return report_error(console, common, shards.error().text);
    // Shard 1 orders the changes of users, libraries and settings. None of these may be too new for
    // another shard.
    if (is_finish_command_) std::ranges::rotate(*shards, shards->begin() + 1);
    if (is_finish_command_ && (dry_run_ || shards->size() > 1)) {
      for (const ProbedShard& shard : *shards) {
        if (const auto may = check(shard.nodes, shards->size() > 1, common.timeout()); !may)
          return refuse(console, common, *shards, shard.number, may.error().text);
      }
    }
    if (dry_run_) {
      console.out(common.json ? dump({{"ok", true}, {"dry_run", true}})
                              : "The upgrade can be finished. Nothing was changed.\n");
      return kExitOk;
    }
    int worst = kExitOk;
    bool has_finished_any = false;
    const int exit_code = run_on_shards(
        console, common.json, *shards, [&](const Console& own, const ProbedShard& shard) {
          if (is_finish_command_ && shard.number == 1 && worst != kExitOk)
            return report_error(own, common,
                                "skipped, because the other shards must finish the upgrade first");
          const int code = run_on(own, shard.nodes, common);
          worst = std::max(worst, code);
          has_finished_any |= is_finish_command_ && code == kExitOk;
          return code;
        });
    if (has_finished_any && exit_code != kExitOk) {
      console.err(
          "raftkv-cli upgrade finish: some shards have finished the upgrade, so a rollback is no "
          "longer possible. Start all nodes, and run the command again\n");
    }
    return exit_code;
  }

 private:
  // Reports a failed check in the same form as a failed run, with one result for each shard.
  static int refuse(const Console& console, const CommonFlags& common,
                    const std::vector<ProbedShard>& shards, uint64_t failed,
                    const std::string& why) {
    return run_on_shards(
        console, common.json, shards, [&](const Console& own, const ProbedShard& shard) {
          return report_error(
              own, common,
              shard.number == failed
                  ? why + ". Nothing was changed"
                  : fmt::format("skipped, because shard {} cannot finish the upgrade", failed));
        });
  }

  Result<> check(const std::vector<Address>& nodes, bool is_one_of_several,
                 std::chrono::milliseconds timeout) const {
    constexpr int64_t kDryRunVersion = 3;
    ClusterClient client(fastest_first(nodes, timeout), {.command_timeout = timeout});
    const Versions versions =
        parse_versions(RAFTKV_TRY(client.command({"RAFT.UPGRADE", "STATUS"}, Retry::kRead)));
    if (is_one_of_several) RAFTKV_TRY(confirm_with_members(versions, nodes, timeout));
    for (const auto& [id, version] : versions.supported) {
      if (version == 0 || version >= kDryRunVersion) continue;
      if (!dry_run_) return {};
      return std::unexpected(
          fmt::format("node {} supports only cluster version {}; upgrade it first", id, version));
    }
    return without_value(client.command({"RAFT.UPGRADE", "FINISH", "DRYRUN"}, Retry::kSafe));
  }

  int run_on(const Console& console, const std::vector<Address>& nodes,
             const CommonFlags& common) const {
    const std::chrono::milliseconds timeout = common.timeout();
    ClusterClient client(fastest_first(nodes, timeout), {.command_timeout = timeout});
    Result<Reply> result =
        is_finish_command_ ? client.command({"RAFT.UPGRADE", "FINISH"}, Retry::kSafe) : Reply();
    if (result) result = client.command({"RAFT.UPGRADE", "STATUS"}, Retry::kRead);
    if (!result) {
      return report_failure(console, common, result.error(), "It is safe to run the command again");
    }
    const Versions versions = parse_versions(*result);
    console.out(common.json ? versions_as_json(versions) : versions_as_text(versions));
    if (is_finish_command_ && !common.json && versions.cluster >= kLoggedMessagesVersion)
      console.out(kLoggedMessagesNote);
    return kExitOk;
  }

  const bool is_finish_command_;
  bool dry_run_ = false;
};

}  // namespace

CliCommandSpecs upgrade_commands() {
  return {
      {"upgrade status", "show the cluster version and the version that each node supports",
       "An upgrade is reported as unfinished if any node supports a version newer than the\n"
       "cluster version.",
       make_command<UpgradeCommand, false>},
      {"upgrade finish", "finish an upgrade and enable the features of the new release",
       "All nodes must be running the new release. Afterwards, nodes can no longer be rolled\n"
       "back. It is safe to run the command again.",
       make_command<UpgradeCommand, true>},
  };
}

}  // namespace raftkv::client
