#include "server/restore/restore.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <list>
#include <map>
#include <set>
#include <span>

#include "base/plural.h"
#include "server/recovery/hidden_keys.h"
#include "server/restore/output.h"
#include "server/restore/shard_archives.h"
#include "server/restore/survey.h"
#include "server/restore/time_text.h"
#include "storage/archive/shard_files.h"

namespace raftkv::server {
namespace {

using Failure = std::unexpected<Error>;
using RestoredFiles = Result<std::vector<RestoredFile>>;

Result<raft::Index> find_target(const History& history, const RestoreArguments& call,
                                std::optional<int64_t> until_us, uint32_t shard) {
  Result<raft::Index> target = history.committed();
  if (until_us) target = last_index_at_time(history, *until_us, shard);
  if (call.before_index != 0) target = call.before_index - 1;
  if (!target) return target;
  if (*target == 0) {
    std::vector<std::string> why = history.problems();
    why.insert(why.begin(), history.path() + " has no data to restore");
    return Failure(fmt::format("{}", fmt::join(why, ". ")));
  }
  if (!until_us && call.before_index == 0 && !history.problems().empty()) {
    return Failure(fmt::format("{}. Newer writes may be missing; to restore without them, use {}",
                               fmt::join(history.problems(), ". "),
                               before_index_flags(shard, *target + 1)));
  }
  if (!until_us && call.before_index == 0 && *target < history.end()) {
    return Failure(fmt::format(
        "log entries {} to {} are not marked as committed on this node, but they may contain "
        "acknowledged writes. To restore without them, use {}. If the quorum is "
        "permanently lost, see docs/operating/recovery.md to learn how to recover them",
        *target + 1, history.end(), before_index_flags(shard, *target + 1)));
  }
  if (*target > history.committed() && *target <= history.end()) {
    return Failure(fmt::format(
        "log entries after index {} are not yet marked as committed on this node. Send a write to "
        "the cluster to update the stored commit index and try again, or use {}",
        history.committed(), before_index_flags(shard, history.committed() + 1)));
  }
  return target;
}

// An archive among which a restore has to choose.
struct ArchiveChoice {
  ArchivedShard shard;
  std::vector<RestorablePeriod> periods{};  // only with --until
  bool covers = false;                      // the time of --until
};

bool has_time(const std::vector<RestorablePeriod>& periods, int64_t unix_us) {
  return std::ranges::any_of(periods, [unix_us](const RestorablePeriod& period) {
    return period.first.unix_us <= unix_us && unix_us <= period.last.unix_us;
  });
}

// The survey reads from every snapshot, and an old one that is unreadable would stop the restore.
// So it is only for the archives that the restore may need.
void find_periods(ArchiveChoice& choice, int64_t until_us) {
  if (choice.periods.empty())
    choice.periods = survey(*choice.shard.history, SurveyDepth::kTimes).periods;
  choice.covers = has_time(choice.periods, until_us);
}

// Switching back to a superseded cluster continues its archives under a new cluster ID, whereas the
// archives of its replaced and removed shards keep the former ID. Gives all archives the ID of the
// time `until_us`, and returns the ID that the cluster `cluster_id` had then.
std::string rewind_cluster_ids(std::vector<ArchiveChoice>& choices, int64_t until_us,
                               const std::string& cluster_id) {
  std::map<std::string, std::string> former_ids;
  for (ArchiveChoice& choice : choices) {
    // A switch records the former ID as a predecessor.
    if (choice.shard.topology.predecessors == Predecessors()) continue;
    find_periods(choice, until_us);
    if (!choice.covers) continue;
    const auto index = last_index_at_time(*choice.shard.history, until_us, choice.shard.number);
    if (auto former = index ? former_identity(choice.shard, *index) : std::nullopt) {
      former_ids[choice.shard.cluster_id()] = former->cluster_id();
      choice.shard = *std::move(former);
    }
  }
  const auto rewind = [&former_ids](const std::string& id) {
    return former_ids.contains(id) ? former_ids.at(id) : id;
  };
  for (ArchiveChoice& choice : choices) {
    if (!choice.covers) choice.shard.topology.cluster_id = rewind(choice.shard.cluster_id());
  }
  return rewind(cluster_id);
}

std::vector<ArchiveChoice> list_choices(const std::vector<History>& all,
                                        const RestoreArguments& call,
                                        std::optional<int64_t> until_us) {
  std::vector<ArchiveChoice> choices;
  for (const History& history : all) {
    const auto shard = identify_shard(history, call.shard);
    if (shard) choices.push_back({*shard});
    if (!shard || (!call.cluster_id.empty() && call.cluster_id != shard->cluster_id()))
      history.release();
  }
  const std::string cluster_id =
      until_us ? rewind_cluster_ids(choices, *until_us, call.cluster_id) : call.cluster_id;
  std::erase_if(choices, [&cluster_id](const ArchiveChoice& choice) {
    return !cluster_id.empty() && cluster_id != choice.shard.cluster_id();
  });
  if (until_us) {
    for (ArchiveChoice& choice : choices) find_periods(choice, *until_us);
  }
  return choices;
}

// `choices` are of one shard. If they are of one cluster, only the newest grant counts.
void drop_replaced(std::vector<ArchiveChoice>& choices) {
  if (choices.empty() || choices.front().shard.number == 0) return;
  Topology known = choices.front().shard.topology;
  for (const ArchiveChoice& choice : choices) {
    if (choice.shard.cluster_id() != known.cluster_id) return;
    known.merge(choice.shard.topology);
  }
  const auto is_replaced = [&known](const ArchiveChoice& choice) {
    return known.find(choice.shard.number)->shard_id != choice.shard.history->shard_id();
  };
  if (!std::ranges::all_of(choices, is_replaced)) std::erase_if(choices, is_replaced);
}

std::string describe(const ArchivedShard& shard) {
  const auto periods = survey(*shard.history, SurveyDepth::kTimes).periods;
  return (shard.number == 0 ? "" : fmt::format("shard {}: ", shard.number)) +
         (periods.empty() ? "nothing to restore"
                          : fmt::format("{} to {}", time_text(periods.front().first.unix_us),
                                        time_text(periods.back().last.unix_us)));
}

// Returns the archive of one Raft group, or those of all shards of one cluster. Chooses only if the
// time leaves no doubt: the newest archive may be of an empty cluster that was started after the
// disaster.
Result<std::vector<ArchiveChoice>> choose_archives(std::vector<ArchiveChoice> choices,
                                                   const RestoreArguments& call) {
  if (call.shard != 0 && call.until.empty() && call.before_index == 0) drop_replaced(choices);
  // The change to the command that picks these archives and no others.
  const auto option_for = [&call](const ArchiveChoice& choice) {
    return call.shard == 0 && choice.shard.number != 0
               ? "add --cluster_id " + choice.shard.cluster_id()
               : "change the location to " + choice.shard.history->path();
  };
  std::set<std::string> all;
  std::set<std::string> covering;
  for (const ArchiveChoice& choice : choices) {
    if (choice.covers) covering.insert(option_for(choice));
    all.insert(option_for(choice));
  }
  if (all.empty()) {
    return Failure(fmt::format(
        "{} contains no archive for the specified shard or cluster{}", call.from,
        call.cluster_id.empty()
            ? ""
            : ". Check that --cluster_id is a cluster ID, not a shard ID; 'raftkv-cli backup list' "
              "shows both"));
  }
  if (all.size() > 1 && covering.size() != 1) {
    std::string text = fmt::format(
        "found archives from {} different clusters or Raft groups. Do one of the following:",
        all.size());
    for (const ArchiveChoice& choice : choices) {
      const std::string option = option_for(choice);
      if (all.erase(option) == 0) continue;  // already listed
      text += "\n  " + option;
      for (const ArchiveChoice& one : choices) {
        if (option_for(one) == option) text += "\n    " + describe(one.shard);
      }
    }
    return Failure(text);
  }
  const std::string chosen = *(all.size() == 1 ? all : covering).begin();
  std::erase_if(choices, [&](const ArchiveChoice& choice) {
    if (option_for(choice) != chosen) choice.shard.history->release();
    return option_for(choice) != chosen;
  });
  return choices;
}

// A file that is not yet in its place.
struct StagedFile {
  explicit StagedFile(const std::string& path) : output(path) { file.path = path; }

