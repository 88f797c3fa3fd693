#include "client/admin/diagnosis.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <map>
#include <string_view>

#include "base/plural.h"
#include "client/admin/known_error.h"

namespace raftkv::client {
namespace {

int severity_rank(const Finding& finding) {
  constexpr std::array<std::string_view, 4> kSeverities = {"error", "warning", "note", "good"};
  return static_cast<int>(std::ranges::find(kSeverities, finding.severity) - kSeverities.begin());
}

// The finding about a node that did not answer this client. `view`: the members as another node
// knows them.
std::optional<Finding> unreachable_finding(const NodeStatus& node, const MembersView& view) {
  const std::string address = node.address.to_string();
  const MemberView* member = view.find(node.id);
  if (member == nullptr) {
    return Finding{"note", Rule::kAddress, 0,
                   fmt::format("{} is unreachable ({}) and is not the address of any member.",
                               address, node.error),
                   "If this is the --standalone_listen address or a forwarded port of a node that "
                   "is down, start that node. Otherwise, remove the address from --nodes and from "
                   "your clients' configuration."};
  }
  if (const KnownError* known_error = node.known_error) {
    return Finding{
        "warning", known_error->rule, member->id,
        fmt::format("This client could not query n{}, although it can query other nodes: {}",
                    member->id, node.error),
        std::string(known_error->advice)};
  }
  // If the leader can't reach the node either, the leader reports that itself.
  if (!member->active.value_or(false)) return std::nullopt;
  // A new leader counts all members as active for a moment, also one that has never answered it.
  if (member->match == 0U) {
    return Finding{"warning", Rule::kUnreachable, member->id,
                   fmt::format("n{} is unreachable: {}: {}", member->id, address, node.error),
                   fmt::format("If n{} is down, restart it.", member->id)};
  }
  return Finding{"warning", Rule::kUnreachable, member->id,
                 fmt::format("n{} is reachable from the leader, but not from this machine: {}: {}",
                             member->id, address, node.error),
                 "Clients on this machine cannot reach the node either. Check the firewall, and "
                 "make sure that --listen is an address they can reach."};
}

// The finding about a node that answers this client, but not the leader.
std::optional<Finding> cut_off_finding(const NodeStatus& node, const NodeStatus& informed) {
  const MemberView* member = informed.membership->find(node.id);
  if (member == nullptr || member->active.value_or(true)) return std::nullopt;
  // A full disk or deleted files explain it, too. These rules are not in kCauses, because such a
  // node may still answer, and must then keep its other findings.
  for (const Finding& one : informed.findings) {
    const bool unwritable = one.rule == Rule::kDiskFull || one.rule == Rule::kLostData;
    if (one.node == node.id && unwritable) return std::nullopt;
  }
  return Finding{
      "warning", Rule::kCutOff, member->id,
      fmt::format("n{} is running, but is cut off from the leader.", member->id),
      fmt::format("Fix the network or the firewall: n{} and the other nodes must be able to reach "
                  "each other's peer ports. The peer address of n{} is {}.",
                  member->id, member->id, member->peer)};
}

// The rules that explain why a node is missing, from the least to the most specific.
constexpr std::array kCauses = {Rule::kSilent,  Rule::kCutOff,     Rule::kHangs,
                                Rule::kPaused,  Rule::kDiskHangs,  Rule::kRolledBack,
                                Rule::kRefused, Rule::kReplacement};

// Returns the index of its rule in kCauses; -1 if it is not there.
ptrdiff_t cause_rank(const Finding& finding) {
  const auto* const at = std::ranges::find(kCauses, finding.rule);
  return at == kCauses.end() ? -1 : at - kCauses.begin();
}

// Adds a finding unless it is a duplicate. A missing node keeps only the finding with the most
// specific cause: the others are symptoms, and their advice would contradict it.
void add(std::vector<Finding>& all, Finding finding) {
  const auto known = std::ranges::find_if(all, [&finding](const Finding& one) {
    return one.node == finding.node && (one.name() == finding.name() || cause_rank(one) >= 0);
  });
  if (known == all.end()) return all.push_back(std::move(finding));
  if (cause_rank(finding) <= cause_rank(*known)) return;
  // The leader's text also says how many nodes are left. The text of kHangs would only repeat it.
  if (known->rule == Rule::kSilent && finding.rule == Rule::kHangs) {
    finding.what = known->what;
  } else if (known->rule == Rule::kSilent) {
    finding.what += (finding.what.ends_with('.') ? " " : ". ") + known->what;
  }
  *known = std::move(finding);
}

// Rewords Rule::kMajority as a network partition if most voters answer this client. A node
// without a quorum can't tell that from crashed peers.
void recognize_partition(const ClusterStatus& status, std::vector<Finding>& all) {
  const auto majority = std::ranges::find(all, Rule::kMajority, &Finding::rule);
  if (majority == all.end() || status.up <= status.members / 2) return;
  majority->what =
      fmt::format("{} of {} voters are running, but they are cut off from each other. {}",
                  status.up, status.members, majority->what);
  majority->advice =
      "Fix the network or the firewall: the nodes must be able to reach each other's peer ports. "
      "If their addresses have changed, set --cluster to the new addresses on each node.";
}

// Removes the findings of rule `symptom` if there is one of rule `cause`. The symptom comes from a
// node that has not joined and can't see the cause, so its advice may be wrong.
void drop_symptom(std::vector<Finding>& all, Rule cause, Rule symptom) {
  if (!std::ranges::contains(all, cause, &Finding::rule)) return;
  std::erase_if(all, [symptom](const Finding& one) { return one.rule == symptom; });
}

// Merges the findings of bootstrapping nodes that wait for the same peers.
void merge_founders(std::vector<Finding>& all) {
  std::map<std::string, std::vector<uint64_t>> founders;  // by what they wait for
  for (const Finding& one : all) founders[one.awaits].push_back(one.node);
  for (auto& [text, ids] : founders) {
    if (text.empty() || ids.size() < 2) continue;
    std::ranges::sort(ids);
    Finding merged = *std::ranges::find(all, text, &Finding::awaits);
    std::erase_if(all, [&](const Finding& one) { return one.awaits == text; });
    merged.node = 0;
    merged.what =
        fmt::format("n{} and n{} have not bootstrapped the cluster yet: they are waiting for {}.",
                    fmt::join(ids.begin(), ids.end() - 1, ", n"), ids.back(), text);
    all.push_back(std::move(merged));
  }
}

std::vector<Finding> findings_of_shard(const ProbedShard& shard, std::string& summary) {
  const NodeStatus& first = shard.status.nodes.front();
  const auto diagnosis = diagnose(shard.status);
  if (!diagnosis && shard.slots.empty() && shard.number > 1 && first.known_error == nullptr) {
    return {{"error", Rule::kUnreachable, 0,
             fmt::format("No node is reachable ({}: {}). The shard owns no slots.",
                         first.address.to_string(), first.error),
             fmt::format("Start the shard's nodes. If they are permanently lost, run: raftkv-cli "
                         "shards remove {} --force",
                         shard.number)}};
  }
  if (!diagnosis) {
    return {
        {"error", Rule::kUnreachable, 0,
         fmt::format("No node is reachable ({}: {}), so the shard's {} may be unavailable.",
                     first.address.to_string(), first.error, plural(shard.slots.size(), "slot")),
         std::string(
             first.known_error != nullptr
                 ? first.known_error->advice
                 : "Start the shard's nodes. If their addresses have changed, run 'raftkv-cli "
                   "shards create' with one address for each shard. If their data is lost, see "
                   "docs/operating/recovery.md for how to replace the shard.")}};
  }
  summary +=
      fmt::format("{}shard {}: {}", summary.empty() ? "" : "\n", shard.number, diagnosis->summary);
  std::vector<Finding> findings = diagnosis->findings;
  const NodeStatus* leader = shard.status.leader();
  // An empty Raft group at the addresses of shard 1 finds nothing wrong with itself.
  const bool alone = leader != nullptr && !leader->shard.configured;
  if (!shard.listed || alone) {
    // These findings already say what to do with the shard.
    const bool has_advice = std::ranges::any_of(findings, [](const Finding& one) {
      return one.rule == Rule::kShardLeft || one.rule == Rule::kShardDetached;
    });
    findings.push_back(
        {"error", Rule::kOtherCluster, 0,
         fmt::format("The shard at {} is not part of this cluster.", first.address.to_string()),
         has_advice ? "Check --nodes."
                    : "Check --nodes. If the shard should join this cluster, run 'raftkv-cli "
                      "shards add' or 'raftkv-cli shards replace'."});
  }
  return findings;
}

// Each process sets its default of maxmemory as if it had the machine to itself.
void add_crowded_machines(const std::vector<ProbedShard>& shards, std::vector<Finding>& all) {
  struct Machine {
    std::vector<std::string> nodes;
    uint64_t allowed = 0;
    uint64_t resident = 0;
    uint64_t memory = 0;
  };
  std::map<std::string_view, Machine> machines;
  for (const ProbedShard& shard : shards) {
    for (const NodeStatus& node : shard.status.nodes) {
      const std::string_view id = node.machine.id;
      if (id.empty()) continue;
      Machine& machine = machines[id];
      machine.nodes.push_back(node.address.to_string());
      machine.allowed += node.machine.maxmemory_bytes;
      machine.resident += node.machine.resident_bytes;
      machine.memory = node.machine.memory_bytes;
    }
  }
  for (const auto& [id, machine] : machines) {
    if (machine.nodes.size() < 2 || machine.allowed <= machine.memory / 10 * 8) continue;
    // While there is much room, as in a trial, nothing has to be done yet.
    all.push_back(
        {machine.resident > machine.memory / 2 ? "warning" : "note", Rule::kProcessMemory, 0,
         fmt::format("{} nodes, including {}, run on the same machine. Their combined maxmemory is "
                     "{} MiB, and the machine has {} MiB of RAM. If it runs out of memory, the OOM "
                     "killer may terminate a node.",
                     machine.nodes.size(), machine.nodes.front(), machine.allowed >> 20,
                     machine.memory >> 20),
         fmt::format("Set maxmemory to about {} MiB on each node, or move nodes to other machines.",
                     (machine.memory / 10 * 4 / machine.nodes.size()) >> 20)});
  }
}

}  // namespace

const NodeStatus* best_informed_node(const ClusterStatus& status) {
  const NodeStatus* best = status.leader();
  if (best != nullptr && !best->findings.empty()) return best;
  best = nullptr;
  const auto rank = [](const NodeStatus& node) {
    return std::pair(node.leader_id != 0, node.membership ? node.term : 0);
  };
  for (const NodeStatus& node : status.nodes) {
    if (!node.up() || node.findings.empty()) continue;
    if (best == nullptr || rank(node) > rank(*best)) best = &node;
  }
  return best;
}

std::optional<Diagnosis> diagnose(const ClusterStatus& status) {
  const NodeStatus* informed = best_informed_node(status);
  if (informed == nullptr) return std::nullopt;
  std::vector<Finding> all = informed->findings;
  // What a shard passes on from another one is a moment old, and that shard is asked itself.
  for (Finding& one : all) {
    if (one.rule == Rule::kShardUnhealthy)
      one = {"good", Rule::kWell, 0, "The nodes of this shard are healthy.", ""};
  }
  std::ranges::stable_sort(all, {}, severity_rank);
  recognize_partition(status, all);
  if (auto mixed = status.mixed()) all.insert(all.begin(), *std::move(mixed));
  for (const NodeStatus& node : status.nodes) {
    if (informed->membership) {
      auto seen = node.up() ? cut_off_finding(node, *informed)
                            : unreachable_finding(node, *informed->membership);
      if (seen) add(all, *std::move(seen));
    }
    // A node knows more about itself than the others do, above all if they can't reach it.
    for (const Finding& finding : node.findings) {
      if (finding.node != 0 && finding.node == node.id) add(all, finding);
    }
  }
  drop_symptom(all, Rule::kLostData, Rule::kFounding);
  drop_symptom(all, Rule::kLostData, Rule::kNoId);
  drop_symptom(all, Rule::kReplacement, Rule::kWaiting);
  merge_founders(all);
  std::ranges::stable_sort(all, {}, severity_rank);
  Diagnosis diagnosis;
  const auto first =
      std::ranges::find_if(all, [](const Finding& finding) { return finding.severity != "note"; });
  if (first != all.end() && first->severity == "good") diagnosis.summary = first->what;
  std::erase_if(all, [](const Finding& finding) { return finding.severity == "good"; });
  diagnosis.findings = std::move(all);
  return diagnosis;
}

Diagnosis diagnose_shards(const std::vector<ProbedShard>& shards) {
  Diagnosis diagnosis;
  std::vector<Finding>& all = diagnosis.findings;
  for (const ProbedShard& shard : shards) {
    for (Finding& finding : findings_of_shard(shard, diagnosis.summary)) {
      const auto same = std::ranges::find_if(all, [&finding](const Finding& one) {
        return one.rule == finding.rule && one.what == finding.what && one.advice == finding.advice;
      });
      (same != all.end() ? *same : all.emplace_back(finding)).shards.push_back(shard.number);
    }
  }
  add_crowded_machines(shards, all);
  std::ranges::stable_sort(all, {}, severity_rank);
  if (!diagnosis.is_healthy()) diagnosis.summary.clear();
  return diagnosis;
}

std::string finding_text(const Finding& finding) {
  if (finding.shards.empty()) return finding.what;
  return fmt::format("shard{} {}: {}", finding.shards.size() == 1 ? "" : "s",
                     fmt::join(finding.shards, ", "), finding.what);
}

}  // namespace raftkv::client
