// Deletes the keys of slots that this shard has handed off, or has stopped importing. The leader
// finds them by a scan, and logs their names. Loop thread only.
#pragma once

#include <cstdint>

#include "server/replica/execute/item.h"

namespace raftkv::server {

class Trimmer {
 public:
  explicit Trimmer(const StateMachine& state) : state_(state) {}

  bool has_work() const { return state_.shard().record().trimming; }
  // Scans and deletes for about a millisecond. At the end of the scan it logs that the trim is
  // over.
  void trim_slice(Item& item);
  // Call this if deletions may have been undone.
  void restart() { database_ = cursor_ = 0; }

 private:
  const StateMachine& state_;
  uint64_t trims_ = 0;  // ShardState::trims() when the scan began
  uint32_t database_ = 0;
  uint64_t cursor_ = 0;
};

}  // namespace raftkv::server