  // Replays the archive, and writes the keys that its shard has served.
  Result<> replay(const History& history, const RestoreArguments& call,
                  std::optional<int64_t> until_us, uint32_t shard) {
    const auto target = find_target(history, call, until_us, shard);
    if (!target) return Failure(target.error());
    return stage(RAFTKV_TRY(load(history, *target, shard)));
  }

  Result<std::unique_ptr<OfflineState>> load(const History& history, raft::Index target,
                                             uint32_t shard) {
    auto replayed = replay_to(history, target, shard);
    if (!replayed) return Failure(replayed.error());
    const StateMachine& machine = replayed->state->machine;
    epoch_us = machine.unix_epoch() * 1000;
    shard_id = history.shard_id();
    file.archive = history.path();
    file.index = target;
    file.log_time_us = machine.log_time_us();
    file.unix_us = static_cast<int64_t>(file.log_time_us) - epoch_us;
    file.digest = machine.digest();
    file.compared_index = replayed->compared_index;
    file.warnings = replayed->warnings;
    record = machine.shard().record();
    if (record.is_alone() && !record.topology.predecessors.nodes.empty()) {
      file.warnings.emplace_back(
          "this cluster has predecessors, so the restored nodes serve only after 'raftkv-cli "
          "shards create ADDRESS'; add --supersede unless this is a drill");
    }
    return std::move(replayed->state);
  }

