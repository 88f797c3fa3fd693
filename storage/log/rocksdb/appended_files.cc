#include "storage/log/rocksdb/appended_files.h"

#include <sys/stat.h>

#include <atomic>
#include <cerrno>

namespace raftkv::storage {

std::optional<FileId> file_id(const std::string& path) {
  struct stat metadata = {};
  if (::stat(path.c_str(), &metadata) == 0) return FileId(metadata.st_dev, metadata.st_ino);
  return errno == ENOENT || errno == ENOTDIR ? std::nullopt : std::optional(FileId());
}

bool is_deleted_or_replaced(const std::string& path, FileId id) {
  const auto now = file_id(path);
  return !now || (now != id && now != FileId() && id != FileId());
}

bool is_shorter_than(const std::string& path, uint64_t bytes) {
  struct stat metadata = {};
  return ::stat(path.c_str(), &metadata) == 0 && std::cmp_less(metadata.st_size, bytes);
}

struct AppendedFiles::Expected {
  FileId id;
  std::atomic<uint64_t> bytes = 0;  // preallocated or appended, whichever is more
  std::atomic<bool> was_truncated = false;
};

class AppendedFiles::File : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  File(std::unique_ptr<rocksdb::FSWritableFile> file, std::string path,
       std::shared_ptr<Expected> expected)
      : FSWritableFileOwnerWrapper(std::move(file)),
        path_(std::move(path)),
        expected_(std::move(expected)) {}

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           rocksdb::IODebugContext* debug) override {
    // A write at the end would hide a truncation: it restores the size, and leaves a hole.
    const bool reaches_end = appended_ + data.size() >= expected_->bytes;
    if (reaches_end && is_shorter_than(path_, expected_->bytes)) expected_->was_truncated = true;
    rocksdb::IOStatus status = FSWritableFileOwnerWrapper::Append(data, options, debug);
    if (!status.ok()) return status;
    appended_ += data.size();
    if (reaches_end) expected_->bytes = appended_;
    return status;
  }
  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           const rocksdb::DataVerificationInfo& /*verification*/,
                           rocksdb::IODebugContext* debug) override {
    return Append(data, options, debug);
  }

 private:
  const std::string path_;
  const std::shared_ptr<Expected> expected_;
  uint64_t appended_ = 0;
};

std::string AppendedFiles::find_lost() const {
  std::unique_lock lock(mutex_);
  const auto files = files_;
  lock.unlock();  // a write must not wait for stat()
  for (const auto& [path, expected] : files) {
    if (is_deleted_or_replaced(path, expected->id)) return path;
    if (is_shorter_than(path, expected->bytes) || expected->was_truncated) return path;
  }
  return "";
}

rocksdb::IOStatus AppendedFiles::NewWritableFile(const std::string& name,
                                                 const rocksdb::FileOptions& options,
                                                 std::unique_ptr<rocksdb::FSWritableFile>* result,
                                                 rocksdb::IODebugContext* debug) {
  rocksdb::IOStatus status = FileSystemWrapper::NewWritableFile(name, options, result, debug);
  const std::string file = name.substr(name.rfind('/') + 1);
  if (status.ok() && (file.ends_with(".log") || file.starts_with("MANIFEST-"))) {
    const auto expected = std::make_shared<Expected>();
    expected->id = file_id(name).value_or(FileId());
    if (uint64_t bytes = 0; GetFileSize(name, options.io_options, &bytes, debug).ok()) {
      expected->bytes = bytes;
    }
    *result = std::make_unique<File>(std::move(*result), name, expected);
    const std::lock_guard lock(mutex_);
    files_[name] = expected;
  }
  return status;
}

rocksdb::IOStatus AppendedFiles::DeleteFile(const std::string& name,
                                            const rocksdb::IOOptions& options,
                                            rocksdb::IODebugContext* debug) {
  {
    const std::lock_guard lock(mutex_);
    files_.erase(name);
  }
  return FileSystemWrapper::DeleteFile(name, options, debug);
}

}  // namespace raftkv::storage
