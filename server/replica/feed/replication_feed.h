// Serves external replicas: stock servers and tools that have sent SYNC or PSYNC
// (docs/internals/external-replicas.md).
//
// The feed runs only on a leader, and only while it has such replicas. Writes are recorded when
// they are executed, and enter the backlog when they are committed. Nothing ever waits for a
// replica. The mover of slots has a backlog of its own, with only the writes of its slots. Main
// thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <expected>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/replica/dataset/dataset_lifecycle.h"
#include "server/replica/effects/write_recorder.h"
#include "server/replica/feed/backlog.h"
#include "server/replica/feed/replica_link.h"
#include "server/replica/write/write_batches.h"

namespace raftkv::server {

class ReplicationFeed {
 public:
  ReplicationFeed(Consensus& consensus, StateMachine& state, const MemoryBudget& memory,
                  DatasetLifecycle& dataset, const storage::SnapshotStore& store,
                  const Gates& gates, const WriteBatches& batches);

  // --- for sessions

  // Adds an external replica that has sent SYNC or PSYNC with `args`. Requires
  // Executor::is_ready_leader(). The link exists until detach(). The error has neither '-' nor
  // CRLF.
  Result<ReplicaLink*> attach(ReplicaLink::Connection connection, Args args);
  void detach(const ReplicaLink& link);
  std::vector<ExternalReplicaStatus> replicas() const;
  // Says which replica is dropped or lacks data, and why; empty if none does. Of several it names
  // the one that was seen last. A replica counts for a minute after it has left.
  std::string problem() const;

  // The offset after the last write. Nothing if the feed does not run, or a write is in flight.
  std::optional<uint64_t> last_write_offset() const {
    if (!runs() || !uncommitted_.empty()) return std::nullopt;
    return last_write_offset_;
  }
  bool runs() const { return !replication_id_.empty(); }
  // True if a replica or a mover that needs a new snapshot is refused for lack of disk space.
  bool lacks_space_for_copy() const;

  // --- for the executor

  // True if a replica at this offset of this feed has every write, committed or not.
  bool has_no_write_after(std::string_view replication_id, uint64_t offset) const {
    const std::optional<uint64_t> last = last_write_offset();
    return last && replication_id == replication_id_ && *last <= offset && offset <= backlog_.end();
  }

  WriteRecorder& recorder() { return recorder_; }
  // Queues what was recorded for a command, transaction or script until `batch` commits. If `batch`
  // is 0, nothing was changed, and the recording is dropped.
  void end_item(BatchNumber batch) {
    if (recorder_.this_if_recording() != nullptr) [[unlikely]]
      record_item(batch);
  }
  // Disconnects all external replicas, and drops the backlog. Call this whenever the data may
  // change other than by recorded and committed writes, as in a rollback.
  void stop();

  // --- for the turn

  // Call this after the commits of the turn, and before any item runs on a snapshot that has begun
  // in this turn. `current`: Executor::is_ready_leader().
  void end_turn(bool current) {
    if (recorder_.this_if_recording() != nullptr) [[unlikely]]
      advance(current);
  }
  raft::MonotonicUs next_deadline() const { return deadline_us_; }

 private:
  struct UncommittedRecording {
    BatchNumber batch = 0;
    Recording recording{};
    Recording moving{};  // the same writes for the mover
  };
  // What is known of a replica beyond one link.
  struct KnownReplica {
    std::string name;
    uint64_t seen_us = 0;
    std::optional<ReplicaHandshake::Server> server;  // as its last file has shown
    bool refused_file = false;                       // of Redis 8.8, so it gets an older one next
    // What it lacks or may lack since its last file.
    std::map<ReplicationObstacle::Kind, std::string> lacks;
    std::set<ReplicationObstacle::Kind> may_lack;
    // The backoff of a dropped replica, which retries each second although a full sync is costly.
    std::optional<ReplicationObstacle> dropped_for;  // until it follows again
    uint64_t pause_us = 0;
    uint64_t until_us = 0;
  };

  size_t bytes_max() const;
  std::string validate_full_sync(const ReplicaLink& link);
  std::optional<uint64_t> resumable_offset(Args args, const ReplicaHandshake& replica) const;
  void start(const NodeControl& node);
  Result<ReplicaLink*> attach_mover(ReplicaLink::Connection connection, std::string_view slots);
  void forget_mover();
  void mark_offset_for_mover();
  const Backlog& backlog_of(const ReplicaLink& link) const {
    return link.is_mover() ? mover_backlog_ : backlog_;
  }
  void limit_recordings();
  void record_item(BatchNumber batch);
  void advance(bool current);
  void move_committed_to_backlog();
  std::expected<void, ReplicationObstacle> advance_link(ReplicaLink& link);
  std::expected<void, ReplicationObstacle> find_snapshot(ReplicaLink& link);
  void drop(ReplicaLink& link, const ReplicationObstacle& obstacle);
  KnownReplica& known(const ReplicaLink& link);
  void back_off(const ReplicaLink& link, ReplicationObstacle obstacle);
  void report_missing_data(ReplicaLink& link);
  void trim_and_schedule();

  Consensus& consensus_;
  StateMachine& state_;
  const MemoryBudget& memory_;
  DatasetLifecycle& dataset_;
  const storage::SnapshotStore& store_;
  const Gates& gates_;
  const WriteBatches& batches_;

  WriteRecorder recorder_;
  std::list<ReplicaLink> links_;
  std::map<std::string, KnownReplica> known_;  // by the replica's name and kind of server
  uint64_t start_count_ = 0;
  raft::MonotonicUs deadline_us_ = UINT64_MAX;

  // The fields below are valid between start() and stop().
  std::string replication_id_;
  data::TimeMs unix_epoch_ = 0;
  std::deque<UncommittedRecording> uncommitted_;
  size_t uncommitted_bytes_ = 0;
  Backlog backlog_;
  Backlog mover_backlog_;
  raft::Index last_write_index_ = 0;  // no later entry that is applied has a write
  uint64_t last_write_offset_ = 0;    // only PINGs follow it in the backlog
  uint64_t snapshot_failures_ = 0;    // at the end of the last turn
  raft::MonotonicUs ping_us_ = 0;
  raft::MonotonicUs keep_backlog_until_us_ =
      0;  // the backlog is kept until then, even without replicas
};

}  // namespace raftkv::server
