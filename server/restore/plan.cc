#include "server/restore/plan.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "base/check.h"
#include "base/plural.h"
#include "server/restore/time_text.h"
#include "storage/archive/shard_files.h"

namespace raftkv::server {
namespace {

using ArchivedCluster = std::vector<ArchivedShard>;

// Narrows `choices` to the preferred ones, unless there are none.
template <typename Choice, typename Predicate>
void prefer(std::vector<Choice>& choices, Predicate is_preferred) {
  std::vector<Choice> preferred;
  std::ranges::copy_if(choices, std::back_inserter(preferred), is_preferred);
  if (!preferred.empty()) choices = std::move(preferred);
}

// Until a restored or recovered group joins, it has the record of its original.
bool is_own_record(const ShardRecord& record, const ArchiveFacts& archive) {
  return record.number != 0 && record.self().shard_id == archive.shard_id &&
         (!record.detached || record.replaced);
}

// An unreadable archive that no other lists may be of any shard.
bool may_be_shard(const ArchivedShard& archive, uint32_t number) {
  return number == 0 || number == std::max(archive.number, 1U) ||
         (!archive.last && archive.number == 0);
}

std::string describe_contents(const ArchivedShard& archive) {
  std::string text = archive.number == 0 ? "" : fmt::format("shard {}: ", archive.number);
  if (!archive.last) return text + "unreadable: " + archive.state.error().text;
  if (!archive.periods.empty())
    text += "from " + time_text(archive.periods.front().first.unix_us) + " ";
  return text + "up to " + time_text(archive.last->unix_us);
}

// --- choosing the cluster ------------------------------------------------------------------------

ArchivedShard identify(const ArchiveFacts& facts, const std::vector<ArchiveFacts>& all) {
  if (facts.last) {
    const ShardRecord& record = facts.last->record;
    // The only shard serves after a recovery without joining, so it is a cluster of its own.
    if (record.is_alone() && !is_own_record(record, facts)) return {facts};
    return {facts, record.number, record.topology};
  }
  ArchivedShard archive{facts};
  for (const ArchiveFacts& witness : all) {
    if (!witness.last) continue;
    for (const auto& [number, shard] : witness.last->record.topology.shards) {
      if (shard.shard_id == facts.shard_id)
        archive = {facts, number, witness.last->record.topology};
    }
  }
  return archive;
}

// Switching back to a superseded cluster continues its archives under a new cluster ID, whereas the
// archives of its replaced and removed shards keep the former ID. Gives all archives their identity
// at the time `until_us`, and returns the ID that the cluster `cluster_id` had then.
std::string rewind_identities(std::vector<ArchivedShard>& archives, int64_t until_us,
                              const std::string& cluster_id) {
  std::map<std::string, std::string> former_ids;
  for (ArchivedShard& archive : archives) {
    archive.covers = std::ranges::any_of(archive.periods, [until_us](const RestorablePeriod& one) {
      return one.first.unix_us <= until_us && until_us <= one.last.unix_us;
    });
    if (!archive.state || archive.number == 0 || !is_own_record(archive.state->record, archive))
      continue;
    const ShardRecord& then = archive.state->record;
    archive.number = then.number;
    if (then.topology.cluster_id == archive.topology.cluster_id) continue;
    former_ids[archive.topology.cluster_id] = then.topology.cluster_id;
    archive.topology = then.topology;
  }
  const auto rewind = [&former_ids](const std::string& id) {
    return former_ids.contains(id) ? former_ids.at(id) : id;
  };
  for (ArchivedShard& archive : archives) {
    if (!archive.covers) archive.topology.cluster_id = rewind(archive.topology.cluster_id);
  }
  return rewind(cluster_id);
}

Topology merged_topology(const ArchivedCluster& cluster) {
  Topology known = cluster.back().topology;
  for (const ArchivedShard& archive : cluster) known.merge(archive.topology);
  return known;
}

// The clusters that the request allows, ordered by the creation of their last archive.
std::vector<ArchivedCluster> find_clusters(const std::vector<ArchiveFacts>& all,
                                           const RestoreRequest& request) {
  std::vector<ArchivedShard> archives;
  for (const ArchiveFacts& facts : all) archives.push_back(identify(facts, all));
  const std::string wanted_id =
      request.until_us ? rewind_identities(archives, *request.until_us, request.cluster_id)
                       : request.cluster_id;
  std::vector<ArchivedCluster> clusters;
  for (const ArchivedShard& archive : archives) {
    const std::string& id = archive.topology.cluster_id;
    if (!wanted_id.empty() && id != wanted_id) continue;
    auto own = std::ranges::find_if(clusters, [&](const ArchivedCluster& cluster) {
      return !id.empty() && cluster.front().topology.cluster_id == id;
    });
    if (own == clusters.end()) own = clusters.emplace(own);
    own->push_back(archive);
    std::rotate(own, own + 1, clusters.end());
  }
  std::erase_if(clusters, [&request](const ArchivedCluster& cluster) {
    return std::ranges::none_of(cluster, [&request](const ArchivedShard& archive) {
      return may_be_shard(archive, request.shard);
    });
  });
  return clusters;
}

// True if `next` has taken the place of `cluster`: it has superseded it, or continues its shard 1
// under a new ID. A cluster that has not heard of that may have accepted the newest writes.
bool succeeds(const ArchivedCluster& next, const ArchivedCluster& cluster, uint32_t shard) {
  const auto last_served_us = [shard](const ArchivedCluster& archives) {
    int64_t newest = 0;
    for (const ArchivedShard& archive : archives) {
      if (archive.last && !archive.last->record.replaced && may_be_shard(archive, shard))
        newest = std::max(newest, archive.last->unix_us);
    }
    return newest;
  };
  const Topology old = merged_topology(cluster);
  const auto has_first_shard = [&old](const ArchivedCluster& archives) {
    return std::ranges::count(archives, old.find(1)->shard_id, &ArchivedShard::shard_id) != 0;
  };
  if (old.find(1) == nullptr || next.front().number == 0) return false;
  if (last_served_us(next) <= last_served_us(cluster)) return false;
  return merged_topology(next).predecessors.supersedes(old.cluster_id) ||
         (has_first_shard(next) && !has_first_shard(cluster));
}

std::string list_choices(const std::vector<ArchivedCluster>& clusters, uint32_t shard) {
  std::string text = fmt::format(
      "found archives from {} different clusters. Do one of the following:", clusters.size());
  for (const ArchivedCluster& cluster : clusters) {
    // A subdirectory would hide the archives of the other shards.
    text += cluster.front().number != 0
                ? "\n  add --cluster_id " + cluster.front().topology.cluster_id
                : "\n  change the location to " + cluster.front().path;
    for (const ArchivedShard& archive : cluster) {
      if (may_be_shard(archive, shard)) text += "\n    " + describe_contents(archive);
    }
  }
  return text;
}

// Being the newest is not enough, because an empty cluster may have started after the disaster.
Result<ArchivedCluster> choose_cluster(const std::vector<ArchivedCluster>& all,
                                       const RestoreRequest& request) {
  if (all.empty()) {
    return std::unexpected(
        fmt::format("{} contains no archive for the specified shard or cluster{}", request.location,
                    request.cluster_id.empty() ? ""
                                               : ". Check that --cluster_id is a cluster ID, not a "
                                                 "shard ID; 'raftkv-cli backup list' shows both"));
  }
  std::vector<ArchivedCluster> qualified = all;
  prefer(qualified, [&](const ArchivedCluster& cluster) {
    if (request.until_us) return std::ranges::any_of(cluster, &ArchivedShard::covers);
    return request.before_index != 0 || std::ranges::none_of(all, [&](const ArchivedCluster& next) {
             return succeeds(next, cluster, request.shard);
           });
  });
  if (qualified.size() == 1 || request.takes_latest) return qualified.back();
  return std::unexpected(list_choices(all, request.shard));
}

// --- dividing the slots --------------------------------------------------------------------------

// True if another archive knows that the group was replaced or has left.
bool is_retired(const ArchivedShard& archive, const ArchivedCluster& cluster) {
  const ShardInfo* own = archive.topology.find(archive.number);
  return std::ranges::any_of(cluster, [&](const ArchivedShard& witness) {
    const ShardInfo* known = witness.topology.find(archive.number);
    return &witness != &archive && own != nullptr && known != nullptr &&
           (known->grant > own->grant || (known->grant == own->grant && known->left));
  });
}

// Fills `shards` and `topology` from the groups that were members at the requested time.
void find_members(RestorePlan& plan, const RestoreRequest& request) {
  std::vector<size_t> joined;
  for (size_t i = 0; i < plan.archives.size(); ++i) {
    const ArchivedShard& archive = plan.archives[i];
    if (!archive.state || (!request.until_us && is_retired(archive, plan.archives))) continue;
    const ShardRecord& record = archive.state->record;
    // An empty replacement of shard 1 is alone, too, until it joins.
    if (archive.number == 0 ||
        (record.is_alone() && archive.number == 1 &&
         (record.number == 1 || archive.topology.find(1)->grant.generation == 0)))
      plan.shards.try_emplace(1, i);
    if (record.detached || !is_own_record(record, archive)) continue;
    if (joined.empty()) plan.topology = record.topology;
    plan.topology.merge(record.topology);
    joined.push_back(i);
  }
  if (!joined.empty()) plan.shards.clear();
  for (const size_t i : joined) {
    const ShardRecord& record = plan.archives[i].state->record;
    const ShardInfo& listed = *plan.topology.find(record.number);
    if (!listed.left && listed.grant == record.self().grant) plan.shards[record.number] = i;
  }
}

// If two shards have a slot, the higher epoch wins. An older state must not stand in for a later
// owner whose archive is missing.
SlotMap divide_slots(const RestorePlan& plan) {
  std::vector<ShardRecord> records;
  for (const auto& [number, i] : plan.shards) records.push_back(plan.archives[i].state->record);
  SlotMap winners = storage::slots_of_files(records);
  for (const auto& [range, owner] : plan.topology.slots.ranges()) {
    if (!plan.shards.contains(owner.shard)) winners.assign(SlotSet(range), {});
  }
  return winners;
}

// Names the times next to `until_us` for which each shard with slots has an archive. That may be
// the archive of a group that was replaced later.
std::string advice_on_time(const RestorePlan& plan, int64_t until_us) {
  std::map<uint32_t, std::vector<RestorablePeriod>> periods;
  for (const auto& [range, owner] :
       (plan.shards.empty() ? plan.known : plan.topology).slots.ranges())
    periods.try_emplace(owner.shard);
  for (const ArchivedShard& archive : plan.archives) {
    if (const auto own = periods.find(archive.number); own != periods.end())
      std::ranges::copy(archive.periods, std::back_inserter(own->second));
  }
  std::set<int64_t> times;
  for (const auto& [first_us, last_us] : common_times(periods)) {
    if (last_us < until_us) times.insert(last_us);
    if (first_us > until_us) times.insert(first_us);
  }
  std::vector<std::string> flags;
  const auto add = [&flags](int64_t us) { flags.push_back("--until '" + time_text(us) + "'"); };
  const auto later = times.upper_bound(until_us);
  if (later != times.begin()) add(*std::prev(later));
  if (later != times.end()) add(*later);
  std::string text;
  if (!flags.empty())
    text = fmt::format(".\nTo roll back all shards and discard later writes, use {}",
                       fmt::join(flags, ", or "));
  return text + ".\nTo restore every write that the backup holds, omit --until";
}

// `number`: the shard that is missing; 0: all are.
std::string explain_missing_shard(const RestorePlan& plan, const RestoreRequest& request,
                                  uint32_t number) {
  std::string why;
  for (const ArchivedShard& archive : plan.archives) {
    if (!may_be_shard(archive, number)) continue;
    if (!archive.state) {
      why += ". " + archive.state.error().text;
    } else if (archive.state->record.replaced) {
      why += fmt::format(
          ". Shard {0} had been superseded, replaced or reverted; use an earlier --until, or "
          "restore its last data with --shard {0}",
          archive.number);
    }
  }
  if (why.empty()) {
    why = ": " + request.location +
          (plan.is_subdirectory ? " holds only one shard. Specify the whole backup location"
                                : " has no archive of its current nodes. You can restore each "
                                  "archived shard with --shard N");
  }
  if (request.until_us && !plan.is_subdirectory) why += advice_on_time(plan, *request.until_us);
  if (number == 0) return "the cluster cannot be restored" + why;
  return fmt::format("shard {}, which owns {}, is missing{}", number,
                     plural(plan.topology.slots.slots_of(number).size(), "slot"), why);
}

std::string explain_handoff(RestorePlan& plan, const RestoreRequest& request,
                            const SlotSet& missing) {
  const SlotMap& slots = plan.topology.slots;
  const SlotOwner& owner = slots.at(missing.ranges().front().first);
  plan.handoff = {owner.shard, missing & slots.slots_at(owner.epoch) & slots.slots_of(owner.shard),
                  owner.epoch};
  int64_t before_us = owner.handoff_ms * 1000 - 1;
  std::string advice = "Use";
  if (!request.until_us) {
    for (const auto& [number, i] : plan.shards)
      before_us = std::min(before_us, plan.archives[i].state->unix_us);
    advice = fmt::format(
        "To restore every write that the backup holds, restore each shard with --shard N, and add "
        "--slots {} for shard {}. To roll back all shards instead, use",
        slots.slots_of(owner.shard).text(), owner.shard);
  }
  return fmt::format(
      "a handoff of {} to shard {} was in progress at that time, so not all slots have an owner. "
      "{} --until '{}'",
      plural(plan.handoff->slots.size(), "slot"), owner.shard, advice, time_text(before_us));
}

Result<> plan_whole_cluster(RestorePlan& plan, const RestoreRequest& request) {
  if (request.before_index != 0 && plan.archives.size() > 1)
    return std::unexpected("--before_index requires --shard, because each shard has its own log");
  find_members(plan, request);
  if (plan.shards.empty()) return std::unexpected(explain_missing_shard(plan, request, 0));
  for (const ArchivedShard& archive : plan.archives) {
    if (archive.state || !archive.covers || is_retired(archive, plan.archives)) continue;
    // It may have received slots of which the other archives know nothing.
    return std::unexpected(fmt::format("the archive of shard {} is unreadable: {}", archive.number,
                                       archive.state.error().text));
  }
  if (plan.topology.cluster_id.empty()) return {};
  for (const uint32_t number : plan.topology.live_shards()) {
    if (plan.shards.contains(number)) continue;
    if (plan.is_subdirectory || !plan.topology.slots.slots_of(number).empty())
      return std::unexpected(explain_missing_shard(plan, request, number));
    plan.warnings.push_back(fmt::format(
        "shard {} is left out: it has no archive for this time, and had no slots", number));
  }
  const SlotMap winners = divide_slots(plan);
  if (const SlotSet missing = winners.slots_of(0); !missing.empty()) {
    const uint32_t owner = plan.topology.slots.at(missing.ranges().front().first).shard;
    return std::unexpected(plan.shards.contains(owner)
                               ? explain_handoff(plan, request, missing)
                               : explain_missing_shard(plan, request, owner));
  }
  plan.topology.slots = winners;
  for (const auto& [number, i] : plan.shards) {
    RAFTKV_CHECK((winners.slots_of(number) - plan.archives[i].state->record.owned()).empty(),
                 "a restored shard would get slots that its archive lacks");
  }
  return {};
}

}  // namespace

Result<RestorePlan> plan_restore(const std::vector<ArchiveFacts>& archives,
                                 const RestoreRequest& request) {
  RAFTKV_CHECK(!request.until_us || request.before_index == 0, "a restore has two targets");
  const std::vector<ArchivedCluster> clusters = find_clusters(archives, request);
  RestorePlan plan;
  plan.archives = RAFTKV_TRY(choose_cluster(clusters, request));
  plan.known = merged_topology(plan.archives);
  plan.is_subdirectory = plan.archives.front().path == request.location;
  plan.completeness = plan_whole_cluster(plan, request);
  return plan;
}

Result<const ArchivedShard*> select_shard(const RestorePlan& plan, const RestoreRequest& request) {
  std::vector<const ArchivedShard*> choices;
  for (const ArchivedShard& archive : plan.archives) {
    if (may_be_shard(archive, request.shard)) choices.push_back(&archive);
  }
  RAFTKV_CHECK(!choices.empty(), "the plan was made for another shard");
  std::string text = fmt::format(
      "found {} archives of this shard, and cannot tell which to restore. Do one of the following:",
      choices.size());
  for (const ArchivedShard* archive : choices)
    text += fmt::format("\n  change the location to {}\n    {}", archive->path,
                        describe_contents(*archive));
  if (choices.size() == 1) return choices.front();
  prefer(choices, [](const ArchivedShard* archive) { return archive->covers; });
  Topology known;
  for (const ArchivedShard* archive : choices)
    known.merge(archive->state ? archive->state->record.topology : archive->topology);
  // The group with the newest grant has replaced the others. An index may be of any group's log.
  prefer(choices, [&](const ArchivedShard* archive) {
    const ShardInfo* listed = known.find(archive->number);
    return request.before_index == 0 && listed != nullptr && listed->shard_id == archive->shard_id;
  });
  const ArchivedShard* latest = choices.back();
  if (request.takes_latest || (choices.size() == 1 && latest->last && latest->covers))
    return latest;
  return std::unexpected(text);
}

}  // namespace raftkv::server
