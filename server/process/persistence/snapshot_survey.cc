#include "server/process/persistence/snapshot_survey.h"

#include <glog/logging.h>

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "server/peer/snapshot/snapshot_files.h"
#include "storage/disk/file_error.h"
#include "storage/disk/sync_directory.h"
#include "storage/snapshot/snapshot_directory.h"
#include "storage/snapshot/snapshot_loader.h"

namespace raftkv::server {
namespace {

// `partial_bytes` count as free, because a transfer resumes or deletes the partial files.
uint64_t receivable_bytes(const std::string& directory, uint64_t partial_bytes) {
  constexpr uint64_t kLogSpareBytes = uint64_t{8} << 20;  // for the log to record the snapshot
  std::error_code error;
  const uint64_t bytes = std::filesystem::space(directory, error).available + partial_bytes;
  return error ? UINT64_MAX : bytes - std::min(bytes, kLogSpareBytes);
}

}  // namespace

Result<> verify_or_set_aside(const std::string& path) {
  const auto file = RAFTKV_TRY(storage::open_snapshot_file(path));
  if (storage::is_undamaged(*file)) return {};
  std::error_code error;
  std::filesystem::rename(path, path + kDamagedSuffix, error);
  if (error) return storage::file_operation_error("rename the damaged file", path, error.value());
  LOG(ERROR) << path << " is damaged, and was renamed to *" << kDamagedSuffix;
  if (auto synced = storage::sync_directory(std::filesystem::path(path).parent_path()); !synced) {
    LOG(ERROR) << synced.error();
  }
  return make_error(ErrorCode::kCorruption, path + " is damaged");
}

Result<SnapshotSurvey> survey_snapshots(const std::string& directory, const SnapshotSizes& before) {
  SnapshotSurvey survey;
  uint64_t partial_bytes = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error)) {
    const std::string name = it->path().filename();
    std::error_code deleted;
    const uint64_t bytes = it->file_size(deleted);
    if (deleted) continue;
    if (name.starts_with(kPartialPrefix)) partial_bytes += bytes;
    if (name.ends_with(kDamagedSuffix)) survey.damaged = std::max(survey.damaged, name);
    storage::SnapshotId id;
    if (!storage::parse_snapshot_name(name, id)) continue;
    // A smaller file may also be another snapshot of the same state, so the checksum decides.
    const bool has_shrunk = before.contains(id) && bytes < before.at(id);
    if (!has_shrunk || verify_or_set_aside(it->path())) survey.sizes[id] = bytes;
  }
  if (error && error != std::errc::no_such_file_or_directory &&
      error != std::errc::not_a_directory) {
    return storage::file_operation_error("list", directory, error.value());
  }
  survey.receivable_bytes = receivable_bytes(directory, partial_bytes);
  return survey;
}

}  // namespace raftkv::server
