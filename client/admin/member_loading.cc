#include "client/admin/member_loading.h"

#include <fmt/format.h>

#include <algorithm>

#include "client/admin/node_status.h"

namespace raftkv::client {
namespace {

Result<Reply> call_leader_of(const MembersView& view, const std::vector<std::string>& command) {
  const Deadline deadline = Clock::now() + kNodeTimeout;
  auto connection = RAFTKV_TRY(Connection::connect(view.answered_at, deadline));
  connection.append(command);
  return connection.receive(deadline);
}

// Returns the text of the leader's finding about node `id` that `matches`, or an empty string.
std::string leaders_finding(const MembersView& view, uint64_t id, bool (*matches)(const Finding&)) {
  const auto reply = call_leader_of(view, {"RAFT.FINDINGS"});
  if (!reply) return "the leader could not be queried: " + reply.error().text;
  for (const Finding& finding : parse_findings(*reply)) {
    if (finding.node == id && matches(finding)) return finding.what;
  }
  return "";
}

// The rule also covers problems that do not affect transfers.
bool is_failed_transfer(const Finding& finding) {
  return finding.rule == Rule::kSnapshot && finding.what.contains("could not send");
}

bool may_lack_data(const Finding& finding) {
  return finding.rule == Rule::kLoading || finding.rule == Rule::kBehind ||
         finding.rule == Rule::kSilent;
}

bool needs_snapshot(const MembersView& view, const MemberView& member) {
  if (member.lag.value_or(0) == 0) return false;
  const auto reply = call_leader_of(view, {"INFO", "raft"});
  return reply && member.match.value_or(0) + 1 <
                      InfoText(reply->text).number("raft_first_index").value_or(0);
}

// No counter covers a transfer and the checks of the file at both ends. But the leader aborts a
// transfer that stalls, and reports repeated failures.
std::string poll_transfer(const MembersView& view, uint64_t id, ProgressDeadline& deadline) {
  const std::string problem = leaders_finding(view, view.leader, is_failed_transfer);
  if (!problem.empty()) return fmt::format("node {} is waiting for a snapshot: {}", id, problem);
  deadline.extend();
  return fmt::format("node {} is receiving a snapshot", id);
}

bool is_loading(const NodeStatus& node) {
  return node.info.text("loading") == "1";
}

Result<NodeStatus> query_member(const MemberView& member) {
  const Address address = RAFTKV_TRY(parse_address(member.client));
  NodeStatus node = query_one(address, kNodeTimeout);
  // A node that is checking its log reports nothing but its progress.
  if (node.id == 0 && is_loading(node)) return node;
  if (!node.up()) return std::unexpected(node.error);
  if (node.id != member.id) return std::unexpected("another node has that address");
  return node;
}

// True if the leader keeps compacting its log before the learner has loaded the last snapshot.
bool is_outpaced(const MemberView& member, const NodeStatus& node) {
  constexpr uint64_t kSnapshotsMax = 3;
  return !member.voter() && node.info.number("raft_snapshots_installed") >= kSnapshotsMax;
}

std::string observe_loading(const MembersView& view, const MemberView& member,
                            const NodeStatus& node, ProgressDeadline& deadline) {
  const uint64_t id = member.id;
  if (!is_loading(node) && node.applied_index >= view.index) {
    // From here on, a node makes progress only if it gains on the leader.
    const uint64_t last = member.match.value_or(0) + member.lag.value_or(0);
    const uint64_t behind = last - std::min(last, node.applied_index);
    deadline.observe(fmt::format("n{} gained", id), UINT64_MAX - behind);
    return "";
  }
  const uint64_t total = node.info.number("loading_total_bytes").value_or(0);
  const uint64_t loaded = node.info.number("loading_loaded_bytes").value_or(0);
  deadline.observe(fmt::format("n{} loaded of {}", id, total), loaded);
  deadline.observe(fmt::format("n{} applied", id), node.applied_index);
  if (is_loading(node)) {
    return fmt::format("node {} is loading its data{}", id,
                       total == 0 ? "" : fmt::format(" ({}%)", 100 * loaded / total));
  }
  return fmt::format("node {} is replaying the log (entry {} of {})", id, node.applied_index,
                     view.index);
}

}  // namespace

std::string poll_loading(const MembersView& view, const MemberView& member,
                         ProgressDeadline& deadline) {
  const uint64_t id = member.id;
  const auto node = query_member(member);
  // A starting node may not have contacted the leader yet.
  if (!member.leader && !member.active.value_or(false))
    return node && is_loading(*node) ? observe_loading(view, member, *node, deadline) : "";
  const bool lacks_log = needs_snapshot(view, member);
  if (node && is_outpaced(member, *node) && (lacks_log || is_loading(*node))) {
    return fmt::format("node {} keeps needing new snapshots; it may be too slow for the write rate",
                       id);
  }
  if (lacks_log) return poll_transfer(view, id, deadline);
  if (node) return observe_loading(view, member, *node, deadline);
  // A firewall may keep this client from a node that the leader can reach.
  const std::string problem = leaders_finding(view, id, may_lack_data);
  if (problem.empty()) return "";
  return fmt::format("could not query the progress of node {} at {} ({}): {}", id, member.client,
                     node.error().text, problem);
}

}  // namespace raftkv::client
