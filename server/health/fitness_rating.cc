#include "server/health/fitness_rating.h"

#include <algorithm>

namespace raftkv::server {
namespace {

constexpr uint64_t kMuchSlowerFactor = 4;
constexpr uint64_t kSlowRoundTripUs = 20'000;
constexpr uint64_t kFreshReportUs = 2'000'000;
// A member is slow above the first lag, and impaired above the second.
constexpr uint64_t kSlowLagSeconds = 1;
constexpr uint64_t kImpairedLagSeconds = 10;

bool is_responsive_voter(const MemberStatus& member) {
  return member.role == MemberRole::kVoter && member.answers && member.report &&
         member.silent_us < kFreshReportUs;
}

raft::Fitness rate_speed(const MemberStatus& member, const ClusterStatus& cluster) {
  const bool slow = member.behind_s > kSlowLagSeconds ||
                    member.report->disk_wait_us >= kSevereLatencyUs || member.report->link_flaps ||
                    bottleneck(member, cluster);
  return slow ? raft::Fitness::kSlow : raft::Fitness::kFit;
}

// Releases before 1.3 omit some or all of these causes from the fitness that they report.
raft::Fitness reported_fitness(const NodeReport& node) {
  using enum raft::Fitness;
  if (node.repairing || node.files_lost || node.hangs_for_us != 0) return kUnfit;
  return std::max(node.fitness, node.loading || node.disk_full ? kImpaired : kFit);
}

}  // namespace

std::string_view resource_name(Resource resource) {
  return resource == Resource::kCpu ? "CPU" : resource == Resource::kDisk ? "disk" : "network";
}

std::optional<Resource> bottleneck(const MemberStatus& member, const MemberStatus& other) {
  if (!member.report || !member.report->speed || !is_responsive_voter(other) ||
      !other.report->speed)
    return std::nullopt;
  const NodeSpeed& own = *member.report->speed;
  const NodeSpeed& theirs = *other.report->speed;
  const auto much_worse = [&](uint64_t NodeSpeed::* value, uint64_t threshold) {
    return own.*value >= std::max(threshold, kMuchSlowerFactor * theirs.*value);
  };
  const bool load_would_follow =
      own.cpu_is_busy && own.cpu_quota_percent > theirs.cpu_quota_percent / kMuchSlowerFactor;
  // The CPU comes first, because waiting for it also inflates the other measurements.
  if (!load_would_follow && much_worse(&NodeSpeed::cpu_wait_percent, kStarvedPercent))
    return Resource::kCpu;
  // A sync in progress shows a slow disk several seconds before the median does.
  if (much_worse(&NodeSpeed::sync_us, kSevereLatencyUs) &&
      own.sync_us >= kMuchSlowerFactor * other.report->disk_wait_us)
    return Resource::kDisk;
  // An operator may prefer a distant node because the clients are close to it.
  const bool preferred = member.report->leader_priority > other.report->leader_priority;
  if (!own.cpu_is_busy && !own.network_is_busy &&
      much_worse(&NodeSpeed::quorum_round_trip_us, preferred ? kSevereLatencyUs : kSlowRoundTripUs))
    return Resource::kNetwork;
  return std::nullopt;
}

std::optional<Resource> bottleneck(const MemberStatus& member, const ClusterStatus& cluster) {
  for (const MemberStatus& other : cluster.members) {
    if (const auto resource = bottleneck(member, other)) return resource;
  }
  return std::nullopt;
}

bool own_disk_seems_faster_than_leaders(const ClusterStatus& cluster) {
  const auto self = std::ranges::find(cluster.members, cluster.self, &MemberStatus::id);
  const auto leader = std::ranges::find(cluster.members, cluster.leader, &MemberStatus::id);
  return self != cluster.members.end() && leader != cluster.members.end() &&
         bottleneck(*leader, *self) == Resource::kDisk && !self->report->disk_full;
}

raft::Fitness rate_fitness(const MemberStatus& member, const ClusterStatus& cluster) {
  using enum raft::Fitness;
  if (!is_responsive_voter(member)) return kUnfit;
  const bool cut_off =
      !member.report->unreachable_peers.empty() || member.behind_s > kImpairedLagSeconds;
  return std::max(reported_fitness(*member.report),
                  cut_off ? kImpaired : rate_speed(member, cluster));
}

std::map<uint64_t, raft::Fitness> rate_fitness(const ClusterStatus& cluster) {
  std::map<uint64_t, raft::Fitness> ratings;
  for (const MemberStatus& member : cluster.members) {
    ratings[member.id] =
        member.id == cluster.self ? rate_speed(member, cluster) : rate_fitness(member, cluster);
  }
  return ratings;
}

}  // namespace raftkv::server
