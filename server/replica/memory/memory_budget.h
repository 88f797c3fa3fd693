// How much memory the data may take, and how much a command may take while it runs. Nothing is
// estimated: the leader runs a command, and undoes it if it has taken too much. A replay has no
// limit, because replicas differ in their memory and must not differ in their data.
//
// With M the smallest `maxmemory` of all members:
//
//   M                  above it keys are evicted, or commands that add data are refused;
//   1.25 M             a command that leaves more data is undone;
//   M + headroom       the ceiling for data, old values, garbage, unsent replies, the sidecar's
//                      receipts, the copies of large log entries, the running command, and the
//                      holes in the heap above fragmented_max().
//
// Old values are those in the undo log, and the retained ones: values that were changed or deleted
// while a snapshot, a digest or an unsent reply still needs them.
//
// memory_plan.h derives the headroom from the memory of the members.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "resp/reply_buffer.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/replica/core/replica_options.h"
#include "server/replica/core/replica_ports.h"
#include "server/replica/memory/memory_limits.h"
#include "server/replica/memory/protection_survey.h"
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
  // The references must outlive the budget.
  MemoryBudget(const StateMachine& state, const ReplicaPorts& ports, const ReplicaOptions& options)
      : state_(state),
        ports_(ports),
        options_(options),
        limits_(options.maxmemory, options.usable_memory) {}

  MemoryLimits& limits() { return limits_; }
  const MemoryLimits& limits() const { return limits_; }
  ProtectionSurvey& protection() { return protection_; }
  const ProtectionSurvey& protection() const { return protection_; }

  // Bytes of the executed state, without garbage that waits to be freed. Receipts do not count
  // either, because they exist only briefly and must not evict keys.
  size_t used() const {
    return state_.databases().live_memory() + table_bytes() - state_.once().receipt_bytes();
  }
  // The highest used() that record_peak() has seen.
  size_t used_peak() const { return used_peak_; }
  void record_peak() { used_peak_ = std::max(used_peak_, used()); }
  bool exhausted() const { return limits_.smallest() != 0 && used() > limits_.smallest(); }
  // The bytes of scripts, and of sessions with their receipts. They have a lower limit, because
  // they take three times as much while a snapshot is loaded.
  size_t table_bytes() const { return state_.once().bytes() + state_.scripts().bytes(); }
  size_t table_bytes_max() const;
  size_t receipt_bytes_max() const;
  // Returns the limit for used() after a write that has raised it. There must be a limit.
  size_t max_used_after(MemoryClass write) const;

  size_t headroom() const { return limits_.common_plan().headroom; }
  // 0: there is none.
  size_t ceiling() const {
    return limits_.smallest() == 0 ? 0 : max_used_after(MemoryClass::kAllowOom);
  }

  // The limit for log entries if max_entry_bytes is not set.
  size_t default_entry_bytes() const;
  // How much of the headroom the copies of a log entry of this size take. An explicit
  // max_entry_bytes is not restricted further, so then they take none.
  size_t charge_for_entry(size_t bytes) const {
    const size_t base = limits_.common_plan().base_entry_bytes;
    return bytes > base && options_.derives_entry_limit ? (bytes - base) * kEntryCopies : 0;
  }
  // Counts that charge, from the execution of a large write until all such writes have committed.
  void add_entry_charge(size_t bytes) { entry_charge_ += bytes; }
  void clear_entry_charge() { entry_charge_ = 0; }
  // How far evictions may extend a log entry of `bytes`. They run after the ceiling is checked, so
  // their copies must fit in the log's own buffers. Later turns evict the rest.
  size_t entry_bytes_with_evictions(size_t bytes) const;
  // What an operator can do so that an entry of `bytes` is accepted, as an imperative clause.
  std::string advice_for_entry(size_t bytes) const;

  // Bytes that the next command may allocate. SIZE_MAX: no limit.
  size_t allowance() const;
  // The allowance for a read of committed data. A replay can't be stopped, and may need all that
  // the leader had. So the unsent replies of a replaying node get only a quarter of the headroom.
  size_t allowance_during_replay() const;
  // What the allowance would be once replies, old values and garbage have drained.
  size_t drained_allowance(bool during_replay) const;
  // True if much of that is held by clients, by a large entry or by garbage, and may take seconds
  // to drain. The undo log drains quickly, but is never empty under load.
  bool drains_slowly() const;
  // The allowance that the first waiting command needs, and that later commands must leave to it.
  size_t reserved() const { return reserved_; }
  void set_reserved(size_t bytes) { reserved_ = bytes; }
  // Returns what is left of `allowance` beside that. Small commands still run.
  size_t without_reserved(size_t allowance) const;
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
  // True if large unsent replies take so much that commands may have to wait for them.
  bool replies_over_budget() const { return *reply_bytes_ > retained_max(); }
  // If the reply is large, counts its memory until the last byte is sent or dropped. Small replies
  // are bounded by the limits of the client port.
  void count_reply(resp::ReplyBuffer& reply) {
    if (reply.text().size() >= kCountedReplyBytes) count_large_reply(reply);
  }
  // Appends a message for a subscriber. If it is large, it gets a copy that is counted like a
  // reply.
  void append_message(PushMessage& message, resp::ReplyBuffer& to);
  // The memory of large unsent replies, without the values that they share with the dataset.
  size_t reply_bytes() const { return *reply_bytes_; }
  // By how many bytes large unsent replies exceed their share of memory. Small commands run even
  // then, so only the eviction of clients limits this excess.
  size_t excess_reply_bytes(bool leads) const;

 private:
  static constexpr size_t kCountedReplyBytes = size_t{16} << 10;

  bool has_garbage() const;
  size_t lasting_bytes() const;        // the part of total_charged_bytes() that no waiting frees
  size_t total_charged_bytes() const;  // bytes that count against maxmemory + headroom()
  void count_large_reply(resp::ReplyBuffer& reply);

  const StateMachine& state_;
  const ReplicaPorts& ports_;
  const ReplicaOptions& options_;
  MemoryLimits limits_;
  ProtectionSurvey protection_{state_};
  size_t used_peak_ = 0;
  size_t entry_charge_ = 0;
  size_t reserved_ = 0;
  size_t excess_fragmented_bytes_ = 0;
  bool freeing_ = false;
  // Shared, because a connection may keep a reply for longer than the replica exists.
  const std::shared_ptr<size_t> reply_bytes_ = std::make_shared<size_t>(0);
};

}  // namespace raftkv::server
