#include "raft/election.h"

#include <utility>

#include "base/check.h"

namespace raftkv::raft {

Election::Election(Core& core)
    : core_(core),
      random_(core.options.random_seed ^ (core.self() * 0xd1342543de82ef95)),
      promised_until_(core.now + core.options.election_timeout_us) {
  set_timer();
  if (is_only_voter() && may_campaign()) campaign(false);
}

bool Election::is_only_voter() const {
  return core_.config().is_sole_voter(core_.self()) &&
         core_.members.current().index <= core_.commit();
}

void Election::on_fitness_changed() {
  if (core_.role == Role::kFollower && is_only_voter() && may_campaign()) campaign(false);
}

bool Election::may_campaign(Fitness worst) const {
  return core_.fitness() <= worst && core_.members.votes_since(core_.commit(), core_.self());
}

bool Election::lets_others_go_first() const {
  return !is_only_voter() &&
         std::max(core_.fitness(), core_.rating_of(core_.self())) != Fitness::kFit;
}

void Election::set_timer(uint64_t timeout_us) {
  deadline_ = core_.now + timeout_us + random_.below(timeout_us);
}

void Election::on_vote_durable() {
  vote_durable_at_ = core_.now;
  if (candidacy_) count(candidacy_->votes, core_.self(), Vote::kGranted);
  if (core_.leader != 0) return;
  set_timer(core_.synced_reply_timeout_us());
  if (core_.now < core_.successor_due) await_successor();
}

void Election::become_follower(Term term, NodeId leader) {
  RAFTKV_CHECK(term >= core_.hard.term, "term " + std::to_string(core_.hard.term) +
                                            " would fall back to " + std::to_string(term));
  if (term > core_.hard.term) {
    core_.hard.term = term;
    core_.hard.vote = 0;
    early_deadline_ = kNever;
    if (core_.leader != 0) await_successor();
  }
  // Does not restart a follower's election timer: merely learning of a higher term must not delay
  // an election.
  if (core_.role != Role::kFollower) set_timer();
  core_.role = Role::kFollower;
  if (leader != 0 && leader != core_.leader) core_.leader_changes++;
  core_.leader = leader;
  candidacy_.reset();
}

// A leader is replaced only by a transfer or after a quorum of pre-votes, so its successor is
// usually known within a round trip and a sync.
void Election::await_successor() {
  core_.successor_due = core_.now + core_.synced_reply_timeout_us();
}

void Election::heard_from_leader() {
  last_contact_ = core_.now;
  leader_down_ = has_deferred_ = false;
  early_deadline_ = kNever;
  set_timer();
}

void Election::promise(uint64_t lease_us) {
  promised_until_ = std::max(promised_until_, core_.now + lease_us);
}

void Election::tick() {
  if (core_.now < promised_until_) return;
  if (core_.now >= early_deadline_) pre_campaign_early();
  if (core_.role == Role::kLeader || core_.now < deadline_) return;
  if (core_.vote_is_syncing() && may_campaign()) return set_timer();
  const bool defers = !candidacy_ && lets_others_go_first() && !std::exchange(has_deferred_, true);
  if (defers || !may_campaign()) {
    // The node goes on waiting, but without a leader.
    become_follower(core_.term(), 0);
    set_timer();
    return;
  }
  if (core_.config().is_sole_voter(core_.self())) {
    campaign(false);
  } else {
    set_timer();
    pre_campaign();
  }
}

bool Election::has_recent_leader() const {
  if (core_.role == Role::kLeader || core_.now < promised_until_) return true;
  return !leader_down_ && core_.now < last_contact_ + core_.options.election_timeout_us;
}

// --- a leader that is down ---------------------------------------------------------------------

void Election::on_peer_down(NodeId peer) {
  if (core_.role != Role::kFollower || peer == 0 || peer != core_.leader || leader_down_) return;
  leader_down_ = true;
  const auto rank = std::ranges::count_if(core_.config().all_voters(), [&](NodeId voter) {
    return voter != peer && voter < core_.self();
  });
  // Voters start their pre-votes in the order of their ids. Even the first waits a little, so that
  // the other voters have also noticed that the leader is down, and their promises have ended.
  set_early_timer(stagger_us() / 2 + static_cast<uint64_t>(rank) * stagger_us() +
                  (lets_others_go_first() ? stagger_cycle_us() : 0));
}

// Returns the delay between the early pre-votes of two voters. It is half a round trip or more, so
// one voter's request arrives before the next voter starts.
uint64_t Election::stagger_us() const {
  return std::max<uint64_t>(core_.options.election_timeout_us / 20, 1);
}

uint64_t Election::stagger_cycle_us() const {
  return (std::max<size_t>(core_.config().all_voters().size(), 2) - 1) * stagger_us();
}

void Election::set_early_timer(uint64_t delay_us) {
  const MonotonicUs at = std::max(core_.now, promised_until_) + delay_us;
  early_deadline_ = at < last_contact_ + core_.options.election_timeout_us ? at : kNever;
}

// Starts a pre-vote before the election timeout, as the leader was reported down, and schedules the
// next try. Waiting for a quorum to refuse could take forever, since the leader does not vote.
void Election::pre_campaign_early() {
  set_early_timer(stagger_cycle_us());
  if (may_campaign(Fitness::kSlow)) pre_campaign();
}

// This node has granted a pre-vote, and leaves the candidate time to win. If two pre-votes
// cross, as they usually do on slow links, both could succeed and split the votes. So the node with
// the shorter log, or else with the higher id, withdraws.
void Election::yield_to_candidate(NodeId candidate, LogEnd candidate_log) {
  if (early_deadline_ != kNever) set_early_timer(stagger_cycle_us());
  const bool outranked = candidate_log > core_.log.end() || candidate < core_.self();
  if (core_.role != Role::kPreCandidate || !outranked) return;
  core_.role = candidacy_ ? Role::kCandidate : Role::kFollower;
  // The candidate asks for votes only after a sync, and a new pre-vote before then could still
  // succeed. This node waits that long once per term, because the candidate may be unable to win.
  const bool first = std::exchange(withdrawn_term_, core_.term()) != core_.term();
  set_timer(first ? core_.synced_reply_timeout_us() : core_.options.election_timeout_us);
}

// --- campaigning -------------------------------------------------------------------------------

void Election::pre_campaign() {
  core_.role = Role::kPreCandidate;
  core_.leader = 0;
  pre_votes_.clear();
  count(pre_votes_, core_.self(), Vote::kGranted);
  ask_for_votes(/*pre=*/true, /*transfer=*/false, core_.term() + 1);
}

void Election::campaign(bool transfer) {
  core_.role = Role::kCandidate;
  core_.leader = 0;
  core_.hard.term++;
  core_.hard.vote = core_.self();
  core_.elections_started++;
  early_deadline_ = kNever;
  candidacy_ = Candidacy{.transfer = transfer};
  set_timer();
  if (transfer) await_successor();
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
      // Waits for the sync, although this request promises nothing. If this node crashed before its
      // new term and log are durable, it could campaign again in the same term with a shorter log.
      // Late votes that were given for the longer log could then elect it.
      core_.send_after_sync(voter, term, request);
    }
  }
}

