#include "client/backup/retention.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "client/admin/cluster_probe.h"
#include "client/backup/backup_records.h"
#include "client/backup/system_ports.h"
#include "client/transfer/imported_key.h"
#include "storage/archive/archive_keeper.h"

namespace raftkv::client {
namespace {

// A backup at another location counts only if the shard watches it. Any other may be a temporary
// copy.
bool has_backup_of_its_slots(const NodeStatus& leader, const std::string& location) {
  const uint64_t gained_ms = leader.shard.gained_time_ms;
  return gained_ms == 0 || std::ranges::any_of(leader.backups, [&](const auto& entry) {
           const auto& [where, backup] = entry;
           // The age is rounded down. The clock of this machine may differ from the shard's.
           return (where == location || backup.max_age.count() != 0) && backup.age_s &&
                  leader.time_ms >= gained_ms + (*backup.age_s + 1) * 1000;
         });
}

int64_t snapshot_unix_ms(const storage::SnapshotHeader& header) {
  return static_cast<int64_t>(header.meta.time_us / 1000) - header.unix_epoch;
}

}  // namespace

Result<> check_may_remove_old_files(const BackupPlan& plan, const std::string& shard_id) {
  const auto shards = ClusterProbe(plan.nodes, 0)
                          .discover(plan.retry_timeout, TopologySource::kLeader)
                          .value_or(std::vector<ProbedShard>());
  if (shards.empty() || shards.front().number == 0)
    return std::unexpected("old files will not be deleted (--keep) until the leader is reachable");
  const std::string location = plan.location.canonical_text();
  SlotSet served;
  for (const ProbedShard& shard : shards) {
    served = served | shard.slots;
    const NodeStatus* leader = shard.status.leader();
    const bool is_own = shards.size() == 1 || (leader != nullptr && leader->shard_id == shard_id);
    if (is_own || shard.slots.empty() ||
        (shard.serves() && has_backup_of_its_slots(*leader, location)))
      continue;
    return std::unexpected(
        fmt::format("old files are not being deleted (--keep), because shard {} {}. This archive "
                    "may hold the only copy of keys that moved to that shard. Run 'raftkv-cli "
                    "doctor', then back up that shard",
                    shard.number,
                    shard.serves() ? "has not been backed up since it received slots"
                                   : "is unreachable or not serving"));
  }
  if (shards.size() == 1 || served == SlotSet::all()) return {};
  return std::unexpected(
      "old files will not be deleted (--keep) while slots are moving between shards, because this "
      "archive may hold the only copy of their keys. Run 'raftkv-cli shards' to check progress");
}

Result<RemovalPreview> preview_removal(const BackupPlan& plan) {
  const auto leader = RAFTKV_TRY(find_leader(*system_ports(plan.nodes), plan.retry_timeout));
  if (!plan.keep || archive_name(leader).empty()) return RemovalPreview();
  const Result<> may = check_may_remove_old_files(plan, leader.shard_id);
  const storage::Location location = plan.location / archive_name(leader);
  const auto files = RAFTKV_TRY(storage::ArchiveFiles::open(location));
  const auto listing = RAFTKV_TRY(location.list());
  const storage::Archive archive = storage::archive_of(files, leader.shard_id, listing);
  const int64_t limit_ms = unix_now_ms() - std::chrono::milliseconds(*plan.keep).count();
  for (const storage::ArchivedSnapshot& snapshot : std::views::reverse(archive.snapshots)) {
    const auto header = RAFTKV_TRY(files->read_header(snapshot.path));
    if (snapshot_unix_ms(header) > limit_ms) continue;
    const size_t count = storage::files_before(archive, listing, snapshot.id.index).size();
    if (count == 0) break;
    const auto oldest = RAFTKV_TRY(files->read_header(archive.snapshots.front().path));
    return RemovalPreview{.files = count,
                          .begins_ms = snapshot_unix_ms(oldest),
                          .would_begin_ms = snapshot_unix_ms(header),
                          .obstacle = may ? "" : may.error().text};
  }
  return RemovalPreview();
}

}  // namespace raftkv::client
