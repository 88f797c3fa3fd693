// Reads as much of a damaged database as possible, without changing it.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "storage/log/log_extent.h"
#include "storage/log/log_store.h"
#include "storage/log/record.h"
#include "storage/log/rocksdb/rocks_database.h"

namespace raftkv::storage {

// Works on links to the database's files, in a separate directory.
class DamagedDatabase {
 public:
  // How the database's files are found. A damaged manifest may not name all of them. Without the
  // manifest, entries that were compacted or truncated may reappear.
  enum class FileDiscovery : uint8_t { kManifest, kAllFiles };

  // Creates `directory`, and removes it at the end.
  explicit DamagedDatabase(std::string directory) : directory_(std::move(directory)) {}
  ~DamagedDatabase();
  DamagedDatabase(const DamagedDatabase&) = delete;
  DamagedDatabase& operator=(const DamagedDatabase&) = delete;

  // Opens hard links to the database at `path`, replays its WAL and flushes, so that all readable
  // entries are in table files. May be called once more after an error. The error is one line.
  Result<> open(const std::string& path, FileDiscovery by);
  const RocksDatabase& database() const { return *database_; }

 private:
  Result<> link_files(const std::string& path);
  Result<> open_links(FileDiscovery by);
  Result<> replay(const std::filesystem::path& log);

  uint64_t last_write() const { return last_ ? last_->write_number : 0; }

  const std::filesystem::path directory_;
  std::vector<std::filesystem::path> logs_;  // the write-ahead log, oldest first
  std::unique_ptr<RocksDatabase> database_;
  std::optional<Position> last_;  // of the last write that was read
};

// assess_damage() (log_survey.h) for the database at `path`, which can't be opened as it is. The
// error is one line.
Result<LogDamage> assess_damaged_database(const std::string& path, const LogExtent& extent,
                                          const std::string& what);

}  // namespace raftkv::storage
