// The Raft core of a replica, with the clocks and the ports that the core itself must not know. All
// other parts of the replica get the time, the options and the ports from here.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "raft/node.h"
#include "server/replica/clock/log_clock.h"
#include "server/replica/digest/digest_codec.h"
#include "server/replica/replica_options.h"
#include "server/replica/replica_ports.h"

namespace raftkv::server {

class Consensus {
 public:
  // The references, except for `recovered`, must outlive this object.
  Consensus(const ReplicaOptions& options, const raft::RecoveredState& recovered,
            const raft::LogReader& reader, ReplicaPorts& ports);

  raft::Node& node() { return node_; }
  const raft::Node& node() const { return node_; }
  raft::NodeId id() const { return options_.raft.id; }
  const ReplicaOptions& options() const { return options_; }
  ReplicaPorts& ports() const { return ports_; }

  // The term in which the parts of the replica act as a leader; 0 if they do not. The value follows
  // the core only in Replica::follow_core(), because a change answers all waiting commands.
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
  // Gives the core the present monotonic time. This does not advance the log's clock.
  void tick_core();
  raft::MonotonicUs monotonic_us() const { return monotonic_us_; }
  LogClock& clock() { return clock_; }
  const LogClock& clock() const { return clock_; }
  // The time that this node's entries get when it leads.
  uint64_t log_now_us() const { return clock_.now_us(); }
  data::TimeMs log_now_ms() const { return static_cast<data::TimeMs>(log_now_us() / 1000); }

  void step(raft::Message message);
  void send(raft::Message message);
  // Sends bytes that the core does not see (raft::SideMessage). They may be lost.
  void send_note(raft::NodeId to, std::string bytes);
  // Returns the index of the entry, or 0 if the log has no room now.
  raft::Index propose(const InternalEntry& entry);
  // How many followers have the log up to `index` durably.
  size_t replicas_with(raft::Index index) const;

 private:
  void advance_clock();
  void hear_time(raft::NodeId from, raft::Term term, uint64_t time_us);

  const ReplicaOptions& options_;
  ReplicaPorts& ports_;
  raft::Node node_;
  LogClock clock_;
  raft::Term heard_time_in_ = 0;  // the term of the last leader that told the time
  raft::Term leading_term_ = 0;
  raft::MonotonicUs monotonic_us_ = 0;
  bool in_turn_ = false;
};

}  // namespace raftkv::server
