// Point-in-time recovery. Rebuilds the state after an entry: loads a snapshot, and runs the state
// machine over the entries after it, as a follower does.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/error.h"
#include "server/replica/state/state_machine.h"
#include "server/restore/history.h"

namespace raftkv::server {

struct OfflineState {
  Stats stats;
  StateMachine machine{0, stats, nullptr};
  raft::Term term = 0;  // of the last applied entry
};

// Loads and verifies a snapshot of that shard (empty: of any). The error names the file.
Result<std::unique_ptr<OfflineState>> load_state(const storage::ArchivedSnapshot& snapshot,
                                                 const std::string& shard_id);

struct OfflineReplayResult {
  std::unique_ptr<OfflineState> state;
  // At this entry the replay had the digest on which the cluster had agreed. 0: there was none.
  raft::Index compared_index = 0;
  std::vector<std::string> warnings{};  // damaged snapshots for which an older one was used
};

// The error is a sentence for the operator.
// `shard` is only for the error: see before_index_flags().
Result<OfflineReplayResult> replay_to(const History& history, raft::Index target, uint32_t shard);

}  // namespace raftkv::server
