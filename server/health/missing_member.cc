// Why a member does not answer. A crash, a partition, a refused handshake and a disk that hangs all
// look the same to Raft, but each needs another action.
#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "base/address.h"
#include "server/health/rules.h"

namespace raftkv::server {

namespace {

// Members report twice a second. One that was silent for less than this is reachable from here.
constexpr uint64_t kRecentReportUs = 1'500'000;
// A disk counts as hanging after this time without a finished write. It is below the default of
// --disk_stall_ms, so that the cause is known when a leader steps down.
constexpr uint64_t kDiskHangsUs = 1'500'000;

std::string advice_on_lost_data(const ClusterStatus& cluster, const MemberStatus& member) {
  return fmt::format(
      "Start the node with its most recent data directory, if that still exists. Otherwise, add "
      "the node back as a new member with an empty directory: {} --id {}",
      members_command(cluster, "replace"), member.id);
}

// The finding for a member whose peer handshake fails; else nullopt.
std::optional<Finding> diagnose_failed_handshake(const ClusterStatus& cluster,
                                                 const MemberStatus& member) {
  const PeerError& error = member.last_error;
  if (!error.is_refusal()) return std::nullopt;
  std::string advice = error.advice.empty()
                           ? "The nodes will reconnect automatically once the problem is fixed."
                           : error.advice + ".";
  advice[0] = static_cast<char>(std::toupper(static_cast<unsigned char>(advice[0])));
  // The handshake's advice does not select the shard. A named node is replaced automatically.
  if (error.code == PeerError::Code::kLostData && error.node == member.id && member.name.empty())
    advice = advice_on_lost_data(cluster, member);
  return Finding{Severity::kWarning, Rule::kRefused, member.id,
                 fmt::format("{} is running, but the peer handshake fails ({}).",
                             node_name(member.id), error.text),
                 std::move(advice)};
}

// The member's last report stays valid until it comes back with another directory.
bool was_rolled_back(const MemberStatus& member) {
  return member.report && member.report->rolled_back;
}

Finding rolled_back_finding(const ClusterStatus& cluster, const MemberStatus& member) {
  return {
      Severity::kWarning, Rule::kRolledBack, member.id,
      fmt::format("{} has stopped because its data directory is an outdated copy: writes that the "
                  "node acknowledged are missing.",
                  node_name(member.id)),
      advice_on_lost_data(cluster, member)};
}

std::string advice_on_silence(const ClusterStatus& cluster, const MemberStatus& member) {
  const std::string who = node_name(member.id);
  const bool only_leader_misses =
      cluster.leader != 0 && cluster.leader != cluster.self && member.silent_us < kRecentReportUs;
  if (only_leader_misses && !is_down(member)) {
    return fmt::format("Fix the network between {} and {}.", who, node_name(cluster.leader));
  }
  const std::string action =
      is_down(member)
          ? fmt::format("Restart {}", who)
          : fmt::format(
                "If {} is running, check that its peer port is reachable; otherwise, start it",
                who);
  if (member.role == MemberRole::kLearner) return action + ".";
  if (!member.name.empty()) {
    return fmt::format(
        "{}. Its node name is {}. If its disk is lost, start the node with an empty disk.", action,
        member.name);
  }
  const auto learner =
      std::ranges::find(cluster.members, MemberRole::kLearner, &MemberStatus::role);
  if (learner != cluster.members.end()) {
    return fmt::format("{}, unless {} is replacing it.", action, node_name(learner->id));
  }
  return fmt::format("{}. If the node is permanently lost, run '{}'.", action,
                     members_command(cluster, "replace"));
}

}  // namespace

bool is_down(const MemberStatus& member) {
  return member.last_error.code == PeerError::Code::kNotListening;
}

bool has_lost_data(const MemberStatus& member) {
  if (was_rolled_back(member)) return true;
  return member.last_error.code == PeerError::Code::kLostData &&
         member.last_error.node == member.id;
}

std::optional<Finding> diagnose_waiting_replacement(const ClusterStatus& cluster,
                                                    const MemberStatus& member) {
  const uint64_t id = member.last_error.node;
  if (member.last_error.code != PeerError::Code::kOtherNode ||
      std::ranges::count(cluster.members, id, &MemberStatus::id) != 0)
    return std::nullopt;
  return Finding{
      Severity::kWarning, Rule::kReplacement, member.id,
      fmt::format("{} is waiting to join at {}'s address.", node_name(id), node_name(member.id)),
      fmt::format("To finish the replacement, run: {} --id {} --new_id {} --client {} --peer {}",
                  members_command(cluster, "replace"), member.id, id, member.address,
                  member.peer_address)};
}

std::optional<Finding> diagnose_hanging_disk(const MemberStatus& member) {
  if (!member.report || member.silent_us >= kRecentReportUs) return std::nullopt;
  // A full disk finishes no write either, and has its own finding.
  if (member.report->disk_wait_us < kDiskHangsUs || member.report->disk_full) return std::nullopt;
  return Finding{
      Severity::kWarning, Rule::kDiskHangs, member.id,
      fmt::format("The disk on {} is hung: no write has completed for {}.", node_name(member.id),
                  duration_text(member.report->disk_wait_us)),
      "Check that disk (dmesg, iostat). The node resumes automatically when the write completes."};
}

std::optional<Finding> known_cause(const ClusterStatus& cluster, const MemberStatus& member) {
  if (auto disk = diagnose_hanging_disk(member)) return disk;
  if (auto refused = diagnose_failed_handshake(cluster, member)) return refused;
  if (was_rolled_back(member)) return rolled_back_finding(cluster, member);
  // A node that can't store a new term does not answer its leader, but still sends reports.
  const bool reports = member.report && member.silent_us < kRecentReportUs && !is_down(member);
  if (reports && member.report->disk_full)
    return unwritable_disk_finding(member.id, *member.report, /*leads=*/false);
  return std::nullopt;
}

void diagnose_addresses(const ClusterStatus& cluster, std::vector<Finding>& all) {
  for (const MemberStatus& member : cluster.members) {
    const auto client = parse_address(member.address);
    const auto peer = parse_address(member.peer_address);
    const auto cannot_reach = [&](const MemberStatus& other) {
      if (other.id == member.id && other_shards(cluster).empty()) return false;
      const auto host_of = [](const std::string& text) {
        return parse_address(text).value_or(Address()).host;
      };
      return !is_reachable_from(client->host, host_of(other.address)) ||
             !is_reachable_from(peer->host, host_of(other.peer_address));
    };
    if (!client || !peer || std::ranges::none_of(cluster.members, cannot_reach)) continue;
    // This comes first, because it explains why other members are silent.
    all.insert(
        all.begin(),
        {Severity::kWarning, Rule::kMemberAddress, member.id,
         fmt::format("{} is registered as {} for clients and {} for peers. Other machines cannot "
                     "connect to a wildcard or loopback address.",
                     node_name(member.id), member.address, member.peer_address),
         fmt::format("Register the network address of its machine: {} --id {} --client HOST:PORT "
                     "--peer HOST:PORT",
                     members_command(cluster, "update"), member.id)});
  }
}

Finding silent_member_finding(const ClusterStatus& cluster, const MemberStatus& member) {
  const std::string who =
      node_name(member.id) + (member.role == MemberRole::kLearner ? ", a learner," : "");
  const std::string error = member.last_error ? " (" + member.last_error.message() + ")" : "";
  const std::string what = member.silent_us < kRecentReportUs && !is_down(member)
                               ? "is not responding to the leader"
                               : "has " + silence_text(member.silent_us);
  return {Severity::kWarning, Rule::kSilent, member.id, fmt::format("{} {}{}.", who, what, error),
          advice_on_silence(cluster, member)};
}

}  // namespace raftkv::server
