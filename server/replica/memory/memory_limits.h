// The `maxmemory` of all members. Each node sends its own to the others, so every leader knows the
// smallest one. It keeps to that, because all members must hold what the leader accepts.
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
  // Forgets the limits of nodes that are not members any more, and will tell new members this
  // node's limit.
  void follow(const raft::Membership& membership);
  // The smallest limit that is known; 0: none. The limit of a member that is down still counts.
  uint64_t smallest() const { return smallest_; }

  // The note to send to all other members now, if any. It is repeated, because a message may be
  // lost, and also sent when no limit is set: the others may remember one from before. A new leader
  // gets it at once, because that node may have just started. `leader`: 0 if none is known.
  std::optional<std::string> on_process_message(raft::MonotonicUs now, raft::NodeId leader);
  // Nothing if it is a note of another kind.
  static std::optional<uint64_t> decode(std::string_view note);

 private:
  void find_smallest();

  uint64_t own_;
  bool news_ = true;
  raft::NodeId leader_ = 0;
  raft::MonotonicUs again_us_ = 0;
  std::map<raft::NodeId, uint64_t> others_;
  uint64_t smallest_ = own_;
};

}  // namespace raftkv::server
