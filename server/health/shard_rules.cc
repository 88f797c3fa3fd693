// Findings about this shard's place in its cluster, and about the other shards.
#include <fmt/format.h>

#include <algorithm>

#include "base/plural.h"
#include "server/health/rules.h"

namespace raftkv::server {

namespace {

// A shard fetches changed users, libraries and settings within a second.
constexpr uint64_t kSharedStateLagUs = 5'000'000;
// A mover sends nothing while its source takes a snapshot.
constexpr uint64_t kMoverSilenceMs = 60'000;

// A follower that is catching up passes through the shard's earlier phases.
bool is_catching_up(const ClusterStatus& cluster) {
  const auto self = std::ranges::find(cluster.members, cluster.self, &MemberStatus::id);
  return self != cluster.members.end() &&
         (self->behind.value_or(0) != 0 || (self->report && self->report->loading));
}

const char* detached_advice(const ShardStatus& shard) {
  if (!shard.record.replaced) {
    return "If all shards were restored, run 'raftkv-cli shards create'. Add --supersede only to "
           "stop the cluster that was backed up, and never in a drill. If only this shard was "
           "lost, run 'raftkv-cli shards replace'. See docs/operating/recovery.md.";
  }
  switch (shard.suspension.cause) {
    case Suspension::Cause::kSuperseded:
      return "If that was intended, stop these nodes and keep their data. If it was a mistake, "
             "first stop all nodes of the cluster named here, permanently. Then run 'raftkv-cli "
             "shards create --force' with one address for each shard of this cluster, which still "
             "has all its keys (docs/operating/shard-recovery.md).";
    case Suspension::Cause::kReplaced:
      return "If that was intended, stop these nodes and keep their data. If it was a mistake, "
             "first export and stop the replacement. Then run 'raftkv-cli shards replace' with the "
             "address of this node (docs/operating/shard-recovery.md).";
    case Suspension::Cause::kRemoved:
      return "Stop these nodes. To reuse a removed shard, run 'raftkv-cli shards add'.";
    case Suspension::Cause::kReverted:
      return "Stop these nodes, and start them from their current disks. If those are lost, "
             "restore the backup or run force-new-cluster on one node, and then run 'raftkv-cli "
             "shards replace' (docs/operating/shard-recovery.md).";
    default:
      return "Keep the data of these nodes. The node that was their leader has logged the cause: "
             "search for 'has suspended itself'. To make them serve again, first stop the cluster "
             "or shard that has taken their place. Then run 'raftkv-cli shards create --force' if "
             "the whole cluster was superseded, or else force-new-cluster and 'raftkv-cli shards "
             "replace' (docs/operating/shard-recovery.md).";
  }
}

std::optional<Finding> diagnose_phase(const ShardStatus& shard) {
  const std::string what = shard_phase_text(shard);
  switch (shard.phase) {
    case ShardPhase::kWaiting:
      if (shard.number == 1 && shard.disputed) {
        return Finding{Severity::kError, Rule::kShardWaiting, 0, what,
                       "If this is meant to be an independent cluster, stop the shards named here; "
                       "it then serves again within seconds. Otherwise, check that data_dir is "
                       "correct and that its disk is mounted. If shard 1's data is lost, follow "
                       "*When a shard is lost* in docs/operating/recovery.md."};
      }
      if (shard.number == 1) {
        return Finding{
            Severity::kWarning, Rule::kShardWaiting, 0, what,
            "If this shard had data, check that its disks are mounted. If all shards are new, run "
            "'raftkv-cli shards create'. If it replaces a lost shard, run 'raftkv-cli shards "
            "replace'. For an unsharded cluster, remove the setting wait_to_join."};
      }
      return Finding{Severity::kWarning, Rule::kShardWaiting, 0, what,
                     "Run 'raftkv-cli shards add' with this shard's address. If all shards are "
                     "new, use 'raftkv-cli shards create' instead. If this shard replaces a lost "
                     "shard, use 'raftkv-cli shards replace' (docs/operating/shards.md)."};
    case ShardPhase::kDetached:
      return Finding{Severity::kError, Rule::kShardDetached, 0, what, detached_advice(shard)};
    case ShardPhase::kJoining:
      if (shard.disputed) {
        return Finding{Severity::kError, Rule::kShardJoining, 0, what,
                       "Stop these nodes, and keep their data. If no other nodes have taken their "
                       "place, run force-new-cluster on one of them, then 'raftkv-cli shards "
                       "replace' (docs/operating/recovery.md)."};
      }
      return Finding{
          Severity::kError, Rule::kShardJoining, 0, what,
          "Joining normally takes about a second. If it takes longer, check that the shards can "
          "reach each other's peer ports and have the same cluster_secret_file."};
    case ShardPhase::kLeft:
      return Finding{
          Severity::kNote, Rule::kShardLeft, 0, what,
          "Once 'raftkv-cli shards remove' has finished, stop the shard's nodes and "
          "keep their data until 'raftkv-cli backup verify' has passed for a newer backup."};
    default:
      return std::nullopt;
  }
}

Finding silent_shard_finding(const ShardStatus& shard, const ShardLink& link) {
  const size_t slots = shard.record.topology.slots.slots_of(link.shard).size();
  std::string what = fmt::format("Shard {} has not responded to shard {} for {}.", link.shard,
                                 shard.number, duration_text(link.silent_us));
  if (slots != 0) what += fmt::format(" Its {} may be unavailable.", plural(slots, "slot"));
  if (link.shard == 1) {
    what += " Users, functions and cluster-wide settings cannot be changed.";
  } else if (link.outdated_us >= kSharedStateLagUs) {
    what += " It may be missing the latest changes to users, functions and settings.";
  }
  return {slots != 0 ? Severity::kError : Severity::kWarning, Rule::kShardSilent, 0, what,
          fmt::format("Check that shard {} has a leader and has joined the cluster, and that the "
                      "shards can reach each other's peer ports. If the members or addresses of "
                      "both shards have changed, run 'raftkv-cli shards create' with one address "
                      "per shard.",
                      link.shard)};
}

Finding outdated_shard_finding(const ShardLink& link) {
  return {
      Severity::kWarning, Rule::kShardOutdated, 0,
      fmt::format("Shard {} has not applied a change to users, functions or cluster-wide settings "
                  "that was made {} ago. A deleted user may still be able to log in there.",
                  link.shard, duration_text(link.outdated_us)),
      fmt::format("Check that shard {} can commit writes and runs the same release as the "
                  "other shards. It will then catch up automatically.",
                  link.shard)};
}

// Only the leader hears the other shards. Followers have its summary.
void diagnose_slot_conflict(const ClusterStatus& cluster, std::vector<Finding>& all) {
  std::string what = cluster.shard.slot_conflict;
  const ShardLink* own = link_to(cluster.shard.number, cluster.shard_links);
  if (cluster.leader != cluster.self && own != nullptr && own->summary &&
      own->summary->has_slot_conflict)
    what = "The leader sees slots that have no owner or two owners.";
  if (what.empty()) return;
  all.push_back({Severity::kError, Rule::kSlotConflict, 0, std::move(what),
                 "If slots are served twice, stop the nodes that clients should not use, and keep "
                 "their data. If slots are not served, check that all shards can reach each "
                 "other's peer ports. See docs/operating/shard-recovery.md."});
}

Finding slot_import_finding(const ShardStatus& shard) {
  const std::string what =
      fmt::format("Shard {} is importing {}", shard.number, slots_text(shard.record.importing));
  if (shard.import_idle_ms < kMoverSilenceMs)
    return {Severity::kNote, Rule::kSlotImport, 0, what + ".", ""};
  return {Severity::kWarning, Rule::kStalledImport, 0,
          fmt::format(
              "{}, but has received no data for {}. The source shard is still serving these slots.",
              what, duration_text(shard.import_idle_ms * 1000)),
          "If the command that was moving the slots has exited, run it again, or run 'raftkv-cli "
          "shards abort'. A stalled import is aborted automatically after five minutes."};
}

// The age of a backup bounds the loss only for the slots that the shard had at that time.
void diagnose_backup_after_move(const ClusterStatus& cluster, std::vector<Finding>& all) {
  constexpr uint64_t kGraceS = 60;
  const ShardRecord& record = cluster.shard.record;
  const auto gained_s =
      static_cast<uint64_t>(record.topology.slots.newest(record.owned()).handoff_ms / 1000);
  if (gained_s == 0 || cluster.now_s < gained_s + kGraceS) return;
  for (const BackupStatus& backup : cluster.backups.all) {
    // Both times are rounded to seconds.
    if (backup.max_age_s == 0 || backup.is_late() || *backup.age_s <= cluster.now_s - gained_s + 1)
      continue;
    all.push_back({Severity::kWarning, Rule::kBackup, 0,
                   fmt::format("Shard {} received slots {} ago, and its most recent backup at {} "
                               "does not include them.",
                               record.number, duration_text((cluster.now_s - gained_s) * 1'000'000),
                               backup.location),
                   fmt::format("Back up all shards: raftkv-cli backup --to {}", backup.location)});
  }
}

// One finding stands for all unhealthy shards, because they often have the same problem.
void relay_worst_problem(const ClusterStatus& cluster, std::vector<Finding>& all) {
  const ShardLink* worst = nullptr;
  size_t unhealthy = 0;
  for (const ShardLink& link : other_shards(cluster)) {
    if (link.current() == nullptr || link.summary->severity == Severity::kGood) continue;
    if (link.summary->severity >= Severity::kWarning) ++unhealthy;
    if (worst == nullptr || link.summary->severity > worst->summary->severity) worst = &link;
  }
  // A note says that a third shard is silent or outdated, which this shard often sees itself.
  const auto is_about_a_link = [](const Finding& own) {
    return own.rule == Rule::kShardSilent || own.rule == Rule::kShardOutdated;
  };
  if (worst == nullptr || (unhealthy == 0 && std::ranges::any_of(all, is_about_a_link))) return;
  std::string what = fmt::format("Shard {} reports: {}", worst->shard, worst->summary->problem);
  if (unhealthy > 1) what += fmt::format(" {} shards report problems.", unhealthy);
  all.push_back({std::max(worst->summary->severity, Severity::kWarning), Rule::kShardUnhealthy, 0,
                 std::move(what),
                 "Run 'raftkv-cli doctor' to see the findings and advice for all shards."});
}

// A shard that was added or replaced has no record of the backups that the others expect.
void diagnose_missing_backups(const ClusterStatus& cluster, std::vector<Finding>& all) {
  for (const ShardLink& link : cluster.shard_links) {
    const SlotSet slots = cluster.shard.record.topology.slots.slots_of(link.shard);
    const std::string* location =
        link.current() != nullptr ? missing_backup(*link.summary, cluster.shard_links) : nullptr;
    if (location == nullptr || slots.empty()) continue;
    all.push_back(
        {Severity::kWarning, Rule::kShardBackup, 0,
         fmt::format("Shard {} has no backup at {}, although other shards do. A restore "
                     "would be missing its {}.",
                     link.shard, *location, plural(slots.size(), "slot")),
         fmt::format("Run 'raftkv-cli backup --to {0}'. If a backup service is running, check its "
                     "output: it may be unable to reach this shard. If you stopped this backup on "
                     "purpose, run: raftkv-cli backup end --to {0}",
                     *location)});
  }
}

}  // namespace

std::span<const ShardLink> other_shards(const ClusterStatus& cluster) {
  if (cluster.shard.phase != ShardPhase::kServing || cluster.shard_links.empty()) return {};
  return std::span(cluster.shard_links).subspan(1);
}

bool is_healthy(const ShardLink& link) {
  return link.current() != nullptr && link.summary->severity < Severity::kWarning &&
         link.outdated_us < kSharedStateLagUs;
}

void diagnose_shard_links(const ClusterStatus& cluster, std::vector<Finding>& all) {
  const ShardStatus& shard = cluster.shard;
  const bool serves = shard.phase == ShardPhase::kServing;
  if (cluster.leader == 0 || (!serves && shard.phase != ShardPhase::kJoining)) return;
  for (const ShardLink& link : cluster.shard_links) {
    if (link.shard == shard.number) continue;
    if (link.is_silent()) {
      all.push_back(silent_shard_finding(shard, link));
    } else if (link.outdated_us >= kSharedStateLagUs && serves) {
      all.push_back(outdated_shard_finding(link));
    }
  }
}

void diagnose_other_shards(const ClusterStatus& cluster, std::vector<Finding>& all) {
  diagnose_shard_links(cluster, all);
  if (cluster.leader == 0 || other_shards(cluster).empty()) return;
  relay_worst_problem(cluster, all);
  diagnose_missing_backups(cluster, all);
}

ShardSummary measure_shard(const ClusterStatus& cluster) {
  // A move may write this much between two reports.
  constexpr uint64_t kImportReserveBytes = uint64_t{512} << 20;
  const BackupStatus* longest = cluster.backups.longest();
  ShardSummary summary{.cluster_version = cluster.versions.cluster,
                       .supported_version = cluster.versions.own,
                       .backup_age_s = cluster.backups.newest(&BackupStatus::age_s),
                       .backup_window_s = longest != nullptr ? longest->window_s : std::nullopt,
                       .has_slot_conflict = !cluster.shard.slot_conflict.empty()};
  for (const auto& [id, supported] : cluster.versions.supported)
    summary.supported_version = std::min<uint64_t>(summary.supported_version, supported);
  for (const BackupStatus& backup : cluster.backups.all) {
    if (backup.max_age_s != 0 &&
        summary.backup_locations.size() < ShardSummary::kBackupLocationsMax)
      summary.backup_locations.push_back(backup.location.substr(0, ShardSummary::kTextBytesMax));
  }
  for (const MemberStatus& member : cluster.members) {
    if (!member.answers) summary.unavailable[member.id] = NodeHealth::kFailed;
    if (!member.answers || !member.report) continue;
    const NodeReport& report = *member.report;
    if (report.loading) summary.unavailable[member.id] = NodeHealth::kLoading;
    summary.commands += report.commands;
    summary.refuses_imports |=
        report.disk_full ||
        (report.free_bytes != 0 && report.free_bytes < report.needed_bytes + kImportReserveBytes);
    if (member.id != cluster.leader) continue;
    summary.keys = report.keys.value_or(0);
    summary.memory_bytes = report.memory_bytes;
    summary.memory_max_bytes = report.memory_max_bytes;
  }
  return summary;
}

BackupOfAllShards backup_of_all_shards(const ClusterStatus& cluster) {
  const SlotMap& slots = cluster.shard.record.topology.slots;
  std::vector<ShardSummary> owners;
  if (other_shards(cluster).empty() || !slots.slots_of(cluster.shard.number).empty())
    owners.push_back(measure_shard(cluster));
  for (const ShardLink& link : other_shards(cluster)) {
    if (!slots.slots_of(link.shard).empty())
      owners.push_back(link.current() != nullptr ? *link.summary : ShardSummary());
  }
  if (owners.empty()) return {};
  // An empty optional is less than any value.
  const auto [newest, oldest] = std::ranges::minmax(owners, {}, &ShardSummary::backup_age_s);
  return {.age_s = newest.backup_age_s ? oldest.backup_age_s : std::nullopt,
          .window_s = std::ranges::min(owners, {}, &ShardSummary::backup_window_s).backup_window_s};
}

void diagnose_shards(const ClusterStatus& cluster, std::vector<Finding>& all) {
  const ShardStatus& shard = cluster.shard;
  // Without a leader this node can't tell whether its state is the latest.
  if (cluster.leader == 0) return;
  diagnose_backup_after_move(cluster, all);
  diagnose_slot_conflict(cluster, all);
  if (shard.phase == ShardPhase::kSingle) return;
  if (auto phase = diagnose_phase(shard); phase && !is_catching_up(cluster))
    all.push_back(std::move(*phase));
  if (shard.phase != ShardPhase::kServing && shard.phase != ShardPhase::kJoining) return;
  const ShardLink* own = link_to(shard.number, cluster.shard_links);
  if (own != nullptr && own->outdated_us >= kSharedStateLagUs &&
      shard.phase == ShardPhase::kServing)
    all.push_back(outdated_shard_finding(*own));
  if (!shard.record.importing.empty()) all.push_back(slot_import_finding(shard));
  if (shard.record.cleaning) {
    all.push_back({Severity::kNote, Rule::kCleanup, 0,
                   fmt::format("Shard {} is cleaning up keys in slots that it does not own. Until "
                               "they are deleted, these keys count toward DBSIZE and maxmemory.",
                               shard.number),
                   ""});
  }
}

std::string shard_phase_text(const ShardStatus& shard) {
  const auto of_shard = [&shard](std::string_view rest) {
    return fmt::format("Shard {} {}.", shard.number, rest);
  };
  if (shard.suspension.cause != Suspension::Cause::kUnknown)
    return of_shard("is not serving any keys, because " + shard.suspension.text);
  switch (shard.phase) {
    case ShardPhase::kSingle:
      return "This is the only shard.";
    case ShardPhase::kWaiting:
      return of_shard("has not joined the other shards yet, so it is not serving any keys");
    case ShardPhase::kDetached:
      return of_shard(shard.record.replaced
                          ? "was replaced, removed, superseded or reverted to old data, and is not "
                            "serving any keys"
                          : "was restored from a backup, and is not serving any keys");
    case ShardPhase::kJoining:
      return of_shard(
          "is waiting to receive users, functions and settings from the other shards, and is not "
          "serving any keys yet");
    case ShardPhase::kServing:
      return of_shard("has joined the other shards and is serving " +
                      slots_text(shard.record.owned()));
    case ShardPhase::kLeft:
      return of_shard("has left the cluster and now only redirects clients");
  }
  return "";
}

std::string slots_text(const SlotSet& slots) {
  constexpr size_t kRangesMax = 4;
  if (slots.empty()) return "no slots";
  const std::string count = plural(slots.size(), "slot");
  return slots.ranges().size() > kRangesMax ? count : fmt::format("{} ({})", count, slots.text());
}

}  // namespace raftkv::server
