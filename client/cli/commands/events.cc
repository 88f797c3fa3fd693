// events: what has happened to the nodes lately, in one list.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "client/admin/event.h"
#include "client/cli/commands/commands.h"

namespace raftkv::client {
namespace {

using Json = nlohmann::json;

// The interval of --follow. No event is missed in between, because nodes keep their last events.
constexpr std::chrono::milliseconds kEventsPollInterval{500};

std::string json_of(const Event& event) {
  Json object = {{"time_us", event.time_us},
                 {"node", event.node},
                 {"severity", event.severity},
                 {"kind", event.kind},
                 {"text", event.text}};
  if (event.shard != 0) object["shard"] = event.shard;
  return object.dump(-1, ' ', false, Json::error_handler_t::replace) + "\n";
}

class EventsCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.toggle("follow", &follow_,
                 "keep printing new events as they happen, until you press Ctrl-C");
  }
  bool takes_shard() const override { return true; }
  std::chrono::milliseconds default_timeout() const override { return kNodeTimeout; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    // The probe looks for the members each time, because new ones may have joined.
    ClusterProbe probe(nodes, common.shard, ShardProbe::Events::kFollow);
    while (true) {
      const Deadline next = Clock::now() + kEventsPollInterval;
      const std::vector<ProbedShard> shards = probe.ask(common.timeout());
      if (shards.empty()) return report_error(console, common, no_such_shard(common.shard));
      std::vector<NodeStatus> asked;
      for (const ProbedShard& shard : shards)
        asked.insert(asked.end(), shard.status.nodes.begin(), shard.status.nodes.end());
      report_unreachable(console, asked);
      print_events(console, asked, common.json);
      if (!follow_) return unreachable_nodes_.empty() ? kExitOk : kExitFailed;
      std::this_thread::sleep_until(next);
    }
  }

 private:
  // Reports the nodes that do not answer, each once until it answers again.
  void report_unreachable(const Console& console, const std::vector<NodeStatus>& nodes) {
    std::set<std::string> silent;
    for (const NodeStatus& node : nodes) {
      if (node.up()) continue;
      const std::string address = node.address.to_string();
      silent.insert(address);
      if (unreachable_nodes_.contains(address)) continue;
      console.err(fmt::format("could not query {} ({}): {}\n", node_display_name(node), address,
                              node.error));
    }
    unreachable_nodes_ = std::move(silent);
  }

  static void print_events(const Console& console, const std::vector<NodeStatus>& nodes,
                           bool json) {
    std::vector<Event> news;
    for (const NodeStatus& node : nodes) std::ranges::copy(node.events, std::back_inserter(news));
    std::ranges::stable_sort(news, {}, &Event::time_us);
    for (const Event& event : news) console.out(json ? json_of(event) : event_line(event) + "\n");
  }

  std::set<std::string> unreachable_nodes_;  // by address
  bool follow_ = false;
};

}  // namespace

CliCommandSpecs events_commands() {
  return {
      {"events", "show recent events from all nodes",
       "Merges the events of all nodes into one list: elections, membership changes, snapshots,\n"
       "slow disks and so on. If a node is unreachable, the command prints the events of the\n"
       "other nodes and exits with code 1. With --follow, it keeps running instead.",
       make_command<EventsCommand>},
  };
}

}  // namespace raftkv::client
