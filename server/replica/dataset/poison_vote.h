// The vote to skip a poison command: a committed command that crashes every node that applies it,
// again at each restart. With --skip_command a node waits before the entry of that command:
//
//   1. The node tells all members, once a second, that it waits there.
//   2. The leader waits as well. When all voters that it hears from wait, and they are a
//      quorum, it writes into the log that the command is skipped.
//   3. A node that waits reads its log ahead. When that decision is committed, the node continues
//      without the command. So either all nodes skip it or none does, whatever flags they have.
//
// A voter that has already applied the command says so, and then nothing is skipped. This voter
// takes over leadership, and compacts its log past it. The others discard their data, and get that
// of this voter. A learner can't lead, so it does not count: the check of digests that follows the
// decision repairs it.
//
// Several commands are decided one after the other, in the order of the log.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "raft/log_reader.h"
#include "raft/node.h"
#include "server/replica/format/command_position.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {

class PoisonVote {
 public:
  explicit PoisonVote(const std::vector<CommandPosition>& commands)
      : undecided_(commands.begin(), commands.end()) {}

  // The next command to be decided; index 0: none.
  CommandPosition command() const {
    return undecided_.empty() ? CommandPosition{} : *undecided_.begin();
  }
  // True if the entry at `index` has the next undecided poison command, and so must not be applied.
  bool blocks_entry(raft::Index index) const { return index == command().index; }
  bool skips(CommandPosition position) const { return decided_.contains(position); }

  // Scans the log after the entry of command(), up to `committed`, one chunk per call. True if the
  // log says that the command is skipped. Then command() is the next one.
  bool scan_for_decision(const raft::LogReader& log, raft::Index committed);

  // --- side messages ---------------------------------------------------------------------------
  struct Message {
    enum class Kind : uint8_t {
      // The sender waits before the command.
      kWaits = static_cast<uint8_t>(SideMessageType::kPoisonWaiting),
      // The sender has applied the command.
      kApplied = static_cast<uint8_t>(SideMessageType::kPoisonApplied),
      // The sender leads, has applied the command, and has compacted its entry away: the receiver
      // must discard its data and get a snapshot.
      kResync = static_cast<uint8_t>(SideMessageType::kPoisonResync),
    };
    Kind kind = Kind::kWaits;
    CommandPosition command;

    friend bool operator==(const Message&, const Message&) = default;
  };
  static std::string encode(const Message& message);
  // `message`: a side message. Returns nothing if it is of another type.
  static std::optional<Message> decode(std::string_view message);

  // Returns the message that this waiting node should broadcast now, if any.
  std::optional<Message> take_due_message(raft::MonotonicUs now);
  // Records that `member` waits. True if it has begun to wait for another command than this node.
  bool record_waiting(raft::NodeId member, CommandPosition position, raft::MonotonicUs now);
  // Records that `member` has applied the command. True the first time.
  bool record_applied(raft::NodeId member) { return members_that_applied_.insert(member).second; }
  // For a waiting leader. True if all reachable voters wait as well, and they are a quorum.
  bool agreed(const raft::Membership& membership, const raft::Status& leader,
              raft::MonotonicUs now) const;

 private:
  bool waits(raft::NodeId member, raft::MonotonicUs now) const;

  std::set<CommandPosition> undecided_;
  std::set<CommandPosition> decided_;
  // The fields below belong to the vote on command(), and start anew for the next poison command.
  raft::Index scanned_to_ = 0;
  raft::MonotonicUs waiting_since_us_ = 0;  // when this node first says that it waits
  raft::MonotonicUs resend_at_us_ = 0;
  std::set<raft::NodeId> members_that_applied_;
  std::map<raft::NodeId, raft::MonotonicUs>
      waiting_;  // for the same command, and when they last said so
  std::map<raft::NodeId, CommandPosition> waiting_for_other_command_;
};

}  // namespace raftkv::server
