// What the leader remembers of a command until it is applied: which client gets the reply, and how.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "raft/types.h"
#include "resp/reply_writer.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/command/table/client_state.h"
#include "server/command/table/command.h"

namespace raftkv::server {

class Session;
struct RunBeside;

// Batches are numbered from 1, in the order in which this process proposes them. The numbers order
// a connection's commands before the log has given them indexes.
using BatchNumber = uint64_t;

// The client that sent a command, and how to reply to it.
struct ReplyTo {
  Session* session = nullptr;
  resp::Protocol protocol = resp::Protocol::kResp2;
  bool silent = false;       // CLIENT REPLY OFF or SKIP: run it, but don't answer
  bool for_session = false;  // a try of a blocking command: the session decides what is answered
  bool tracked = false;      // CLIENT TRACKING: the client may cache what this reads
  uint32_t database = 0;
};

// The client for which a command runs. Both are null if it is a client of another node.
struct Asker {
  const ClientState* client = nullptr;  // for the slow log
  const ReplyTo* keeper = nullptr;      // set if the client may cache what this reads
};

// How to build the reply of an EXEC. Each queued command is one step: either it runs when the entry
// is applied, or it needs no data and was answered when EXEC came.
struct TransactionPlan {
  struct Step {
    const CommandSpec* spec = nullptr;  // null: `ready` is the reply
    std::string ready;
    resp::Protocol protocol = resp::Protocol::kResp2;  // there may be a HELLO between two steps
    size_t published_before = 0;  // how many of `publications` come from earlier steps
  };
  std::vector<Step> steps;
  std::vector<Publication> publications;  // sent once the transaction has taken effect

  // If false, no command of the transaction needs the dataset, and it has no arguments.
  bool needs_data() const {
    return std::any_of(steps.begin(), steps.end(), [](const Step& s) { return s.spec != nullptr; });
  }
};

// A read, or a read-only transaction. Its arguments are in a buffer of the item's owner, encoded as
// one payload item.
struct ReadItem {
  ReplyTo origin;
  const CommandSpec* spec = nullptr;      // null for a transaction
  std::unique_ptr<TransactionPlan> plan;  // null for a single command
  size_t offset = 0;                      // of the encoded arguments
  BatchNumber after = 0;                  // the connection's last write, which it must see
  uint16_t slot = 0;                      // for the redirect if leadership is lost
  bool postponed = false;                 // waits until a deadline is settled
  // The read is not a long command while no entry after this one is applied. 0: not known.
  raft::Index short_at = 0;
  // The reply of a script that has already run, and has written nothing.
  std::unique_ptr<std::string> reply{};
  std::vector<std::string> read_keys{};  // read by that script, see ScriptOutcome
  // Set while the read runs in another thread, and until it is answered.
  std::shared_ptr<RunBeside> beside{};
};

// A write, or a read that its connection sent between two writes of the same batch. Reads take no
// room in the log.
struct BatchItem {
  ReplyTo origin;
  const CommandSpec* spec = nullptr;      // null for a transaction
  std::unique_ptr<TransactionPlan> plan;  // null for a single command
  bool read = false;
  size_t read_offset = 0;  // of a read, in Batch::read_arguments
  uint16_t slot = 0;
  // The error, if the rehearsal has left the item out of the entry (rehearsal.h).
  const char* refusal = nullptr;

  // True for a command of the node itself, such as an eviction: no client waits for a reply.
  bool own() const { return origin.session == nullptr; }
  // Whether the command, or any command of the transaction, runs a script.
  bool runs_script() const {
    if (spec != nullptr) return spec->runs_script();
    return std::any_of(plan->steps.begin(), plan->steps.end(), [](const auto& step) {
      return step.spec != nullptr && step.spec->runs_script();
    });
  }
};

// The result of running a script before its batch enters the log (rehearsal.h).
struct ScriptOutcome {
  std::string reply;
  size_t commands = 0;  // how many commands of the log stand for its writes
  // `reply` is the reply to a whole transaction, and no command of that takes effect.
  bool whole = false;
  std::vector<Publication> publications{};  // sent with the reply
  // The keys that its call names, if the script has read and its client may cache them.
  std::vector<std::string> read_keys{};
};

// Writes that become one log entry.
struct Batch {
  BatchNumber number = 0;
  raft::Index index = 0;  // of its entry, once it is proposed
  uint64_t time_us = 0;   // the leader's clock when it was closed
  // The monotonic time when it was proposed, if no other batch was under way then; else 0.
  uint64_t alone_since_us = 0;
  std::string payload;   // until it is closed
  raft::Payload sealed;  // from then on
  std::vector<BatchItem> items;
  size_t writers = 0;      // the number of clients that sent these writes
  size_t growth = 0;       // bytes that its writes may add to the dataset (memory_budget.h)
  size_t used_before = 0;  // by the dataset, before this batch
  size_t evicted = 0;      // of these, by evictions in this batch
  std::string read_arguments;
  // Propose it even if it is empty, because its time settles deadlines.
  bool forced = false;
  // Whether it holds scripts, and whether it holds commands of RAFT.ONCE.
  bool scripts = false;
  bool once = false;
  // It ends with a transaction whose watched keys were unchanged when it was accepted.
  bool watched = false;
  bool trial = false;  // only a trial can tell how much memory one of its writes needs
  bool moves = false;  // see Growth::moves
  // The outcomes of its scripts, in order. Set when it is proposed.
  std::vector<ScriptOutcome> outcomes;
  size_t outcomes_taken = 0;
  // The rest of its writes is in the next batch, which has the same number.
  bool goes_on = false;

  bool rehearsed() const { return scripts || trial; }
  bool wanted() const { return forced || !items.empty(); }
  // The bytes that count towards the limit for waiting commands.
  size_t bytes() const {
    return (sealed ? sealed->size() : payload.size()) + read_arguments.size();
  }
};

}  // namespace raftkv::server
