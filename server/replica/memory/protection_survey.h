// Measures the keys that the eviction lists or a volatile policy protect, by a slow background
// scan. A random sample would miss a single queue that fills the memory, or a few locks among a
// million cache entries. Main thread only.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <vector>

#include "server/replica/memory/key_sweep.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class ProtectionSurvey {
 public:
  // `state` must outlive the survey.
  explicit ProtectionSurvey(const StateMachine& state) : state_(state) {}

  // Call this in each turn, between items. It scans about 100,000 keys a second, and nothing if
  // no key can be protected. Returns true if it has just completed a pass that saw evictable keys.
  bool advance(raft::MonotonicUs now_us);

  // The bytes of the protected keys, as of the last pass. During the first pass, a lower bound.
  size_t bytes() const {
    return std::min(std::max(last_bytes_, bytes_), state_.databases().live_memory());
  }
  // The items that no pass has matched since the lists were set, separated by spaces. Empty until a
  // pass is complete.
  const std::string& unmatched_items() const { return unmatched_text_; }

 private:
  void restart();
  size_t examine(uint32_t database, const data::Entry& entry);  // returns its cost in nanoseconds

  const StateMachine& state_;
  EvictionLists lists_;
  bool is_volatile_ = false;                          // the policy
  std::vector<const EvictionList::Item*> unmatched_;  // in lists_
  std::string unmatched_text_;
  KeySweep sweep_;
  raft::MonotonicUs next_slice_us_ = 0;
  // The applied index when the current pass began, and the last complete one. 0: there is none.
  raft::Index pass_index_ = 0;
  raft::Index last_pass_index_ = 0;
  size_t bytes_ = 0;  // in the current pass
  size_t last_bytes_ = 0;
  bool saw_evictable_key_ = false;
};

}  // namespace raftkv::server
