// The `maxmemory` of all members. Each node sends its own to the others, so every leader knows the
// smallest one. It enforces that one, because all members must hold what the leader accepts.
// A node announces only its setting, never an estimate: a lower limit evicts keys on all nodes.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "raft/node.h"

namespace raftkv::server {

class MemoryLimits {
 public:
  // `own`: in bytes; 0: no limit.
  explicit MemoryLimits(uint64_t own) : own_(own) {}

  uint64_t own() const { return own_; }
  void set_own(uint64_t bytes);
  void learn(raft::NodeId member, uint64_t bytes);
  // Forgets the limits of nodes that are not members any more, and schedules a broadcast for new
  // members.
  void follow(const raft::Membership& membership);
  // The smallest limit that is known; 0: none. The limit of a member that is down still counts.
  uint64_t smallest() const { return smallest_; }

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
  // Returns nothing for a message of another type.
  static std::optional<uint64_t> decode(std::string_view message);

 private:
  void find_smallest();

  uint64_t own_;
  bool changed_ = true;
  raft::NodeId leader_ = 0;
  raft::MonotonicUs resend_at_us_ = 0;
  std::map<raft::NodeId, uint64_t> others_;
  uint64_t smallest_ = own_;
  Reduction reported_;
};

}  // namespace raftkv::server
