#include "client/cli/commands/command.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <nlohmann/json.hpp>

#include "client/admin/known_error.h"
#include "client/cli/output/json_text.h"

namespace raftkv::client {
namespace {

struct ErrorStyle {
  std::string_view name;    // in JSON
  std::string_view prefix;  // in text
  std::string_view advice;
  int exit_code;
};

ErrorStyle error_style_of(ErrorCode code) {
  switch (code) {
    case ErrorCode::kTimedOut:
      return {
          "deadline", "",
          "Nothing was changed. Run 'raftkv-cli status' to check that a majority of nodes are up",
          kExitFailed};
    case ErrorCode::kUnreachable:
      return {"no_nodes", "", "Check --nodes and make sure the nodes are running", kExitFailed};
    case ErrorCode::kOutcomeUnknown:
      return {"outcome_unknown", "outcome unknown: ", "", kExitUnknown};
    default:
      return {"server", "request refused: ", "", kExitFailed};
  }
}

}  // namespace

CommonFlags::CommonFlags() {
  if (const char* from_environment = std::getenv("RAFTKV_USER")) user = from_environment;
  if (const char* from_environment = std::getenv("RAFTKV_PASSWORD_FILE"))
    password_file = from_environment;
}

void CommonFlags::declare(Flags& flags) {
  flags.text("nodes", &nodes,
             "comma-separated node addresses, as host:port or rediss://user:password@host:port; "
             "one reachable node is enough to discover the others (default: RAFTKV_NODES, then the "
             "addresses in /etc/raftkv/raftkv.conf, then 127.0.0.1:7001)");
  flags.text("user", &user, "the ACL user to authenticate as; can also be set with RAFTKV_USER");
  flags.text(
      "password_file", &password_file,
      "read the password from the first line of this file. If omitted, the environment variables "
      "RAFTKV_PASSWORD_FILE, RAFTKV_PASSWORD and REDISCLI_AUTH are tried in that order");
  tls.declare(flags);
  flags.number("timeout_ms", &timeout_ms, 1, 3'600'000,
               "timeout for each request, including retries, in milliseconds");
  flags.toggle("json", &json, "print the result as a JSON object instead of text");
}

int report_usage_error(const Console& console, const CommonFlags& common, std::string_view why) {
  console.err(fmt::format("raftkv-cli: {}: {}\n", common.command, why));
  return kExitUsage;
}

int report_failure(const Console& console, const CommonFlags& common, const Error& error,
                   std::string_view unknown_advice) {
  const ErrorStyle style = error_style_of(error.code);
  if (common.json) {
    console.out(dump({{"ok", false}, {"kind", style.name}, {"error", error.text}}));
    return style.exit_code;
  }
  const std::string_view about_password = password_advice(error.text);
  std::string text =
      with_advice(error.text, about_password.empty() ? style.advice : about_password);
  if (style.exit_code == kExitUnknown) text = with_advice(text, unknown_advice);
  console.err(fmt::format("raftkv-cli {}: {}{}\n", common.command, style.prefix, text));
  return style.exit_code;
}

Result<std::vector<Address>> find_one_shard(const std::vector<Address>& nodes,
                                            const CommonFlags& common,
                                            std::chrono::milliseconds timeout) {
  const auto shards =
      RAFTKV_TRY(find_shards(nodes, common.shard, timeout, TopologySource::kAnyNode));
  if (shards.size() == 1) return shards.front().nodes;
  const auto has = [](const ProbedShard& shard) {
    return [&shard](const Address& node) { return std::ranges::count(shard.nodes, node) != 0; };
  };
  for (const ProbedShard& shard : shards) {
    if (common.names_nodes && std::ranges::all_of(nodes, has(shard))) return nodes;
  }
  return std::unexpected(
      fmt::format("the cluster has {} shards, each with its own nodes; select a shard with --shard",
                  shards.size()));
}

int report_error(const Console& console, const CommonFlags& common, const std::string& why) {
  if (common.json) {
    console.out(dump({{"ok", false}, {"error", why}}));
  } else {
    console.err(fmt::format("raftkv-cli {}: {}\n", common.command, why));
  }
  return kExitFailed;
}

int run_on_shards(const Console& console, bool json, const std::vector<ProbedShard>& shards,
                  const ShardRun& run) {
  if (shards.size() == 1) return run(console, shards.front());
  int worst = kExitOk;
  nlohmann::json objects = nlohmann::json::array();
  for (const ProbedShard& shard : shards) {
    std::string out;
    const Console own = {.out = [&out](std::string_view text) { out += text; },
                         .err =
                             [&](std::string_view text) {
                               console.err(fmt::format("shard {}: {}", shard.number, text));
                             }};
    worst = std::max(worst, run(own, shard));
    if (out.empty()) continue;
    if (json) {
      objects.emplace_back(nlohmann::json::parse(out))["shard"] = shard.number;
    } else {
      const bool one_line = std::ranges::count(out, '\n') == 1;
      console.out(fmt::format("shard {}:{}{}", shard.number, one_line ? " " : "\n", out));
    }
  }
  if (json) console.out(dump({{"ok", worst == kExitOk}, {"shards", std::move(objects)}}));
  return worst;
}

int run_on_each_shard(const Console& console, const std::vector<Address>& nodes,
                      const CommonFlags& common, const ShardRun& run) {
  const auto shards = find_shards(nodes, common.shard, common.timeout());
  if (!shards) return report_error(console, common, shards.error().text);
  return run_on_shards(console, common.json, *shards, run);
}

}  // namespace raftkv::client