  // Writes the file again if `divided` has other slots, or knows of other shards.
  Result<> adopt(const ShardRecord& divided) {
    if (divided.owned() == record.owned() && divided.is_alone() == record.is_alone()) return {};
    auto state = output.take_back();
    if (!state) return Failure(state.error());
    record = divided;
    return stage(*std::move(state));
  }

  Result<> stage(std::unique_ptr<OfflineState> state) {
    StateMachine& machine = state->machine;
    machine.shard().restore(drop_hidden_keys(record, machine.databases(), machine.change_rules()));
    rules = machine.change_rules().within(SlotSet::all());
    file.keys = machine.databases().size();
    file.shard = record.is_alone() ? 0 : record.number;
    file.gained_time_ms = record.topology.slots.newest(record.owned()).handoff_ms;
    return output.stage(std::move(state), shard_id);
  }

  RestoreOutput output;
  RestoredFile file;
  ShardRecord record;
  std::vector<ChangeRule> rules;  // of the staged file
  std::string shard_id;
  int64_t epoch_us = 0;
};

// Restores the shards of one cluster, one after the other, so that it needs the memory of only
// one. Without --until each gets its newest state.
class ShardRestore {
 public:
  ShardRestore(const RestoreArguments& call, std::optional<int64_t> until_us)
      : call_(call), until_us_(until_us) {}

  RestoredFiles run(const std::vector<ArchiveChoice>& archives) {
    if (call_.before_index != 0)
      return Failure("--before_index requires --shard, because each shard has its own log");
    for (const ArchiveChoice& archive : archives) {
      const auto supersedes = [&archive](const ArchiveChoice& other) {
        return is_superseded(archive.shard, other.shard);
      };
      if (until_us_ || std::ranges::none_of(archives, supersedes)) RAFTKV_TRY(replay(archive));
    }
    const SlotDivision division = divide_slots(states_);
    if (!division.missing.empty()) return Failure(why_missing(division, archives));
    std::map<uint32_t, StagedFile*> parts;
    auto staged = staged_.begin();
    for (const std::optional<ShardRecord>& record : division.records) {
      StagedFile& part = *staged++;
      if (!record) continue;
      if (auto adopted = part.adopt(*record); !adopted) return Failure(adopted.error());
      if (record->is_alone()) part.file.path = call_.out;
      parts[record->number] = &part;
    }
    RAFTKV_TRY(archives.front().shard.history->check_no_outage());
    std::vector<RestoredFile> files;
    for (const auto& [number, part] : parts) {
      if (auto named = part->output.publish(part->file.path); !named) return Failure(named.error());
      files.push_back(part->file);
    }
    std::ranges::move(warnings_, std::back_inserter(files.front().warnings));
    return files;
  }

