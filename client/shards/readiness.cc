#include "client/shards/readiness.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <string>
#include <string_view>

#include "base/plural.h"
#include "client/admin/fastest_first.h"

namespace raftkv::client {
namespace {

struct PerShardCommand {
  std::string_view statistic;  // its name in INFO commandstats, which also counts calls by scripts
  std::string_view name;
};
constexpr PerShardCommand kPerShardCommands[] = {
    {"dbsize", "DBSIZE"},   {"flushall", "FLUSHALL"},
    {"flushdb", "FLUSHDB"}, {"keys", "KEYS"},
    {"psync", "PSYNC"},     {"randomkey", "RANDOMKEY"},
    {"scan", "SCAN"},       {"script|load", "SCRIPT LOAD"},
    {"sync", "SYNC"}};

// Of all nodes together.
struct ProgramUsage {
  int64_t failing_calls = 0;
  int64_t plain_clients = 0;
  bool asked_for_slots = false;  // as each cluster client does
  std::set<std::string_view> per_shard_commands;
};

// A node that is down has no clients.
void add_usage(const Address& address, std::chrono::milliseconds timeout, ProgramUsage& usage) {
  ClusterClient node({address}, {.command_timeout = std::min(timeout, kNodeTimeout)});
  const auto report = read_shard_report(node);
  if (!report) return;
  usage.failing_calls += report->cross_slot_calls;
  usage.plain_clients += report->plain_clients;
  const auto statistics = node.command({"INFO", "commandstats"}, Retry::kRead);
  const InfoText info(statistics ? statistics->text : "");
  const auto calls = [&info](std::string_view name) {
    return info_number(info_part(info.text(fmt::format("cmdstat_{}", name)), "calls")).value_or(0);
  };
  // A backup or an export sends one DBSIZE before each SAVE.
  const auto was_called = [&calls](std::string_view name) {
    return calls(name) > (name == "dbsize" ? calls("save") : 0);
  };
  for (const auto& [statistic, name] : kPerShardCommands) {
    if (was_called(statistic)) usage.per_shard_commands.insert(name);
  }
  usage.asked_for_slots |=
      was_called("cluster|slots") || was_called("cluster|nodes") || was_called("cluster|shards");
}

}  // namespace

Result<Readiness> assess_readiness(ShardAdmin& single) {
  ProgramUsage usage;
  for (const Address& address : single.nodes()) add_usage(address, single.timeout(), usage);
  std::string warnings;
  if (!usage.per_shard_commands.empty()) {
    warnings += fmt::format(
        "Warning: clients have used commands that will apply to only one shard at a time: {}.\n",
        fmt::join(usage.per_shard_commands, ", "));
  }
  if (!RAFTKV_TRY(single.setting("notify-keyspace-events")).empty())
    warnings +=
        "Warning: keyspace notifications are enabled. Subscribers will only receive events from "
        "the shard they are connected to.\n";
  if (!usage.asked_for_slots && single.report().keys != 0)
    warnings +=
        "Warning: no client has requested the slot map. All applications will need a Redis Cluster "
        "client.\n";
  if (usage.failing_calls == 0 && usage.plain_clients == 0) return Readiness{warnings};
  const JoinRisk risk{
      fmt::format(
          "a second shard breaks applications that use this cluster. At least {} made since the "
          "nodes started would have failed, and there {} {} on the standalone and Sentinel ports "
          "or from sidecar proxies",
          plural(usage.failing_calls, "call"), usage.plain_clients == 1 ? "is" : "are",
          plural(usage.plain_clients, "client")),
      fmt::format(
          "With multiple shards, applications need a Redis Cluster client, and all keys in a "
          "command, transaction or script must share a hash tag. SWAPDB is rejected, as are "
          "changes to users, functions or settings inside MULTI.\n{}To retest an application after "
          "fixing it, run CONFIG RESETSTAT on each node, then run the application again",
          warnings)};
  return Readiness{warnings, risk};
}

}  // namespace raftkv::client
