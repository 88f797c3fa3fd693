// The entry that is being applied, and how much of it is done. An entry with many commands, or slow
// ones, takes several turns.
#pragma once

#include <cstddef>
#include <string_view>

#include "raft/types.h"
#include "server/replica/apply/command_place.h"
#include "server/replica/apply/keys_ahead.h"
#include "server/replica/payload.h"
#include "storage/data/databases.h"

namespace raftkv::server {

class EntryProgress {
 public:
  explicit EntryProgress(const data::Databases& databases) : ahead_(databases) {}

  // `own`: this node has proposed the entry, and clients of this node wait for the replies.
  void begin(const raft::Entry& entry, bool own) {
    active_ = true;
    own_ = own;
    items_done_ = 0;
    command_ = {.index = entry.index};
    payload_ = entry.payload;
    const std::string_view bytes = payload_ ? std::string_view(*payload_) : "";
    reader_.reset(bytes);
    ahead_.begin(bytes);
  }
  void end() {
    active_ = own_ = false;
    payload_.reset();
  }
  bool active() const { return active_; }

  bool own() const { return own_; }
  // Leadership was lost, and the clients have got their replies.
  void disown() { own_ = false; }
  // How many items of the entry's batch are applied and answered.
  size_t items_done() const { return items_done_; }
  size_t take_item() { return items_done_++; }

  // Between two items, it stands at the first command that is not applied.
  PayloadReader& reader() { return reader_; }
  // Call this before each command.
  void announce_command() {
    ++command_.place;
    ahead_.next();
  }
  // The last command did not run, and will be announced again.
  void withdraw_command() { --command_.place; }
  // The command that was announced last.
  const CommandPlace& command() const { return command_; }

 private:
  bool active_ = false;
  bool own_ = false;
  size_t items_done_ = 0;
  CommandPlace command_;
  raft::Payload payload_;
  PayloadReader reader_{""};
  KeysAhead ahead_;
};

}  // namespace raftkv::server