 private:
  // An archive that can't be replayed is no error yet: its shard may have had no slot.
  Result<> replay(const ArchiveChoice& archive) {
    const uint32_t number = archive.shard.number;
    StagedFile& part = staged_.emplace_back(storage::shard_file_name(call_.out, number));
    RAFTKV_TRY(part.output.open());
    if (const auto replayed = part.replay(*archive.shard.history, call_, until_us_, number);
        !replayed) {
      if (replayed.error().code == ErrorCode::kIo) return replayed;
      problems_[number] += ". " + replayed.error().text;
      if (archive.covers || !until_us_) warnings_.push_back(replayed.error().text);
      staged_.pop_back();
      return {};
    }
    if (part.record.replaced) {
      problems_[number] += fmt::format(
          ". Shard {0} had been superseded, replaced or reverted; use an earlier --until, or "
          "restore its last data with --shard {0}",
          number);
    }
    states_.push_back({.archive = &archive.shard,
                       .record = part.record,
                       .index = part.file.index,
                       .unix_us = part.file.unix_us,
                       .epoch_us = part.epoch_us});
    return {};
  }

  // Names the times next to that of --until for which each shard with slots has an archive. That
  // may be the archive of a group that was replaced later.
  std::string nearest_common_times(const Topology& known,
                                   const std::vector<ArchiveChoice>& archives) const {
    if (!until_us_) return "";
    std::map<uint32_t, std::vector<RestorablePeriod>> periods;
    for (const auto& [range, owner] : known.slots.ranges()) periods.try_emplace(owner.shard);
    for (const ArchiveChoice& archive : archives) {
      if (const auto own = periods.find(archive.shard.number); own != periods.end())
        std::ranges::copy(archive.periods, std::back_inserter(own->second));
    }
    std::set<int64_t> times;
    for (const auto& [first_us, last_us] : common_times(periods)) {
      if (last_us < *until_us_) times.insert(last_us);
      if (first_us > *until_us_) times.insert(first_us);
    }
    std::vector<std::string> flags;
    const auto add = [&flags](int64_t us) { flags.push_back("--until '" + time_text(us) + "'"); };
    const auto later = times.upper_bound(*until_us_);
    if (later != times.begin()) add(*std::prev(later));
    if (later != times.end()) add(*later);
    if (flags.empty()) return "";
    return fmt::format(". To restore all shards, use {}", fmt::join(flags, ", or "));
  }

  std::string why_missing(const SlotDivision& division,
                          const std::vector<ArchiveChoice>& archives) const {
    const Topology& known = division.topology;
    if (known.cluster_id.empty()) {
      std::string text = "none of the cluster's shards can be restored";
      for (const auto& [number, problem] : problems_) text += problem;
      Topology newest = archives.front().shard.topology;
      for (const ArchiveChoice& archive : archives) newest.merge(archive.shard.topology);
      return text + nearest_common_times(newest, archives);
    }
    const uint16_t slot = division.missing.ranges().front().first;
    const SlotOwner& owner = known.slots.at(slot);
    const auto state = std::ranges::find_if(division.records, [&owner](const auto& record) {
      return record && record->number == owner.shard;
    });
    if (state == division.records.end()) {
      const auto problem = problems_.find(owner.shard);
      return fmt::format(
          "shard {}, which owns {}, is missing{}{}", owner.shard,
          plural(known.slots.slots_of(owner.shard).size(), "slot"),
          problem != problems_.end()
              ? problem->second
              : ": " + call_.from + " has no archive for this shard that covers the requested time",
          nearest_common_times(known, archives));
    }
    int64_t before_us = owner.handoff_ms * 1000 - 1;
    for (size_t i = 0; i < states_.size() && !until_us_; ++i) {
      if (division.records[i]) before_us = std::min(before_us, states_[i].unix_us);
    }
    const SlotSet slots =
        division.missing & known.slots.slots_at(owner.epoch) & known.slots.slots_of(owner.shard);
    const auto after_us = time_of_takeover(
        states_[static_cast<size_t>(state - division.records.begin())], slots, owner.epoch);
    return fmt::format(
        "a handoff of {} to shard {} was in progress at that time, so not all slots have an owner. "
        "Use --until '{}'{}",
        plural(slots.size(), "slot"), owner.shard, time_text(before_us),
        after_us ? fmt::format(", or --until '{}'", time_text(*after_us)) : "");
  }

