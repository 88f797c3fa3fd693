// Applies log entries to the state machine. A running node (applier.h) and the offline restore
// (server/restore/replay.h) share this class, so that a backup yields the cluster's data. Call
// StateMachine::advance_to() before each entry. For the thread that owns the state machine.
#pragma once

#include <cstdint>

#include "base/error.h"
#include "raft/types.h"
#include "resp/reply_writer.h"
#include "server/replica/apply/key_prefetcher.h"
#include "server/replica/format/command_position.h"
#include "server/replica/format/digest_codec.h"
#include "server/replica/format/payload.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

// Follows the replay of an entry, record by record.
class ReplayObserver {
 public:
  // Returns the listener for the record's key events, or null.
  virtual KeyListener* begin_record() { return nullptr; }
  virtual void end_record() {}
  // False if the cluster has decided to skip this command (poison_vote.h).
  virtual bool begin_command(CommandPosition position) = 0;
  // The FLUSHALL or FLUSHDB in this record has deleted `keys` keys.
  virtual void on_flush(const CommandSpec& /*command*/, uint64_t /*keys*/) {}
  virtual void on_message(const LoggedMessage& /*message*/) {}
  virtual void on_cutoff(const SubscriberCutoff& /*cutoff*/) {}

 protected:
  ~ReplayObserver() = default;
};

class EntryReplayer {
 public:
  EntryReplayer(StateMachine& state, ReplayObserver& observer)
      : state_(state), observer_(observer), prefetcher_(state.databases()) {}

  // Runs an entry of kind kCommands. Fails at a command that this release does not know; the state
  // is then unusable.
  Result<> replay_commands(const raft::Entry& entry);
  // Applies an entry of kind kInternal, and returns it. Digests and poison commands do not change
  // the state, and are left to the caller.
  InternalEntry replay_internal(const raft::Entry& entry);

 private:
  Result<> replay_command(CommandPosition position, KeyListener* listener);
  void replay_write(const CommandSpec& spec, KeyListener* listener);

  StateMachine& state_;
  ReplayObserver& observer_;
  PayloadReader reader_{""};
  KeyPrefetcher prefetcher_;
  resp::ReplyBuffer discarded_reply_ = resp::ReplyBuffer::unread();
};

}  // namespace raftkv::server
