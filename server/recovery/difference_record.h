// Remembers that the data of a directory were found to differ from those of the other members (the
// file `differences`), and whether the directory's log and snapshots must be discarded.
#pragma once

#include <cstdint>
#include <string>

#include "base/error.h"
#include "raft/node.h"
#include "storage/log/log_store.h"

namespace raftkv::server {

struct DifferenceRecord {
  static constexpr char kFile[] = "differences";

  // The log and the snapshots have wrong data, so nothing may be served from them.
  bool discard = false;
  uint64_t count = 0;  // how often that was found in this directory
  std::string last{};  // what was found the last time, in one line

  friend bool operator==(const DifferenceRecord&, const DifferenceRecord&) = default;
};

// The error is one line for the operator. If there is no file, the data never differed.
Result<DifferenceRecord> read_differences(const std::string& data_dir);
// Durable when it returns.
[[nodiscard]] Result<> write_differences(const std::string& data_dir,
                                         const DifferenceRecord& record);

// Call this at a start, when `log` has been recovered and before anything else uses `recovered`. If
// the record asks for it, discards the log, and `recovered` then says that the others have to
// repair this node. Term and vote stay, and the node gives no vote that its discarded entries would
// forbid (raft::RecoveredState::repair_until). After a crash in between, the next start does the
// rest.
Result<DifferenceRecord> discard_diverged_data(const std::string& data_dir, storage::LogStore& log,
                                               const raft::Options& options,
                                               raft::RecoveredState& recovered);

}  // namespace raftkv::server
