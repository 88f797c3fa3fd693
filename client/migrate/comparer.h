// Finds the keys that differ between the source and the cluster.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/admin/reporter.h"
#include "client/migrate/target.h"
#include "client/transfer/same_value.h"

namespace raftkv::client {

struct Difference {
  std::string key;
  Mismatch what;
  RedisSource::Dump theirs;  // was read before the key of the cluster
};

// A few megabytes of keys from one database of one shard.
struct BatchComparison {
  RedisSource& server;
  uint32_t database = 0;
  size_t count = 0;  // of the keys that the source has
  std::vector<Difference> differences;
};
// Called with the result for each batch of keys. If it returns an error, the comparison ends.
using OnBatchComparison = std::function<Result<>(BatchComparison)>;

Result<> compare_keys(RedisSource& server, Target& target, uint32_t database,
                      RedisSource::Keys keys, const OnBatchComparison& visit);
// Compares all keys that any server of the source has, then those that only the cluster has.
// `visit` may get a key twice, as SCAN may return it twice.
Result<> compare_all(Shards& shards, Target& target, const OnBatchComparison& visit);

struct Verification {
  uint64_t keys = 0;
  uint64_t changing = 0;                 // keys that were written too often to be compared
  uint64_t late_ttls = 0;                // keys of a Redis 6 that only expire later here
  uint64_t lagging_groups = 0;           // streams whose consumer groups the cutover will update
  uint64_t skipped = 0;                  // keys that the rules allow to be missing
  std::vector<std::string> differences;  // "'k' has a different value"; it stops after a few

  void add(const Verification& other);
  std::string text() const;
};
// Compares all keys. While a migration runs, a key differs only if it does so several times after
// the migration has caught up. Each skipped key is reported.
Result<Verification> verify(Shards& shards, Target& target, const SkipRules& skip,
                            Reporter& reporter);

// verify() for each shard of `nodes`, with the rules of a running migration added to `skip`.
Result<Verification> verify_all(const std::vector<Address>& nodes,
                                const RedisSource::Options& source, SkipRules skip,
                                Reporter& reporter);

}  // namespace raftkv::client
