#include "server/restore/shard_archives.h"

#include <algorithm>
#include <ranges>

#include "server/command/cluster/shard_command.h"
#include "server/replica/format/payload.h"
#include "storage/archive/shard_files.h"

namespace raftkv::server {
namespace {

// Calls visit(entry, operation, call) for each write of RAFT.SHARD after `index` and up to `last`,
// until it returns false. Damage ends the walk; a replay reports it.
template <typename Visit>
void walk_topology_changes(const History& history, raft::Index index, raft::Index last,
                           Visit visit) {
  last = std::min(last, history.last_contiguous_index(index));
  std::ignore = history.walk(index, last, [&](const raft::Entry& entry) {
    bool goes_on = true;
    if (entry.kind != raft::EntryKind::kCommands || !entry.payload) return goes_on;
    for_each_command(*entry.payload, [&](const CommandSpec& spec, Args args, uint32_t) {
      const StateOperation operation = spec.operation;
      if (goes_on && spec.concerns_shards())
        goes_on = visit(entry, operation, parse_shard_call(operation, args));
    });
    return goes_on;
  });
}

// False for a state from before the shard has joined its present cluster.
bool has_joined(const ReplayedShard& state) {
  const ShardRecord& record = state.record;
  return record.number != 0 && !record.detached &&
         record.topology.cluster_id == state.archive->cluster_id() &&
         record.topology.find(record.number)->shard_id == state.archive->history->shard_id();
}

// A state that is older than what the others know must not stand in for a later owner of its slots.
ShardRecord without_outdated_claims(ShardRecord record, const Topology& known,
                                    const std::vector<ShardRecord>& present) {
  SlotSet outdated;
  for (const auto& [range, owner] : known.slots.ranges()) {
    if (std::ranges::count(present, owner.shard, &ShardRecord::number) == 0) outdated.add(range);
  }
  record.topology.slots.assign(outdated, {});
  return record;
}

// The slots whose keys a state has, with their epochs. `record` may be from before its JOIN.
SlotMap held_slots(const ArchivedShard& archive, const ShardRecord& record) {
  SlotMap held;
  if (record.number == 0) {
    // A replacement of shard 1 was a single-shard cluster before, too, but never had these slots.
    if (archive.number == 1 && archive.topology.find(1)->grant.generation == 0)
      held.assign(SlotSet::all(), {.shard = 1});
  } else if (record.topology.cluster_id == archive.cluster_id() &&
             (!record.detached || record.replaced) &&
             record.self().shard_id == archive.history->shard_id()) {
    held = record.topology.slots;
    held.assign(SlotSet::all() - record.owned(), {});
  }
  return held;
}

// A period in which a shard owned some slots. A later one has a higher epoch.
struct Tenure {
  SlotSource source;
  uint64_t epoch = 0;
};

// The tenures between `base`, which has `record`, and the entry `last`. Nothing is replayed.
std::vector<Tenure> find_tenures(const ArchivedShard& archive,
                                 const storage::ArchivedSnapshot& base, ShardRecord record,
                                 raft::Index last) {
  const History& history = *archive.history;
  last = std::min(last, history.last_contiguous_index(base.id.index));
  std::vector<Tenure> tenures;
  SlotMap held = held_slots(archive, record);
  const auto end_tenures = [&](const SlotSet& ended, raft::Index index) {
    for (const auto& [range, owner] : held.ranges()) {
      const SlotSet slots = SlotSet(range) & ended;
      if (owner.shard != 0 && !slots.empty())
        tenures.push_back({{&archive, index, slots}, owner.epoch});
    }
  };
  walk_topology_changes(
      history, base.id.index, last,
      [&](const raft::Entry& entry, StateOperation operation, const ShardCall& call) {
        if (operation == StateOperation::kJoinShard) {
          record = {.number = call.shard, .topology = call.topology};
        } else if (operation == StateOperation::kLearnTopology) {
          record.topology.merge(call.topology);
        } else if (operation == StateOperation::kHandOffSlots) {
          record.topology.slots.assign(call.slots, {.shard = call.shard, .epoch = call.epoch + 1});
        } else {
          return true;
        }
        SlotMap next = held_slots(archive, record);
        end_tenures(next.slots_of(0), entry.index - 1);
        held = std::move(next);
        return true;
      });
  end_tenures(SlotSet::all(), last);
  return tenures;
}

}  // namespace

std::vector<SlotSource> find_slot_sources(
    const std::vector<std::pair<const ArchivedShard*, raft::Index>>& archives,
    const SlotSet& wanted) {
  std::vector<Tenure> tenures;
  for (auto [archive, last] : archives) {
    // An older snapshot can only have an older state of the slots that a newer one has.
    SlotSet open = wanted;
    for (const storage::ArchivedSnapshot& base : std::views::reverse(archive->history->bases())) {
      if (base.id.index > last || open.empty()) continue;
      const auto record = archive->history->read_shard_record(base);
      if (!record) continue;
      for (Tenure& tenure : find_tenures(*archive, base, *record, last)) {
        open = open - tenure.source.slots;
        tenures.push_back(std::move(tenure));
      }
      // The older files may be many, so they are read once, and not kept.
      if (!open.empty() && base.id.index != archive->history->bases().back().id.index)
        archive->history->release();
      last = base.id.index;
    }
  }
  std::ranges::sort(tenures, std::ranges::greater(),
                    [](const Tenure& one) { return std::pair(one.epoch, one.source.index); });
  std::vector<SlotSource> sources;
  SlotSet open = wanted;
  for (const auto& [source, epoch] : tenures) {
    const SlotSet slots = source.slots & open;
    if (slots.empty()) continue;
    open = open - slots;
    auto same = std::ranges::find_if(sources, [&source](const SlotSource& one) {
      return one.archive == source.archive && one.index == source.index;
    });
    if (same == sources.end()) same = sources.insert(same, {source.archive, source.index});
    same->slots = same->slots | slots;
  }
  return sources;
}

std::optional<ArchivedShard> identify_shard(const History& history, uint32_t number,
                                            raft::Index last) {
  ArchivedShard shard{.history = &history};
  const auto has_number = [&] { return number == 0 || number == std::max(shard.number, 1U); };
  for (const storage::ArchivedSnapshot& base : std::views::reverse(history.bases())) {
    if (base.id.index > last) continue;
    const auto record = history.read_shard_record(base);
    if (!record) continue;
    shard.number = record->number;
    shard.topology = record->topology;
    // A shard that is in service keeps its number, so the log of another shard is not needed.
    const bool serves = !record->is_alone() && !record->detached && !record->self().left &&
                        record->self().shard_id == history.shard_id();
    if (serves && !has_number()) return std::nullopt;
    walk_topology_changes(
        history, base.id.index, last,
        [&shard](const raft::Entry&, StateOperation operation, const ShardCall& call) {
          if (operation == StateOperation::kJoinShard) {
            shard.number = call.shard;
            shard.topology = call.topology;
          } else if (operation == StateOperation::kLearnTopology) {
            shard.topology.merge(call.topology);
          } else if (operation == StateOperation::kGrantShards) {
            shard.topology.merge({.shards = call.topology.shards});
          } else if (operation == StateOperation::kLeaveCluster) {
            ShardInfo& self = shard.topology.shards[shard.number];
            self.left = true;
            self.revision = UINT64_MAX;  // it is the last one
          }
          return true;
        });
    break;
  }
  // The only shard was recovered. It serves without joining, so it is a cluster of its own.
  const ShardInfo* first = shard.topology.find(1);
  if (shard.number == 1 && shard.topology.live_shards().size() == 1 && first != nullptr &&
      first->shard_id != history.shard_id()) {
    shard = {.history = &history};
  }
  return has_number() ? std::optional(shard) : std::nullopt;
}

std::optional<ArchivedShard> former_identity(const ArchivedShard& shard, raft::Index index) {
  const auto former = identify_shard(*shard.history, shard.number, index);
  if (!former || former->cluster_id() == shard.cluster_id()) return std::nullopt;
  // Until a restored group joins, it has the topology of its original, which does not list it.
  const ShardInfo* self = former->topology.find(shard.number);
  return self != nullptr && self->shard_id == shard.history->shard_id() ? former : std::nullopt;
}

std::optional<int64_t> time_of_removal(const History& witness, uint32_t number) {
  const auto has_left = [number](const Topology& topology) {
    const ShardInfo* shard = topology.find(number);
    return shard != nullptr && shard->left;
  };
  int64_t unix_us = INT64_MAX;
  for (const storage::ArchivedSnapshot& base : std::views::reverse(witness.bases())) {
    const auto header = witness.read_header(base);
    const auto record = witness.read_shard_record(base);
    if (!header || !record) continue;
    const int64_t epoch_us = header->unix_epoch * 1000;
    if (has_left(record->topology)) {
      unix_us = static_cast<int64_t>(header->meta.time_us) - epoch_us;
      continue;
    }
    walk_topology_changes(witness, base.id.index, UINT64_MAX,
                          [&](const raft::Entry& entry, StateOperation, const ShardCall& call) {
                            if (!has_left(call.topology)) return true;
                            unix_us = static_cast<int64_t>(entry.time_us) - epoch_us;
                            return false;
                          });
    return unix_us;
  }
  return std::nullopt;
}

bool is_superseded(const ArchivedShard& shard, const ArchivedShard& witness) {
  const ShardInfo* own = shard.topology.find(shard.number);
  const ShardInfo* known = witness.topology.find(shard.number);
  return &shard != &witness && own != nullptr && known != nullptr &&
         (known->grant > own->grant || (known->grant == own->grant && known->left));
}

SlotDivision divide_slots(const std::vector<ReplayedShard>& states) {
  SlotDivision division{.topology = {}, .records = {}, .missing = SlotSet::all()};
  division.records.resize(states.size());
  Topology& known = division.topology;
  for (const ReplayedShard& state : states) {
    if (!has_joined(state)) continue;
    if (known.cluster_id.empty()) known = state.record.topology;
    known.merge(state.record.topology);
  }
  std::vector<size_t> indices;
  std::vector<ShardRecord> present;
  for (size_t i = 0; i < states.size(); ++i) {
    const ShardRecord& record = states[i].record;
    if (known.cluster_id.empty() && record.is_alone() && states[i].archive->number == 1) {
      // The cluster had no shards yet.
      division.records[i] = record;
      division.missing = {};
      return division;
    }
    if (!has_joined(states[i])) continue;
    const ShardInfo& listed = *known.find(record.number);
    if (listed.left || listed.grant != record.self().grant) continue;
    indices.push_back(i);
    present.push_back(record);
  }
  std::vector<ShardRecord> claims;
  for (const ShardRecord& record : present)
    claims.push_back(without_outdated_claims(record, known, present));
  const SlotMap winners = storage::slots_of_files(claims);
  division.missing = winners.slots_of(0);
  for (size_t i = 0; i < present.size(); ++i) {
    ShardRecord& record = division.records[indices[i]].emplace(present[i]);
    record.topology = known;
    record.topology.slots = winners;
  }
  return division;
}

std::optional<int64_t> time_of_takeover(const ReplayedShard& state, const SlotSet& slots,
                                        uint64_t epoch) {
  std::optional<int64_t> unix_us;
  walk_topology_changes(*state.archive->history, state.index, UINT64_MAX,
                        [&](const raft::Entry& entry, StateOperation, const ShardCall& call) {
                          if (call.topology.slots.newest(slots).epoch >= epoch)
                            unix_us = static_cast<int64_t>(entry.time_us) - state.epoch_us;
                          return !unix_us;
                        });
  return unix_us;
}

}  // namespace raftkv::server
