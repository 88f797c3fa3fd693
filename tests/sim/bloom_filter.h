// A Bloom filter that grows from a tiny capacity. It may find an item that nobody has added. But an
// item that was added, or found once, must be found by each later read.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/workload.h"

namespace raftkv::sim {

// What the clients have learned about the items, which are the numbers from 0 on.
class BloomHistory {
 public:
  Step add_next();
  // Looks up the items from `first` to the newest one.
  Step read(size_t first);
  std::string check_final(const FinalRead& final_read);
  size_t size() const { return there_.size(); }

 private:
  std::vector<bool> there_;
};

class BloomFilter final : public Workload {
 public:
  explicit BloomFilter(BloomHistory& history) : history_(history) {}
  Pipeline next(Random& random) override;

 private:
  BloomHistory& history_;
};

}  // namespace raftkv::sim
