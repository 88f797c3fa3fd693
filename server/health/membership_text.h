// Memberships and their changes as sentences for an operator. Pure functions. A member that is
// leaving counts as a voter, because it votes until the joint phase ends.
#pragma once

#include <string>
#include <vector>

#include "server/command/core/host.h"

namespace raftkv::server {

// "Voters: n1, n2 and n3. Learners: n4."
std::string describe_membership(const std::vector<Member>& members);

// True if exactly one voter was removed, and exactly one node has become a voter.
bool is_replacement(const std::vector<Member>& before, const std::vector<Member>& after);

// A sentence for each change: "n4 replaced n3.", "n2 was removed." Empty if the ids, roles and
// addresses are the same.
std::string describe_membership_change(const std::vector<Member>& before,
                                       const std::vector<Member>& after);

}  // namespace raftkv::server