  const RestoreArguments& call_;
  const std::optional<int64_t> until_us_;
  std::list<StagedFile> staged_;
  std::vector<ReplayedShard> states_;         // one for each of staged_
  std::map<uint32_t, std::string> problems_;  // by shard
  std::vector<std::string> warnings_;
};

// Restores one shard with given slots. Each slot has its newest state in any archive, which may be
// that of a former owner.
class SlotRestore {
 public:
  SlotRestore(const RestoreArguments& call, std::optional<int64_t> until_us)
      : call_(call), until_us_(until_us), wanted_(*SlotSet::parse(call.slots)) {}

  RestoredFiles run(const std::vector<History>& all, StagedFile& result) {
    RestoreArguments all_shards = call_;
    all_shards.shard = 0;
    auto archives =
        RAFTKV_TRY(choose_archives(list_choices(all, all_shards, until_us_), all_shards));
    // If shards were added after the backup, the only group has become shard 1 of a cluster whose
    // ID is not known here.
    if (ArchivedShard& only = archives.front().shard; only.number == 0) {
      only.number = 1;
      only.topology.shards[1] = {.shard_id = only.history->shard_id(), .nodes = {ShardNode()}};
    }
    std::vector<SlotSource> sources = RAFTKV_TRY(find_sources(archives));
    // The others are written to files first, so that only the result must fit into memory.
    std::ranges::stable_partition(sources, [this](const SlotSource& source) {
      return source.archive->number != call_.shard;
    });
    std::list<StagedFile> parts;
    for (const SlotSource& source : std::span(sources).first(sources.size() - 1)) {
      StagedFile& part = parts.emplace_back(call_.out);
      RAFTKV_TRY(part.output.open());
      auto state = RAFTKV_TRY(load(source, part));
      RAFTKV_TRY(part.stage(std::move(state)));
    }
    auto state = RAFTKV_TRY(load(sources.back(), result));
    data::Databases& databases = state->machine.databases();
    std::ignore = drop_hidden_keys(result.record, databases, state->machine.change_rules());
    for (const StagedFile& part : parts) {
      RAFTKV_TRY(part.output.copy_keys_to(databases));
      state->machine.change_rules().set(part.rules, databases.undo());
    }
    result.record = final_record(archives);
    result.file.slots = result.record.restored;
    result.file.warnings = warnings_;
    RAFTKV_TRY(all.front().check_no_outage());
    RAFTKV_TRY(result.stage(std::move(state)));
    RAFTKV_TRY(result.output.publish(call_.out));
    return std::vector{result.file};
  }

 private:
  Result<std::vector<SlotSource>> find_sources(const std::vector<ArchiveChoice>& archives) {
    std::vector<std::pair<const ArchivedShard*, raft::Index>> ends;
    for (const ArchiveChoice& archive : archives) {
      const History& history = *archive.shard.history;
      // An archive that ends before that time may still have the newest state of a slot.
      const bool ends_before =
          until_us_ && !archive.periods.empty() && archive.periods.back().last.unix_us < *until_us_;
      const auto end =
          find_target(history, call_, ends_before ? std::nullopt : until_us_, /*shard=*/0);
      if (end) ends.emplace_back(&archive.shard, *end);
      if (!end && (archive.covers || !until_us_)) return Failure(end.error());
    }
    if (std::ranges::none_of(archives, [this](const ArchiveChoice& one) {
          return one.shard.topology.find(call_.shard) != nullptr;
        }))
      warnings_.push_back(
          fmt::format("shard {} does not appear in any archive; check --shard", call_.shard));
    std::vector<SlotSource> sources = find_slot_sources(ends, wanted_);
    if (sources.empty()) return Failure(call_.from + " contains none of the specified slots");
    return sources;
  }

