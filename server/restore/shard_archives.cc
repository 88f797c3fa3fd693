#include "server/restore/shard_archives.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <ranges>
#include <string>
#include <variant>

#include "server/command/cluster/shard_command.h"
#include "server/replica/format/digest_codec.h"
#include "server/replica/format/payload.h"
#include "storage/data/cluster_version.h"

namespace raftkv::server {
namespace {

// What ShardState does to the topology. Only calls that have succeeded are in the log.
void apply_to_topology(StateOperation operation, const ShardCall& call, ArchivedState& state) {
  ShardRecord& record = state.record;
  Topology& topology = record.topology;
  if (operation == StateOperation::kJoinShard) {
    record = {.number = call.shard, .topology = call.topology};
  } else if (operation == StateOperation::kLearnTopology) {
    topology.merge(call.topology);
  } else if (operation == StateOperation::kGrantShards) {
    topology.merge({.shards = call.topology.shards});
  } else if (operation == StateOperation::kFenceSlots) {
    const SlotOwner newest = topology.slots.newest(call.slots);
    topology.slots.assign(call.slots, {record.number, newest.epoch + 1, newest.handoff_ms});
  } else if (operation == StateOperation::kHandOffSlots) {
    topology.slots.assign(call.slots, {call.shard, call.epoch + 1, state.unix_us / 1000});
  } else if (operation == StateOperation::kLeaveCluster) {
    topology.shards[record.number].left = true;
    ++topology.shards[record.number].revision;
  } else if (operation == StateOperation::kRecordReplacement) {
    record.detached = record.replaced = true;
  }
}

// Follows a shard's record from a snapshot through the log.
class RecordCursor {
 public:
  static Result<RecordCursor> open(const History& history, const storage::ArchivedSnapshot& base) {
    RecordCursor cursor(history);
    if (base.id.index == 0) return cursor;
    const storage::SnapshotHeader header = RAFTKV_TRY(history.read_header(base));
    const auto record = history.read_shard_record(base);
    if (!record)
      return std::unexpected(
          history.with_stored_names("could not use " + base.path + ": " + record.error().text));
    cursor.epoch_us_ = header.unix_epoch * 1000;
    cursor.state_ = {base.id.index, static_cast<int64_t>(header.meta.time_us) - cursor.epoch_us_,
                     *record};
    return cursor;
  }

  // Starts from the newest readable snapshot at or before entry `index`.
  static Result<RecordCursor> open_before(const History& history, raft::Index index) {
    std::string problems;
    for (const storage::ArchivedSnapshot& base : std::views::reverse(history.bases())) {
      if (base.id.index > index) continue;
      auto cursor = open(history, base);
      if (cursor) return cursor;
      problems += ": " + cursor.error().text;
    }
    return std::unexpected(history.path() + " has no usable snapshot" + problems);
  }

  const ArchivedState& state() const { return state_; }

  // Advances to entry `last`, and calls on_change() after each write of RAFT.SHARD. Fails if a gap
  // or damage ends the walk early.
  Result<> advance(raft::Index last, const std::function<void()>& on_change = [] {}) {
    const raft::Index reachable = std::min(last, history_->last_contiguous_index(state_.index));
    RAFTKV_TRY(history_->walk(state_.index, reachable, [&](const raft::Entry& entry) {
      epoch_us_ = new_epoch_us(entry).value_or(epoch_us_);
      state_.index = entry.index;
      state_.unix_us = static_cast<int64_t>(entry.time_us) - epoch_us_;
      if (entry.kind != raft::EntryKind::kCommands || !entry.payload)
        return !is_unknown_upgrade(entry);
      for_each_command(*entry.payload, [&](const CommandSpec& spec, Args args, uint32_t) {
        if (!spec.concerns_shards()) return;
        apply_to_topology(spec.operation, parse_shard_call(spec.operation, args), state_);
        on_change();
      });
      return true;
    }));
    if (state_.index == last) return {};
    return std::unexpected(
        fmt::format("{} {} entry {}", history_->path(),
                    state_.index == reachable ? "lacks log" : "requires a newer release from log",
                    state_.index + 1));
  }

 private:
  explicit RecordCursor(const History& history) : history_(&history) {}

