// CLIENT PAUSE: until when this node holds back commands of its clients. Raft and the commands in
// flight continue.
#pragma once

#include <algorithm>
#include <cstdint>

#include "server/command/core/command.h"

namespace raftkv::server {

// Times are those of the monotonic clock.
class ClientPause {
 public:
  // Pause all commands, or only writes, until `until_us`. Neither shortens a pause in effect.
  void hold_all(uint64_t until_us) { all_until_us_ = std::max(all_until_us_, until_us); }
  void hold_writes(uint64_t until_us) { writes_until_us_ = std::max(writes_until_us_, until_us); }
  void end() { all_until_us_ = writes_until_us_ = 0; }
  // RAFT.SHARD PAUSE holds writes, and expiry, too. 0 ends it; CLIENT UNPAUSE does not.
  void hold_for_handoff(uint64_t until_us) { handoff_until_us_ = until_us; }
  uint64_t handoff_until_us() const { return handoff_until_us_; }
  // Likewise, from the start of a node's final save.
  void hold_for_shutdown(bool holds) { shutdown_until_us_ = holds ? UINT64_MAX : 0; }

  bool holds_writes(uint64_t now_us) const { return now_us < end_us(); }
  bool holds_all(uint64_t now_us) const { return now_us < all_until_us_; }
  // Returns when the pause next ends, or relaxes from ALL to WRITE; UINT64_MAX if there is none.
  uint64_t next_change(uint64_t now_us) const {
    if (holds_all(now_us)) return all_until_us_;
    return holds_writes(now_us) ? end_us() : UINT64_MAX;
  }

 private:
  uint64_t end_us() const {
    return std::max({all_until_us_, writes_until_us_, handoff_until_us_, shutdown_until_us_});
  }

  uint64_t handoff_until_us_ = 0;
  uint64_t shutdown_until_us_ = 0;
  uint64_t all_until_us_ = 0;
  uint64_t writes_until_us_ = 0;
};

// Handlers of CLIENT PAUSE and CLIENT UNPAUSE.
void client_pause(LocalContext& context);
void client_unpause(LocalContext& context);

}  // namespace raftkv::server
