// The ids of former members, which no new node may get. A new node reads old memberships while it
// catches up, and would mistake its predecessor in them for itself. If the predecessor was ever the
// only voter, the new node could elect itself without the later entries.
//
// The entry that removes a member writes the ids into the contexts of all members that stay, as the
// part "used=floor,id,id". So each later membership has them, also in a snapshot. All ids up to
// `floor` count as used. The floor rises only when the list is full.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "raft/node.h"

namespace raftkv::server {

class UsedIds {
 public:
  static constexpr size_t kListedMax = 64;

  explicit UsedIds(const raft::Membership& membership);

  void add(raft::NodeId id);
  bool empty() const { return floor_ == 0 && listed_.empty(); }
  bool contains(raft::NodeId id) const { return id <= floor_ || listed_.contains(id); }
  // The lowest id that neither a former nor a present member has.
  raft::NodeId first_free(const raft::Membership& membership) const;
  // A member's context, or its parts, with these ids in place of the earlier ones.
  std::string context_with_ids(std::string context) const;

 private:
  raft::NodeId floor_ = 0;
  std::set<raft::NodeId> listed_;  // all above the floor
};

// Returns the changes that remove the member `id` and record its id, for one entry.
std::vector<raft::MemberChange> changes_to_remove(raft::NodeId id,
                                                  const raft::Membership& membership);

}  // namespace raftkv::server
