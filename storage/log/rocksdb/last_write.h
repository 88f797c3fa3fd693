// The file LAST_WRITE holds the position of the log's last synced write, outside the write-ahead
// log. Without it, a write-ahead log that has lost its end would look like one that ends there.
//
// The file is overwritten after each sync, but is never synced itself, so it is a lower bound: it
// is exact after a crash of the process, and may be older after a power failure. Releases up to
// 1.1.0 ignore the file, which also leaves a valid lower bound. For the same reasons, a missing or
// damaged file is not an error, and is written again.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>

#include "base/descriptor.h"
#include "base/error.h"
#include "storage/log/record.h"
#include "storage/log/rocksdb/appended_files.h"

namespace raftkv::storage {

// Returns nullopt if the log in `directory` has no intact LAST_WRITE file.
std::optional<Position> read_last_write(const std::string& directory);

// Fails with kCorruption if `found`, the last write in a log's files, is older than `synced`.
Result<> check_reaches(const std::optional<Position>& found, const std::optional<Position>& synced);

// Thread-safe.
class LastWriteFile {
 public:
  explicit LastWriteFile(const std::string& directory);

  // Opens or creates the file. For both functions, the write at `position` must be durable.
  void open(const Position& position);
  void record(const Position& position);
  // Writes the file again if it was deleted, replaced or truncated, or could not be written.
  void repair();

 private:
  void reopen();
  void write();

  const std::string path_;
  std::mutex mutex_;
  Descriptor file_;  // invalid after a failure
  FileId id_;
  std::string record_;
};

}  // namespace raftkv::storage
