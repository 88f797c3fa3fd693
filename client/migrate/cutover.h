// Moves the writes from the source of a migration to the cluster.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "client/admin/reporter.h"
#include "client/migrate/reverse.h"

namespace raftkv::client {

struct CutoverPlan {
  // How to reach the source. The argument is the address that the migration has recorded.
  std::function<Result<RedisSource::Options>(const std::string&)> source;
  std::chrono::milliseconds timeout{0};  // for finding the cluster's leaders
  int64_t wait_ms = 3000;                // for the migration to catch up
  bool writers_stopped = false;          // so the source needs no fence
  bool compare_all = false;
  bool dry_run = false;  // only checks, and warns of what the cluster would lack
  SkipRules skip;        // besides those of the migration
  std::optional<ReversePlan> reverse;
};

// Also completes a cutover that was interrupted between two shards. After an error the source takes
// writes again, unless the text says otherwise. The code is kRefused if the plan's source is not
// that of the migration, and kOutcomeUnknown if the source may still be fenced.
Result<> run_cutover(const std::vector<Address>& nodes, const CutoverPlan& plan,
                     Reporter& reporter);

}  // namespace raftkv::client
