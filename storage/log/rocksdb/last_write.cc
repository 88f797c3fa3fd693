#include "storage/log/rocksdb/last_write.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <fstream>

namespace raftkv::storage {
namespace {

constexpr char kLastWriteFile[] = "/LAST_WRITE";

size_t position_record_bytes() {
  return encode_position({}).size();
}

}  // namespace

std::optional<Position> read_last_write(const std::string& directory) {
  std::string record(position_record_bytes(), '\0');
  std::ifstream(directory + kLastWriteFile, std::ios::binary)
      .read(record.data(), std::ssize(record));
  const auto position = decode_position(record);
  return position ? std::optional(*position) : std::nullopt;
}

Result<> check_reaches(const std::optional<Position>& found,
                       const std::optional<Position>& synced) {
  const Position last = found.value_or(Position());
  if (!synced || last.write_number >= synced->write_number) return {};
  return make_error(
      ErrorCode::kCorruption,
      fmt::format("the write-ahead log (*.log) is truncated, damaged or incomplete: it ends at "
                  "write number {} (entry {}), but write number {} (entry {}) had been synced (a "
                  "copy of a running node's files usually has this defect)",
                  last.write_number, last.extent.last_index, synced->write_number,
                  synced->extent.last_index));
}

LastWriteFile::LastWriteFile(const std::string& directory) : path_(directory + kLastWriteFile) {}

void LastWriteFile::open(const Position& position) {
  const std::lock_guard lock(mutex_);
  record_ = encode_position(position);
  reopen();
}

void LastWriteFile::record(const Position& position) {
  const std::lock_guard lock(mutex_);
  record_ = encode_position(position);
  write();
}

void LastWriteFile::repair() {
  // A commit must not wait for stat(), so the lock is taken afterwards.
  const std::optional<FileId> id = file_id(path_);
  const bool truncated = is_shorter_than(path_, position_record_bytes());
  const std::lock_guard lock(mutex_);
  if (!file_.valid() || id != id_ || truncated) reopen();
}

void LastWriteFile::reopen() {
  file_ = Descriptor(::open(path_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0644));
  id_ = file_id(path_).value_or(FileId());
  write();
}

void LastWriteFile::write() {
  if (!file_.valid()) return;
  if (::pwrite(file_.get(), record_.data(), record_.size(), 0) != std::ssize(record_))
    file_.close();
}

}  // namespace raftkv::storage
