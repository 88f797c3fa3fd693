#include "client/cli/status/diagnosis.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "client/cli/refusal.h"

namespace raftkv::client {
namespace {

int gravity(const Finding& finding) {
  constexpr std::array<std::string_view, 4> kSeverities = {"error", "warning", "note", "good"};
  return static_cast<int>(std::ranges::find(kSeverities, finding.severity) - kSeverities.begin());
}

// The finding about a node that did not answer this client. `view`: the members as another node
// knows them.
std::optional<Finding> unreachable(const NodeStatus& node, const MembersView& view) {
  const std::string address = node.address.to_string();
  const MemberView* member = view.find(node.id);
  if (member == nullptr) {
    return Finding{"note", "address", 0,
                   fmt::format("{} does not answer ({}), and no member is known by that address.",
                               address, node.trouble),
                   "If it leads to a node that is down (--single_listen, a forwarded port), start "
                   "that node. Else take it out of --nodes, and out of the settings of clients."};
  }
  if (const Refusal* refusal = refusal_in(node.trouble)) {
    return Finding{
        "warning", std::string(refusal->rule), member->id,
        fmt::format("n{} does not serve this client, as others do: {}", member->id, node.trouble),
        std::string(refusal->advice)};
  }
  // If the leader does not hear the node either, there is a finding of the leader about that.
  if (!member->active.value_or(false)) return std::nullopt;
  // A new leader counts all members as active for a moment, also one that has never answered it.
  if (member->match == 0U) {
    return Finding{"warning", "unreachable", member->id,
                   fmt::format("n{} does not answer: {}: {}", member->id, address, node.trouble),
                   fmt::format("Start n{} again, if it is down.", member->id)};
  }
  return Finding{"warning", "unreachable", member->id,
                 fmt::format("n{} answers the leader, and not this machine: {}: {}", member->id,
                             address, node.trouble),
                 "Clients here miss it, too. Look at the firewall, and whether --listen is an "
                 "address that they reach."};
}

// The finding about a node that answers this client, but not the leader.
std::optional<Finding> cut_off(const NodeStatus& node, const MembersView& view) {
  const MemberView* member = view.find(node.id);
  if (member == nullptr || member->active.value_or(true)) return std::nullopt;
  return Finding{"warning", "cut-off", member->id,
                 fmt::format("n{} runs and answers clients, but not the leader.", member->id),
                 fmt::format("Look whether the nodes reach each other's peer ports ({}) and have "
                             "the same --cluster_secret_file. Its log says why.",
                             member->peer)};
}

}  // namespace

const NodeStatus* best_witness(const ClusterStatus& status) {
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
  const NodeStatus* witness = best_witness(status);
  if (witness == nullptr) return std::nullopt;
  std::vector<Finding> all = witness->findings;
  const auto add = [&all](Finding finding) {
    const bool known = std::ranges::any_of(all, [&finding](const Finding& one) {
      return one.rule == finding.rule && one.node == finding.node;
    });
    if (!known) all.push_back(std::move(finding));
  };
  if (auto mixed = status.mixed()) all.insert(all.begin(), *std::move(mixed));
  for (const NodeStatus& node : status.nodes) {
    // A node knows more about itself than the others do, above all if they can't hear it.
    for (const Finding& finding : node.findings) {
      if (finding.node != 0 && finding.node == node.id) add(finding);
    }
    // CLIENT PAUSE explains why a node does not answer.
    const bool paused = std::ranges::any_of(
        all, [&node](const Finding& one) { return one.rule == "paused" && one.node == node.id; });
    if (!witness->membership || (paused && !node.up())) continue;
    auto seen =
        node.up() ? cut_off(node, *witness->membership) : unreachable(node, *witness->membership);
    if (seen) add(*std::move(seen));
  }
  std::ranges::stable_sort(all, {}, gravity);
  Diagnosis diagnosis;
  // Notes alone do not make a cluster unwell.
  const auto first =
      std::ranges::find_if(all, [](const Finding& finding) { return finding.severity != "note"; });
  if (first != all.end() && first->severity == "good") diagnosis.summary = first->what;
  std::erase_if(all, [](const Finding& finding) { return finding.severity == "good"; });
  diagnosis.findings = std::move(all);
  return diagnosis;
}

}  // namespace raftkv::client
