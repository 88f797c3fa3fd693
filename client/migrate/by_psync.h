// The tasks of a migration that acts as a replica of its source.
#pragma once

#include <list>
#include <optional>
#include <string>

#include "base/error.h"
#include "client/migrate/migration.h"
#include "client/migrate/source/replication_link.h"
#include "client/migrate/stream_applier.h"

namespace raftkv::client {

// Owns one replication link to each of `shards`. Each public function is the task of a
// MigrationState. An error is not worth another attempt.
class PsyncTasks {
 public:
  PsyncTasks(LiveMigration& migration, Shards& shards, const std::string& spool_dir)
      : migration_(migration), shards_(shards), spool_dir_(spool_dir) {}

  Result<MigrationEvent> connect();
  Result<MigrationEvent> request_remaining_copies();
  Result<MigrationEvent> wait_for_files();
  Result<MigrationEvent> copy();
  Result<MigrationEvent> follow();

 private:
  struct Feed {
    Feed(Shard& of, ReplicationLink::Position from, const std::string& spool_dir)
        : shard(of), name(of.name()), link(of.server.options(), std::move(from), spool_dir) {}

    Shard& shard;
    std::string name;
    ReplicationLink link;
    std::string id;  // the replication id in the first answer, to which `shard.epoch` belongs
    std::optional<StreamApplier> applier;
    uint64_t probe = 0;   // an offset that had been received at lag_probed_at_
    bool answers = true;  // the connection of `shard` is usable
  };

  Result<MigrationEvent> collect_answers();
  Result<MigrationEvent> interruption_of(const Feed& feed);
  Result<> load(Feed& feed);
  Result<> read_some(Feed& feed);
  bool have_slots_moved();
  void measure_lag();

  LiveMigration& migration_;
  Progress& progress_ = migration_.progress();
  Shards& shards_;
  const std::string& spool_dir_;
  std::list<Feed> feeds_;
  std::string buffer_ = std::string(size_t{64} << 10, '\0');
  Clock::time_point slots_check_at_;
  Clock::time_point lag_probed_at_ = Clock::now();
};

}  // namespace raftkv::client
