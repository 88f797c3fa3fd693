// Drives the poison vote (poison_vote.h), whether this node or another member was started with
// --skip_command. Main thread only.
#pragma once

#include "server/replica/core/consensus.h"
#include "server/replica/dataset/dataset_lifecycle.h"
#include "server/replica/dataset/poison_vote.h"
#include "server/replica/group/leadership.h"
#include "server/replica/group/members.h"

namespace raftkv::server {

class PoisonRecovery {
 public:
  PoisonRecovery(Consensus& consensus, StateMachine& state, DatasetLifecycle& dataset,
                 Members& members, Leadership& leadership, PoisonVote& poison_vote,
                 const raft::LogReader& log_reader)
      : consensus_(consensus),
        state_(state),
        dataset_(dataset),
        members_(members),
        leadership_(leadership),
        poison_vote_(poison_vote),
        log_reader_(log_reader) {}

  // Call this once a turn. While this node waits before a poison command, tells the other members
  // and searches the log for the decision to skip it. The leader proposes that decision once all
  // reachable voters wait.
  void advance();
  void on_message(raft::NodeId from, const PoisonVote::Message& message);

 private:
  void on_waiting(raft::NodeId from, const CommandPosition& command);
  void offer_own_data(raft::NodeId to, const CommandPosition& command);

  Consensus& consensus_;
  StateMachine& state_;
  DatasetLifecycle& dataset_;
  Members& members_;
  Leadership& leadership_;
  PoisonVote& poison_vote_;
  const raft::LogReader& log_reader_;
  raft::Term skip_proposed_in_term_ = 0;
};

}  // namespace raftkv::server
