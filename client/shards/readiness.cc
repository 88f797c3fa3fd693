#include "client/shards/readiness.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <string>
#include <string_view>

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
  const auto was_called = [&statistics](std::string_view name) {
    return statistics && statistics->text.contains(fmt::format("cmdstat_{}:", name));
  };
  for (const auto& [statistic, name] : kPerShardCommands) {
    if (was_called(statistic)) usage.per_shard_commands.insert(name);
  }
  usage.asked_for_slots |=
      was_called("cluster|slots") || was_called("cluster|nodes") || was_called("cluster|shards");
}

}  // namespace

Result<std::string> check_programs_ready(ShardAdmin& single, bool force) {
  ProgramUsage usage;
  for (const Address& address : single.nodes()) add_usage(address, single.timeout(), usage);
  std::string warnings;
  if (!usage.per_shard_commands.empty()) {
    warnings += fmt::format("Warning: clients have used {}, which will cover only one shard.\n",
                            fmt::join(usage.per_shard_commands, ", "));
  }
  if (!RAFTKV_TRY(single.setting("notify-keyspace-events")).empty())
    warnings +=
        "Warning: keyspace notifications are on. A subscriber will get only those of its shard.\n";
  if (!usage.asked_for_slots && single.report().keys != 0)
    warnings +=
        "Warning: no client has asked for the slot map. All programs will need a cluster client.\n";
  if (force || (usage.failing_calls == 0 && usage.plain_clients == 0)) return warnings;
  return std::unexpected(fmt::format(
      "a second shard would break programs that use this cluster. Since its nodes have started, "
      "at least {} calls would have failed, and {} clients are at a standalone or "
      "Sentinel port. With shards, a program needs a cluster client; the keys of a command, a "
      "transaction or a script "
      "need one hash tag; and SWAPDB is refused, as are changes of users, functions or settings in "
      "MULTI.\n{}To check a changed program, send CONFIG RESETSTAT to each node, and run it again. "
      "When the programs are ready, give --force",
      usage.failing_calls, usage.plain_clients, warnings));
}

}  // namespace raftkv::client
