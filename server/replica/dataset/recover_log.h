// Startup recovery for a node whose disk has lost log entries or a snapshot. The other voters have
// them and send them again. The only voter of a group can't get them back, so its log stays
// unchanged.
#pragma once

#include <string>

#include "base/error.h"
#include "raft/node.h"
#include "storage/log/log_store.h"

namespace raftkv::server {

struct RecoveredLog {
  raft::RecoveredState state;
  std::string notice;  // a problem that the operator should know of; else empty
};

// Recovers `log` for the node that `options` describe. If entries are damaged, discards all
// entries, and the other voters send them again. The error is one line for the operator; then
// nothing in the log has changed.
Result<RecoveredLog> recover_log(storage::LogStore& log, const raft::Options& options);

// `recovered` is the result of recovering `log`, and `lost` describes what is missing. Discards the
// log, so that the other voters repair this node, and recovers it again. Term and vote stay. Until
// the repair is done, the node grants no vote that its lost entries would forbid
// (RecoveredState::repair_until). The error is one line for the operator. If there is no other
// voter, nothing is changed.
Result<> discard_log_for_repair(storage::LogStore& log, const raft::Options& options,
                                const std::string& lost, raft::RecoveredState& recovered);

}  // namespace raftkv::server
