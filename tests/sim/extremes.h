// Commands with arguments near a limit: of 32 or 64 bits, of a time in another unit, of an entry's
// size, of memory. Most may fail with an error. The checks of the cluster show the harm: a node
// that ends or never sleeps, or replicas that differ.
#pragma once

#include <cstddef>

#include "tests/sim/workload.h"

namespace raftkv::sim {

class Extremes final : public Workload {
 public:
  // The limits that the nodes must have.
  static constexpr size_t kCommandBytesMax = 8000;
  static constexpr size_t kMemoryBytesMax = size_t{16} << 20;

  Pipeline next(Random& random) override;
};

}  // namespace raftkv::sim
