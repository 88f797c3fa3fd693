#include "server/command/cluster/member_context.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/parse_number.h"

namespace raftkv::server {
namespace {

constexpr std::string_view kPromotePart = "promote";
constexpr std::string_view kMarkPrefix = "mark=";
constexpr std::string_view kNamePartPrefix = ";name=";
constexpr std::string_view kIncarnationPartPrefix = ";incarnation=";

bool can_reach(const Member& from, const Member& to) {
  return is_reachable_from(to.client_host, from.client_host) &&
         is_reachable_from(to.peer_host, from.peer_host);
}

// Parses the ";promote;mark=..." suffix of a member's context into `member`. Other parts go to
// Member::other_parts. `parts` is empty or begins with a semicolon.
void parse_context_parts(std::string_view parts, Member& member) {
  while (!parts.empty()) {
    const size_t end = std::min(parts.find(';', 1), parts.size());
    const std::string_view part = parts.substr(1, end - 1);
    if (part == kPromotePart) {
      member.promote = true;
    } else if (part.starts_with(kMarkPrefix)) {
      member.mark = part.substr(kMarkPrefix.size());
    } else {
      member.other_parts += parts.substr(0, end);
    }
    parts.remove_prefix(end);
  }
}

std::string_view context_part_value(const Member& member, std::string_view prefix) {
  const size_t begin = member.other_parts.find(prefix);
  if (begin == std::string::npos) return {};
  const std::string_view rest = std::string_view(member.other_parts).substr(begin + prefix.size());
  return rest.substr(0, rest.find(';'));
}

bool contains(const std::vector<raft::NodeId>& ids, raft::NodeId id) {
  return std::binary_search(ids.begin(), ids.end(), id);
}

}  // namespace

Address client_endpoint(const Member& member) {
  return {member.client_host, member.client_port};
}

Address peer_endpoint(const Member& member) {
  return {member.peer_host, member.peer_port};
}

std::string encode_member_context(const Member& member) {
  std::string context =
      fmt::format("{}@{}", client_endpoint(member).to_string(), peer_endpoint(member).to_string());
  if (member.promote) context.append(";").append(kPromotePart);
  if (!member.mark.empty()) context.append(";").append(kMarkPrefix).append(member.mark);
  return context + member.other_parts;
}

Result<Member> decode_member_context(uint64_t id, std::string_view context) {
  Member member;
  member.id = id;
  const size_t parts_begin = std::min(context.find(';'), context.size());
  parse_context_parts(context.substr(parts_begin), member);
  context = context.substr(0, parts_begin);
  const size_t at = context.find('@');
  if (at == std::string_view::npos) {
    return std::unexpected(fmt::format(
        "invalid member address '{}': expected client_host:port@peer_host:port", context));
  }
  const auto client = RAFTKV_TRY(parse_address(context.substr(0, at)));
  const auto peer = RAFTKV_TRY(parse_address(context.substr(at + 1)));
  member.client_host = client.host;
  member.client_port = client.port;
  member.peer_host = peer.host;
  member.peer_port = peer.port;
  return member;
}

std::string new_member_mark(raft::Term term, raft::Index last_index) {
  return fmt::format("{}.{}", term, last_index);
}

std::string name_of(const Member& member) {
  return std::string(context_part_value(member, kNamePartPrefix));
}

uint64_t incarnation_of(const Member& member) {
  uint64_t incarnation = 0;
  return parse_number(context_part_value(member, kIncarnationPartPrefix), incarnation) ? incarnation
                                                                                       : 0;
}

Member with_name(Member member, std::string_view name, uint64_t incarnation) {
  member.other_parts +=
      fmt::format("{}{}{}{}", kNamePartPrefix, name, kIncarnationPartPrefix, incarnation);
  return member;
}

bool is_node_name(std::string_view name) {
  return is_host(name) && name.size() <= kNodeNameBytesMax && name.find_first_of(":%") == name.npos;
}

std::vector<Member> members_of(const raft::Membership& membership) {
  std::vector<Member> members;
  const auto add = [&](raft::NodeId id, MemberRole role) {
    const auto context = membership.contexts.find(id);
    Member member;
    member.id = id;
    if (context != membership.contexts.end()) {
      if (auto decoded = decode_member_context(id, context->second)) member = std::move(*decoded);
    }
    member.role = role;
    members.push_back(std::move(member));
  };
  for (const raft::NodeId id : membership.voters) add(id, MemberRole::kVoter);
  for (const raft::NodeId id : membership.outgoing_voters) {
    if (!contains(membership.voters, id)) add(id, MemberRole::kLeaving);
  }
  for (const raft::NodeId id : membership.learners) add(id, MemberRole::kLearner);
  std::ranges::sort(members, {}, &Member::id);
  return members;
}

raft::Membership bootstrap_membership(const std::vector<Member>& members) {
  raft::Membership membership;
  for (const Member& member : members) {
    membership.voters.push_back(member.id);
    membership.contexts[member.id] = encode_member_context(member);
  }
  std::ranges::sort(membership.voters);
  return membership;
}

std::string address_conflict(const std::vector<Member>& others, const Member& member) {
  const Address wanted[] = {client_endpoint(member), peer_endpoint(member)};
  if (wanted[0] == wanted[1]) {
    return fmt::format("{} cannot be both the client address and the peer address",
                       wanted[0].to_string());
  }
  for (const Address& endpoint : wanted) {
    if (is_wildcard_host(endpoint.host)) {
      return fmt::format("{} is not an address that other nodes can connect to",
                         endpoint.to_string());
    }
    for (const Member& other : others) {
      if (other.id == member.id) continue;
      if (endpoint == client_endpoint(other) || endpoint == peer_endpoint(other)) {
        return fmt::format("{} is already used by node {}", endpoint.to_string(), other.id);
      }
    }
  }
  return "";
}

std::string obstacle_to_adding(const std::vector<Member>& others, const Member& member) {
  if (std::string conflict = address_conflict(others, member); !conflict.empty()) return conflict;
  for (const Member& other : others) {
    if (!can_reach(member, other)) {
      return fmt::format(
          "the new node and its clients cannot reach node {0} at {1} and {2}; first run "
          "'raftkv-cli members update --id {0} --client HOST:PORT --peer HOST:PORT' with the "
          "network addresses of its client port and peer port (see docs/operating/growing.md)",
          other.id, client_endpoint(other).to_string(), peer_endpoint(other).to_string());
    }
    if (!can_reach(other, member)) {
      return fmt::format(
          "node {} and its clients cannot reach the new node at a loopback address; use the "
          "network address of the new node's machine",
          other.id);
    }
  }
  return "";
}

const char* membership_phase_text(const MembershipStatus& membership) {
  if (membership.joint) return "joint";
  return membership.committed ? "stable" : "changing";
}

const char* member_role_text(MemberRole role) {
  switch (role) {
    case MemberRole::kVoter:
      return "voter";
    case MemberRole::kLearner:
      return "learner";
    case MemberRole::kLeaving:
      return "leaving";
  }
  return "?";
}

}  // namespace raftkv::server
