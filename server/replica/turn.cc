// What a replica does at the end of each turn, phase by phase.
#include <algorithm>
#include <cstddef>
#include <functional>
#include <utility>
#include <vector>

#include "base/check.h"
#include "server/replica/replica.h"
#include "server/replica/session/session.h"

namespace raftkv::server {

bool Replica::end_turn() {
  start_clocks();
  reads_.answer_lent();
  follow_core();
  members_.tell_memory_limit();
  scripts_.advance_long_script();
  if (consensus_.leading()) lead();
  // Reads come first: a batch that is proposed after them also confirms them when it commits.
  reads_.ask_core();
  skipping_.advance();
  // An applied entry makes room for the next batch, and a read may ask for a batch.
  do {
    applier_.apply_slice();
    reads_.run_granted();
    // The next scripts need the memory that the last ones have taken beyond the limit.
    if (batches_.rehearsal_waits() && !pause_.holds_writes(monotonic_us()))
      evictions_.evict_excess();
    proposer_.propose();
  } while (carry_out_ready());
  clock_sync_.advance();
  const bool more_in_background = work_in_background();
  effects_.end_turn();
  resume_waiting();
  consensus_.end_turn();
  return more_in_background || applier_.more() || reads_.more() || scripts_.more();
}

void Replica::start_clocks() {
  begin_turn();
  // Messages that were read in this turn may have waited while the process was stopped. Leases must
  // be judged by a later time than theirs, so the clock is read again.
  consensus_.tick();
  shares_.begin_turn();
  evictions_.begin_turn();
}

// Takes over from the core who the members are, and whether this node leads.
void Replica::follow_core() {
  members_.follow_log();
  const raft::Term term = node().is_leader() ? node().term() : 0;
  if (term == consensus_.leading_term()) return;
  if (consensus_.leading()) stop_leading();
  if (term != 0) begin_leading(term);
  consensus_.ports().leadership_changed(node().status());
}

void Replica::begin_leading(raft::Term term) {
  RAFTKV_CHECK(!batches_.pending(), "a new leader has commands of an earlier term waiting");
  leadership_.begin(term);
  memory_.lead_from(node().last_index());
  clock_sync_.begin_leading();
  // Reads that came before may still wait for the last leader. The commit of this entry confirms
  // them instead.
  if (!reads_.empty()) batches_.force_open();
}

// Answers all waiting commands, in the order of each connection.
void Replica::stop_leading() {
  leadership_.end();
  const size_t answered = applier_.stop_answering();
  scripts_.end_long_script();
  effects_.key_waits().wake_all({.all = true});
  batches_.refuse_all(answered, [this](BatchNumber number) { reads_.redirect_before(number); });
  reads_.redirect_before();
  memory_.lead_from(0);
  evictions_.stop_leading();
}

// What a leader does without being asked.
void Replica::lead() {
  leadership_.transfer_if_disk_full();
  if (!leadership_.transferring()) members_.promote_learner();
  proposer_.expire_keys();
  if (!pause_.holds_writes(monotonic_us())) evictions_.evict_excess();
}

// Does a slice of the snapshot, of the digest and of freeing memory, and cuts the log. True if
// there is more to do at once.
bool Replica::work_in_background() {
  // These steps free some hundred of the keys that FLUSHALL and installed snapshots have left.
  constexpr size_t kFreeingSteps = 32;
  bool more = false;
  if (!state_.lent()) {
    more |= dataset_.advance_snapshot();
    more |= digests_.advance();
    more |= state_.databases().work_slice(kFreeingSteps);
  }
  dataset_.snapshots().tend_log(consensus_.node(), consensus_.ports().disk_full());
  return more || consensus_.node().has_ready(applier_.takes_entries());
}

// Does what the core asks for. False if it asks for nothing.
bool Replica::carry_out_ready() {
  if (!consensus_.node().has_ready(applier_.takes_entries())) return false;
  raft::Ready ready = consensus_.node().take_ready(applier_.takes_entries());
  follow_core();
  for (const raft::ReadGrant& grant : ready.reads) reads_.grant(grant);
  dataset_.send_snapshots(ready.snapshots);
  if (!ready.apply.empty()) applier_.take(std::move(ready.apply));
  return true;
}

void Replica::resume_waiting() {
  effects_.key_waits().wake_due(monotonic_us());
  for (Session* session : effects_.key_waits().take_woken()) session->resume();
  for (Session* session : end_replication_waits()) session->resume();
  if (turn_waits_.empty()) return;
  for (Session* session : turn_waits_.take_ready()) session->resume();
}

std::vector<Session*> Replica::end_replication_waits() {
  if (replication_waits_.empty()) return {};
  if (!consensus_.node().is_leader()) return replication_waits_.take_all();
  std::vector<raft::Index> matches;
  for (const raft::PeerStatus& peer : consensus_.node().status().peers)
    matches.push_back(peer.match);
  std::ranges::sort(matches, std::greater());
  return replication_waits_.take_finished(consensus_.node().status().durable, matches,
                                          monotonic_us());
}

}  // namespace raftkv::server
