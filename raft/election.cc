#include "raft/election.h"

#include "base/check.h"

namespace raftkv::raft {

Election::Election(Core& core)
    : core_(core),
      random_(core.options.random_seed ^ (core.self() * 0xd1342543de82ef95)),
      last_contact_(core.now) {
  set_timer();
  if (alone() && may_campaign()) campaign(false);
}

bool Election::alone() const {
  return core_.config().is_sole_voter(core_.self()) &&
         core_.members.current().index <= core_.commit();
}

void Election::may_lead_now() {
  if (core_.role == Role::kFollower && alone() && may_campaign() && !core_.disk_stalled()) {
    campaign(false);
  }
}

bool Election::may_campaign() const {
  return core_.electable && !core_.repairing() &&
         core_.members.votes_since(core_.commit(), core_.self());
}

void Election::set_timer() {
  const uint64_t timeout = core_.options.election_timeout_us;
  deadline_ = core_.now + timeout + random_.below(timeout);
}

void Election::follow(Term term, NodeId leader) {
  RAFTKV_CHECK(term >= core_.hard.term, "term " + std::to_string(core_.hard.term) +
                                            " can't fall back to " + std::to_string(term));
  if (term > core_.hard.term) {
    core_.hard.term = term;
    core_.hard.vote = 0;
  }
  // The timer of a follower goes on: a node that only has a higher term must not delay an election.
  if (core_.role != Role::kFollower) set_timer();
  core_.role = Role::kFollower;
  if (leader != 0 && leader != core_.leader) core_.leader_changes++;
  core_.leader = leader;
  votes_.clear();
}

void Election::heard_from_leader() {
  last_contact_ = core_.now;
  set_timer();
}

void Election::tick() {
  if (core_.role == Role::kLeader || core_.now < deadline_) return;
  if (core_.disk_stalled() || !may_campaign()) {
    // A node that can't campaign goes on waiting, but without a leader. (If the disk hangs, the
    // node can't store its own vote.)
    follow(core_.term(), 0);
    set_timer();
    return;
  }
  if (core_.config().is_sole_voter(core_.self())) {
    campaign(false);
  } else {
    pre_campaign();
  }
}

bool Election::has_recent_leader() const {
  return core_.role == Role::kLeader ||
         core_.now < last_contact_ + core_.options.election_timeout_us;
}

// --- campaigning -------------------------------------------------------------------------------

void Election::pre_campaign() {
  core_.role = Role::kPreCandidate;
  core_.leader = 0;
  votes_.clear();
  count(core_.self(), Vote::kGranted);
  set_timer();
  ask_for_votes(/*pre=*/true, /*transfer=*/false, core_.term() + 1);
}

void Election::campaign(bool transfer) {
  core_.role = Role::kCandidate;
  core_.leader = 0;
  core_.hard.term++;
  core_.hard.vote = core_.self();
  core_.elections_started++;
  votes_.clear();
  set_timer();
  ask_for_votes(/*pre=*/false, transfer, core_.term());
}

void Election::ask_for_votes(bool pre, bool transfer, Term term) {
  const VoteRequest request{.pre = pre,
                            .transfer = transfer,
                            .last_index = core_.log.last_index(),
                            .last_term = core_.log.last_term()};
  for (NodeId voter : core_.config().all_voters()) {
    if (voter == core_.self()) continue;
    if (pre) {
      core_.send(voter, term, request);
    } else {
      // Sealed, although this request promises nothing. If this node crashed before its new term
      // and log are durable, it could campaign again in the same term with a shorter log. Late
      // votes that were given for the longer log could then elect it.
      core_.seal(voter, term, request);
    }
  }
}

void Election::count(NodeId voter, Vote vote) {
  if (core_.config().is_voter(voter)) votes_[voter] = vote;
}

Tally Election::tally_now() const {
  const HardState& durable = core_.disk.durable_state();
  const bool own_vote_is_durable = durable.term == core_.term() && durable.vote == core_.self();
  return tally(core_.config(), [&](NodeId voter) {
    if (voter == core_.self() && core_.role == Role::kCandidate) {
      return own_vote_is_durable ? Vote::kGranted : Vote::kUnknown;
    }
    const auto vote = votes_.find(voter);
    return vote == votes_.end() ? Vote::kUnknown : vote->second;
  });
}

bool Election::won() const {
  return core_.role == Role::kCandidate && tally_now() == Tally::kWon;
}

void Election::on_vote_reply(const Message& message, const VoteReply& reply) {
  if (reply.pre) {
    const Term asked = core_.term() + 1;
    if (core_.role != Role::kPreCandidate) return;
    if (reply.granted && message.term != asked) return;
  } else if (core_.role != Role::kCandidate || message.term != core_.term()) {
    return;
  }
  count(message.from, reply.granted ? Vote::kGranted : Vote::kRefused);

  const Tally result = tally_now();
  if (result == Tally::kWon && core_.role == Role::kPreCandidate) {
    if (core_.disk_stalled()) return;
    campaign(false);
  } else if (result == Tally::kLost) {
    follow(core_.term(), 0);
    // The voters that refused may still wait for a leader that has just died, or the votes were
    // split. So this node asks again soon. A pre-vote does no harm.
    const uint64_t quarter = core_.options.election_timeout_us / 4 + 1;
    deadline_ = core_.now + quarter + random_.below(quarter);
  }
}

void Election::on_timeout_now(const Message& message) {
  const bool from_our_leader =
      core_.role == Role::kFollower && message.term == core_.term() && message.from == core_.leader;
  if (!from_our_leader) return;
  if (core_.disk_stalled() || !may_campaign()) {
    core_.reply(message.from, VoteReply{.pre = true, .granted = false});
  } else {
    campaign(/*transfer=*/true);
  }
}

// --- voting ------------------------------------------------------------------------------------

void Election::refuse(const Message& message, const VoteRequest& request) {
  core_.reply(message.from, VoteReply{.pre = request.pre, .granted = false});
}

void Election::on_vote_request(const Message& message, const VoteRequest& request) {
  // A node that hears its leader neither votes nor takes over the candidate's term. Otherwise a
  // node with a bad link, or a removed one, could depose a leader that serves the others.
  const bool turned_down = has_recent_leader() && !request.transfer;
  if (message.term < core_.term() || turned_down) {
    refuse(message, request);
    return;
  }
  if (message.term > core_.term() && !request.pre) follow(message.term, 0);

  // In its own term, a node may repeat its vote. If it has not voted, it may vote as long as it
  // knows no leader of this term.
  const bool vote_is_free = message.term > core_.term() || core_.hard.vote == message.from ||
                            (core_.hard.vote == 0 && core_.leader == 0);
  const LogEnd asked = {request.last_term, request.last_index};
  if (!vote_is_free || asked < core_.oldest_electable()) {
    refuse(message, request);
    return;
  }
  if (request.pre) {
    // A pre-vote promises nothing, so it needs no disk write. The reply has the requested term.
    core_.send(message.from, message.term, VoteReply{.pre = true, .granted = true});
    return;
  }
  core_.hard.vote = message.from;
  set_timer();
  core_.seal(message.from, core_.term(), VoteReply{.pre = false, .granted = true});
}

}  // namespace raftkv::raft
