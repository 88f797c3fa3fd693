// The main thread's access to the Raft core, to the clocks and to the ports. All other parts of the
// replica get them from here. The core and the log's clock are shared with the standby thread
// (shared_core.h), which may change them at any time. So the getters read copies, which only the
// non-const functions refresh. Main thread only, which must not hold the consensus lock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "raft/node.h"
#include "server/replica/core/log_clock.h"
#include "server/replica/core/replica_options.h"
#include "server/replica/core/replica_ports.h"
#include "server/replica/core/shared_core.h"
#include "server/replica/format/digest_codec.h"

namespace raftkv::server {

class Consensus {
 public:
  // The references, except for `recovered`, must outlive this object.
  Consensus(const ReplicaOptions& options, const raft::RecoveredState& recovered,
            const raft::LogReader& reader, ReplicaPorts& ports);

  // Calls `use(SharedCore&)` under the lock, and refreshes the copy.
  template <typename Use>
  auto with_core(Use use) {
    const std::lock_guard lock(ports_.consensus_lock());
    const CopyAtEnd copy{*this};
    return use(shared_);
  }
  // Direct access for the server or simulator, which must hold ReplicaPorts::consensus_lock().
  SharedCore& shared() { return shared_; }
  raft::NodeId id() const { return options_.raft.id; }
  const ReplicaOptions& options() const { return options_; }
  ReplicaPorts& ports() const { return ports_; }
  ReplicaEvents& events() const { return ports_.event_log(); }

  // The term in which the main thread acts as leader; 0 if it does not. Lags behind the Raft core
  // until Replica adopts the core's role, because a change of role must answer all waiting
  // commands.
  raft::Term leading_term() const { return leading_term_; }
  bool leading() const { return leading_term_ != 0; }
  void set_leading_term(raft::Term term);

  // --- the clocks ---------------------------------------------------------------------------

  // Reads the clocks, unless a turn has begun already.
  void begin_turn() {
    if (!std::exchange(in_turn_, true)) tick_and_copy();
  }
  void end_turn() { in_turn_ = false; }
  bool in_turn() const { return in_turn_; }
  // Reads the monotonic clock again, and advances the log's clock.
  void tick();
  // Advances monotonic_us() and log_now_us(), but not the core. Takes no lock.
  void read_clock();
  // Ticks, takes the core back from the standby thread, and returns the input queued meanwhile.
  SharedCore::Inbox visit();
  raft::MonotonicUs monotonic_us() const { return monotonic_us_; }
  // The ceiling's deadline for a command that has begun at monotonic_us().
  Deadline command_deadline() const {
    return shared_.deadline(monotonic_us_ + options_.main_busy_us);
  }
  const LogClock& clock() const { return clock_; }
  // See LogClock::steer_by() and start_at().
  void steer_clock_by(int64_t us);
  void start_clock_at(uint64_t time_us);
  // The current time on the log's clock (log_clock.h). A leader writes it into its entries.
  uint64_t log_now_us() const { return clock_.now_us(); }
  data::TimeMs log_now_ms() const { return static_cast<data::TimeMs>(log_now_us() / 1000); }

  // --- raft::Node, from the copy ------------------------------------------------------------

  raft::Role role() const { return status_.role; }
  raft::Term term() const { return status_.term; }
  raft::NodeId leader() const { return status_.leader; }
  bool is_leader() const { return role() == raft::Role::kLeader; }
  raft::Index commit_index() const { return status_.commit; }
  raft::Index last_index() const { return status_.last; }
  raft::Index durable_index() const { return status_.durable; }
  // When the last disk write completed, on the monotonic clock.
  raft::MonotonicUs persisted_us() const { return persisted_us_; }
  uint64_t last_time_us() const { return last_time_us_; }
  raft::Index first_index() const { return status_.first; }
  raft::Index snapshot_index() const { return status_.snapshot_index; }
  const raft::MembershipAt& membership() const { return membership_; }
  bool is_sole_voter() const {
    const raft::Membership& members = membership_.membership;
    return members.voters.size() == 1 && members.voters.front() == id() && !members.joint();
  }
  bool membership_settled() const { return membership_settled_; }
  raft::MonotonicUs next_deadline() const { return next_deadline_; }
  raft::Status status() const { return status_; }
  // The time since that follower's last reply. Nothing unless this node leads it.
  std::optional<uint64_t> silent_us(raft::NodeId follower) const;
  bool awaits_successor() const { return status_.awaits_successor; }
  // Returns how many followers have synced the log up to `index`.
  size_t replicas_with(raft::Index index) const;

  // --- raft::Node, from the core itself -----------------------------------------------------

  // Asks the core only if this thread has used it since the answer was last no.
  bool has_ready(bool with_apply = true);
  raft::SnapshotMeta snapshot_meta(raft::Index index) const;
  std::optional<raft::Term> term_at(raft::Index index) const;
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
  void set_dataset_fitness(raft::Fitness fitness);
  void compact(raft::Index index, raft::Index first_index);
  bool restore(const raft::SnapshotMeta& meta);
  void snapshot_sent(raft::NodeId to, raft::Index index);
  // Sends bytes that the core does not see (raft::SideMessage). They may be lost.
  void send_side_message(raft::NodeId to, std::string bytes);
  // Returns the index of the entry, or 0 if the log has no room now.
  raft::Index propose(const InternalEntry& entry);

 private:
  struct CopyAtEnd {
    Consensus& consensus;
    ~CopyAtEnd() { consensus.copy_status(); }
  };

  // These four need the consensus lock.
  void copy_status();
  bool leads() const {
    return shared_.node().is_leader() && shared_.node().term() == leading_term_;
  }
  uint64_t read_as_leader();
  void copy_clocks();

  void tick_and_copy();
  void change_clock(const std::function<void(LogClock&)>& change);

  const ReplicaOptions& options_;
  ReplicaPorts& ports_;
  raft::Term leading_term_ = 0;
  SharedCore shared_;
  raft::Status status_;
  raft::MembershipAt membership_;
  bool membership_settled_ = false;
  uint64_t last_time_us_ = 0;
  raft::MonotonicUs next_deadline_ = 0;
  raft::MonotonicUs persisted_us_ = 0;
  LogClock clock_;
  raft::MonotonicUs monotonic_us_ = 0;
  bool in_turn_ = false;
  bool may_have_ready_ = true;
};

}  // namespace raftkv::server
