// The state of one ClusterClient call: which commands have a result, which may still be retried,
// and the errors so far.
#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "client/cluster_client.h"

namespace raftkv::client {

class ClusterClient::Exchange {
 public:
  // At first all commands are assigned to `group`.
  Exchange(std::span<const Command> commands, NodeGroup& group, Deadline deadline);

  Deadline deadline() const { return deadline_; }
  // Assigns the pending commands of `group` anew, and returns the groups that have them now. None
  // of them may be in flight.
  std::vector<NodeGroup*> route(const NodeGroup& group, SlotRoutes& routes);
  // True if a session must be opened before the rest of the group's commands can be sent.
  bool wants_session(const NodeGroup& group) const;
  // Fails the commands that need a session with `error`, the servers' refusal to open one.
  void fail_once_commands(const NodeGroup& group, const std::string& error);
  // Fails the commands that have got WRONGSHARD with `error`, the refusal to name the other shard.
  void fail_misrouted_commands(const NodeGroup& group, const std::string& error);
  // Returns the indices of the commands to send or retry, in order, and assigns missing sequence
  // numbers. At most `numbered_max` of the returned commands have one.
  std::vector<size_t> number(NodeGroup& group, size_t numbered_max);
  // Queues command i, which number() has returned.
  void append_to(Connection& connection, size_t i) const;
  // True if command i may be sent again although it may have taken effect.
  bool may_repeat(size_t i) const {
    return states_[i].number.given() || commands_[i].retry != Retry::kUnsafe;
  }
  bool has_pending(const NodeGroup& group) const;
  // True if the last reply to a pending command of the group was WRONGSHARD.
  bool has_misrouted(const NodeGroup& group) const;
  bool has_key(size_t i) const { return commands_[i].key_at != 0; }
  bool is_numbered(size_t i) const { return states_[i].number.given(); }
  // True if a pending write of the group is known not to have taken effect.
  bool has_unexecuted_write(const NodeGroup& group) const;
  // True if a numbered command with a key has an unknown outcome. Its retry must not go to another
  // shard, and the given nodes may be of several.
  bool doubts_slots() const { return doubts_slots_; }
  void end_doubt_about_slots() { doubts_slots_ = false; }

  // Handles the reply of `node` to command i. True if it is the result; it is then moved from.
  // False if it is an error after which the client must look for the leader, or open a new session.
  [[nodiscard]] bool on_reply(size_t i, Reply& reply, const Address& node, OnceSession& session);
  // Records that command i was sent completely and may have taken effect. If it can't be retried,
  // its result is kOutcomeUnknown.
  void mark_outcome_unknown(size_t i, const std::string& how);
  // Records why a node gave no result. give_up() reports the last reason of each node. An attempt
  // that the deadline has cut short may say little about the node, so the reason before it stays.
  void record_error(const Address& node, const std::string& reason);
  void mark_node_reached() { reached_a_node_ = true; }
  // At the end: fails each pending command, with an error that says if its outcome is unknown.
  void give_up(std::chrono::milliseconds timeout);

  std::vector<Result<Reply>> take_results();

 private:
  struct State {
    Result<Reply> result;  // once settled
    bool settled = false;
    std::string unknown_reason;  // if an earlier attempt may have taken effect: how it ended
    OnceNumber number;
    NodeGroup* group = nullptr;  // which is to get the command
    bool misrouted = false;      // its last reply was WRONGSHARD
  };
  struct NodeError {
    std::string node;
    std::string reason;
    std::string reason_at_deadline;  // empty unless it differs
  };

  bool is_pending(size_t i, const NodeGroup& group) const {
    return !states_[i].settled && states_[i].group == &group;
  }
  void fail(size_t i, const std::string& error);
  void on_session_expired(size_t i, const std::string& error, OnceSession& session);
  void settle(size_t i, Result<Reply> result);
  std::string node_errors_text() const;

  std::span<const Command> commands_;
  Deadline deadline_;
  std::vector<State> states_;
  bool doubts_slots_ = false;
  bool reached_a_node_ = false;
  std::map<int64_t, uint64_t> lowest_needed_;  // session, lowest number without a result
  std::vector<NodeError> node_errors_;
};

}  // namespace raftkv::client
