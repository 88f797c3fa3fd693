// The links of sidecar proxies on a leader. A subscriber must not resume after a client has seen a
// subscriber count without it. So such a count is revealed only after a SubscriberCutoff is logged,
// and a new leader first gives the proxies time to resume their subscribers. Main thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "base/sweep.h"
#include "raft/types.h"
#include "server/replica/core/consensus.h"
#include "server/replica/execute/executor.h"
#include "server/replica/observers/event_history.h"
#include "server/replica/write/gates.h"

namespace raftkv::server {

using LinkId = std::pair<uint64_t, uint64_t>;  // the proxy's key, and its number for the connection

class AttachedLink {
 public:
  // Makes sure that no further request of this link runs.
  virtual void fence() = 0;
  // A link without watches is refreshed only once for each `index`.
  virtual void refresh_checkpoint(raft::Index index) = 0;

 protected:
  ~AttachedLink() = default;
};

class SidecarLinks final : private GatedOutput {
 public:
  SidecarLinks(const Consensus& consensus, const StateMachine& state, Gates& gates,
               const WriteBatches& batches, const EventHistory& history, Executor& executor)
      : consensus_(consensus),
        state_(state),
        gates_(gates),
        batches_(batches),
        history_(history),
        executor_(executor) {}

  // Fences the connection's previous link.
  void attach(LinkId id, AttachedLink& link);
  // Call this before `link` is destroyed.
  void detach(LinkId id, const AttachedLink& link);
  void fence(LinkId id);

  // The connection's subscriptions have stopped or started to count on this leader.
  void subscriber_left(LinkId id) { cutoffs_[id] = 0; }
  void subscriber_arrived(LinkId id) { cutoffs_.erase(id); }
  // The proxy has presented a link or a subscriber. Extends its grace period, because more may
  // follow.
  void proxy_progressed(uint64_t key);
  // The proxy has renewed its session on a connection that was opened at `connected_us`. That ends
  // its grace period, unless it may be unaware of lost links. Requires Executor::is_ready_leader().
  void proxy_renewed(uint64_t key, raft::MonotonicUs connected_us);

  // True if subscriber counts must not be revealed now. Otherwise they may be revealed once the
  // writes so far are committed.
  bool hides_counts() const;
  // Logs the cutoffs that are due, if writes are possible.
  void log_cutoffs();
  bool lacks_disk_space() const;

  void begin_leading();
  // Call this after the commits of each turn. `last`: the links are about to end, so all of them
  // are refreshed now. True if there is more to do at once.
  bool refresh_checkpoints(bool last);
  // Call this before a stopping node closes its clients' connections. As after a crash, the next
  // leader decides which subscribers have left.
  void stop();
  // On the monotonic clock.
  raft::MonotonicUs next_deadline() const;

 private:
  std::optional<Gate> release() override;
  void roll_back() override;
  void begin_grace_period();
  void discount_own_delay();
  void extend_grace_period(raft::MonotonicUs& proxy_until_us, raft::MonotonicUs until_us);
  bool in_grace_period() const;
  bool has_unlogged_cutoffs() const;
  uint64_t grace_us() const;

  const Consensus& consensus_;
  const StateMachine& state_;
  Gates& gates_;
  const WriteBatches& batches_;
  const EventHistory& history_;
  Executor& executor_;
  std::map<LinkId, AttachedLink*> links_;
  // The uncommitted cutoffs with their batches; 0: not logged yet. LinkId{} stands for all
  // subscribers of earlier terms.
  std::map<LinkId, BatchNumber> cutoffs_;
  // The end of each proxy's grace period, by its key.
  std::map<uint64_t, raft::MonotonicUs> awaited_proxies_;
  raft::MonotonicUs leading_since_us_ = 0;
  std::optional<raft::MonotonicUs> ready_since_us_;  // in this term
  raft::MonotonicUs grace_until_us_ = 0;             // the latest of awaited_proxies_
  raft::MonotonicUs discounted_us_ = 0;              // when discount_own_delay() last ran
  bool was_writable_ = true;                         // at that time
  bool has_stalled_ = false;                         // links have ended in this term's rollback
  bool stopped_ = false;
  Sweep<LinkId> refresh_;
  raft::MonotonicUs refresh_at_us_ = 0;
  raft::Index refreshed_index_ = 0;  // when the latest refresh of all links began
  uint64_t message_turnover_ = 0;    // of the history at that time
  uint64_t change_turnover_ = 0;     // when the watches were last due
};

}  // namespace raftkv::server
