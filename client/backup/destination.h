// The archive that an archiver fills. Entries go to a directory: the archive itself, or a spool
// from which they are uploaded. Uploads and checks run in other threads, so a slow store does not
// keep the archiver from reading the log. One thread at a time.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/backup/archive_checker.h"

namespace raftkv::client {

class Destination {
 public:
  // `spool` is null unless the archive is remote.
  Destination(const BackupPlan& plan, BackupPorts& ports, BackupPorts::Files archive,
              BackupPorts::Files spool, const std::string& shard_id);

  const storage::Location& location() const { return archive_->location(); }
  // False for a directory that this archiver has never opened: it may be that of another one.
  bool may_report() const { return state_ != State::kNeverOpened || spool_ != nullptr; }
  // Starts to write, and returns the newest entry that can be read; index 0 if there is none. No
  // call of store_snapshot() may be running.
  [[nodiscard]] Result<raft::Entry> open();
  // Call this after an error of append(), close_segment() or poll().
  void close();

  // True while too much waits for its upload.
  bool is_full() const;
  [[nodiscard]] Result<> append(std::string_view records, raft::Index first, raft::Index last);
  // Call this before a snapshot, so that it does not depend on a file with many older entries.
  [[nodiscard]] Result<> close_segment() { return writer().close_segment(); }
  // Where a snapshot is put for store_snapshot().
  std::string incoming_path() { return writer().incoming_path(); }
  // Any thread. Give the result to snapshot_stored().
  [[nodiscard]] Result<StoredPart> store_snapshot(uint64_t bytes);
  void snapshot_stored(const StoredPart& snapshot);

  // Syncs, and starts the uploads and checks that are due. Call it often, also while closed.
  [[nodiscard]] Result<> poll();
  // The outcome of a check that has ended since the last call.
  std::optional<CheckOutcome> take_outcome() { return check_.take(); }
  // Instead of poll(), at the end: stores all entries, and starts a last check. Call it until it
  // returns true.
  bool drain();
  // The next reports name this problem; empty: it is over.
  void set_problem(std::string text) { problem_ = std::move(text); }
  // See CheckInput.
  void disown() { next_check_.disowned = true; }
  void distrust() { next_check_.distrust = true; }

 private:
  enum class State : uint8_t { kNeverOpened, kOpen, kClosed, kDraining };
  struct Uploads {
    std::vector<StoredPart> parts;
    raft::Index last = 0;  // of the segments that have left the spool
    std::string error;
  };

  storage::ArchiveOutput& writer();
  Result<raft::Entry> last_entry(const BackupPorts::Files& files) const;
  Result<> close_last_segment();
  void start_upload();
  Result<> upload_segments(Uploads& uploads) const;
  bool finish_upload();
  void start_check();

  const BackupPlan& plan_;
  BackupPorts& ports_;
  const BackupPorts::Files archive_;
  const BackupPorts::Files spool_;
  const std::string shard_id_;
  State state_ = State::kNeverOpened;
  std::unique_ptr<storage::ArchiveOutput> writer_;  // outlasts close(), for store_snapshot()
  std::atomic<bool> spool_has_new_snapshot_ = false;
  uint64_t spooled_bytes_ = 0;
  raft::Index written_ = 0;  // see CheckInput
  std::string problem_;
  std::string upload_error_;
  bool told_of_wait_ = false;
  CheckInput next_check_;
  bool check_due_ = false;
  Clock::time_point sync_at_;
  Clock::time_point close_segment_at_;
  Clock::time_point round_at_;  // of the next upload and check
  ArchiveChecker checker_;
  BackgroundJob<Uploads> upload_;
  BackgroundJob<CheckOutcome> check_;
};

}  // namespace raftkv::client
