// The rules of findings(), except those about silent members and the leader. Each rule adds its
// findings to the list.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/health/findings.h"

namespace raftkv::server {

// What one member that answers says of itself.
void judge_member(const ClusterFacts& facts, const MemberFacts& member, std::vector<Finding>& all);
// What shows only when the members are looked at together.
void compare_members(const ClusterFacts& facts, std::vector<Finding>& all);

// "n3"
std::string node_name(uint64_t id);
// "n1", "n1 and n3", "n1, n3 and n4"
std::string node_names(const std::vector<uint64_t>& ids);
// "12 s", "5 min", "3 h", "4 days"
std::string duration_text(uint64_t us);

}  // namespace raftkv::server