  // Leaves `file` with a record that owns only the slots of `source`.
  Result<std::unique_ptr<OfflineState>> load(const SlotSource& source, StagedFile& file) {
    auto state = RAFTKV_TRY(file.load(*source.archive->history, source.index, /*shard=*/0));
    // The slots were found without a look at the snapshot's checksum.
    if (!(source.slots - file.record.owned()).empty())
      return Failure(file.file.archive +
                     " contains a corrupt snapshot; run 'raftkv-cli backup list' for details");
    std::ranges::copy(file.file.warnings, std::back_inserter(warnings_));
    restored_.push_back({source.slots, file.file.unix_us / 1000});
    file.record = {.number = source.archive->number, .topology = source.archive->topology};
    file.record.topology.slots = {};
    file.record.topology.slots.assign(source.slots, {.shard = file.record.number});
    return state;
  }

  // The slots have the lowest epoch, so they claim nothing from the shards that run.
  ShardRecord final_record(const std::vector<ArchiveChoice>& archives) const {
    ShardRecord record{.number = call_.shard, .detached = true, .restored = restored_};
    Topology& known = record.topology = archives.front().shard.topology;
    for (const ArchiveChoice& archive : archives) known.merge(archive.shard.topology);
    // The shard may be newer than all archives.
    known.shards.try_emplace(call_.shard, *known.find(1)).first->second.left = false;
    SlotSet found;
    for (const RestoredSlots& part : restored_) {
      found = found | part.slots;
      record.data_time_ms = std::max(record.data_time_ms, part.unix_ms);
    }
    known.slots.assign(record.owned() - found, {});
    known.slots.assign(found, {.shard = call_.shard, .epoch = 1});
    if (found != wanted_) record.restored.push_back({.slots = wanted_ - found});
    return record;
  }

  const RestoreArguments& call_;
  const std::optional<int64_t> until_us_;
  const SlotSet wanted_;
  std::vector<RestoredSlots> restored_;
  std::vector<std::string> warnings_;
};

RestoredFiles restore_from(const std::vector<History>& all, const RestoreArguments& call,
                           std::optional<int64_t> until_us, StagedFile& single) {
  if (!call.slots.empty()) return SlotRestore(call, until_us).run(all, single);
  const History* history = &all.front();
  if (all.size() > 1 || call.shard > 1 || !call.cluster_id.empty()) {
    const auto chosen = choose_archives(list_choices(all, call, until_us), call);
    if (!chosen) return Failure(chosen.error());
    if (call.shard == 0 && chosen->front().shard.number != 0)
      return ShardRestore(call, until_us).run(*chosen);
    history = chosen->front().shard.history;
  }
  if (auto replayed = single.replay(*history, call, until_us, /*shard=*/0); !replayed)
    return Failure(replayed.error());
  if (call.shard == 1 && single.record.number > 1)
    return Failure(fmt::format("{} belongs to shard {}", history->path(), single.record.number));
  // Who names the folder of one shard wants only that.
  if (call.shard == 0 && single.file.shard != 0 &&
      history->path() != storage::Location::parse(call.from)->text()) {
    return Failure(
        fmt::format("{0} contains only the archive of shard {1}; the other shards are missing. To "
                    "restore just this shard, use --shard {1}",
                    call.from, single.file.shard));
  }
  if (const SlotSet owned = single.record.owned(); single.file.shard != 0 && !owned.empty())
    single.file.slots = {{owned, single.file.unix_us / 1000}};
  RAFTKV_TRY(history->check_no_outage());
  RAFTKV_TRY(single.output.publish(call.out));
  return std::vector{single.file};
}

}  // namespace

RestoredFiles restore_files(const RestoreArguments& call, std::optional<int64_t> until_us) {
  StagedFile single(call.out);
  RAFTKV_TRY(single.output.open());
  const auto all = RAFTKV_TRY(History::open_all(call.from));
  auto files = restore_from(all, call, until_us, single);
  // Otherwise the error would advise to do without files that may be intact.
  RAFTKV_TRY(all.front().check_no_outage());
  return files;
}

}  // namespace raftkv::server
