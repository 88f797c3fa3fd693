// Findings about this shard's place in its deployment, and about the other shards.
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

std::optional<Finding> diagnose_phase(const ShardStatus& shard) {
  const std::string what = shard_phase_text(shard);
  switch (shard.phase) {
    case ShardPhase::kWaiting:
      return Finding{
          Severity::kWarning, Rule::kShardWaiting, 0, what,
          "Run raftkv-cli shards add with its address; shards create if all shards "
          "are new, or shards replace if it replaces a lost shard (docs/operating/shards.md)."};
    case ShardPhase::kDetached:
      return Finding{Severity::kError, Rule::kShardDetached, 0, what,
                     "If all shards were restored, run raftkv-cli shards create. If the others "
                     "run, use shards replace. If another cluster has replaced this one, stop its "
                     "nodes (docs/operating/shards.md)."};
    case ShardPhase::kJoining:
      return Finding{
          Severity::kError, Rule::kShardJoining, 0, what,
          "Joining takes a second. If it takes longer, check that the shards reach each other's "
          "peer ports, and have the same cluster_secret_file."};
    case ShardPhase::kLeft:
      return Finding{Severity::kNote, Rule::kShardLeft, 0, what,
                     "Once raftkv-cli shards remove has finished, stop its nodes, and delete their "
                     "data directories."};
    default:
      return std::nullopt;
  }
}

Finding silent_shard_finding(const ShardStatus& shard, const NodeReport::ShardLink& link) {
  const size_t slots = shard.record.topology.slots.slots_of(link.shard).size();
  std::string what = fmt::format("Shard {} has not answered shard {} for {}.", link.shard,
                                 shard.number, duration_text(link.silent_us));
  if (slots != 0) what += fmt::format(" Its {} slots may be unavailable.", slots);
  if (link.shard == 1) {
    what += " Users, functions and cluster-wide settings can't be changed.";
  } else if (link.outdated_us >= kSharedStateLagUs) {
    what += " It may lack the latest changes of users, functions and settings.";
  }
  return {slots != 0 ? Severity::kError : Severity::kWarning, Rule::kShardSilent, 0, what,
          fmt::format("Check that shard {} has a leader and has joined, and that the shards reach "
                      "each other's peer ports.",
                      link.shard)};
}

Finding outdated_shard_finding(const NodeReport::ShardLink& link) {
  return {Severity::kWarning, Rule::kShardOutdated, 0,
          fmt::format("Shard {} has lacked a change of users, functions or cluster-wide settings "
                      "for {}. A deleted user may still work there.",
                      link.shard, duration_text(link.outdated_us)),
          fmt::format("Check that shard {} can write, and that it runs the same release as the "
                      "others. It then catches up by itself.",
                      link.shard)};
}

Finding slot_import_finding(const ShardStatus& shard) {
  const std::string what =
      fmt::format("Shard {} imports {}", shard.number, slots_text(shard.record.importing));
  if (shard.import_idle_ms < kMoverSilenceMs)
    return {Severity::kNote, Rule::kSlotImport, 0, what + ".", ""};
  return {Severity::kWarning, Rule::kStalledImport, 0,
          fmt::format("{}, and has received nothing for {}. Their current owner still serves them.",
                      what, duration_text(shard.import_idle_ms * 1000)),
          "If the raftkv-cli shards that moves them has ended, run it again, or run raftkv-cli "
          "shards abort. After five minutes the shards abort the import themselves."};
}

}  // namespace

void diagnose_shards(const ClusterStatus& cluster, std::vector<Finding>& all) {
  const ShardStatus& shard = cluster.shard;
  // Without a leader this node can't tell whether its state is the latest.
  if (shard.phase == ShardPhase::kSingle || cluster.leader == 0) return;
  if (auto phase = diagnose_phase(shard); phase && !is_catching_up(cluster))
    all.push_back(std::move(*phase));
  if (shard.phase != ShardPhase::kServing && shard.phase != ShardPhase::kJoining) return;
  for (const NodeReport::ShardLink& link : cluster.shard_links) {
    if (link.silent_us >= kSilentShardUs) {
      all.push_back(silent_shard_finding(shard, link));
    } else if (link.outdated_us >= kSharedStateLagUs && shard.phase == ShardPhase::kServing) {
      all.push_back(outdated_shard_finding(link));
    }
  }
  if (!shard.record.importing.empty()) all.push_back(slot_import_finding(shard));
  if (shard.record.trimming) {
    all.push_back({Severity::kNote, Rule::kTrim, 0,
                   fmt::format("Shard {} is deleting the keys of slots that it does not own. Until "
                               "then they count in DBSIZE, and against maxmemory.",
                               shard.number),
                   ""});
  }
}

std::string shard_phase_text(const ShardStatus& shard) {
  const auto of_shard = [&shard](std::string_view rest) {
    return fmt::format("Shard {} {}.", shard.number, rest);
  };
  switch (shard.phase) {
    case ShardPhase::kSingle:
      return "This is the only shard.";
    case ShardPhase::kWaiting:
      return of_shard("has not joined the other shards yet, and serves no keys");
    case ShardPhase::kDetached:
      return of_shard("was restored or replaced, and serves no keys");
    case ShardPhase::kJoining:
      return of_shard(
          "waits for the users, functions and settings of the others, and serves no keys");
    case ShardPhase::kServing:
      return of_shard("has joined the other shards, and serves " +
                      slots_text(shard.record.owned()));
    case ShardPhase::kLeft:
      return of_shard("has left, and only redirects clients");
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
