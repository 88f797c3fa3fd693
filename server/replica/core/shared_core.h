// The Raft core and the log's clock, which two threads use alternately: the main thread, and the
// standby thread while the main thread is blocked or busy, an "absence"
// (server/process/loop/standby.h). Nothing here touches the dataset or a client. Input that only
// the main thread can handle waits in bounded queues. The log writer's thread calls persisted().
//
// The caller of each function must hold ReplicaPorts::consensus_lock().
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/memory_ceiling.h"
#include "raft/node.h"
#include "server/replica/core/log_clock.h"
#include "server/replica/core/replica_options.h"
#include "server/replica/core/replica_ports.h"

namespace raftkv::server {

class SharedCore {
 public:
  // Side messages are dropped while this many bytes of them wait for the main thread. Their senders
  // expect losses.
  static constexpr size_t kQueuedSideMessageBytesMax = size_t{16} << 20;

  struct ReceivedSideMessage {
    raft::NodeId from = 0;
    raft::MonotonicUs arrived_us = 0;
    std::string bytes;
  };
  // Input for the main thread.
  struct Inbox {
    std::vector<ReceivedSideMessage> side_messages;
    size_t side_message_bytes = 0;
    uint64_t standby_turns = 0;
    raft::Index recorded_snapshot = 0;  // the newest that has become durable in the log; 0: none
  };

  // The references, except for `recovered`, must outlive this object.
  SharedCore(const ReplicaOptions& options, const raft::RecoveredState& recovered,
             const raft::LogReader& reader, ReplicaPorts& ports);

  raft::Node& node() { return node_; }
  const raft::Node& node() const { return node_; }
  LogClock& clock() { return clock_; }
  raft::MonotonicUs monotonic_us() const { return monotonic_us_; }
  raft::MonotonicUs persisted_us() const { return persisted_us_; }
  // Passes once either thread has run the core at the monotonic time `at_us`. Needs no lock.
  Deadline deadline(raft::MonotonicUs at_us) const { return {&ticked_us_, at_us}; }

  // --- for any thread -----------------------------------------------------------------------

  // Reads the monotonic clock, and advances the core and the log's clock.
  void tick();
  void step(raft::Message message);
  // A part of a message from `peer` has arrived (raft::Node::receiving_from).
  void receiving_from(raft::NodeId peer);
  // The process of `peer` seems to have exited (raft::Node::peer_down).
  void peer_down(raft::NodeId peer);
  // Sends the messages that waited for `write`. False if the main thread need not know of it before
  // its next turn: the write has made only uncommitted entries durable, and committed none.
  bool persisted(raft::DiskWrite write);

  // --- for the main thread ------------------------------------------------------------------

  // Records that the main thread begins or ends a replay, which can't be stopped. Needs no lock.
  void set_replaying(bool replaying) { replaying_.store(replaying, std::memory_order_relaxed); }
  // Records that the main thread begins another command. Needs no lock.
  void record_progress(raft::MonotonicUs now) {
    progress_us_.store(now, std::memory_order_relaxed);
  }
  // Takes the core back from the standby thread, and returns the input queued for the main thread.
  Inbox visit();
  void set_dataset_fitness(raft::Fitness fitness) {
    dataset_fitness_ = fitness;
    node_.set_fitness(this->fitness());
  }
  // As in raft::Node, but the messages are sent and the disk write is submitted here, under the
  // lock, because they must stay in order with those of the standby. The result includes the grants
  // and snapshot requests of the standby's turns.
  raft::Ready take_ready(bool with_apply);
  bool has_ready(bool with_apply) const;

  // --- for the standby ----------------------------------------------------------------------

  // Runs the core in place of the main thread: ticks, sends and persists. The first call after
  // visit() begins an Absence. `main_cpu_us`: the CPU time that the main thread has used so far.
  void standby_turn(uint64_t main_cpu_us);
  // How long the main thread had been away at the last standby turn.
  uint64_t away_us() const { return absence_ ? monotonic_us_ - absence_->since_us : 0; }
  // True if the main thread has been blocked for `main_stall_us`, or busy with one command for
  // twice `main_busy_us`. This node then gives up its leadership.
  bool main_thread_hangs() const { return absence_ && absence_->hangs; }
  // True if it has hung for so long that only a restart will help. A replay that computes is not
  // stuck: the next start would have to do it again.
  bool main_thread_is_stuck() const;

 private:
  struct MainThreadAbsence {
    raft::MonotonicUs since_us = 0;
    uint64_t cpu_us = 0;
    raft::MonotonicUs ran_at_us = 0;  // when cpu_us last changed
    bool hangs = false;
    raft::MonotonicUs transfer_deadline_us = 0;  // set when the hang is detected
  };

  void advance_clock() { clock_.advance(monotonic_us_, node_.last_time_us()); }
  void sync_clock(raft::NodeId from, raft::Term term, uint64_t time_us);
  void queue_side_message(raft::NodeId from, std::string bytes);
  void send(raft::Message message);
  void detect_main_thread_hang(uint64_t main_cpu_us);
  uint64_t busy_us() const;
  raft::Fitness fitness() const;

  const ReplicaOptions& options_;
  ReplicaPorts& ports_;
  raft::Fitness dataset_fitness_;  // as the main thread has set it
  raft::Node node_;
  LogClock clock_;
  raft::Term clock_synced_term_ = 0;  // the term of the last leader that set the clock
  raft::MonotonicUs monotonic_us_ = 0;
  raft::MonotonicUs persisted_us_ = 0;  // of the last persisted()
  std::optional<MainThreadAbsence> absence_;
  std::atomic<raft::MonotonicUs> ticked_us_ = 0;  // monotonic_us_ at the last tick()
  std::atomic<raft::MonotonicUs> progress_us_ = 0;
  std::atomic<bool> replaying_ = false;
  Inbox inbox_;
  // ReadIndex grants and snapshot requests that the standby thread has collected for the main
  // thread. Bounded: at most one grant per registered read, and one request per follower.
  std::vector<raft::ReadGrant> grants_;
  std::vector<raft::SnapshotRequest> snapshot_requests_;
  raft::Term snapshot_requests_term_ = 0;
};

}  // namespace raftkv::server
