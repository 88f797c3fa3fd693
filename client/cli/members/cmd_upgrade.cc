// upgrade status, upgrade finish.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "client/cli/commands.h"
#include "client/cli/failure.h"
#include "client/cli/fastest_first.h"
#include "client/cli/json_text.h"
#include "client/cli/status/deployment.h"
#include "client/cli/text_table.h"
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

// The value of a field in a list of names and values; nil if there is none.
Reply reply_field_named(const Reply& fields, std::string_view name) {
  for (size_t i = 0; i + 1 < fields.elements.size(); i += 2) {
    if (fields.elements[i].text == name) return fields.elements[i + 1];
  }
  return {};
}

Versions parse_versions(const Reply& reply) {
  Versions versions{.cluster = reply_field_named(reply, "cluster_version").integer,
                    .supported = {}};
  const Reply members = reply_field_named(reply, "members");
  for (const Reply& member : members.elements) {
    versions.supported[reply_field_named(member, "id").integer] =
        reply_field_named(member, "supports").integer;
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
         "The upgrade is unfinished. When all nodes run the new release, and you want to keep it: "
         "raftkv-cli upgrade finish\n";
}

class UpgradeCommand : public CliCommand {
 public:
  explicit UpgradeCommand(bool finishes) : is_finish_command_(finishes) {}

  void declare(Flags&) override {}
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    auto shards = find_shards(nodes, common);
    if (shards && is_finish_command_ && common.shard == 1) {
      CommonFlags all = common;
      all.shard = 0;
      if (const auto others = find_shards(nodes, all); !others || others->size() > 1)
        shards = std::unexpected("shard 1 must be the last; leave --shard out");
    }
    if (!shards) return report_error(console, common.json, name(), shards.error().text);
    // Shard 1 orders the changes of users, libraries and settings. None of these may be too new for
    // another shard.
    if (is_finish_command_) std::ranges::rotate(*shards, shards->begin() + 1);
    int worst = kExitOk;
    return run_on_shards(console, common.json, *shards,
                         [&](const Console& own, const ProbedShard& shard) {
                           if (is_finish_command_ && shard.number == 1 && worst != kExitOk)
                             return report_error(own, common.json, name(),
                                                 "left as it is until the others have finished");
                           const int code = run_on(own, shard.nodes, common);
                           worst = std::max(worst, code);
                           return code;
                         });
  }

 private:
  std::string_view name() const { return is_finish_command_ ? "upgrade finish" : "upgrade status"; }

  int run_on(const Console& console, const std::vector<Address>& nodes,
             const CommonFlags& common) const {
    const std::chrono::milliseconds timeout(common.timeout_ms);
    ClusterClient client(fastest_first(nodes, timeout), {.command_timeout = timeout});
    Result<Reply> result =
        is_finish_command_ ? client.command({"RAFT.UPGRADE", "FINISH"}, Retry::kSafe) : Reply();
    if (result) result = client.command({"RAFT.UPGRADE", "STATUS"}, Retry::kRead);
    if (!result) {
      return report_failure(console, common.json, name(), result.error(),
                            "repeating the command is safe");
    }
    const Versions versions = parse_versions(*result);
    console.out(common.json ? versions_as_json(versions) : versions_as_text(versions));
    return kExitOk;
  }

  const bool is_finish_command_;
};

}  // namespace

std::unique_ptr<CliCommand> make_upgrade_status_command() {
  return std::make_unique<UpgradeCommand>(false);
}
std::unique_ptr<CliCommand> make_upgrade_finish_command() {
  return std::make_unique<UpgradeCommand>(true);
}

}  // namespace raftkv::client
