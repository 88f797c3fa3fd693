// Leader election (Raft paper 5.2). Every change of role is here, except the one to leader.
// This includes pre-vote (thesis 9.6), leader stickiness (4.2.3) and campaigns that the leader asks
// for (3.10).
//
// Candidates outside of the membership get votes, too: their membership may be newer than this
// node's (thesis 4.1). Pre-vote and stickiness keep removed servers from disturbing the group.
//
// A node campaigns if it is a voter in the newest membership known to be committed, or in a later
// one. A node that was just removed may have the longest log, and then no other node can be elected
// (thesis 4.2.2).
//
// A node that lost entries which it may have acknowledged does not campaign, and votes as if it
// still had them. If it did not vote at all, a group in which two of three nodes lost entries would
// never have a leader, although the third node has everything.
//
// A follower whose leader is reported down waits only for the end of that leader's lease, if there
// is one: the report may be false. For the rest of the election timeout it grants votes, and starts
// early pre-votes: the voters take turns, in the order of their ids. The timer runs on meanwhile,
// in case no early pre-vote succeeds.
//
// An election takes two consecutive syncs, the candidate's and the voter's, and either may be
// longer than the election timeout. Four rules let such an election finish:
//  - While a node syncs its vote, it starts no pre-vote. It answers none until the time for two
//    more syncs has passed. A new term therefore begins only when the voting is over.
//  - The timer restarts when the vote is durable, extended by the time that the sync took.
//  - A candidate that times out and starts a pre-vote still counts the votes of its current term.
//  - A node that withdraws its pre-vote for another candidate allows time for one more sync, once
//    per term.
#pragma once

#include <algorithm>
#include <map>
#include <optional>

#include "base/split_mix.h"
#include "raft/core.h"
#include "raft/quorum.h"

namespace raftkv::raft {

class Election {
 public:
  // A restart counts as a promise for an election timeout, because a leader's lease may still rely
  // on one that this node has forgotten. The only voter of a group campaigns at once.
  explicit Election(Core& core);

  // Becomes a follower in `term`, which is at least the present one. `leader`: 0 if not known.
  void become_follower(Term term, NodeId leader);
  // The leader of this term has sent something: restarts the election timer.
  void heard_from_leader();
  // This node neither votes nor campaigns for `lease_us` from now, unless the leader asks for it.
  void promise(uint64_t lease_us);
  // See Node::peer_down().
  void on_peer_down(NodeId peer);

  // Campaigns if no leader was heard for long enough.
  void tick();
  MonotonicUs deadline() const {
    return std::max(promised_until_, std::min(deadline_, early_deadline_));
  }
  // The only voter of a group campaigns as soon as its fitness allows.
  void on_fitness_changed();
  // This node's vote, for itself or another node, has become durable.
  void on_vote_durable();

  void on_vote_request(const Message& message, const VoteRequest& request);
  void on_vote_reply(const Message& message, const VoteReply& reply);
  void on_timeout_now(const Message& message);

  // True if a majority has voted for this candidate. Its own vote counts once it is durable.
  bool won() const;
  // How long ago this candidate's vote requests were sent.
  uint64_t voting_us() const { return core_.now - vote_durable_at_; }
  // True while this node syncs its vote in an election that the leader of `term` has asked for.
  bool is_taking_over_from(Term term) const;
  // True if a leader was heard recently. Then other candidates and their terms are refused.
  bool has_recent_leader() const;

 private:
  using Votes = std::map<NodeId, Vote>;  // of voters only
  // This node's campaign in the current term.
  struct Candidacy {
    bool transfer = false;
    Votes votes{};
  };

  // True if this node is a voter whose fitness is `worst` or better.
  bool may_campaign(Fitness worst = Fitness::kImpaired) const;
  bool lets_others_go_first() const;
  // True if this node is the only voter and that membership is committed, so that no other node can
  // lead.
  bool is_only_voter() const;
  void await_successor();
  void pre_campaign();
  void campaign(bool transfer);
  void count(Votes& votes, NodeId voter, Vote vote) const;
  Tally tally_of(const Votes& votes) const;
  void ask_for_votes(bool pre, bool transfer, Term term);
  bool election_is_in_progress() const;
  void refuse(const Message& message, const VoteRequest& request);
  void set_timer() { set_timer(core_.options.election_timeout_us); }
  void set_timer(uint64_t timeout_us);
  // After the leader is reported down, voters take turns to start pre-votes. stagger_us() is the
  // delay from one voter to the next, stagger_cycle_us() that until the same voter's next turn.
  uint64_t stagger_us() const;
  uint64_t stagger_cycle_us() const;
  void set_early_timer(uint64_t delay_us);
  void pre_campaign_early();
  void yield_to_candidate(NodeId candidate, LogEnd candidate_log);

  Core& core_;
  SplitMix random_;
  Votes pre_votes_;
  std::optional<Candidacy> candidacy_;
  MonotonicUs vote_durable_at_ = 0;
  bool has_deferred_ = false;           // fitter nodes have had their chance since the last leader
  std::optional<Term> withdrawn_term_;  // the last term in which this node withdrew a pre-vote
  MonotonicUs last_contact_ = 0;
  MonotonicUs promised_until_;  // the leader's lease ends before this
  MonotonicUs deadline_ = 0;
  bool leader_down_ = false;             // reported so, and no leader was heard since
  MonotonicUs early_deadline_ = kNever;  // of the next early pre-vote
};

}  // namespace raftkv::raft
