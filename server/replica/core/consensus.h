// The main thread's access to the Raft core, to the clocks and to the ports. All other parts of the
// replica get them from here. The core and the log's clock are shared with the standby thread
// (shared_core.h), so this class holds copies, and takes the consensus lock to refresh them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "raft/node.h"
#include "server/replica/core/core_handle.h"
#include "server/replica/core/log_clock.h"
#include "server/replica/core/replica_options.h"
#include "server/replica/core/replica_ports.h"
#include "server/replica/format/digest_codec.h"

namespace raftkv::server {

class Consensus {
 public:
  // The references, except for `recovered`, must outlive this object.
  Consensus(const ReplicaOptions& options, const raft::RecoveredState& recovered,
            const raft::LogReader& reader, ReplicaPorts& ports);

  CoreHandle& node() { return node_; }
  const CoreHandle& node() const { return node_; }
  // Direct access for the server or simulator, which must hold ReplicaPorts::consensus_lock().
  SharedCore& shared() { return shared_; }
  raft::NodeId id() const { return options_.raft.id; }
  const ReplicaOptions& options() const { return options_; }
  ReplicaPorts& ports() const { return ports_; }

  // The term in which the main thread acts as leader; 0 if it does not. Lags behind the Raft core
  // until Replica adopts the core's role, because a change of role must answer all waiting
  // commands.
  raft::Term leading_term() const { return leading_term_; }
  bool leading() const { return leading_term_ != 0; }
  void set_leading_term(raft::Term term);

  // Reads the clocks, unless a turn has begun already.
  void begin_turn() {
    if (!std::exchange(in_turn_, true)) tick();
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

  // Sends bytes that the core does not see (raft::SideMessage). They may be lost.
  void send_side_message(raft::NodeId to, std::string bytes);
  // Returns the index of the entry, or 0 if the log has no room now.
  raft::Index propose(const InternalEntry& entry);
  // Returns how many followers have synced the log up to `index`.
  size_t replicas_with(raft::Index index) const;

 private:
  void copy_clocks();  // needs the lock
  void change_clock(const std::function<void(LogClock&)>& change);

  const ReplicaOptions& options_;
  ReplicaPorts& ports_;
  raft::Term leading_term_ = 0;
  SharedCore shared_;
  CoreHandle node_;
  LogClock clock_;
  raft::MonotonicUs monotonic_us_ = 0;
  bool in_turn_ = false;
};

}  // namespace raftkv::server
