// The archive that an archiver fills. Entries go to a directory: the archive itself, or a spool
// from which they are uploaded. Uploads and checks run in other threads, so a slow store does not
// keep the archiver from reading the log. After each check the cluster is told what can be
// restored.
#pragma once

#include <cstdint>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/admin/node_status.h"
#include "client/backup/backup_plan.h"
#include "storage/archive/archive_keeper.h"
#include "storage/archive/archive_writer.h"

namespace raftkv::client {

struct CheckOutcome {
  Clock::time_point began;
  std::optional<storage::Chain> chain{};  // nothing: the store can't be reached
  std::string problem{};                  // as the cluster was told; empty if all is well
  uint64_t removed_files = 0;
  std::string removal_obstacle{};  // why old files stay although their time is up

  std::optional<NodeStatus> leader{};  // at the time of the report
  std::string report_error{};
  uint64_t failed_us = 0;  // since when verifications have failed; 0: they have not
};

class Destination {
 public:
  // `folder` is the archive's name in the plan's location.
  static Result<std::unique_ptr<Destination>> create(const BackupPlan& plan,
                                                     const std::string& folder,
                                                     const std::string& cluster_id);

  const storage::Location& location() const { return location_; }
  bool is_open() const { return writer_.has_value(); }
  // Starts to write, and returns the newest entry that can be read; index 0 if there is none.
  [[nodiscard]] Result<raft::Entry> open();
  // No call of store_snapshot() may be running. Call this after an error of append() or poll().
  void close() { writer_.reset(); }

  // True while too much waits for its upload.
  bool is_full() const;
  [[nodiscard]] Result<> append(std::string_view records, raft::Index first, raft::Index last);
  // Call this before a snapshot, so that it does not depend on a file with many older entries.
  [[nodiscard]] Result<> close_segment() { return writer_->close_segment(); }
  // Where a snapshot is put for store_snapshot().
  std::string incoming_path() const { return writer_->incoming_path(); }
  struct StoredPart {
    std::string name;
    uint64_t size = 0;
    storage::LogPosition end;
  };
  // Any thread. Give the result to snapshot_stored().
  [[nodiscard]] Result<StoredPart> store_snapshot() const;
  void snapshot_stored(const StoredPart& snapshot);

  // Syncs, and starts the uploads and checks that are due. Call it often, also while closed.
  [[nodiscard]] Result<> poll();
  // The outcome of a check that has ended since the last call.
  std::optional<CheckOutcome> take_outcome();
  // Stores all entries, checks and reports, and waits for that.
  CheckOutcome finish();
  // The next reports name this problem; empty: it is over.
  void set_problem(std::string text) { problem_ = std::move(text); }
  // The archive has another history than the cluster: it restores nothing of it, and is left alone.
  void disown() { next_check_.disowned = true; }
  // Lets the next check read all files that it relies on.
  void distrust() { next_check_.distrust = true; }

 private:
  struct Uploads {
    std::vector<StoredPart> parts;
    raft::Index last = 0;  // of the segments that have left the spool
    std::string error;
  };
  // What the checking thread needs to know from the other one.
  struct CheckInput {
    Clock::time_point began{};
    bool open = false;
    std::optional<Result<std::vector<storage::StoredFile>>> listing{};
    std::vector<StoredPart> uploaded{};
    raft::Index written = 0;
    std::string problem{};
    bool distrust = false;
    bool disowned = false;
  };

  Destination(const BackupPlan& plan, storage::Location location, std::string cluster_id,
              std::shared_ptr<const storage::ArchiveFiles> files);

  std::string directory() const { return spool_ ? spool_->path() : location_.argument(); }
  Result<raft::Entry> last_entry(const storage::Location& location) const;
  Result<> start_upload();
  Uploads upload_segments() const;
  void finish_upload();
  void start_check();

  CheckOutcome check(CheckInput input);
  Result<storage::Chain> read_chain(CheckInput& input);
  void remove_old_files(CheckOutcome& outcome);
  void report(CheckOutcome& outcome);

  const BackupPlan& plan_;
  const storage::Location location_;
  const std::string cluster_id_;
  std::unique_ptr<storage::ScratchDirectory> spool_;  // only for a remote location
  std::optional<storage::ArchiveWriter> writer_;
  uint64_t spooled_bytes_ = 0;
  bool was_open_ = false;
  raft::Index written_ = 0;  // the last entry that was put into the archive itself
  std::string problem_;
  std::string upload_error_;
  CheckInput next_check_;
  bool check_due_ = false;
  Clock::time_point sync_at_;
  Clock::time_point close_segment_at_;
  Clock::time_point round_at_;

  // Only the checking thread uses these.
  storage::ArchiveKeeper keeper_;
  ClusterProbe probe_;

  Clock::time_point list_at_;
  raft::Index pruned_for_ = 0;  // the base at the last removal of old files

  // Last, so that the threads end before anything that they use.
  std::future<Uploads> upload_;
  std::future<CheckOutcome> check_;
};

// The limit that `leader` is to record for the location of `plan`. A default replaces no limit
// but kNightlyMaxAge. So a backup by hand, before or after the archiver's start, does not hide for
// a day that the archiver has died.
std::chrono::seconds max_age_to_record(const BackupPlan& plan, const NodeStatus& leader);

}  // namespace raftkv::client
