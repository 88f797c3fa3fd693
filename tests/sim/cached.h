// Keys that may be evicted (volatile-lru and the like), in a cluster with little memory. Their
// values are large, so evictions happen all the time. A key is gone, or holds the last value that
// its only writer has written, and all replicas have evicted the same keys.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/workload.h"

namespace raftkv::sim {

class Cached final : public Workload {
 public:
  // The policies that it sets without the eviction lists. Together with the lists, which protect
  // the keys of all other workloads, it sets any policy.
  enum class Policies : uint8_t { kNone, kVolatile, kAllKeys };
  Cached(uint64_t client, Policies policies) : client_(client), policies_(policies), keys_(kKeys) {}
  Pipeline next(Random& random) override;

 private:
  struct Key {
    uint64_t written = 0;           // the last number that was sent
    std::set<uint64_t> possible{};  // numbers that the key may hold if it exists
  };
  static constexpr size_t kKeys = 50;

  Step set(size_t key, size_t bytes);
  Step get(size_t key);

  const uint64_t client_;
  const Policies policies_;
  std::vector<Key> keys_;
};

}  // namespace raftkv::sim
