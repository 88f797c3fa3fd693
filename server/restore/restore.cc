#include "server/restore/restore.h"

#include <fmt/format.h>

#include <algorithm>
#include <list>
#include <span>

#include "server/recovery/hidden_keys.h"
#include "server/restore/output.h"
#include "server/restore/shard_archives.h"
#include "server/restore/time_text.h"
#include "storage/archive/shard_files.h"

namespace raftkv::server {
namespace {

using Failure = std::unexpected<Error>;
using RestoredFiles = Result<std::vector<RestoredFile>>;

// The plan finds the slots without a look at the snapshot's checksum.
Failure misleading_snapshot(const std::string& archive) {
  return Failure(archive +
                 " contains a corrupt snapshot; run 'raftkv-cli backup list' for details");
}

// A file that is not yet in its place.
struct StagedFile {
  explicit StagedFile(const std::string& path) : output(path) { file.path = path; }

  Result<std::unique_ptr<OfflineState>> load(const History& history, raft::Index target,
                                             uint32_t shard) {
    auto replayed = replay_to(history, target, shard);
    if (!replayed) return Failure(replayed.error());
    const StateMachine& machine = replayed->state->machine;
    shard_id = history.shard_id();
    file.archive = history.path();
    file.index = target;
    file.log_time_us = machine.log_time_us();
    file.unix_us = static_cast<int64_t>(file.log_time_us) - machine.unix_epoch() * 1000;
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
};

// An outage may have made the replay fall back to older files.
Result<> publish(StagedFile& staged, const RestorePlan& plan) {
  for (const ArchivedShard& archive : plan.archives) RAFTKV_TRY(archive.history->check_no_outage());
  return staged.output.publish(staged.file.path);
}

Result<> check_complete(const RestorePlan& plan) {
  if (!plan.handoff) return plan.completeness;
  const auto after_us =
      time_of_takeover(plan.archives[plan.shards.at(plan.handoff->target)], *plan.handoff);
  if (!after_us) return plan.completeness;
  return Failure(
      fmt::format("{}, or --until '{}'", plan.completeness.error().text, time_text(*after_us)));
}

// Restores the shards one after the other, so that it needs the memory of only one.
RestoredFiles restore_cluster(const RestorePlan& plan, const std::string& out) {
  RAFTKV_TRY(check_complete(plan));
  const bool is_alone = plan.topology.live_shards().size() <= 1;
  std::list<StagedFile> parts;
  for (const auto& [number, i] : plan.shards) {
    const ArchivedShard& archive = plan.archives[i];
    StagedFile& part = parts.emplace_back(is_alone ? out : storage::shard_file_name(out, number));
    RAFTKV_TRY(part.output.open());
    auto state = RAFTKV_TRY(part.load(*archive.history, archive.state->index, number));
    if (part.record.owned() != archive.state->record.owned())
      return misleading_snapshot(archive.path);
    const bool differs = part.record.owned() != plan.topology.slots.slots_of(number) ||
                         part.record.is_alone() != is_alone;
    if (differs && !plan.topology.cluster_id.empty()) part.record.topology = plan.topology;
    RAFTKV_TRY(part.stage(std::move(state)));
  }
  std::vector<RestoredFile> files;
  for (StagedFile& part : parts) {
    RAFTKV_TRY(publish(part, plan));
    files.push_back(part.file);
  }
  std::ranges::copy(plan.warnings, std::back_inserter(files.front().warnings));
  return files;
}

// The file depends only on this shard's archive, so all its nodes get the same one even while the
// other shards are being backed up; joining resolves overlapping slots as the plan does. The
// exception is a shard that was alone, because it would serve all slots without joining.
RestoredFiles restore_shard(const RestorePlan& plan, const RestoreRequest& request,
                            StagedFile& single) {
  const ArchivedShard* archive = RAFTKV_TRY(select_shard(plan, request));
  if (!archive->target) return Failure(archive->target.error());
  auto state = RAFTKV_TRY(single.load(*archive->history, *archive->target, /*shard=*/0));
  if (single.record.is_alone() && plan.completeness && plan.shards.size() > 1 &&
      plan.shards.contains(1) && &plan.archives[plan.shards.at(1)] == archive)
    single.record.topology = plan.topology;
  RAFTKV_TRY(single.stage(std::move(state)));
  if (const SlotSet owned = single.record.owned(); single.file.shard != 0 && !owned.empty())
    single.file.slots = {{owned, single.file.unix_us / 1000}};
  RAFTKV_TRY(publish(single, plan));
  return std::vector{single.file};
}

// Restores one shard with given slots. Each slot has its newest state in any archive, which may be
// that of a former owner.
class SlotRestore {
 public:
  SlotRestore(RestorePlan plan, const storage::RestoreJob& job)
      : plan_(std::move(plan)), job_(job), wanted_(*SlotSet::parse(job.slots)) {
    // If shards were added after the backup, the only group has become shard 1 of a cluster whose
    // ID is not known here.
    if (ArchivedShard& only = plan_.archives.front(); only.number == 0) {
      only.number = 1;
      only.topology.shards[1] = {.shard_id = only.shard_id, .nodes = {ShardNode()}};
      plan_.known = only.topology;
    }
  }

