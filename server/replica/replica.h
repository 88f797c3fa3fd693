// One replica: consensus, log, dataset and the turn that drives them. It uses neither libuv nor
// RocksDB. Its host passes in messages, completions and time, and does the I/O that the replica
// asks for (replica_ports.h). So the simulator runs the same code as the server.
//
// This class owns the parts, and runs them in order (turn.cc). A turn is any number of inputs and
// commands of sessions, then one end_turn(). Main thread only.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "server/command/connection/access.h"
#include "server/command/connection/client_pause.h"
#include "server/command/inspection/monitors.h"
#include "server/replica/apply/applier.h"
#include "server/replica/apply/poison_recovery.h"
#include "server/replica/apply/replay_lag.h"
#include "server/replica/clock/clock_sync.h"
#include "server/replica/execute/sidecar_links.h"
#include "server/replica/group/member_versions.h"
#include "server/replica/observers/replication_waits.h"
#include "server/replica/observers/turn_waits.h"
#include "server/replica/shard/gossip.h"
#include "server/replica/shard/grants.h"
#include "server/replica/shard/login_confirmation.h"
#include "server/replica/shard/shared_changes.h"

namespace raftkv::server {

class Replica {
 public:
  // The references must outlive the replica. If `recovered` names a snapshot, the host must load it
  // and call loaded(). Until then the replica votes and stores entries, but applies none.
  Replica(ReplicaOptions options, const raft::RecoveredState& recovered,
          const raft::LogReader& reader, storage::SnapshotStore& snapshots, Stats& stats,
          ReplicaPorts& ports);
  ~Replica();

  // --- inputs -------------------------------------------------------------------------------

  // Handles what the host or the standby thread has passed to Consensus::shared() since the last
  // visit. A host that has a standby calls this in each turn.
  void visit_core();
  // Pass a peer's message, or a completed disk write, to the Raft core, and then call visit_core().
  void step(raft::Message message);
  void persisted(raft::DiskWrite write);
  // Takes what a node of another shard has passed to ReplicaPorts::send_to_shard().
  void on_shard_message(std::string_view envelope);
  // The cluster has been bootstrapped with this shard ID.
  void set_shard_id(const std::string& id);
  // The host has loaded the snapshot that `recovered` or ReplicaPorts::load_snapshot() named. Does
  // nothing if a newer one was installed in the meantime.
  void loaded(LoadedState state);
  // Goes on from this snapshot of another member, whose file must be checked and durable in the
  // store. The replica drops its data, and is loading as after a start. False if it has reached
  // that index by itself in the meantime. Then the caller must not remove the file: it may be one
  // of the replica's own, and old files are removed later.
  bool install(const raft::SnapshotMeta& meta);
  // Proposes, sends, persists, applies and answers. True: call it again at once. Before the next
  // call the host must close the connections for which Access::is_revoked() is true.
  bool end_turn();
  // When end_turn() must be called even if no input comes, on the monotonic clock.
  raft::MonotonicUs next_deadline() const;

  // --- for sessions -------------------------------------------------------------------------

  // True if this node leads, as far as it knows, and takes commands.
  bool is_leader() const { return consensus_.leading() && consensus_.is_leader(); }
  // True if the leader may promote the member to a voter: it is known to support the cluster
  // version at the end of the log.
  bool may_become_voter(raft::NodeId id) const {
    return executor_.has_applied_barriers() && versions_.is_up_to_date(id);
  }
  // How many sessions have a command that waits for other clients, or for the end of a pause.
  size_t blocked_count() const;
  // The fields of ReplicaOptions that set_client_limits() changes while the replica runs.
  struct ClientLimits {
    uint64_t busy_reply_ms;
    uint64_t unread_push_bytes_max;
    uint64_t backlog_bytes_max;
    bool external_replica_modules;
  };
  void set_client_limits(const ClientLimits& limits);

  // --- the parts ----------------------------------------------------------------------------

