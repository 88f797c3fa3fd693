// Looks after the files that are in an archive: finds the newest state that they can restore, sets
// damaged files aside, and removes old ones. It remembers what it has read, so a check reads only
// the files that are new, have changed, or are due again. It has no I/O or clock of its own, but
// calls wait for its ArchiveFiles. One thread at a time; an ArchiveWriter may work meanwhile.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "storage/archive/archive.h"

namespace raftkv::storage {

// A state of the cluster. Index 0: none.
struct LogPosition {
  raft::Index index = 0;
  uint64_t time_us = 0;  // on the log's clock
};

// The states after each of these entries.
struct IndexRange {
  raft::Index first = 0;
  raft::Index last = 0;
};

// The states that an archive can restore. Times are on the log's clock.
struct RestoreWindow {
  uint64_t oldest_us = 0;           // the start of the first period
  uint64_t continuous_us = 0;       // the start of the last period
  std::vector<IndexRange> periods;  // ascending, with a gap between any two; never empty
};

// The newest intact snapshot, and the intact entries that follow it without a gap.
struct Chain {
  LogPosition base;
  LogPosition end;
  bool broken = true;  // it lacks a snapshot, or entries that the archive has had
};

// The names in `listing`, which is that of `archive`, that no state from the snapshot `base` on
// needs.
std::vector<std::string> files_before(const Archive& archive, std::span<const StoredFile> listing,
                                      raft::Index base);

class ArchiveKeeper {
 public:
  using Clock = std::chrono::steady_clock;

  struct Options {
    std::function<Clock::time_point()> now;
    // The files of the chain are read again after this time, even if they look unchanged.
    std::chrono::seconds read_again_after{0};
    // How long each check may spend on older files that it has never read. In a remote archive it
    // reads older files only if they have changed.
    std::chrono::milliseconds time_for_older_files{0};
  };

  ArchiveKeeper(std::shared_ptr<const ArchiveFiles> files, std::string shard_id, Options options)
      : archive_{std::move(files), std::move(shard_id)}, options_(std::move(options)) {}

  // Replaces what is known about which files exist.
  void set_listing(std::vector<StoredFile> listing);
  // Adds a file that was read before its upload, and ends with `end`. That spares a download.
  void add_uploaded(const std::string& name, uint64_t size, LogPosition end);
  // Makes the next check read the whole chain.
  void distrust();

  // `written`: the archive was given the entries up to this one. An error means that the store
  // can't be reached, and says nothing about the archive.
  [[nodiscard]] Result<Chain> check(raft::Index written);
  // Removes what is not needed to restore the state at `time_us`, or any later one. The snapshot
  // that is needed for this is verified first. Returns the number of files.
  [[nodiscard]] Result<size_t> remove_before(uint64_t time_us);
  // Call this after a check that has found an unbroken chain, and after remove_before(). It goes by
  // the names of the files that it has not read. Nothing if the store can't be reached.
  std::optional<RestoreWindow> find_window();
  // What was found since the last call, a sentence for each file.
  std::vector<std::string> take_damage() { return std::exchange(damage_, {}); }

 private:
  struct KnownFile {
    uint64_t size = 0;
    std::string stamp{};  // empty until a listing has shown the file
    bool changed = false;
    int failed_reads = 0;  // in a row, after which the file has kept its name
    std::optional<Clock::time_point> read_at{};
    LogPosition end{};            // of the intact part, when it was read
    uint64_t header_time_us = 0;  // of a snapshot; 0: unknown
  };

  KnownFile& known(const std::string& path);
  bool is_due(const KnownFile& file) const;
  void update_archive();
  Result<> fetch(std::span<const std::string> paths);
  Result<> check_marker();
  Result<> find_base(Chain& chain);
  Result<> check_older_files(raft::Index base);
  std::vector<IndexRange> find_periods();
  std::optional<uint64_t> time_of(const ArchivedSnapshot& snapshot);
  Result<> read(const ArchivedSnapshot& snapshot);
  Result<> read(std::span<const Segment* const> segments);
  void set_aside(const std::string& path, const Error& error, std::string intact_name);

  Archive archive_;
  const Options options_;
  std::map<std::string, KnownFile> known_;  // by name
  raft::Index newest_ = 0;                  // the highest index that the archive has had
  std::set<std::string> obsolete_;          // names whose removal has yet to succeed
  std::vector<std::string> damage_;
};

}  // namespace raftkv::storage
