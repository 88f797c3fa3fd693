// What a replica does about --skip_command (poison_vote.h), its own or that of another member.
#pragma once

#include "server/replica/apply/poison_vote.h"
#include "server/replica/consensus.h"
#include "server/replica/dataset/dataset_lifecycle.h"
#include "server/replica/group/leadership.h"
#include "server/replica/group/members.h"

namespace raftkv::server {

class PoisonRecovery {
 public:
  PoisonRecovery(Consensus& consensus, StateMachine& state, DatasetLifecycle& dataset, Members& members,
           Leadership& leadership, PoisonVote& skip, const raft::LogReader& log_reader)
      : consensus_(consensus),
        state_(state),
        dataset_(dataset),
        members_(members),
        leadership_(leadership),
        skip_(skip),
        log_reader_(log_reader) {}

  // While this node waits before the command: tells the others, and looks for the decision in the
  // log. The leader proposes the decision when all wait.
  void advance();
  void on_note(raft::NodeId from, const PoisonVote::Note& note);

 private:
  void on_waiting(raft::NodeId from, const CommandPosition& command);
  void offer_own_data(raft::NodeId to, const CommandPosition& command);

  Consensus& consensus_;
  StateMachine& state_;
  DatasetLifecycle& dataset_;
  Members& members_;
  Leadership& leadership_;
  PoisonVote& skip_;
  const raft::LogReader& log_reader_;
  raft::Term skip_proposed_in_ = 0;
};

}  // namespace raftkv::server
