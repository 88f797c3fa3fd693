// The phases at the end of a turn: the order in which the parts of a replica propose, apply and
// answer, and what they do when leadership changes. It has no state of its own. Loop thread only.
#pragma once

#include <cstdint>
#include <vector>

#include "server/command/connection/client_pause.h"
#include "server/replica/apply/applier.h"
#include "server/replica/apply/poison_recovery.h"
#include "server/replica/clock/clock_sync.h"
#include "server/replica/group/member_versions.h"
#include "server/replica/observers/replication_waits.h"
#include "server/replica/observers/turn_waits.h"

namespace raftkv::server {

// True if the leader may promote the member to a voter: it is known to support the cluster version
// at the end of the log.
inline bool may_become_voter(raft::NodeId id, const Executor& executor,
                             const MemberVersions& versions) {
  return executor.has_applied_barriers() && versions.is_up_to_date(id);
}

class Turn {
 public:
  // The parts must outlive this object.
  Turn(ClientPause& pause, Consensus& consensus, StateMachine& state, ClockSync& clock_sync,
       DatasetLifecycle& dataset, Members& members, MemberVersions& versions,
       Leadership& leadership, Gates& gates, ReadBarrier& read_barrier, WriteBatches& batches,
       PubSub& pub_sub, KeyObservers& observers, ChangeFeed& feed, Executor& executor,
       DigestChecks& digests, PoisonRecovery& poison_recovery, Applier& applier,
       TurnWaits& turn_waits, ReplicationWaits& replication_waits)
      : pause_(pause),
        consensus_(consensus),
        state_(state),
        clock_sync_(clock_sync),
        dataset_(dataset),
        members_(members),
        versions_(versions),
        leadership_(leadership),
        gates_(gates),
        read_barrier_(read_barrier),
        batches_(batches),
        pub_sub_(pub_sub),
        observers_(observers),
        feed_(feed),
        executor_(executor),
        digests_(digests),
        poison_recovery_(poison_recovery),
        applier_(applier),
        turn_waits_(turn_waits),
        replication_waits_(replication_waits) {}

  // Runs all phases. True: there is more to do at once.
  bool end();
  void sync_role_with_core();
  // Undoes the writes that are not committed, and ends a paused script.
  void stop_leading();
  // True if no write is being executed or in flight. Batches that only carry a time for reads don't
  // count: there may always be one.
  bool is_drained() const {
    return state_.databases().undo().empty() && !executor_.scripts().paused();
  }

 private:
  const CoreHandle& node() const { return consensus_.node(); }
  uint64_t monotonic_us() const { return consensus_.monotonic_us(); }
  Stats& stats() { return state_.counter().stats(); }

  void begin_leading(raft::Term term);
  void lead();
  void promote_learner();
  void propose();
  bool work_in_background();
  bool process_ready();
  void resume_waiting();
  std::vector<Waiter*> end_replication_waits();

  ClientPause& pause_;
  Consensus& consensus_;
  StateMachine& state_;
  ClockSync& clock_sync_;
  DatasetLifecycle& dataset_;
  Members& members_;
  MemberVersions& versions_;
  Leadership& leadership_;
  Gates& gates_;
  ReadBarrier& read_barrier_;
  WriteBatches& batches_;
  PubSub& pub_sub_;
  KeyObservers& observers_;
  ChangeFeed& feed_;
  Executor& executor_;
  DigestChecks& digests_;
  PoisonRecovery& poison_recovery_;
  Applier& applier_;
  TurnWaits& turn_waits_;
  ReplicationWaits& replication_waits_;
};

}  // namespace raftkv::server
