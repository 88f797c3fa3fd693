#include "base/shard/fencing.h"

namespace raftkv {

// Only the sender's own part in a move counts. A client may have told it the rest of its map.
std::string evidence_of_revert(const ShardRecord& own, const Topology& theirs, uint32_t sender) {
  const SlotMap& ours = own.topology.slots;
  if (theirs.slots == ours) return "";
  for (const SlotRange& range : (own.owned() & theirs.slots.slots_of(sender)).ranges()) {
    const SlotOwner& claim = theirs.slots.at(range.first);
    const SlotOwner& known = ours.at(range.first);
    // A reverted sender can raise its epoch by FENCE, but not the time of its handoff.
    if (claim.epoch > known.epoch && claim.handoff_ms > known.handoff_ms)
      return "has taken over slot " + std::to_string(range.first);
  }
  // The restored data of a replacement may contain a handoff to an earlier Raft group.
  if (theirs.find(sender)->grant.generation != 0) return "";
  const SlotSet given = ours.slots_of(sender) & theirs.slots.slots_of(own.number);
  for (const SlotRange& range : (given - own.importing).ranges()) {
    if (theirs.slots.at(range.first).epoch > ours.at(range.first).epoch)
      return "has handed off slot " + std::to_string(range.first) + ", whose keys are missing";
  }
  return "";
}

}  // namespace raftkv