void Election::count(Votes& votes, NodeId voter, Vote vote) const {
  if (core_.config().is_voter(voter)) votes[voter] = vote;
}

Tally Election::tally_of(const Votes& votes) const {
  return tally(core_.config(), [&](NodeId voter) {
    const auto vote = votes.find(voter);
    return vote == votes.end() ? Vote::kUnknown : vote->second;
  });
}

bool Election::won() const {
  return core_.role != Role::kLeader && candidacy_ && may_campaign() &&
         tally_of(candidacy_->votes) == Tally::kWon;
}

bool Election::is_taking_over_from(Term term) const {
  return candidacy_ && candidacy_->transfer && term + 1 == core_.term() && core_.vote_is_syncing();
}

void Election::on_vote_reply(const Message& message, const VoteReply& reply) {
  if (reply.pre) {
    const Term asked = core_.term() + 1;
    if (core_.role != Role::kPreCandidate) return;
    if (reply.granted && message.term != asked) return;
  } else if (core_.role == Role::kLeader || !candidacy_ || message.term != core_.term()) {
    return;
  }
  Votes& votes = reply.pre ? pre_votes_ : candidacy_->votes;
  count(votes, message.from, reply.granted ? Vote::kGranted : Vote::kRefused);

  const Tally result = tally_of(votes);
  if (result == Tally::kWon && reply.pre) {
    if (!may_campaign()) return;
    campaign(false);
  } else if (result == Tally::kLost) {
    become_follower(core_.term(), 0);
    // The voters that refused may still wait for a leader that has just crashed, or the votes were
    // split. So this node asks again soon. A pre-vote does no harm.
    const uint64_t quarter = core_.options.election_timeout_us / 4 + 1;
    deadline_ = core_.now + quarter + random_.below(quarter);
  }
}

void Election::on_timeout_now(const Message& message) {
  const bool from_our_leader =
      core_.role == Role::kFollower && message.term == core_.term() && message.from == core_.leader;
  if (!from_our_leader) return;
  if (!may_campaign(Fitness::kSlow)) {
    core_.reply(message.from, VoteReply{.pre = true, .granted = false});
  } else {
    campaign(/*transfer=*/true);
  }
}

// --- voting ------------------------------------------------------------------------------------

void Election::refuse(const Message& message, const VoteRequest& request) {
  core_.reply(message.from, VoteReply{.pre = request.pre, .granted = false});
}

// The other voters may need as long for their syncs as this node did, after finishing another one.
bool Election::election_is_in_progress() const {
  const uint64_t sync_us = std::min(core_.disk.last_latency_us(), core_.options.disk_stall_us);
  return core_.vote_is_syncing() ||
         (last_contact_ < vote_durable_at_ && core_.now < vote_durable_at_ + 2 * sync_us);
}

void Election::on_vote_request(const Message& message, const VoteRequest& request) {
  if (request.pre && election_is_in_progress()) return;
  // A node that hears its leader neither votes nor takes over the candidate's term. Otherwise a
  // node with a bad link, or a removed one, could depose a leader that serves the others.
  const bool turned_down = has_recent_leader() && !request.transfer;
  if (message.term < core_.term() || turned_down) {
    refuse(message, request);
    return;
  }
  if (message.term > core_.term() && !request.pre) become_follower(message.term, 0);

  // In its own term, a node may repeat its vote. If it has not voted, it may vote as long as it
  // knows no leader of this term.
  const bool vote_is_free = message.term > core_.term() || core_.hard.vote == message.from ||
                            (core_.hard.vote == 0 && core_.leader == 0);
  const LogEnd asked = {request.last_term, request.last_index};
  if (!vote_is_free || asked < core_.min_candidate_log()) {
    refuse(message, request);
    return;
  }
  if (request.pre) {
    // A pre-vote promises nothing, so it needs no disk write. The reply has the requested term.
    core_.send(message.from, message.term, VoteReply{.pre = true, .granted = true});
    yield_to_candidate(message.from, asked);
    return;
  }
  core_.hard.vote = message.from;
  set_timer();
  core_.send_after_sync(message.from, core_.term(), VoteReply{.pre = false, .granted = true});
}

}  // namespace raftkv::raft
