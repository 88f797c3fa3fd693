// RAFT.BACKUP: what raftkv-cli backup needs besides snapshots.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/command/table/client_state.h"
#include "server/command/table/command.h"

namespace raftkv::server {

struct LogPart {
  // The committed entries that the node has. `first` is last + 1 if there are none.
  uint64_t first = 0;
  uint64_t last = 0;
  std::string records{};  // see storage/archive/segment.h
};

// A host that can be backed up. The server is one, simulated nodes are not.
class BackupSource {
 public:
  virtual ~BackupSource() = default;
  // The entries from `index` on that fit into `bytes`, but at least one. None if `bytes` is 0, or
  // if the node does not have that entry.
  virtual LogPart read_log(const ClientState& client, uint64_t index, uint64_t bytes) = 0;
  // Nothing if no backup was ever made.
  virtual std::optional<uint64_t> backup_age_s() const = 0;
};

CommandSpec backup_command();

// The argument of RAFT.BACKUP DONE, which the state machine executes.
uint64_t backup_done_age_us(Args args);

}  // namespace raftkv::server
