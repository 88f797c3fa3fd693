// One check of an archive: finds what it can restore, removes old files, and tells the cluster. It
// waits for the store and the cluster, so it runs in the background, in one thread at a time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/backup/backup_plan.h"
#include "client/backup/backup_ports.h"
#include "storage/archive/archive_keeper.h"

namespace raftkv::client {

struct StoredPart {
  std::string name;
  uint64_t size = 0;
  storage::LogPosition end{};
};

// What the archiver knows when a check begins.
struct CheckInput {
  Clock::time_point began{};
  bool open = false;
  std::optional<Result<std::vector<storage::StoredFile>>> listing{};  // of a directory
  std::vector<StoredPart> uploaded{};                                 // since the last check
  raft::Index written = 0;  // the last entry that was put into the archive itself
  std::string problem{};
  bool distrust = false;  // read all files that the newest state needs
  bool disowned = false;  // the archive has another history than the cluster, and is left alone
};

struct CheckOutcome {
  Clock::time_point began;
  std::optional<storage::Chain> chain{};           // nothing: the store can't be reached
  std::string problem{};                           // as the cluster was told; empty if all is well
  std::optional<storage::RestoreWindow> window{};  // of an unbroken chain
  std::vector<std::string> damage{};               // a sentence for each file
  uint64_t removed_files = 0;
  std::string removal_obstacle{};  // why old files stay although their time is up

  std::optional<NodeStatus> leader{};  // at the time of the report
  std::string report_error{};
  uint64_t failed_us = 0;  // since when verifications have failed; 0: they have not
};

class ArchiveChecker {
 public:
  // `spool` is null unless the archive is remote.
  ArchiveChecker(const BackupPlan& plan, BackupPorts& ports, BackupPorts::Files archive,
                 BackupPorts::Files spool, std::string shard_id);

  CheckOutcome check(CheckInput input);

 private:
  Result<std::vector<storage::StoredFile>> list_store();
  Result<storage::Chain> read_chain(CheckInput& input);
  void remove_old_files(CheckOutcome& outcome);
  Result<> report(CheckOutcome& outcome);

  const BackupPlan& plan_;
  BackupPorts& ports_;
  const BackupPorts::Files archive_;
  const BackupPorts::Files spool_;
  const std::string shard_id_;
  storage::ArchiveKeeper keeper_;
  Clock::time_point list_at_;
  raft::Index pruned_for_ = 0;  // the base at the last removal of old files
};

}  // namespace raftkv::client
