// What the core may read back from the host's durable log.
#pragma once

#include <vector>

#include "raft/types.h"

namespace raftkv::raft {

// Called in the core's own thread, possibly while another thread writes later entries. Reading
// returns no error: if an entry that was reported durable is missing or damaged, the process
// aborts.
class LogReader {
 public:
  virtual ~LogReader() = default;

  // Appends the entries [first, last] to `out`, in order. Stops early once `bytes_limit` is
  // reached, but delivers at least one entry. All of them were persisted before.
  virtual void read(Index first, Index last, size_t bytes_limit, std::vector<Entry>& out) const = 0;
};

}  // namespace raftkv::raft