  RestoredFiles run(std::optional<int64_t> until_us, StagedFile& result) {
    std::vector<SlotSource> sources = RAFTKV_TRY(find_sources(until_us));
    // The others are written to files first, so that only the result must fit into memory.
    std::ranges::stable_partition(
        sources, [this](const SlotSource& source) { return source.archive->number != job_.shard; });
    std::list<StagedFile> parts;
    for (const SlotSource& source : std::span(sources).first(sources.size() - 1)) {
      StagedFile& part = parts.emplace_back(job_.out);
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
    result.record = final_record();
    if (const SlotSet missing = wanted_ - result.record.owned(); !missing.empty())
      restored_.push_back({.slots = missing});
    result.file.slots = restored_;
    // 'shards replace' trusts that no archive has a newer state of the slots in this list.
    if (unread_.empty()) result.record.restored = restored_;
    result.file.warnings = warnings_;
    RAFTKV_TRY(result.stage(std::move(state)));
    RAFTKV_TRY(publish(result, plan_));
    return std::vector{result.file};
  }

 private:
  Result<std::vector<SlotSource>> find_sources(std::optional<int64_t> until_us) {
    std::vector<std::pair<const ArchivedShard*, raft::Index>> ends;
    unread_ = plan_.known.live_shards();
    // The lost shard may never have been backed up.
    if (!plan_.is_subdirectory) std::erase(unread_, job_.shard);
    for (const ArchivedShard& archive : plan_.archives) {
      if (archive.covers && !archive.state) return Failure(archive.state.error());
      // An archive that ends before that time may still have the newest state of a slot.
      const bool ends_before =
          !archive.periods.empty() && archive.periods.back().last.unix_us < until_us;
      const auto end =
          ends_before ? find_target(*archive.history, {}, /*shard=*/0) : archive.target;
      if (!end) continue;
      ends.emplace_back(&archive, *end);
      std::erase(unread_, archive.number);
    }
    for (const uint32_t number : unread_) {
      warnings_.push_back(fmt::format(
          "{} has no usable archive of shard {}, which may hold newer data for these slots",
          job_.from, number));
    }
    if (plan_.known.find(job_.shard) == nullptr)
      warnings_.push_back(
          fmt::format("shard {} does not appear in any archive; check --shard", job_.shard));
    std::vector<SlotSource> sources = find_slot_sources(ends, wanted_);
    if (sources.empty()) return Failure(job_.from + " contains none of the specified slots");
    return sources;
  }

  // Leaves `file` with a record that owns only the slots of `source`.
  Result<std::unique_ptr<OfflineState>> load(const SlotSource& source, StagedFile& file) {
    auto state = RAFTKV_TRY(file.load(*source.archive->history, source.index, /*shard=*/0));
    if (!(source.slots - file.record.owned()).empty())
      return misleading_snapshot(file.file.archive);
    std::ranges::copy(file.file.warnings, std::back_inserter(warnings_));
    restored_.push_back({source.slots, file.file.unix_us / 1000});
    file.record = {.number = source.archive->number, .topology = source.archive->topology};
    file.record.topology.slots = {};
    file.record.topology.slots.assign(source.slots, {.shard = file.record.number});
    return state;
  }

  // The slots have the lowest epoch, so they claim nothing from the shards that run.
  ShardRecord final_record() const {
    ShardRecord record{.number = job_.shard, .detached = true, .topology = plan_.known};
    Topology& known = record.topology;
    // The shard may be newer than all archives.
    known.shards.try_emplace(job_.shard, *known.find(1)).first->second.left = false;
    SlotSet found;
    for (const RestoredSlots& part : restored_) {
      found = found | part.slots;
      record.data_time_ms = std::max(record.data_time_ms, part.unix_ms);
    }
    known.slots.assign(record.owned() - found, {});
    known.slots.assign(found, {.shard = job_.shard, .epoch = 1});
    return record;
  }

  RestorePlan plan_;
  const storage::RestoreJob& job_;
  const SlotSet wanted_;
  std::vector<uint32_t> unread_;  // shards whose archives were not searched
  std::vector<RestoredSlots> restored_;
  std::vector<std::string> warnings_;
};

// Returns act(plan, request) for the plan of the location.
template <typename Value, typename Act>
Result<Value> with_plan(const storage::RestoreJob& job, std::optional<int64_t> until_us, Act act) {
  const auto all = RAFTKV_TRY(History::open_all(job.from));
  const RestoreRequest request{.location = storage::Location::parse(job.from)->text(),
                               .until_us = until_us,
                               .before_index = static_cast<raft::Index>(job.before_index),
                               .cluster_id = job.cluster_id,
                               .shard = job.slots.empty() ? job.shard : 0};
  const auto archives = RAFTKV_TRY(read_archive_facts(all, request));
  // Unless the cluster is named, an unreadable archive may be the one that covers the time.
  if (job.cluster_id.empty()) RAFTKV_TRY(check_no_outage(all));
  const auto plan = plan_restore(archives, request);
  for (const History& history : all) {
    if (plan && std::ranges::count(plan->archives, &history, &ArchivedShard::history) == 0)
      history.release();
  }
  Result<Value> result = plan ? act(*plan, request) : Failure(plan.error());
  // Otherwise the error would advise to do without files that may be intact.
  if (!result) RAFTKV_TRY(check_no_outage(all));
  return result;
}

}  // namespace

Result<RestorePlan> verified_plan(const storage::RestoreJob& job, std::optional<int64_t> until_us) {
  return with_plan<RestorePlan>(
      job, until_us, [](RestorePlan plan, const RestoreRequest&) -> Result<RestorePlan> {
        RAFTKV_TRY(check_complete(plan));
        for (const auto& [number, i] : plan.shards)
          RAFTKV_TRY(verify_base(*plan.archives[i].history, plan.archives[i].state->index));
        for (ArchivedShard& archive : plan.archives)
          RAFTKV_TRY(std::exchange(archive.history, nullptr)->check_no_outage());
        return plan;
      });
}

RestoredFiles restore_files(const storage::RestoreJob& job, std::optional<int64_t> until_us) {
  StagedFile single(job.out);
  RAFTKV_TRY(single.output.open());
  return with_plan<std::vector<RestoredFile>>(
      job, until_us, [&](const RestorePlan& plan, const RestoreRequest& request) {
        if (!job.slots.empty()) return SlotRestore(plan, job).run(until_us, single);
        const bool is_one_shard =
            job.shard != 0 || plan.is_subdirectory || plan.known.cluster_id.empty();
        return is_one_shard ? restore_shard(plan, request, single) : restore_cluster(plan, job.out);
      });
}

}  // namespace raftkv::server
