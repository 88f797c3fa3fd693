#include "storage/log/rocksdb/deferred_wal_error.h"

#include <utility>

namespace raftkv::storage {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

// Stands in for a file that could not be created.
class MissingFile : public rocksdb::FSWritableFile {
 public:
  explicit MissingFile(IOStatus error) : error_(std::move(error)) {}

  IOStatus Append(const rocksdb::Slice&, const IOOptions&, IODebugContext*) override {
    return error_;
  }
  IOStatus Append(const rocksdb::Slice&, const IOOptions&, const rocksdb::DataVerificationInfo&,
                  IODebugContext*) override {
    return error_;
  }
  IOStatus Flush(const IOOptions&, IODebugContext*) override { return error_; }
  IOStatus Sync(const IOOptions&, IODebugContext*) override { return error_; }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  uint64_t GetFileSize(const IOOptions&, IODebugContext*) override { return 0; }

 private:
  const IOStatus error_;
};

}  // namespace

IOStatus DeferredWalError::LockFile(const std::string& name, const IOOptions& options,
                                    rocksdb::FileLock** file_lock, IODebugContext* debug) {
  IOStatus status = FileSystemWrapper::LockFile(name, options, file_lock, debug);
  if (status.ok()) {
    const std::lock_guard lock(mutex_);
    is_opening_ = true;
    error_ = IOStatus::OK();
  }
  return status;
}

IOStatus DeferredWalError::NewWritableFile(const std::string& name,
                                           const rocksdb::FileOptions& options,
                                           std::unique_ptr<rocksdb::FSWritableFile>* result,
                                           IODebugContext* debug) {
  std::unique_lock lock(mutex_);
  IOStatus status = error_;
  lock.unlock();
  if (status.ok()) status = FileSystemWrapper::NewWritableFile(name, options, result, debug);
  if (!name.ends_with(".log")) return status;
  lock.lock();
  if (std::exchange(is_opening_, false) || status.ok()) return status;
  error_ = status;
  *result = std::make_unique<MissingFile>(status);
  return IOStatus::OK();
}

}  // namespace raftkv::storage
