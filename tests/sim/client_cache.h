// A client-side cache (CLIENT TRACKING) of the counters that other clients write. Whenever the
// client has read all its output, each cached value must be that of its node.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "tests/sim/workload.h"

namespace raftkv::sim {

class ClientCache final : public Workload {
 public:
  // Counts in `invalidations`.
  ClientCache(size_t keys, uint64_t& invalidations) : keys_(keys), invalidations_(invalidations) {}
  Pipeline next(Random& random) override;
  void disconnected() override;
  void pushed(const Reply& push) override;
  std::string check_cache(const FinalValue& value_of) const override;

 private:
  const size_t keys_;
  uint64_t& invalidations_;
  bool tracking_ = false;
  std::map<std::string, int64_t> cached_;
};

}  // namespace raftkv::sim
