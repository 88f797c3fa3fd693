// Copies a running Redis or Valkey into the cluster, and follows its writes until the cutover.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "client/admin/reporter.h"
#include "client/migrate/target.h"

namespace raftkv::client {

// A migration that runs and reaches the cluster is seldom silent for so long.
inline constexpr auto kMigrationSilence = 3 * kHeartbeatInterval;

struct MigratePlan {
  RedisSource::Options source;
  std::string spool_dir = "/var/tmp";
  SkipRules skip;
  bool copy_again = false;  // replace an earlier copy, even if the source has lost its keys
};

// Begins a migration, or resumes the one that the cluster records. Succeeds when a cutover, an
// abort or another migration has taken over. After an error the cluster stays in import mode.
Result<> run_migration(const std::vector<Address>& nodes, const MigratePlan& plan,
                       Reporter& reporter);

// Ends import mode without a cutover. True if the cluster keeps a complete copy.
Result<bool> abort_migration(std::span<Target> targets);

}  // namespace raftkv::client
