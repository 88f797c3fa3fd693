#include "server/process/startup/disk_budget.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <thread>
#include <utility>
#include <vector>

#include "server/command/info/info.h"
#include "server/replica/memory/memory_plan.h"
#include "server/settings/machine_memory.h"
#include "storage/log/identity.h"
#include "storage/log/rocksdb/directory_log.h"

namespace raftkv::server {
namespace {

// The disk on which `path` is, or would be created.
struct Volume {
  explicit Volume(const std::string& path) : directory("." / std::filesystem::path(path)) {
    struct stat file{};
    while (::stat(directory.c_str(), &file) != 0 && directory.has_relative_path())
      directory = directory.parent_path();
    device = file.st_dev;
  }

  // UINT64_MAX if unknown.
  uint64_t free_bytes() const {
    std::error_code unused;
    return std::filesystem::space(directory, unused).available;
  }

  std::filesystem::path directory;
  dev_t device = 0;
};

struct FileSizes {
  uint64_t largest = 0;
  uint64_t total = 0;
};

FileSizes sizes_of_files_in(const std::string& directory) {
  FileSizes sizes;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error)) {
    struct stat file{};
    ::stat(it->path().c_str(), &file);
    const auto bytes = static_cast<uint64_t>(file.st_size);
    sizes.largest = std::max(sizes.largest, bytes);
    if (file.st_nlink == 1) sizes.total += bytes;  // deleting one of several names frees nothing
  }
  return sizes;
}

// Unlike Redis, RaftKV skips compression that would save less than a fifth.
uint64_t size_after_import(uint64_t file_bytes) {
  return file_bytes + file_bytes / 4;
}

}  // namespace

storage::RocksLogOptions log_options_for_machine() {
  storage::RocksLogOptions log;
  log.memtable_bytes /= plan_memory(usable_memory()).buffer_divisor;
  return log;
}

// A node that has a log may start with any amount of free space, because it can still serve reads.
Result<> check_room_for_new_log(const std::string& data_dir, uint64_t data_bytes) {
  RAFTKV_TRY(storage::check_log_is_not_lost(data_dir));
  std::error_code error;
  if (std::filesystem::exists(data_dir + "/log/CURRENT", error)) return {};
  return check_free_space(data_dir, data_bytes);
}

Result<> check_free_space(const std::string& data_dir, uint64_t data_bytes) {
  const uint64_t free = Volume(data_dir).free_bytes();
  const uint64_t needed =
      storage::log_space(log_options_for_machine()).for_creation + size_after_import(data_bytes);
  if (free >= needed) return {};
  return make_error(
      ErrorCode::kDiskFull,
      fmt::format("the disk containing {} has {} of free space, but a new node needs at least {} "
                  "to accept writes; free up disk space, or use a larger disk",
                  data_dir, human_bytes(free), human_bytes(needed)));
}

// A disk holds a copy of the data for each of its files, and one more while a file is replaced.
Result<> check_room_for_saves(const RedisFiles& files, bool append_only,
                              std::optional<uint64_t> import_bytes) {
  const RedisPaths& paths = files.paths();
  const FileSizes snapshots = sizes_of_files_in(paths.data_dir + "/snapshots");
  const uint64_t copy_bytes = import_bytes ? size_after_import(*import_bytes) : snapshots.largest;
  const storage::LogSpace log = storage::log_space(log_options_for_machine());
  std::error_code no_dump;
  const uint64_t dump_bytes = std::filesystem::file_size(paths.dump, no_dump);
  // The directory of each file, and how much of the space in use the node may reuse for it.
  std::vector<std::pair<Volume, uint64_t>> copies{
      {Volume(paths.data_dir), snapshots.total},
      {Volume(paths.dump), no_dump || files.record().dump.written.empty() ? 0 : dump_bytes}};
  if (append_only)
    copies.emplace_back(Volume(files.aof_path()), sizes_of_files_in(paths.aof_directory).total);
  for (const auto& [volume, unused] : copies) {
    uint64_t count = 1;
    uint64_t reusable = 0;
    for (const auto& [other, bytes] : copies) {
      if (other.device != volume.device) continue;
      ++count;
      if (!import_bytes) reusable += bytes;
    }
    const bool has_log = volume.device == copies.front().first.device;
    const uint64_t log_bytes = has_log ? log.for_writes + (import_bytes ? log.files : 0) : 0;
    const uint64_t total = log_bytes + count * copy_bytes;
    const uint64_t needed = total - std::min(total, reusable);
    const uint64_t free = volume.free_bytes();
    if (free >= needed) continue;
    const std::string shares = fmt::format(
        " ({} for the log, and the rest for {} copies of the data)", human_bytes(log_bytes), count);
    return make_error(
        ErrorCode::kDiskFull,
        fmt::format("the disk containing {} has {} of free space, but {} is needed to keep Redis's "
                    "files current{}; free up disk space, or use a larger disk",
                    volume.directory.lexically_normal().string(), human_bytes(free),
                    human_bytes(needed), needed > log_bytes ? shares : ""));
  }
  return {};
}

Result<> check_room(const std::string& path, uint64_t bytes, const std::string& data_dir,
                    LogReserve reserve) {
  const Volume volume(path);
  const storage::LogSpace log = storage::log_space(log_options_for_machine());
  uint64_t reserved = reserve == LogReserve::kForWrites ? log.for_writes : log.for_restart;
  if (volume.device != Volume(data_dir).device) reserved = 0;
  const uint64_t free = volume.free_bytes();
  if (free >= reserved + bytes) return {};
  return make_error(
      ErrorCode::kDiskFull,
      fmt::format(
          "{} needs about {} of disk space, but only {} is free, and {} is reserved for the log",
          path, human_bytes(bytes), human_bytes(free), human_bytes(reserved)));
}

Result<> await_room(const std::string& path, uint64_t bytes, const std::string& data_dir,
                    LogReserve reserve) {
  // Longer than it takes NodePersistence to notice a shortage, and give up the older snapshot.
  constexpr std::chrono::milliseconds kPause{1200};
  const Volume volume(path);
  while (!check_room(path, bytes, data_dir, reserve)) {
    const uint64_t before = volume.free_bytes();
    std::this_thread::sleep_for(kPause);
    if (volume.free_bytes() <= before) return check_room(path, bytes, data_dir, reserve);
  }
  return {};
}

}  // namespace raftkv::server
