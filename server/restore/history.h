// The snapshots and log entries of an archive, or of a node's data directory with the archives in
// it (server/process/persistence/flush_archiver.h). It only reads, and the directory's writer may
// be running.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/shard/topology.h"
#include "storage/archive/archive.h"

namespace raftkv::server {

// Prints a line to stderr every few seconds, so short steps print nothing. Nor does it while `all`
// is 0, because it is not known yet.
void print_progress(std::string_view what, uint64_t done, uint64_t all);

// The flags that an error suggests for a restore up to just before `index`. Each shard has its own
// log, so `shard` is named too, unless it is 0 because the command line already selects one log.
std::string before_index_flags(uint32_t shard, raft::Index index);

class History {
 public:
  // Opens an archive or a data directory, or each archive in a backup location, the oldest first.
  // Never empty.
  static Result<std::vector<History>> open_all(const std::string& location);
  // Opens one archive or data directory. `listing` is that of `files`.
  static Result<History> open(std::shared_ptr<const storage::ArchiveFiles> files,
                              std::span<const storage::StoredFile> listing);

  const std::string& path() const { return path_; }
  bool is_remote() const { return files_->location().is_remote(); }
  const std::string& shard_id() const { return shard_id_; }
  // The id that the snapshots must have. Empty for a data directory: its shard may have got a new
  // ID from --force_new_cluster.
  const std::string& snapshots_shard_id() const { return snapshots_shard_id_; }
  // The states from which a replay can start, ascending. Index 0, without a file, is the empty
  // state before the first entry.
  const std::vector<storage::ArchivedSnapshot>& bases() const { return bases_; }
  // For a base with a file. Errors are sentences that name it.
  Result<storage::SnapshotHeader> read_header(const storage::ArchivedSnapshot& base) const;
  // Downloads only the start of the file, if that has the record.
  Result<ShardRecord> read_shard_record(const storage::ArchivedSnapshot& base) const;
  // Reads the whole file, and then calls release(). kCancelled: it was removed since the listing.
  Result<storage::SnapshotHeader> verify(const storage::ArchivedSnapshot& base) const;
  // Makes the file of a base readable at its path, until release().
  Result<> fetch(const storage::ArchivedSnapshot& base) const;
  // Frees the local copies of a remote archive's files.
  void release() const { files_->release(); }
  // See storage::ArchiveFiles::with_stored_names().
  std::string with_stored_names(std::string text) const {
    return files_->with_stored_names(std::move(text));
  }
  // Parts that can't be read, so that newer entries may be missing.
  const std::vector<std::string>& problems() const { return problems_; }
  // Fails with kIo once a download has failed for another reason than damage. What was concluded
  // since then may be wrong, and must not be reported.
  Result<> check_no_outage() const { return *downloads_; }

  // Returns the highest index of any entry or snapshot.
  raft::Index end() const;
  // The entries up to this one are known to be committed.
  raft::Index committed() const { return std::min(end(), committed_); }
  // Returns the end of the gapless run of entries after `index`; `index` itself if none does.
  raft::Index last_contiguous_index(raft::Index index) const;
  // Visits the entries after `after` up to `last`, which is at most last_contiguous_index(after).
  // kCancelled: a segment was removed since the listing.
  [[nodiscard]] Result<> walk(raft::Index after, raft::Index last,
                              const storage::VisitEntry& visit) const;

 private:
  // Consecutive entries in one segment or log.
  struct EntryRange {
    raft::Index first = 0;
    raft::Index last = 0;
    // Visits the entries from this index on, and perhaps earlier ones.
    std::function<Result<>(raft::Index, const storage::VisitEntry&)> read;
    std::string path{};  // of a segment
  };

  Result<> note_outage(Result<> fetched) const;
  Result<std::string> fetch_start(const storage::ArchivedSnapshot& base) const;
  Error explain(const std::string& path, const Error& error) const;
  void add(storage::Archive archive);
  void add_data_directory();
  void add_log();

  std::string path_;
  std::shared_ptr<const storage::ArchiveFiles> files_;
  std::shared_ptr<Result<>> downloads_ = std::make_shared<Result<>>();  // the first outage
  std::string shard_id_;
  std::string snapshots_shard_id_;
  std::vector<storage::ArchivedSnapshot> bases_;
  std::vector<EntryRange> runs_;  // ascending by `first`; they may overlap
  std::vector<std::string> problems_;
  raft::Index committed_ = UINT64_MAX;
};

}  // namespace raftkv::server
