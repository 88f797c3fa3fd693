#include "server/replica/group/used_ids.h"

#include <algorithm>
#include <string_view>

#include "base/parse_number.h"

namespace raftkv::server {
namespace {

constexpr std::string_view kUsedIdsPrefix = ";used=";

std::vector<raft::NodeId> parse_used_ids(std::string_view context) {
  const size_t begin = context.find(kUsedIdsPrefix);
  if (begin == std::string_view::npos) return {};
  std::string_view rest = context.substr(begin + kUsedIdsPrefix.size());
  rest = rest.substr(0, rest.find(';'));
  std::vector<raft::NodeId> ids;
  while (!rest.empty()) {
    const std::string_view digits = rest.substr(0, rest.find(','));
    if (raft::NodeId id = 0; parse_number(digits, id)) ids.push_back(id);
    rest.remove_prefix(std::min(digits.size() + 1, rest.size()));
  }
  return ids;
}

}  // namespace

UsedIds::UsedIds(const raft::Membership& membership) {
  for (const auto& [member, context] : membership.contexts) {
    const std::vector<raft::NodeId> ids = parse_used_ids(context);
    if (ids.empty()) continue;
    floor_ = std::max(floor_, ids.front());
    listed_.insert(ids.begin(), ids.end());
  }
  listed_.erase(listed_.begin(), listed_.upper_bound(floor_));
}

void UsedIds::add(raft::NodeId id) {
  if (id > floor_) listed_.insert(id);
  while (listed_.size() > kListedMax) {
    floor_ = *listed_.begin();
    listed_.erase(listed_.begin());
  }
}

raft::NodeId UsedIds::first_free(const raft::Membership& membership) const {
  raft::NodeId id = floor_ + 1;
  while (listed_.contains(id) || membership.contexts.contains(id)) ++id;
  return id;
}

std::string UsedIds::context_with_ids(std::string context) const {
  if (const size_t begin = context.find(kUsedIdsPrefix); begin != std::string::npos) {
    context.erase(begin, std::min(context.find(';', begin + 1), context.size()) - begin);
  }
  context.append(kUsedIdsPrefix).append(std::to_string(floor_));
  for (const raft::NodeId id : listed_) context.append(",").append(std::to_string(id));
  return context;
}

std::vector<raft::MemberChange> changes_to_remove(raft::NodeId id,
                                                  const raft::Membership& membership) {
  using Kind = raft::MemberChange::Kind;
  UsedIds used(membership);
  used.add(id);
  std::vector<raft::MemberChange> changes = {{.kind = Kind::kRemove, .id = id}};
  for (const auto& [other, context] : membership.contexts) {
    if (other == id) continue;
    changes.push_back(
        {.kind = Kind::kUpdateContext, .id = other, .context = used.context_with_ids(context)});
  }
  return changes;
}

}  // namespace raftkv::server
