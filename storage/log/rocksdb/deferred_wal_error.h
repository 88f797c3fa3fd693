// Works around a bug in RocksDB 7.8. If an atomic flush cannot create the next write-ahead log
// file, RocksDB leaks a column family, and fails an assertion when the database is closed.
//
// So the creation appears to succeed, and the first write to the file reports the error. No other
// file can be created until the database is reopened, because a flush would record the missing file
// and delete the previous one. Thread-safe.
#pragma once

#include <rocksdb/file_system.h>

#include <memory>
#include <mutex>
#include <string>

namespace raftkv::storage {

class DeferredWalError : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "raftkv.DeferredWalError"; }
  // RocksDB calls this whenever it opens the database for writing.
  rocksdb::IOStatus LockFile(const std::string& name, const rocksdb::IOOptions& options,
                             rocksdb::FileLock** file_lock,
                             rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* result,
                                    rocksdb::IODebugContext* debug) override;

 private:
  std::mutex mutex_;
  bool is_opening_ = true;  // until the first write-ahead log file, whose error is not deferred
  rocksdb::IOStatus error_;
};

}  // namespace raftkv::storage
