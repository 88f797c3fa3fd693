// Which backups the cluster expects, and what they can restore (RAFT.BACKUP). This is replicated
// state, so that every node knows it, even after a failover or a restart.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/command/core/command.h"
#include "server/stats/backup_status.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

class BackupRecords final : public storage::SnapshotPart {
 public:
  // A further location displaces the one that was heard of least recently.
  static constexpr size_t kLocationsMax = 16;

  static constexpr std::string_view kName = "backups";
  std::string_view name() const override { return kName; }
  void begin_scan(Take take) override { take(encode()); }
  bool advance_scan(size_t) override { return false; }
  void abandon_scan() override {}
  // The error says what is wrong with the bytes.
  static Result<BackupRecords> decode(std::string_view bytes);

  // Executes a subcommand whose arguments are valid. All times are those of the log's clock.
  void run(StateOperation operation, DataContext& context, uint64_t now_us);
  // An archive of another cluster than `shard_id`, as after --force_new_cluster, restores
  // nothing.
  BackupsStatus status(uint64_t now_us, std::string_view shard_id) const;
  data::Keyspace::Digest digest() const;

 private:
  // Of the restorable and of the lost periods of a location, only the newest are remembered.
  static constexpr size_t kPeriodsMax = 1000;

  // The states after each of these log entries.
  struct Period {
    uint64_t first = 0;
    uint64_t last = 0;
    uint64_t until_us = 0;  // none of the states is newer
  };
  using Periods = std::vector<Period>;  // ascending

  // A time of 0 means never.
  struct Record {
    uint64_t max_age_s = 0;
    uint64_t restorable_us = 0;  // the newest moment that can be restored
    uint64_t reported_us = 0;    // the last command of the archiver
    uint64_t verified_us = 0;
    uint64_t failed_us = 0;   // the first failed verification since the last good one
    uint64_t problem_us = 0;  // the first of the consecutive reports with a problem
    uint64_t keep_s = 0;      // the retention period; 0: none was given
    // See storage::RestoreWindow.
    uint64_t oldest_us = 0;
    uint64_t continuous_us = 0;
    uint64_t gaps = 0;
    Periods restorable;
    Periods lost;         // were restorable, no longer are, and lie within the retention period
    std::string archive;  // the name of the one that has this window
    std::string problem;
    std::string failure;

    bool retains(const Period& period, uint64_t now_us) const;
  };

  // In the order of the encoding.
  static constexpr uint64_t Record::* kNumbers[] = {
      &Record::max_age_s,     &Record::restorable_us, &Record::reported_us, &Record::verified_us,
      &Record::failed_us,     &Record::problem_us,    &Record::keep_s,      &Record::oldest_us,
      &Record::continuous_us, &Record::gaps};

  Record& record_of(const std::string& location);
  static void add_report(Record& record, Args args, uint64_t now_us);
  static void add_window(Record& record, Args window, uint64_t now_us);
  static void add_verification(Record& record, Args args, uint64_t now_us);
  std::string encode() const;

  int64_t first_unix_s_ = 0;
  std::map<std::string, Record> records_;  // by location
};

}  // namespace raftkv::server
