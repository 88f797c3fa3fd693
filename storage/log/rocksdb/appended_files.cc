#include "storage/log/rocksdb/appended_files.h"

#include <sys/stat.h>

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

std::string AppendedFiles::find_lost() const {
  std::unique_lock lock(mutex_);
  const auto files = files_;
  lock.unlock();  // a write must not wait for stat()
  for (const auto& [path, id] : files) {
    if (is_deleted_or_replaced(path, id)) return path;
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
    const FileId id = file_id(name).value_or(FileId());
    const std::lock_guard lock(mutex_);
    files_[name] = id;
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
