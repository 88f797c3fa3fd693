// The `maxmemory` of all members. Each node sends its own to the others, so every leader knows the
// smallest one. It enforces that one, because all members must hold what the leader accepts.
// A node announces only its setting, never an estimate: a lower limit evicts keys on all nodes.
//
// Each node also announces how much memory it has, which limits the headroom and the size of log
// entries, but never `maxmemory`. That is a separate message, because releases up to 1.3 ignore a
// limit that is followed by other bytes.
//
//   limit := 2, varint maxmemory
//   size  := 12, varint memory. A later release may append to it
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "raft/node.h"
#include "server/replica/memory/memory_plan.h"

namespace raftkv::server {

class MemoryLimits {
 public:
  // `own`: this node's maxmemory; 0: no limit. `memory`: see plan_memory(). Both are in bytes.
  explicit MemoryLimits(uint64_t own, uint64_t memory = 0) : own_(own), memory_(memory) {
    update();
  }

  uint64_t own() const { return own_; }
  void set_own(uint64_t bytes);
  // While this is set, take_due_message() returns nothing, and the others keep what they know.
  void withhold_own(bool withheld) { withheld_ = withheld; }
  void learn(raft::NodeId member, uint64_t bytes);
  void learn_size(raft::NodeId member, uint64_t memory);
  // Forgets the limits of nodes that are not members any more, and schedules a broadcast for new
  // members. `self` is this node, which may lead for a while after its removal.
  void follow(const raft::Membership& membership, raft::NodeId self);
  // The smallest limit that is known; 0: none. The limit of a member that is down still counts.
  uint64_t smallest() const { return smallest_; }
  // The plan for this node's memory and its own limit.
  const MemoryPlan& own_plan() const { return own_plan_; }
  // The same for smallest(), but its headroom and entry sizes are those that all members afford.
  const MemoryPlan& common_plan() const { return common_plan_; }
  // True if a member has not announced its memory: it runs release 1.3, or is down.
  bool has_unknown_member() const { return sizes_.size() < other_members_; }

  // Another member's limit that is in force because it is lower than this node's.
  struct Reduction {
    raft::NodeId member = 0;  // 0: this node's own limit is in force
    uint64_t bytes = 0;
    bool operator==(const Reduction&) const = default;
  };
  // Returns the current reduction if it has changed since the last call.
  std::optional<Reduction> take_changed_reduction();

  // Returns the message to broadcast now, if any. It is repeated, because a message may be lost,
  // and also sent when no limit is set: the others may remember one from before. A new leader gets
  // it at once, because that node may have just started. `leader`: 0 if none is known.
  std::optional<std::string> take_due_message(raft::MonotonicUs now, raft::NodeId leader);
  // The message that accompanies it. Nothing if this node's memory is unknown.
  std::optional<std::string> size_message() const;
  // These return nothing for a message of another type.
  static std::optional<uint64_t> decode(std::string_view message);
  static std::optional<uint64_t> decode_size(std::string_view message);

 private:
  void update();

  uint64_t own_;
  uint64_t memory_;
  bool changed_ = true;
  bool withheld_ = false;
  raft::NodeId leader_ = 0;
  raft::MonotonicUs resend_at_us_ = 0;
  std::map<raft::NodeId, uint64_t> others_;
  std::map<raft::NodeId, uint64_t> sizes_;  // of the other members
  size_t other_members_ = 0;
  uint64_t smallest_ = 0;
  MemoryPlan own_plan_;
  MemoryPlan common_plan_;
  Reduction reported_;
};

}  // namespace raftkv::server
