// Remembers the inodes and sizes of the files that RocksDB keeps open and appends to: write-ahead
// logs and manifests. If a copy is renamed over such a file, as by rsync, its name still exists,
// but later writes go to an inode that no restart will find.
#pragma once

#include <rocksdb/file_system.h>
#include <sys/types.h>

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace raftkv::storage {

// The device and the inode. Nothing if the file does not exist; zeros after any other error.
using FileId = std::pair<dev_t, ino_t>;
std::optional<FileId> file_id(const std::string& path);
// True if `path` is known to name no file, or another file than `id`.
bool is_deleted_or_replaced(const std::string& path, FileId id);
// True if `path` is known to name a file of fewer than `bytes`.
bool is_shorter_than(const std::string& path, uint64_t bytes);

class AppendedFiles : public rocksdb::FileSystemWrapper {
 public:
  explicit AppendedFiles(const std::shared_ptr<rocksdb::FileSystem>& base)
      : FileSystemWrapper(base) {}

  // Any thread. Returns the path of a file that was deleted, replaced or truncated; empty if there
  // is none. It may also be a file that RocksDB deletes during the call, but the next call does not
  // return it.
  std::string find_lost() const;

  const char* Name() const override { return "raftkv.AppendedFiles"; }
  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* result,
                                    rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus DeleteFile(const std::string& name, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;

 private:
  struct Expected;
  class File;

  mutable std::mutex mutex_;
  std::map<std::string, std::shared_ptr<const Expected>> files_;  // by path
};

}  // namespace raftkv::storage
