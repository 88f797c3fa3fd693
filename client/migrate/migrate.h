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

// What one target has, for a dry run.
struct CopyReport {
  uint32_t shard = 0;  // 0: there are no shards
  SlotSet slots{};
  uint64_t keys = 0;
  bool complete = false;
  // Only preview_migration() asks the source for these.
  uint64_t source_keys = 0;  // about
  bool resumes = false;      // the source can send just the writes that the copy lacks
};
// Makes the checks of run_migration(), and changes nothing.
Result<std::vector<CopyReport>> preview_migration(const std::vector<Address>& nodes,
                                                  const MigratePlan& plan, Reporter& reporter);
// The copies that abort_migration() would put into service.
Result<std::vector<CopyReport>> preview_abort(std::span<Target> targets);

// Ends import mode without a cutover. True if the cluster keeps a complete copy.
Result<bool> abort_migration(std::span<Target> targets);

}  // namespace raftkv::client
