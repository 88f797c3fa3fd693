#include "server/recovery/salvage_directory.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <limits>
#include <system_error>
#include <utility>
#include <vector>

#include "storage/log/rocksdb/directory_log.h"
#include "storage/log/rocksdb/rocks_replace.h"
#include "storage/log/rocksdb/salvage.h"
#include "storage/snapshot/snapshot_directory.h"
#include "storage/snapshot/snapshot_loader.h"

namespace raftkv::server {
namespace {

namespace fs = std::filesystem;

// The newest snapshot up to the index `last` whose file is intact; index 0 if there is none.
Result<raft::SnapshotMeta> newest_intact_snapshot(
    const std::string& data_dir, raft::Index last = std::numeric_limits<raft::Index>::max()) {
  const auto directory = RAFTKV_TRY(storage::SnapshotDirectory::open(data_dir + "/snapshots"));
  const auto files = RAFTKV_TRY(directory->list());
  for (const storage::SnapshotInfo& info : files) {
    if (info.id.index > last) continue;
    const auto file = directory->open(info.id);
    const auto header =
        file ? storage::verify_snapshot(**file, info.id, "") : std::unexpected(file.error());
    if (header) return header->meta;
    if (header.error().code != ErrorCode::kCorruption) {
      return std::unexpected(header.error().text +
                             "; fix the problem, or move this file elsewhere");
    }
  }
  return raft::SnapshotMeta{};
}

// Whether a node with this log would start from the snapshot `base` (index 0: from none).
bool starts_from(const raft::SnapshotMeta& base, const storage::LogStore& log,
                 const raft::RecoveredState& recovered) {
  if (base.index == recovered.snapshot.index) return true;
  return recovered.first_index <= base.index + 1 &&
         std::ranges::count(log.snapshots(), base.index, &raft::SnapshotMeta::index) != 0;
}

// Lists the logs to salvage entries from during an unfinished repair: the one at `path`, and the
// discarded older log. If both have an entry, the newer log wins, because a leader has sent it.
std::vector<storage::LogPart> log_parts_to_salvage(const std::string& path,
                                                   const raft::RecoveredState& repairing) {
  const std::string given_up = storage::kept_path(path);
  if (!fs::exists(given_up)) return {};
  return {{.path = given_up, .last = repairing.first_index - 1},
          {.path = path},
          {.path = given_up, .first = repairing.last_index + 1}};
}

std::string describe(const storage::SalvageResult& salvaged) {
  std::string text = storage::describe(salvaged.lost);
  if (salvaged.uncertain_last_index != 0) {
    if (!text.empty()) text += ", and ";
    text += fmt::format("any entries after entry {}", salvaged.uncertain_last_index);
  }
  return text;
}

}  // namespace

Result<LogToKeep> open_or_salvage(const std::string& data_dir) {
  const std::string path = data_dir + "/log";
  std::string why;
  std::vector<storage::LogPart> parts = {{.path = path}};
  {
    auto log = storage::open_log(data_dir);
    auto recovered = log ? (*log)->recover() : std::unexpected(log.error());
    if (!recovered) {
      why = recovered.error().text;
    } else if (recovered->repair_until != 0) {
      parts = log_parts_to_salvage(path, *recovered);
      why = fmt::format(
          "the log in {} was still being recovered from the other nodes (entries up to {} are "
          "required)",
          path, recovered->repair_until);
    } else {
      const auto base = RAFTKV_TRY(newest_intact_snapshot(data_dir, recovered->snapshot.index));
      if (starts_from(base, **log, *recovered)) {
        return LogToKeep{.log = *std::move(log), .recovered = *std::move(recovered)};
      }
      why = fmt::format("the snapshot at index {} in {}/snapshots is damaged or missing",
                        recovered->snapshot.index, data_dir);
    }
  }
  if (parts.empty()) return std::unexpected(why + "; use another node's data directory");
  const auto base = RAFTKV_TRY(newest_intact_snapshot(data_dir));
  const std::string salvaged = storage::salvaged_path(path);
  std::error_code ignored;
  fs::remove_all(salvaged, ignored);  // of an attempt that has crashed
  const auto lost = storage::salvage_log(parts, base, salvaged);
  if (!lost) {
    fs::remove_all(salvaged, ignored);
    return std::unexpected(
        fmt::format("{}. Could not salvage the log: {}", why, lost.error().text));
  }
  auto log = RAFTKV_TRY(storage::RocksLogStore::open(salvaged, {.spare_wal_files = 0}));
  auto recovered = RAFTKV_TRY(log->recover());
  return LogToKeep{.log = std::move(log),
                   .recovered = std::move(recovered),
                   .damage = why,
                   .lost = describe(*lost)};
}

Result<> finish_salvage(LogToKeep kept, const std::string& data_dir, bool keep,
                        const std::string& old_name) {
  kept.log.reset();
  if (kept.damage.empty()) return {};
  const std::string path = data_dir + "/log";
  if (!keep) {
    std::error_code ignored;  // the next start removes it
    fs::remove_all(storage::salvaged_path(path), ignored);
    return {};
  }
  return storage::adopt_salvaged(path, data_dir + "/" + old_name);
}

}  // namespace raftkv::server