  const ReplicaOptions& options() const { return options_; }
  Consensus& consensus() { return consensus_; }
  const Consensus& consensus() const { return consensus_; }
  StateMachine& state() { return state_; }
  const StateMachine& state() const { return state_; }
  acl::Access& access() { return access_; }
  const ClockSync& clock_sync() const { return clock_sync_; }
  MemoryBudget& memory() { return memory_; }
  const MemoryBudget& memory() const { return memory_; }
  const Defragmenter& defragmenter() const { return defragmenter_; }
  DatasetLifecycle& dataset() { return dataset_; }
  const DatasetLifecycle& dataset() const { return dataset_; }
  Members& members() { return members_; }
  const Members& members() const { return members_; }
  const MemberVersions& versions() const { return versions_; }
  Leadership& leadership() { return leadership_; }
  Gates& gates() { return gates_; }
  ReadBarrier& read_barrier() { return read_barrier_; }
  const WriteBatches& batches() const { return batches_; }
  const EventHistory& history() const { return history_; }
  LocalDelivery& delivery() { return delivery_; }
  PubSub& pub_sub() { return pub_sub_; }
  KeyObservers& observers() { return observers_; }
  ReplicationFeed& feed() { return feed_; }
  Executor& executor() { return executor_; }
  const Executor& executor() const { return executor_; }
  DigestChecks& digests() { return digests_; }
  const DigestChecks& digests() const { return digests_; }
  Gossip& gossip() { return gossip_; }
  const Gossip& gossip() const { return gossip_; }
  Grants& grants() { return grants_; }
  SharedChanges& shared_changes() { return shared_changes_; }
  ClientPause& pause() { return pause_; }
  Monitors& monitors() { return monitors_; }
  TurnWaits& turn_waits() { return turn_waits_; }
  SidecarLinks& sidecar_links() { return sidecar_links_; }
  ReplicationWaits& replication_waits() { return replication_waits_; }

  // Shortcuts for frequent calls.
  uint64_t monotonic_us() const { return consensus_.monotonic_us(); }
  const SnapshotStatus& snapshot_status() const { return dataset_.snapshots().status(); }
  CommandCounter& counter() { return state_.counter(); }
  Stats& stats() { return counter().stats(); }
  // True if no write is being executed or in flight. Batches that only carry a time for reads don't
  // count: there may always be one.
  bool is_drained() const {
    return state_.databases().undo().empty() && !executor_.scripts().paused();
  }

 private:
  void on_side_message(const SharedCore::ReceivedSideMessage& arrived);
  // The phases of end_turn(), in order (turn.cc).
  void update_role();
  bool resume_commands();
  void apply_and_propose();
  bool react_to_commits();
  bool run_maintenance();
  void throttle_writes();
  bool release_output();

  // The steps of those phases.
  void sync_role_with_core();
  void begin_leading(raft::Term term);
  void stop_leading();
  void resume_script();
  void release_lost_slots();
  void lead();
  void promote_learner();
  void synchronize_clock();
  void propose();
  bool work_in_background();
  bool process_ready();
  void resume_waiting();
  std::vector<Waiter*> end_replication_waits();

  // Each part uses only parts that are declared before it.
  ReplicaOptions options_;
  ClientPause pause_;
  Monitors monitors_;
  PoisonVote poison_vote_;
  Consensus consensus_;
  StateMachine state_;
  acl::Access access_{state_.users()};
  ClockSync clock_sync_;
  MemoryBudget memory_;
  Defragmenter defragmenter_;
  DatasetLifecycle dataset_;
  Members members_;
  MemberVersions versions_;
  Leadership leadership_;
  ShardPeers shard_peers_{consensus_, state_.shard()};
  Gates gates_;
  ReadBarrier read_barrier_;
  WriteBatches batches_;
  EventHistory history_{state_, gates_, options_.maxmemory};
  LocalDelivery delivery_{history_};
  PubSub pub_sub_;
  KeyObservers observers_;
  ReplicationFeed feed_;
  Executor executor_;
  DigestChecks digests_;
  PoisonRecovery poison_recovery_;
  Applier applier_;
  ReplayLag replay_lag_;
  Gossip gossip_{consensus_, state_, members_, shard_peers_, executor_, gates_, read_barrier_};
  Grants grants_{state_, shard_peers_, gossip_};
  SharedChanges shared_changes_{consensus_, shard_peers_, state_.shard(),
                                options_.raft.random_seed};
  LoginConfirmation logins_{consensus_, state_, access_, shard_peers_, gates_, read_barrier_};
  TurnWaits turn_waits_;
  SidecarLinks sidecar_links_{consensus_, state_, gates_, batches_, history_, executor_};
  ReplicationWaits replication_waits_;
  bool installing_ = false;   // the awaited snapshot is another member's
  uint64_t slot_losses_ = 0;  // ShardState::losses() at the last release_lost_slots()
};

}  // namespace raftkv::server
