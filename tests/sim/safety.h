// Checks the rules of Raft that must always hold, after every turn of every node and for every
// message that is sent. It sees the state of all nodes at once, which no node can.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "raft/ready.h"
#include "tests/sim/sim_node.h"

namespace raftkv::sim {

class Safety {
 public:
  using Nodes = std::vector<std::unique_ptr<SimNode>>;
  // `lost`: whether the node's disk is gone for good, with all that was on it.
  Safety(const Nodes& nodes, std::function<bool(const SimNode&)> lost,
         std::function<void(std::string)> fail)
      : nodes_(nodes), lost_(std::move(lost)), fail_(std::move(fail)) {}

  void after_turn(SimNode& node);
  // The checks that do not look at the dataset: for the turns of the standby.
  void check_core(SimNode& node);
  // `node` has handed a write to its disk.
  void written(const SimNode& node, const raft::DiskWrite& persist);
  // `message` leaves its sender's process. Returns its serial number among all messages.
  uint64_t sent(const raft::Message& message);
  void delivered(const raft::Message& message, uint64_t serial);

  // The last entry that is known to be committed. A read that begins now must see it.
  raft::Index committed() const { return committed_.empty() ? 0 : committed_.rbegin()->first; }
  const raft::Entry& committed_entry(raft::Index index) const {
    return written_.at({index, committed_.at(index).term}).entry;
  }
  uint64_t states() const { return states_; }
  uint64_t evictions_under_lists() const { return evictions_under_lists_; }
  uint64_t leaders() const { return leader_of_term_.size(); }
  // Called for each new leader.
  std::function<void(const SimNode&)> on_leader;

 private:
  // A follower, as its leader knows it.
  struct Followed {
    raft::Index match = 0;
    bool on_log = false;    // the next entry for the follower is in the leader's log
    bool given_up = false;  // the leader may cut its log without waiting for the follower
  };
  struct StateVersion {
    bool ahead = false;     // it has writes in flight
    raft::Index index = 0;  // of the last entry whose writes it has
    server::BatchNumber batch = 0;
    uint64_t stopped_commands = 0;
    friend bool operator==(const StateVersion&, const StateVersion&) = default;
  };
  struct Seen {  // what was seen in one life of a node
    uint64_t life = 0;
    raft::Index commit = 0;
    StateVersion state;             // when its digest was last computed
    raft::MembershipAt membership;  // after the node's last turn
    bool leads = false;
    raft::Term leads_in = 0;
    raft::Index led_from = 0;  // the end of its log when the node was first seen to lead
    std::map<raft::NodeId, Followed> followers;
  };
  // What an index and a term determine: all logs that have such an entry agree in its content, and
  // in the term of the entry before it. So two logs that agree in one entry agree in all before it,
  // too (Raft paper 5.3).
  struct Written {
    raft::Term previous_term = 0;
    size_t content = 0;
    raft::Entry entry;
  };
  struct Committed {
    raft::Term term = 0;
    raft::Term in_term = 0;  // it was committed in this term or before
  };
  struct Applied {
    uint64_t time_us = 0;
    data::Keyspace::Digest digest;
  };

  // An id, and how many nodes had it before. Promises bind only the node that gave them.
  using Who = std::pair<raft::NodeId, uint64_t>;
  Who who(raft::NodeId id) const;

  void check_memory(const SimNode& node);
  void check_leader(SimNode& node, Seen& seen);
  void check_lease(const SimNode& node);
  void check_change(const SimNode& node, const raft::Entry& entry);
  void note_membership(const raft::Entry& entry);
  void check_commits(SimNode& node, Seen& seen);
  void check_evictions();
  void check_on_majority(const SimNode& node, const Seen& seen, raft::Index index);
  void check_progress(const SimNode& node);
  void check_catch_up(const SimNode& node, Seen& seen);
  void check_state(SimNode& node, Seen& seen);
  void check_executed(SimNode& node);
  void check_applied(SimNode& node);
  void check_queues(SimNode& node, const Seen& seen);
  void check_election(const SimNode& node, const Seen& seen);
  void check_vote(const raft::Message& message);
  void check_read_index(const raft::Message& message, const raft::ReadReply& reply);
  bool holds(raft::NodeId id, raft::Index index, raft::Term term) const;
  bool majority_holds(const raft::Membership& membership, raft::Index index, raft::Term term) const;
  bool majority_chose(const raft::Membership& membership, raft::NodeId leader,
                      raft::Term term) const;

  const Nodes& nodes_;
  std::function<bool(const SimNode&)> lost_;
  std::function<void(std::string)> fail_;
  uint64_t states_ = 0;
  uint64_t messages_ = 0;
  raft::Index evictions_checked_until_ = 0;
  std::map<std::string, std::string> settings_;  // at that index
  uint64_t evictions_under_lists_ = 0;

  std::map<raft::NodeId, Seen> seen_;
  // Facts that must stay true.
  std::map<raft::Term, raft::NodeId> leader_of_term_;
  std::map<std::pair<raft::Term, Who>, raft::NodeId> votes_;
  std::map<Who, std::pair<raft::Term, raft::NodeId>> last_vote_;
  std::map<std::pair<raft::Index, raft::Term>, raft::Membership> memberships_;
  // By term and node: the newest round of that term's leader that the node has answered.
  std::map<std::pair<raft::Term, Who>, uint64_t> answered_;
  // Serial numbers: of each ReadRequest, by its sender and number; and of the newest message that
  // the leader of a term has received from a follower in that term.
  std::map<std::pair<raft::NodeId, uint64_t>, uint64_t> read_requests_;
  std::map<std::pair<raft::Term, raft::NodeId>, uint64_t> heard_;
  std::map<std::pair<raft::Index, raft::Term>, Written> written_;
  std::map<raft::Index, Committed> committed_;
  std::map<raft::Index, Applied> applied_;
  // The leader's digest when it had executed the entry, before the commit.
  std::map<std::pair<raft::Index, raft::Term>, data::Keyspace::Digest> executed_;
};

}  // namespace raftkv::sim
