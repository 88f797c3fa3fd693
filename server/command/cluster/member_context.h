// A member as the log carries it: the context string of raft::Membership, and the addresses in it.
//
//   context = client_host:port "@" peer_host:port *(";" part)
//
//   promote      a learner that the leader makes a voter by itself once it has caught up
//   mark=...     Member::mark
//   name=...     its --node_name
//   incarnation=...  of the data directory with which a named node was added
//
// Later releases may add parts, "name" or "name=value". A node keeps the parts that it does not
// know, even when it changes the member's addresses.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"
#include "base/error.h"
#include "raft/types.h"
#include "server/stats/member.h"

namespace raftkv::server {

Address client_endpoint(const Member& member);
Address peer_endpoint(const Member& member);

std::string encode_member_context(const Member& member);
// Parses the result of encode_member_context(). Fails, with the reason, only for a context that
// another release has written.
Result<Member> decode_member_context(uint64_t id, std::string_view context);

// Returns the Member::mark ("term.index") for a node that the leader adds now. It is unique,
// because a term has one leader, whose log only grows.
std::string new_member_mark(raft::Term term, raft::Index last_index);

// Return the "name=" and "incarnation=" parts of the member's context, which are kept in
// Member::other_parts; "" and 0 for a member without a name.
std::string name_of(const Member& member);
uint64_t incarnation_of(const Member& member);
// Returns `member`, which must have no name yet, with the "name=" and "incarnation=" parts added.
Member with_name(Member member, std::string_view name, uint64_t incarnation);
inline constexpr size_t kNodeNameBytesMax = 63;
bool is_node_name(std::string_view name);

// All nodes that `membership` names, sorted by id. A member whose context can't be read has no
// addresses.
std::vector<Member> members_of(const raft::Membership& membership);
// The first membership of a new group, with all `members` as voters.
raft::Membership bootstrap_membership(const std::vector<Member>& members);

// Returns why `member` must not join `others`: its addresses are taken, or other nodes can't reach
// them. Empty if there is no conflict.
std::string address_conflict(const std::vector<Member>& others, const Member& member);
// Like address_conflict(), but `member` and `others` must also be able to reach each other. This is
// not required when a member moves, because members leave the loopback address one at a time.
std::string obstacle_to_adding(const std::vector<Member>& others, const Member& member);

// "stable", "joint" (from one set of voters to another), "changing" (not committed yet)
const char* membership_phase_text(const MembershipStatus& membership);
// "voter", "learner", "leaving"
const char* member_role_text(MemberRole role);

}  // namespace raftkv::server
