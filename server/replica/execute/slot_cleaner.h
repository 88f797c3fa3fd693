// Deletes the keys of slots that this shard has handed off, or has stopped importing. The leader
// finds them by a scan, and logs their names. Main thread only.
#pragma once

#include <cstdint>

#include "server/replica/execute/item.h"

namespace raftkv::server {

class SlotCleaner {
 public:
  explicit SlotCleaner(const StateMachine& state) : state_(state) {}

  bool has_work() const { return state_.shard().record().cleaning; }
  // Scans and deletes for about a millisecond. At the end of the scan it logs that the cleanup is
  // over.
  void clean_slice(Item& item);
  // Call this if deletions may have been undone.
  void restart() { database_ = cursor_ = 0; }

 private:
  const StateMachine& state_;
  uint64_t cleanups_ = 0;  // ShardState::cleanups() when the scan began
  uint32_t database_ = 0;
  uint64_t cursor_ = 0;
};

}  // namespace raftkv::server
