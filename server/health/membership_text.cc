#include "server/health/membership_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "server/command/cluster/member_context.h"
#include "server/health/rules.h"

namespace raftkv::server {

namespace {

struct Replacement {
  uint64_t removed = 0;
  uint64_t added = 0;
};

bool has_vote(const Member* member) {
  return member != nullptr && member->role != MemberRole::kLearner;
}

std::optional<Replacement> find_replacement(const std::vector<Member>& before,
                                            const std::vector<Member>& after) {
  std::vector<uint64_t> removed;
  for (const Member& member : before) {
    if (has_vote(&member) && !member_with_id(after, member.id)) removed.push_back(member.id);
  }
  std::vector<uint64_t> added;
  for (const Member& member : after) {
    if (has_vote(&member) && !has_vote(member_with_id(before, member.id))) {
      added.push_back(member.id);
    }
  }
  if (removed.size() != 1 || added.size() != 1) return std::nullopt;
  return Replacement{.removed = removed.front(), .added = added.front()};
}

}  // namespace

std::string describe_membership(const std::vector<Member>& members) {
  std::vector<uint64_t> voters;
  std::vector<uint64_t> learners;
  for (const Member& member : members) (has_vote(&member) ? voters : learners).push_back(member.id);
  std::string text = fmt::format("Voters: {}.", node_names(voters));
  if (!learners.empty()) text += fmt::format(" Learners: {}.", node_names(learners));
  return text;
}

bool is_replacement(const std::vector<Member>& before, const std::vector<Member>& after) {
  return find_replacement(before, after).has_value();
}

std::string describe_membership_change(const std::vector<Member>& before,
                                       const std::vector<Member>& after) {
  std::string text;
  const auto add_sentence = [&text](uint64_t id, const std::string& predicate) {
    text += fmt::format("{}{} {}.", text.empty() ? "" : " ", node_name(id), predicate);
  };
  // Without a replacement both ids are 0, which matches no member.
  const Replacement replacement = find_replacement(before, after).value_or(Replacement());
  for (const Member& old : before) {
    if (old.id != replacement.removed && !member_with_id(after, old.id)) {
      add_sentence(old.id, "was removed");
    }
  }
  for (const Member& member : after) {
    const Member* old = member_with_id(before, member.id);
    const char* role = has_vote(&member) ? "voter" : "learner";
    const Address client = client_endpoint(member);
    const Address peer = peer_endpoint(member);
    if (member.id == replacement.added) {
      add_sentence(member.id, "replaced " + node_name(replacement.removed));
    } else if (old == nullptr) {
      add_sentence(member.id, fmt::format("was added as a {} at {}", role, client.to_string()));
    } else if (has_vote(old) != has_vote(&member)) {
      add_sentence(member.id, fmt::format("became a {}", role));
    }
    if (old != nullptr && (client_endpoint(*old) != client || peer_endpoint(*old) != peer)) {
      add_sentence(member.id, fmt::format("moved to {} (peer address {})", client.to_string(),
                                          peer.to_string()));
    }
  }
  return text;
}

}  // namespace raftkv::server
