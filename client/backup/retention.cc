#include "client/backup/retention.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "client/admin/deployment.h"
#include "client/backup/backup_records.h"
#include "client/backup/system_ports.h"
#include "client/transfer/imported_key.h"
#include "storage/archive/archive_keeper.h"

namespace raftkv::client {
namespace {

// A backup at another location counts only if the cluster watches it. Any other may be a temporary
// copy.
bool has_backup_of_its_slots(const NodeStatus& leader, const std::string& location) {
  const uint64_t gained_ms = leader.shard.gained_time_ms;
  return gained_ms == 0 || std::ranges::any_of(leader.backups, [&](const auto& entry) {
           const auto& [where, backup] = entry;
           // The age is rounded down. The clock of this machine may differ from the cluster's.
           return (where == location || backup.max_age.count() != 0) && backup.age_s &&
                  leader.time_ms >= gained_ms + (*backup.age_s + 1) * 1000;
         });
}

int64_t snapshot_unix_ms(const storage::SnapshotHeader& header) {
  return static_cast<int64_t>(header.meta.time_us / 1000) - header.unix_epoch;
}

}  // namespace

Result<> check_may_remove_old_files(const BackupPlan& plan, const std::string& cluster_id) {
  const std::vector<ProbedShard> shards = DeploymentProbe(plan.nodes, 0).ask(kNodeTimeout);
  if (shards.front().number == 0)
    return std::unexpected("--keep removes nothing until a node answers");
  const std::string location = plan.location.canonical_text();
  SlotSet served;
  for (const ProbedShard& shard : shards) {
    served = served | shard.slots;
    const NodeStatus* leader = shard.status.leader();
    const bool is_own =
        shards.size() == 1 || (leader != nullptr && leader->cluster_id == cluster_id);
    if (is_own || shard.slots.empty() ||
        (shard.serves() && has_backup_of_its_slots(*leader, location)))
      continue;
    return std::unexpected(fmt::format(
        "--keep removes nothing, because shard {} {}, and this archive may have the only copy of "
        "keys that have moved there. See raftkv-cli doctor, and back that shard up",
        shard.number,
        shard.serves() ? "has no backup since it got slots"
                       : "can't be reached or does not serve"));
  }
  if (shards.size() == 1 || served == SlotSet::all()) return {};
  return std::unexpected(
      "--keep removes nothing while slots are between two shards, because this archive may have "
      "the only copy of their keys. See raftkv-cli shards");
}

Result<RemovalPreview> preview_removal(const BackupPlan& plan) {
  const auto leader = RAFTKV_TRY(find_leader(*system_ports(plan.nodes), plan.retry_timeout));
  if (!plan.keep || archive_name(leader).empty()) return RemovalPreview();
  const Result<> may = check_may_remove_old_files(plan, leader.cluster_id);
  const storage::Location location = plan.location / archive_name(leader);
  const auto files = RAFTKV_TRY(storage::ArchiveFiles::open(location));
  const auto listing = RAFTKV_TRY(location.list());
  const storage::Archive archive = storage::archive_of(files, leader.cluster_id, listing);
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
