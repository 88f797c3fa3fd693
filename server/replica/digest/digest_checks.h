// The background check that all replicas have equal data. From time to time the leader proposes a
// check. Each replica computes the digest of its dataset at that entry, and reports it. The digest
// that a majority of the voters has enters the log as the verdict. A replica with another digest
// stops serving, and is repaired by the others. Main thread only.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/replica/core/consensus.h"
#include "server/replica/dataset/dataset_lifecycle.h"
#include "server/replica/digest/digest_poll.h"
#include "server/replica/digest/digest_scanner.h"
#include "server/replica/execute/executor.h"
#include "server/replica/format/digest_codec.h"
#include "server/replica/group/leadership.h"
#include "server/replica/group/members.h"

namespace raftkv::server {

class DigestChecks {
 public:
  DigestChecks(Consensus& consensus, StateMachine& state, const MemoryBudget& memory,
               DatasetLifecycle& dataset, const Members& members, const Leadership& leadership,
               Executor& executor);

  // Call apply() or other_entry_applied() for each log entry that is applied.
  void apply(raft::Index index, const DigestCheck& check);
  void apply(const DigestVerdict& verdict);
  void other_entry_applied();

  // Computes a slice of the digest, reports it, and on the leader proposes checks and verdicts.
  // True if there is more to do at once.
  bool advance();
  // Records the digest that another member reports for a check.
  void on_side_message(raft::NodeId from, std::string_view message);
  // Makes the next check due now.
  void hurry() { poll_.hurry(); }
  // For a backup, which needs a digest in its log. Has an effect only on the leader.
  void request() {
    if (consensus_.leading_term() != 0) poll_.request();
  }
  // Abandons the digest that is being computed. Call this before the dataset is replaced.
  void forget() { scanner_.forget(state_); }
  const DigestStatus& status() const { return scanner_.status(); }

 private:
  // The last report that was sent, and when to repeat it.
  struct SentReport {
    raft::NodeId leader = 0;
    raft::Term term = 0;
    raft::Index index = 0;
    uint64_t wait_us = 0;
    raft::MonotonicUs resend_at_us = 0;
  };

  void lead_digests();
  void propose(const InternalEntry& entry);
  void report_digest();
  void check_divergence();

  Consensus& consensus_;
  StateMachine& state_;
  const MemoryBudget& memory_;
  DatasetLifecycle& dataset_;
  const Members& members_;
  const Leadership& leadership_;
  Executor& executor_;
  DigestScanner scanner_;
  DigestPoll poll_;
  SentReport report_;
  // The last check or verdict that this node proposed.
  raft::Term proposed_term_ = 0;
  raft::Index proposed_index_ = 0;
};

}  // namespace raftkv::server
