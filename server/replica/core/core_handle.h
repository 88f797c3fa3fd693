// The Raft core as the main thread uses it. The functions are those of raft::Node.
//
// The standby thread may change the core at any time. So the getters read a cached copy, which
// changes only in the non-const functions here and at a visit (Consensus::visit(), tick()). Those
// take the consensus lock. Main thread only, which must not hold the lock.
#pragma once

#include <cstdint>
#include <expected>
#include <mutex>
#include <utility>
#include <vector>

#include "raft/node.h"
#include "server/replica/core/shared_core.h"

namespace raftkv::server {

class CoreHandle {
 public:
  // The references must outlive this object. `leading_term`: see Consensus::leading_term().
  CoreHandle(SharedCore& core, ReplicaPorts& ports, const raft::Term& leading_term);

  // Calls `use(SharedCore&)` under the lock, and refreshes the copy.
  template <typename Use>
  auto with_core(Use use) {
    const std::lock_guard lock(ports_.consensus_lock());
    const CopyAtEnd copy{*this};
    return use(core_);
  }

  // --- from the copy ------------------------------------------------------------------------

  raft::Role role() const { return status_.role; }
  raft::Term term() const { return status_.term; }
  raft::NodeId leader() const { return status_.leader; }
  bool is_leader() const { return role() == raft::Role::kLeader; }
  raft::Index commit_index() const { return status_.commit; }
  raft::Index last_index() const { return status_.last; }
  raft::Index durable_index() const { return status_.durable; }
  uint64_t last_time_us() const { return last_time_us_; }
  raft::Index first_index() const { return status_.first; }
  raft::Index snapshot_index() const { return status_.snapshot_index; }
  const raft::MembershipAt& membership() const { return membership_; }
  bool membership_settled() const { return membership_settled_; }
  raft::MonotonicUs next_deadline() const { return next_deadline_; }
  raft::Status status() const { return status_; }

  // --- from the core itself -----------------------------------------------------------------

  bool has_ready(bool with_apply = true) const;
  raft::SnapshotMeta snapshot_meta(raft::Index index) const;
  bool wants_snapshot(const raft::SnapshotMeta& meta) const;

  // --- changes ------------------------------------------------------------------------------

  // propose(), change_members() and read() succeed only in the term in which the main thread
  // believes that it leads. The core may have lost leadership and won it again while the standby
  // thread ran it.
  std::expected<raft::Index, raft::ProposeError> propose(
      raft::Payload payload, uint64_t time_us, raft::EntryKind kind = raft::EntryKind::kCommands);
  std::expected<raft::Index, raft::ChangeError> change_members(
      const std::vector<raft::MemberChange>& changes);
  // Starts a ReadIndex or lease read, and returns its number; 0 if not the leader. Reads the clock
  // again, because a lease must be checked against a time after this call began.
  uint64_t read();

  uint64_t read_from_leader();
  // The messages are sent and the disk write is submitted already: see SharedCore::take_ready().
  raft::Ready take_ready(bool with_apply = true);
  bool transfer(raft::NodeId target);
  void set_electable(bool electable);
  void compact(raft::Index index, raft::Index first_index);
  bool restore(const raft::SnapshotMeta& meta);
  void snapshot_sent(raft::NodeId to, raft::Index index);

 private:
  struct CopyAtEnd {
    CoreHandle& handle;
    ~CopyAtEnd() { handle.copy(); }
  };

  // These private functions need the consensus lock.
  void copy();
  bool leads() const { return core_.node().is_leader() && core_.node().term() == leading_term_; }
  uint64_t read_as_leader();

  SharedCore& core_;
  ReplicaPorts& ports_;
  const raft::Term& leading_term_;
  raft::Status status_;
  raft::MembershipAt membership_;
  bool membership_settled_ = false;
  uint64_t last_time_us_ = 0;
  raft::MonotonicUs next_deadline_ = 0;
};

}  // namespace raftkv::server