  static bool is_unknown_upgrade(const raft::Entry& entry) {
    if (entry.kind != raft::EntryKind::kInternal || !entry.payload) return false;
    const InternalEntry what = decode_internal_entry(*entry.payload);
    const auto* upgrade = std::get_if<Upgrade>(&what);
    return upgrade != nullptr && upgrade->version > data::newest_cluster_version();
  }

  const History* history_;
  ArchivedState state_;
  int64_t epoch_us_ = 0;  // the log's time minus Unix time
};

Result<ArchivedState> read_state(const History& history, raft::Index index, uint32_t shard) {
  RecordCursor cursor = RAFTKV_TRY(RecordCursor::open_before(history, index));
  const auto advanced = cursor.advance(index);
  if (advanced) return cursor.state();
  return std::unexpected(fmt::format("{}. To restore the data up to that point, use {}",
                                     advanced.error().text,
                                     before_index_flags(shard, cursor.state().index + 1)));
}

// `names_shard`: errors that suggest a log index must name its shard.
Result<ArchiveFacts> read_facts(const History& history, const RestoreRequest& request,
                                bool names_shard) {
  ArchiveFacts facts{&history, history.path(), history.shard_id()};
  if (auto cursor = RecordCursor::open_before(history, history.committed())) {
    // A shard that is in service keeps its number, so the log of another shard is not needed.
    const ShardRecord& record = cursor->state().record;
    if (request.shard != 0 && request.shard != record.number && !record.is_alone() &&
        !record.detached && !record.self().left && record.self().shard_id == facts.shard_id) {
      facts.last = cursor->state();
      facts.state = std::unexpected(facts.path + " was not requested");
      return facts;
    }
    std::ignore = cursor->advance(history.committed());  // only damage before the target matters
    facts.last = cursor->state();
  }
  RAFTKV_TRY(history.check_no_outage());
  if (request.until_us) facts.periods = survey(history, SurveyDepth::kTimes).periods;
  const uint32_t shard = names_shard && facts.last ? facts.last->record.number : 0;
  facts.target = find_target(history, request, shard);
  if (!facts.target) {
    facts.state = std::unexpected(facts.target.error());
  } else {
    facts.state = facts.last && facts.last->index == *facts.target
                      ? *facts.last
                      : read_state(history, *facts.target, shard);
  }
  if (facts.state && !facts.last) facts.last = *facts.state;
  return facts;
}

// The slots whose keys a state has, with their epochs. `record` may be from before its JOIN.
SlotMap held_slots(const ArchivedShard& archive, const ShardRecord& record) {
  SlotMap held;
  if (record.number == 0) {
    // A replacement of shard 1 was a single-shard cluster before, too, but never had these slots.
    if (archive.number == 1 && archive.topology.find(1)->grant.generation == 0)
      held.assign(SlotSet::all(), {.shard = 1});
  } else if (record.topology.cluster_id == archive.topology.cluster_id &&
             (!record.detached || record.replaced) && record.self().shard_id == archive.shard_id) {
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

// The tenures between the cursor and the entry `last`.
std::vector<Tenure> find_tenures(const ArchivedShard& archive, RecordCursor cursor,
                                 raft::Index last) {
  last = std::min(last, archive.history->last_contiguous_index(cursor.state().index));
  std::vector<Tenure> tenures;
  SlotMap held = held_slots(archive, cursor.state().record);
  const auto end_tenures = [&](const SlotSet& ended, raft::Index index) {
    for (const auto& [range, owner] : held.ranges()) {
      const SlotSet slots = SlotSet(range) & ended;
      if (owner.shard != 0 && !slots.empty())
        tenures.push_back({{&archive, index, slots}, owner.epoch});
    }
  };
  // The replay reports any damage.
  std::ignore = cursor.advance(last, [&] {
    SlotMap next = held_slots(archive, cursor.state().record);
    end_tenures(next.slots_of(0), cursor.state().index - 1);
    held = std::move(next);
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
      const auto cursor = RecordCursor::open(*archive->history, base);
      if (!cursor) continue;
      for (Tenure& tenure : find_tenures(*archive, *cursor, last)) {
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

Result<std::vector<ArchiveFacts>> read_archive_facts(const std::vector<History>& all,
                                                     const RestoreRequest& request) {
  std::vector<ArchiveFacts> archives;
  for (const History& history : all)
    archives.push_back(
        RAFTKV_TRY(read_facts(history, request, all.size() > 1 && request.shard == 0)));
  const auto is_only_shard = [](const ArchiveFacts& facts) {
    return facts.state && facts.state->record.number == 1 && facts.state->record.is_alone();
  };
  if (request.shard != 1 || std::ranges::none_of(archives, is_only_shard)) return archives;
  // Only the other archives can tell whether shards were added later, and which slots they took.
  RestoreRequest whole = request;
  whole.shard = 0;
  for (ArchiveFacts& facts : archives) {
    if (facts.state) continue;
    facts = RAFTKV_TRY(read_facts(*facts.history, whole, /*names_shard=*/false));
  }
  return archives;
}

Result<> check_no_outage(const std::vector<History>& all) {
  for (const History& history : all) RAFTKV_TRY(history.check_no_outage());
  return {};
}

Result<raft::Index> find_target(const History& history, const RestoreRequest& request,
                                uint32_t shard) {
  Result<raft::Index> target = history.committed();
  if (request.until_us) target = last_index_at_time(history, *request.until_us, shard);
  if (request.before_index != 0) target = request.before_index - 1;
  if (!target) return target;
  if (*target == 0) {
    std::vector<std::string> why = history.problems();
    why.insert(why.begin(), history.path() + " has no data to restore");
    return std::unexpected(fmt::format("{}", fmt::join(why, ". ")));
  }
  if (!request.until_us && request.before_index == 0 && !history.problems().empty()) {
    return std::unexpected(
        fmt::format("{}. Newer writes may be missing; to restore without them, use {}",
                    fmt::join(history.problems(), ". "), before_index_flags(shard, *target + 1)));
  }
  if (!request.until_us && request.before_index == 0 && *target < history.end()) {
    return std::unexpected(fmt::format(
        "log entries {} to {} are not marked as committed on this node, but they may contain "
        "acknowledged writes. To restore without them, use {}. If the quorum is "
        "permanently lost, see docs/operating/recovery.md to learn how to recover them",
        *target + 1, history.end(), before_index_flags(shard, *target + 1)));
  }
  if (*target > history.committed() && *target <= history.end()) {
    return std::unexpected(fmt::format(
        "log entries after index {} are not yet marked as committed on this node. Send a write to "
        "the cluster to update the stored commit index and try again, or use {}",
        history.committed(), before_index_flags(shard, history.committed() + 1)));
  }
  return target;
}

Result<> verify_base(const History& history, raft::Index index) {
  std::string problems;
  for (const storage::ArchivedSnapshot& base : std::views::reverse(history.bases())) {
    if (base.id.index > index || history.last_contiguous_index(base.id.index) < index) continue;
    const auto verified = base.id.index == 0 ? Result<>() : without_value(history.verify(base));
    // The plan has read only the log after the newest snapshot.
    if (verified && !problems.empty())
      return history.walk(base.id.index, index, [](const raft::Entry&) { return true; });
    if (verified) return {};
    problems += ": " + verified.error().text;
  }
  return std::unexpected(history.path() + " has no usable snapshot" + problems);
}

std::optional<int64_t> time_of_removal(const History& witness, uint32_t number) {
  int64_t unix_us = INT64_MAX;
  for (const storage::ArchivedSnapshot& base : std::views::reverse(witness.bases())) {
    auto cursor = RecordCursor::open(witness, base);
    if (!cursor) continue;
    const auto note_removal = [&] {
      const ShardInfo* shard = cursor->state().record.topology.find(number);
      if (shard == nullptr || !shard->left) return false;
      unix_us = std::min(unix_us, cursor->state().unix_us);
      return true;
    };
    if (note_removal()) continue;
    std::ignore = cursor->advance(witness.committed(), note_removal);
    return unix_us;
  }
  return std::nullopt;
}

std::optional<int64_t> time_of_takeover(const ArchivedShard& archive,
                                        const RestorePlan::Handoff& handoff) {
  std::optional<int64_t> unix_us;
  auto cursor = RecordCursor::open_before(*archive.history, archive.state->index);
  if (!cursor) return unix_us;
  std::ignore = cursor->advance(archive.history->committed(), [&] {
    if (!unix_us &&
        cursor->state().record.topology.slots.newest(handoff.slots).epoch >= handoff.epoch)
      unix_us = cursor->state().unix_us;
  });
  return unix_us;
}

}  // namespace raftkv::server
