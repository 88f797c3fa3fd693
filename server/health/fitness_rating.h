// Rates the members' fitness to lead (raft/fitness.h) from their reports. A node knows by itself
// whether it is impaired or unfit, but only a comparison shows whether it is slow. Pure functions.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>

#include "raft/fitness.h"
#include "server/health/findings.h"

namespace raftkv::server {

enum class Resource : uint8_t { kCpu, kDisk, kNetwork };
std::string_view resource_name(Resource resource);

// From this latency on, a sync or a round trip takes a large part of the default election timeout.
inline constexpr uint64_t kSevereLatencyUs = 200'000;
// A node counts as starved from this NodeSpeed::cpu_wait_percent on.
inline constexpr uint64_t kStarvedPercent = 25;

// The resource that makes `member` a much slower leader than `other` would be, if any. Slowness
// that the node's own load explains does not count, because it would move with the leadership.
std::optional<Resource> bottleneck(const MemberStatus& member, const MemberStatus& other);
// The same, compared with any other responsive voter.
std::optional<Resource> bottleneck(const MemberStatus& member, const ClusterStatus& cluster);

raft::Fitness rate_fitness(const MemberStatus& member, const ClusterStatus& cluster);
// The ratings of all members, by node ID. This node is rated only for its speed, because the Raft
// core has a more recent value of its fitness than the report does.
std::map<uint64_t, raft::Fitness> rate_fitness(const ClusterStatus& cluster);

// True if the leader may hand over to this node because of their disks.
bool own_disk_seems_faster_than_leaders(const ClusterStatus& cluster);

}  // namespace raftkv::server
