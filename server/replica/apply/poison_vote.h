// What to do when a committed command ends every node that applies it. It is in all logs, so each
// start ends there again. With --skip_command a node waits before the entry of that command:
//
//   1. The node tells all members, once a second, that it waits there.
//   2. The leader waits as well. When all voters that it hears from wait, and they are a
//      majority, it writes into the log that the command is skipped.
//   3. A node that waits reads its log ahead. When that decision is committed, the node goes on
//      without the command. So either all nodes skip it or none does, whatever flags they have.
//
// A voter that has already applied the command says so, and then nothing is skipped. This voter
// takes over leadership, and cuts its log after the command. The others discard their data, and get
// that of this voter. A learner can't lead, so it does not count: the check of digests that follows
// the decision repairs it.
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
#include "server/replica/apply/command_position.h"
#include "server/replica/side_message.h"

namespace raftkv::server {

class PoisonVote {
 public:
  explicit PoisonVote(const std::vector<CommandPosition>& commands)
      : undecided_(commands.begin(), commands.end()) {}

  // The next command to be decided; index 0: none.
  CommandPosition command() const { return undecided_.empty() ? CommandPosition{} : *undecided_.begin(); }
  // True while nothing of this entry may be applied.
  bool holds(raft::Index index) const { return index == command().index; }
  bool skips(CommandPosition place) const { return decided_.contains(place); }

  // Reads the log after the entry of command(), up to `committed`, a part in each call. True if the
  // log says that the command is skipped. Then command() is the next one.
  bool look_ahead(const raft::LogReader& log, raft::Index committed);

  // --- what members tell each other ------------------------------------------------------------
  struct Note {
    enum class Kind : uint8_t {
      // The sender waits before the command.
      kWaits = static_cast<uint8_t>(SideMessageType::kSkipWaits),
      // The sender has applied it.
      kApplied = static_cast<uint8_t>(SideMessageType::kSkipApplied),
      // The sender has applied it, and leads with a log that begins after it.
      kTakeMine = static_cast<uint8_t>(SideMessageType::kSkipTakeMine),
    };
    Kind kind = Kind::kWaits;
    CommandPosition command;

    friend bool operator==(const Note&, const Note&) = default;
  };
  static std::string encode(const Note& note);
  // `note`: a message of another member. Nothing if it is not about skipping.
  static std::optional<Note> decode(std::string_view note);

  // What this node, which waits, should tell all others now, if anything.
  std::optional<Note> on_process_message(raft::MonotonicUs now);
  // True if this member waits for another command than this node, and that is news.
  bool heard_waiting(raft::NodeId member, CommandPosition place, raft::MonotonicUs now);
  // This member says that it has applied the command. True if that is news.
  bool heard_applied(raft::NodeId member) { return applied_.insert(member).second; }
  // For a leader that waits: whether all voters that it hears from wait as well, and they are a
  // majority.
  bool agreed(const raft::Membership& membership, const raft::Status& leader,
              raft::MonotonicUs now) const;

 private:
  bool waits(raft::NodeId member, raft::MonotonicUs now) const;

  std::set<CommandPosition> undecided_;
  std::set<CommandPosition> decided_;
  // The rest is about command().
  raft::Index looked_at_ = 0;
  raft::MonotonicUs since_us_ = 0;  // when this node first says that it waits
  raft::MonotonicUs again_us_ = 0;
  std::set<raft::NodeId> applied_;
  std::map<raft::NodeId, raft::MonotonicUs>
      waiting_;  // for the same command, and when they last said so
  std::map<raft::NodeId, CommandPosition> waiting_elsewhere_;
};

}  // namespace raftkv::server
