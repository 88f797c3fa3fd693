#include "client/admin/cluster_probe.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>
#include <tuple>

#include "base/shard/topology.h"
#include "client/admin/fastest_first.h"

namespace raftkv::client {
namespace {

// Shard 1 is the first to know a new shard, and a follower may be behind.
const NodeStatus* best_lister(const std::vector<ProbedShard>& answers) {
  const NodeStatus* best = nullptr;
  const auto rank = [](const NodeStatus& node) {
    return std::tuple(node.role == "leader", node.shard.number == 1, node.term);
  };
  for (const ProbedShard& shard : answers) {
    for (const NodeStatus& node : shard.status.nodes) {
      if (!shard.listed || !node.shard.all.contains(1)) continue;
      if (best == nullptr || rank(node) > rank(*best)) best = &node;
    }
  }
  return best;
}

uint32_t shard_number_of(const ClusterStatus& status) {
  uint32_t number = 0;
  for (const NodeStatus& node : status.nodes) number = std::max(number, node.shard.number);
  return number;
}

// The topology is part of the replicated state, so a node that starts or joins looks unsharded.
bool knows_topology(const NodeStatus& node) {
  return node.shard.configured || (node.applied_index != 0 && node.info.text("loading") != "1");
}

bool is_trusted(const NodeStatus& node, TopologySource source) {
  return knows_topology(node) &&
         (node.shard.configured || node.role == "leader" || source == TopologySource::kAnyNode);
}

// True for errors that waiting does not resolve, such as a wrong password or port.
bool has_permanent_error(const NodeStatus& node) {
  if (node.known_error == nullptr) return node.refused && !node.error.starts_with("BUSY");
  const Rule rule = node.known_error->rule;
  return rule != Rule::kHangs && rule != Rule::kNoPlace && rule != Rule::kLoading;
}

std::string unknown_topology_error(const std::vector<NodeStatus>& nodes) {
  if (std::ranges::any_of(nodes, knows_topology))
    return "no leader responded in time; run 'raftkv-cli doctor'";
  const auto is_starting = [](const NodeStatus& node) {
    return node.up() || node.error.starts_with("LOADING");
  };
  if (const auto up = std::ranges::find_if(nodes, is_starting); up != nodes.end()) {
    return fmt::format(
        "{} is still loading its data or waiting for a leader; run 'raftkv-cli doctor', and try "
        "again",
        up->address.to_string());
  }
  const auto permanent = std::ranges::find_if(nodes, has_permanent_error);
  const NodeStatus& node = permanent == nodes.end() ? nodes.front() : *permanent;
  return with_advice(
      fmt::format("no node is reachable ({}: {})", node.address.to_string(), node.error),
      node.known_error != nullptr ? node.known_error->advice
                                  : "Check --nodes and make sure the nodes are running");
}

// Asks only the fastest node, so that one which hangs delays no command in an unsharded cluster.
bool may_have_shards(const std::vector<Address>& nodes, std::chrono::milliseconds timeout,
                     TopologySource source) {
  const NodeStatus node =
      query_one(fastest_first(nodes, timeout).front(), std::min(timeout, kNodeTimeout));
  if ((node.refused || nodes.size() == 1) && has_permanent_error(node)) return false;
  return node.shard.configured || node.leader_id == 0 || !is_trusted(node, source);
}

}  // namespace

bool ProbedShard::serves() const {
  const NodeStatus* leader = status.leader();
  return listed && status.healthy() && leader != nullptr &&
         leader->shard.phase == ShardPhase::kServing;
}

bool ProbedShard::has_not_joined() const {
  const NodeStatus* leader = status.leader();
  if (leader == nullptr) return false;
  const auto phase = leader->shard.phase;
  return phase ? phase == ShardPhase::kWaiting || phase == ShardPhase::kDetached
               : is_one_of_several;
}

ClusterProbe::ClusterProbe(std::vector<Address> nodes, int64_t only, ShardProbe::Events events)
    : nodes_(std::move(nodes)),
      only_(static_cast<uint32_t>(only)),
      events_(events),
      given_(nodes_, events) {}

std::vector<ProbedShard> ClusterProbe::ask(std::chrono::milliseconds timeout) {
  if (shards_.empty()) {
    std::vector<ProbedShard> given = {
        {.status = given_.ask(timeout), .nodes = nodes_, .slots = SlotSet::all()}};
    const ClusterStatus& status = given[0].status;
    const uint32_t number = given[0].number = shard_number_of(status);
    if (only_ != 0 && number == only_ && !status.mixed()) return given;
    if (!learn(given)) {
      if (only_ != 0 && number != only_ && std::ranges::any_of(status.nodes, knows_topology))
        given.clear();
      return given;
    }
    add_unlisted(status);
  }
  std::vector<ProbedShard> answers = ask_shards(timeout);
  if (!learn(answers)) return answers;
  // The events in the first answers will not come again.
  std::vector<ProbedShard> newer = shards_.empty() ? ask(timeout) : ask_shards(timeout);
  if (newer.empty()) return newer;
  std::vector<Event>& events = newer.front().status.nodes.front().events;
  for (const ProbedShard& shard : answers) {
    for (const NodeStatus& node : shard.status.nodes)
      events.insert(events.end(), node.events.begin(), node.events.end());
  }
  return newer;
}

Result<std::vector<ProbedShard>> ClusterProbe::discover(std::chrono::milliseconds timeout,
                                                        TopologySource source) {
  constexpr std::chrono::milliseconds kRetryDelay{100};
  const auto start = Clock::now();
  const auto trusted = [source](const NodeStatus& node) { return is_trusted(node, source); };
  std::string error;
  // Later attempts allow more time, in case the nodes or the network are slow.
  for (auto attempt_timeout = std::min(timeout, kNodeTimeout);;) {
    std::vector<ProbedShard> shards = ask(attempt_timeout);
    if (shards.empty()) return std::unexpected(no_such_shard(only_));
    const std::vector<NodeStatus>& nodes = shards.front().status.nodes;
    if (!shards_.empty() || std::ranges::any_of(nodes, trusted)) return shards;
    const bool is_permanent = std::ranges::all_of(nodes, has_permanent_error);
    if (is_permanent && only_ == 0) return shards;
    const auto elapsed = std::chrono::ceil<std::chrono::milliseconds>(Clock::now() - start);
    const auto remaining = timeout - elapsed - kRetryDelay;
    // An attempt that the deadline cuts short must not hide an earlier answer.
    if (is_permanent || error.empty() || attempt_timeout >= kNodeTimeout)
      error = unknown_topology_error(nodes);
    if (is_permanent || remaining.count() <= 0) return std::unexpected(error);
    std::this_thread::sleep_for(kRetryDelay);
    attempt_timeout = std::min(remaining, kNodeTimeout + elapsed);
  }
}

// True if shards have come or gone.
bool ClusterProbe::learn(const std::vector<ProbedShard>& answers) {
  for (const ProbedShard& shard : answers) {
    const NodeStatus* leader = shard.status.leader();
    if (leader == nullptr || leader->shard.configured || leader->applied_index == 0) continue;
    // A follower that is behind may still list shards that were removed.
    if (shards_.empty() && !shard.status.mixed()) return false;
    const auto known = shards_.find(leader->shard_id);
    // An empty Raft group in the place of shard 1 looks alike, but the others still list their own.
    const bool others_serve = std::ranges::any_of(answers, &ProbedShard::serves);
    if (known == shards_.end() || !known->second.listed || others_serve) continue;
    nodes_ = known->second.nodes;
    given_ = ShardProbe(nodes_, events_);
    if (const auto probe = probes_.find(known->first); probe != probes_.end())
      given_ = std::move(probe->second);
    shards_.clear();
    probes_.clear();
    return true;
  }
  const NodeStatus* lister = best_lister(answers);
  if (lister == nullptr) return false;
  std::map<std::string, Shard> now;
  for (const auto& [number, shard] : lister->shard.all)
    now.emplace(shard.shard_id,
                Shard{.number = number, .nodes = shard.nodes, .slots = shard.slots});
  if (now.empty()) return false;
  for (const auto& [id, shard] : shards_) {
    if (!shard.listed) now.emplace(id, shard);
  }
  const bool changed = !std::ranges::equal(
      now, shards_, [](const auto& a, const auto& b) { return a.first == b.first; });
  shards_ = std::move(now);
  std::erase_if(probes_, [this](const auto& probe) { return !shards_.contains(probe.first); });
  return changed;
}

void ClusterProbe::add_unlisted(const ClusterStatus& given) {
  for (const NodeStatus& node : given.nodes) {
    const bool listed = std::ranges::any_of(shards_, [&node](const auto& shard) {
      return std::ranges::count(shard.second.nodes, node.address) != 0;
    });
    const std::string id(node.shard_id);
    if (listed || id.empty()) continue;
    shards_.emplace(id,
                    Shard{.number = node.shard.number, .nodes = {node.address}, .listed = false});
  }
}

std::vector<ProbedShard> ClusterProbe::ask_shards(std::chrono::milliseconds timeout) {
  std::vector<ProbedShard> answers;
  answers.reserve(shards_.size());
  std::vector<std::jthread> threads;
  for (const auto& [id, shard] : shards_) {
    if (only_ != 0 && shard.number != only_) continue;
    ShardProbe& probe = probes_.try_emplace(id, shard.nodes, events_).first->second;
    probe.set_nodes(shard.nodes);
    ProbedShard& answer =
        answers.emplace_back(ProbedShard{.number = shard.number,
                                         .nodes = shard.nodes,
                                         .slots = shard.slots,
                                         .listed = shard.listed,
                                         .is_one_of_several = shards_.size() > 1});
    threads.emplace_back([&probe, &answer, timeout] { answer.status = probe.ask(timeout); });
  }
  threads.clear();
  for (ProbedShard& answer : answers) {
    const NodeStatus* leader = answer.status.leader();
    if (leader != nullptr && answer.serves()) {
      const auto own = leader->shard.all.find(answer.number);
      answer.slots = own == leader->shard.all.end() ? SlotSet() : own->second.slots;
    }
    for (NodeStatus& node : answer.status.nodes) {
      for (Event& event : node.events) event.shard = answers.size() > 1 ? answer.number : 0;
    }
  }
  std::ranges::sort(answers, {},
                    [](const ProbedShard& one) { return std::pair(!one.listed, one.number); });
  return answers;
}

std::string no_such_shard(int64_t number) {
  return fmt::format(
      "shard {} is unknown to these nodes; run 'raftkv-cli shards' to list the shards", number);
}

Result<std::vector<ProbedShard>> find_shards(const std::vector<Address>& nodes, int64_t only,
                                             std::chrono::milliseconds timeout,
                                             TopologySource source) {
  if (only == 0 && !may_have_shards(nodes, timeout, source))
    return std::vector<ProbedShard>{{.number = 1, .nodes = nodes, .slots = SlotSet::all()}};
  std::vector<ProbedShard> shards = RAFTKV_TRY(ClusterProbe(nodes, only).discover(timeout, source));
  if (shards.size() > 1 && !shards.back().listed) {
    return std::unexpected(
        fmt::format("{} is not part of the same cluster as the other nodes; check --nodes",
                    shards.back().nodes.front().to_string()));
  }
  return shards;
}

}  // namespace raftkv::client
