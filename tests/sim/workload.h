// The commands that a simulated client sends, one pipeline after the other, and the checks of their
// replies.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "tests/sim/reply.h"
#include "tests/sim/world.h"

namespace raftkv::sim {

class SimNode;

using Words = std::vector<std::string>;

// One command. Either `replied` or `lost` is called, once. Each function may be empty.
struct Step {
  std::vector<std::string> args;
  // Gets the reply if that is no error. Returns what is wrong with the reply, empty if nothing is.
  std::function<std::string(const Reply&)> replied{};
  // Called when the command was refused (MOVED and the like), and so surely had no effect. With
  // `maybe`, nobody knows whether it had one.
  std::function<void(bool maybe)> lost{};
  // Of a blocking pop: called when `node` makes the client wait for an element (`asleep`), and when
  // that wait ends.
  std::function<void(uint64_t node, bool asleep)> waits{};
  bool local = false;     // any node answers, without the log
  bool may_fail = false;  // ERR, NOPERM and WRONGPASS count as refusals
  // `replied` also gets the errors that are neither refusals nor UNKNOWN.
  bool takes_errors = false;
  // Called in the node's turn, right before each attempt to execute the command.
  std::function<void(SimNode&)> before{};
};

using Pipeline = std::vector<Step>;
// Returns the value that a key has on one replica at the end of the run, nil if there is none.
using FinalValue = std::function<Reply(const std::string& key)>;
// Returns the reply of one replica to a read at the end of the run.
using FinalRead = std::function<Reply(const Words& args)>;

// The part of a workload that one client plays. The clients share a history: what they have
// learned.
class Workload {
 public:
  virtual ~Workload() = default;
  // The next commands to send. Called when all steps of the pipeline before are over.
  virtual Pipeline next(Random& random) = 0;
  // True if the next pipeline continues the one before, so that no other workload may come between.
  virtual bool in_conversation() const { return false; }
  // These two count only for a client's first workload. The shard that must get the next pipeline,
  // 0 for any; and whether that pipeline is due yet.
  virtual uint32_t shard() const { return 0; }
  virtual bool sleeps() const { return false; }
  // From now on the workload begins nothing new. next() is called only while unfinished() is true.
  virtual void stop() {}
  virtual bool unfinished() const { return false; }
  // Whether its reads may return older data than what was committed when they were sent.
  virtual bool reads_stale() const { return false; }
  // The connection has ended, and with it the state on the server, such as watched keys.
  virtual void disconnected() {}
  // A RESP3 push has come.
  virtual void pushed(const Reply&) {}
  // Called when the client has read all that its node had for it, and the node has no write in
  // flight. Returns what is wrong, empty if nothing is.
  virtual std::string check_cache(const FinalValue&) const { return {}; }
};

inline Step plain(std::vector<std::string> args) {
  return {.args = std::move(args)};
}
// An EVAL that calls `command`, and has the same reply.
Words in_script(Words command);
// Opens a session for RAFT.ONCE. It does not expire, although wall clocks jump by hours and a
// starting node trusts its own.
Step open_lasting_session(int64_t& session);

}  // namespace raftkv::sim
