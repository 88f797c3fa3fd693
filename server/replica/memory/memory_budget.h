// How much memory the data may take, and how much a command may take while it runs. Nothing is
// estimated: the leader runs a command, and undoes it if it has taken too much. A replay has no
// limit, because replicas differ in their memory and must not differ in their data.
//
// With M the smallest `maxmemory` of all members:
//
//   M                  above it keys are evicted, or commands that add data are refused;
//   1.25 M             a command that leaves more data is undone;
//   M + headroom       the ceiling for data, old values, unsent replies, the running command,
//                      and the holes in the heap above fragmented_max().
//
// Old values are those in the undo log, and the retained ones: values that were changed or deleted
// while a snapshot, a digest or an unsent reply still needs them.
//
// The headroom is M from 1 GiB on. Below that it shrinks to 64 MiB: by default M is 40 % of the
// memory, and the rest of the process needs about 500 MB whatever M is.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "resp/reply_buffer.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/replica/core/replica_ports.h"
#include "server/replica/memory/memory_limits.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

inline constexpr std::string_view kOutOfMemoryError =
    "OOM command not allowed when used memory > 'maxmemory'.";

// How far a write may raise the data above `maxmemory`. An item takes the highest of its writes.
enum class MemoryClass : uint8_t {
  kSlack,     // Redis never refuses it (EXPIRE, RENAME), so it has room even if M is tiny
  kLimited,   // it has Redis's flag denyoom
  kAllowOom,  // a script with that flag: only the ceiling counts
};

class MemoryBudget {
 public:
  // The references must outlive the budget. `own_limit`: see MemoryLimits.
  MemoryBudget(const StateMachine& state, const ReplicaPorts& ports, uint64_t own_limit)
      : state_(state), ports_(ports), limits_(own_limit) {}

  MemoryLimits& limits() { return limits_; }
  const MemoryLimits& limits() const { return limits_; }

  // Bytes of the executed state, without garbage that waits to be freed.
  size_t used() const { return state_.databases().live_memory() + table_bytes(); }
  bool exhausted() const { return limits_.smallest() != 0 && used() > limits_.smallest(); }
  // Of these, the bytes of scripts and of RAFT.ONCE sessions. They have a lower limit, because they
  // take three times as much while a snapshot is loaded.
  size_t table_bytes() const { return state_.once().bytes() + state_.scripts().bytes(); }
  size_t table_bytes_max() const;
  // Returns the limit for used() after a write that has raised it. There must be a limit.
  size_t max_used_after(MemoryClass write) const;

  // Bytes that the next command may allocate. SIZE_MAX: no limit.
  size_t allowance() const;
  // The allowance for a read of committed data. A replay can't be stopped, and may need all that
  // the leader had. So the unsent replies of a replaying node get only a quarter of the headroom.
  size_t allowance_during_replay() const;
  // True if writes should wait until the undo log has shrunk, so that they don't hit the ceiling
  // only because of earlier writes.
  bool undo_log_is_full() const { return state_.databases().undo().bytes() > headroom() / 4; }
  // Bytes of changed or deleted values that a snapshot, a digest or an unsent reply keeps alive.
  // Too low if keys share their values, as they do after COPY.
  size_t retained() const;
  // The limit for retained(). Above it, snapshots and digests must release their old values before
  // the data change again.
  size_t retained_max() const { return limits_.smallest() == 0 ? SIZE_MAX : headroom() / 4; }
  // The bytes of holes in the heap (defragmenter.h) that the rest of the memory has room for.
  size_t fragmented_max() const;
  // Holes above fragmented_max() count against the ceiling.
  void set_fragmentation(size_t bytes);
  // Whether garbage is being freed in the background.
  void set_freeing(bool freeing) { freeing_ = freeing; }
  // True if writes should wait until garbage is freed, so that they don't hit the ceiling only
  // because of deleted data and the holes in its slabs.
  bool waits_for_garbage() const;
  // True if large unsent replies take so much that commands may get OOM because of them.
  bool replies_over_budget() const { return *reply_bytes_ > retained_max(); }
  // If the reply is large, counts its memory until the last byte is sent or dropped. Small replies
  // are bounded by the limits of the client port.
  void count_reply(resp::ReplyBuffer& reply) {
    if (reply.text().size() >= kCountedReplyBytes) count_large_reply(reply);
  }
  // Appends a message for a subscriber. If it is large, it gets a copy that is counted like a
  // reply.
  void append_message(PushMessage& message, resp::ReplyBuffer& to);
  // By how many bytes large unsent replies exceed their share of memory. Small commands run even
  // then, so only the eviction of clients limits this excess.
  size_t excess_reply_bytes(bool leads) const;

 private:
  static constexpr size_t kCountedReplyBytes = size_t{16} << 10;

  size_t headroom() const;
  size_t total_charged_bytes() const;  // bytes that count against maxmemory + headroom()
  void count_large_reply(resp::ReplyBuffer& reply);

  const StateMachine& state_;
  const ReplicaPorts& ports_;
  MemoryLimits limits_;
  size_t excess_fragmented_bytes_ = 0;
  bool freeing_ = false;
  // Shared, because a connection may keep a reply for longer than the replica exists.
  const std::shared_ptr<size_t> reply_bytes_ = std::make_shared<size_t>(0);
};

}  // namespace raftkv::server
