#include "server/restore/commands.h"

#include <fmt/format.h>
#include <sysexits.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <nlohmann/json.hpp>

#include "base/plural.h"
#include "server/command/info/info.h"
#include "server/restore/restore.h"
#include "server/restore/shard_archives.h"
#include "server/restore/survey.h"
#include "server/restore/time_text.h"

namespace raftkv::server {
namespace {

using Json = nlohmann::json;

constexpr int kExitFailed = 1;
constexpr int kExitUsage = 2;

void print_json(const Json& json) {
  fmt::print("{}\n", json.dump(-1, ' ', false, Json::error_handler_t::replace));
}

int report_error(std::string_view command, bool json, const Error& error, int code = kExitFailed) {
  const bool inconclusive = error.code == ErrorCode::kIo;
  if (json) {
    print_json({{"ok", false}, {"error", error.text}, {"inconclusive", inconclusive}});
  } else {
    fmt::print(
        stderr, "raftkv-cli {}: {}{}\n", command, error.text,
        inconclusive
            ? ". The archive may be intact. Check the location and the credentials, and try again"
            : "");
  }
  return code;
}

Json json_of(const RestoredFile& file) {
  Json json = {{"ok", true},
               {"file", file.path},
               {"archive", file.archive},
               {"keys", file.keys},
               {"index", file.index},
               {"time", time_text(file.unix_us)},
               {"log_time_us", file.log_time_us},
               {"digest", digest_text(file.digest)},
               {"compared_index", file.compared_index},
               {"warnings", file.warnings}};
  if (file.shard != 0) json["shard"] = file.shard;
  for (const auto& [slots, unix_ms] : file.slots) {
    json["slots"].push_back({{"slots", slots.text()},
                             {"time", unix_ms == 0 ? Json() : Json(time_text(unix_ms * 1000))}});
  }
  if (file.gained_time_ms != 0) json["gained_time_ms"] = file.gained_time_ms;
  return json;
}

Json json_of(const Moment& moment) {
  return {{"index", moment.index}, {"time", time_text(moment.unix_us)}};
}

// Of the newest moment that can be restored; -1 if there is none.
int64_t age_seconds(const Survey& found) {
  if (found.periods.empty()) return -1;
  const auto newest = std::chrono::microseconds(found.periods.back().last.unix_us);
  const auto age = std::chrono::system_clock::now().time_since_epoch() - newest;
  return std::max<int64_t>(std::chrono::duration_cast<std::chrono::seconds>(age).count(), 0);
}

Json json_of(const History& history, const Survey& found, bool ok) {
  Json json = {{"ok", ok},
               {"archive", history.path()},
               {"age_seconds", age_seconds(found)},
               {"shard_id", history.shard_id()},
               {"periods", Json::array()},
               {"flushes", Json::array()},
               {"flush_count", found.flush_count},
               {"problems", found.problems}};
  for (const RestorablePeriod& period : found.periods) {
    json["periods"].push_back({{"first", json_of(period.first)}, {"last", json_of(period.last)}});
  }
  for (const ListedFlush& flush : found.flushes) {
    json["flushes"].emplace_back(json_of(flush.moment))["command"] = flush.command;
  }
  return json;
}

void print_survey(const History& history, const Survey& found) {
  fmt::print("archive   {}\nshard ID  {}\n", history.path(), history.shard_id());
  const RestorablePeriod* before = nullptr;
  for (const RestorablePeriod& period : found.periods) {
    if (before != nullptr && before->last.index + 1 < period.first.index) {
      fmt::print("gap       index {} to {}\n", before->last.index + 1, period.first.index - 1);
    }
    fmt::print("covers    {} to {}, index {} to {}\n", time_text(period.first.unix_us),
               time_text(period.last.unix_us), period.first.index, period.last.index);
    before = &period;
  }
  if (before != nullptr) fmt::print("age       {} s\n", age_seconds(found));
  for (const ListedFlush& flush : found.flushes) {
    fmt::print("flush     {}, {}: --before_index {}\n", time_text(flush.moment.unix_us),
               flush.command, flush.moment.index);
  }
  if (found.flush_count > found.flushes.size()) {
    fmt::print("flush     ({} more omitted from the middle of this list)\n",
               found.flush_count - found.flushes.size());
  }
  for (const std::string& problem : found.problems) fmt::print("problem   {}\n", problem);
}

// Completes the full survey of an archive, and prints it unless `json`. `lacking`: slots of its
// shard that no archive has at its end.
Json list_archive(const History& history, Survey found, bool json, const SlotSet& lacking = {}) {
  if (!history.check_no_outage()) return {{"ok", false}};
  if (found.periods.empty()) {
    found.problems.emplace_back("nothing can be restored");
  } else if (const raft::Index last = found.periods.back().last.index; last < history.end()) {
    found.problems.push_back(fmt::format("the newest log entries ({} to {}) cannot be restored",
                                         last + 1, history.end()));
  }
  if (!lacking.empty()) {
    found.problems.push_back(fmt::format(
        "the shard has received {} since it was last backed up; back up the shard again",
        plural(lacking.size(), "slot")));
  }
  if (!json) print_survey(history, found);
  return json_of(history, found, found.problems.empty());
}

// The times that the archives of a shard's replaced groups add to `periods`. Prints them unless
// `json`.
Json list_replaced(const std::vector<ArchivedShard>& shards, uint32_t number, ShardGrant current,
                   bool json, std::vector<RestorablePeriod>& periods) {
  Json replaced = Json::array();
  for (const ArchivedShard& shard : shards) {
    const ShardInfo* self = shard.topology.find(number);
    if (shard.number != number || self == nullptr || self->grant >= current) continue;
    const std::string& path = shard.history->path();
    for (const RestorablePeriod& period : survey(*shard.history, SurveyDepth::kTimes).periods) {
      periods.push_back(period);
      replaced.push_back(
          {{"archive", path}, {"first", json_of(period.first)}, {"last", json_of(period.last)}});
      if (json) continue;
      fmt::print("replaced  {} to {}, in {}\n", time_text(period.first.unix_us),
                 time_text(period.last.unix_us), path);
    }
    shard.history->release();
  }
  return replaced;
}

// The newest archive of each shard. Removes those that it lists from `earlier`.
Json list_shards(const RestorePlan& plan, bool json, std::vector<std::string>& earlier) {
  const std::vector<ArchivedShard>& shards = plan.archives;
  const Topology& known = plan.known;
  std::map<uint32_t, const History*> newest;
  SlotSet archived;
  for (const ArchivedShard& shard : shards) {
    // A restore uses neither a group that was replaced, nor one that has yet to replace it.
    const ShardInfo* listed = known.find(shard.number);
    if (listed == nullptr || listed->shard_id != shard.history->shard_id()) continue;
    newest[shard.number] = shard.history;
    if (!listed->left) archived = archived | shard.topology.slots.slots_of(shard.number);
  }
  Json result = {{"ok", true}, {"cluster_id", known.cluster_id}, {"shards", Json::array()}};
  std::map<uint32_t, std::vector<RestorablePeriod>> periods;  // of the shards with slots
  uint32_t unrestorable = 0;                                  // one of these shards; 0: none
  for (const auto& [number, info] : known.shards) {
    const auto archive = newest.find(number);
    if (archive == newest.end() && info.left) {
      // Until its removal the shard may have had keys, without which a restore is refused.
      const auto removed_us =
          newest.empty() ? std::nullopt : time_of_removal(*newest.begin()->second, number);
      if (!removed_us) continue;
      periods[number] = {{.first = {0, *removed_us}, .last = {0, INT64_MAX}}};
      if (!json) fmt::print("shard     {} (removed)\narchive   none in this location\n\n", number);
      continue;
    }
    if (!json) fmt::print("shard     {}{}\n", number, info.left ? " (removed)" : "");
    Json one = {{"ok", false},
                {"problems", Json::array({"the shard has no archive in this location"})}};
    if (archive != newest.end()) {
      const Survey found = survey(*archive->second, SurveyDepth::kEverything);
      periods[number] = found.periods;
      one = list_archive(*archive->second, found, json, known.slots.slots_of(number) - archived);
      std::erase(earlier, archive->second->path());
    } else if (!json) {
      fmt::print("problem   the shard has no archive in this location\n");
    }
    if (periods[number].empty() && !known.slots.slots_of(number).empty()) unrestorable = number;
    one["replaced_periods"] = list_replaced(shards, number, info.grant, json, periods[number]);
    if (known.slots.slots_of(number).empty()) periods.erase(number);
    if (!json) fmt::print("\n");
    if (one["ok"] == false) result["ok"] = false;
    one.update({{"shard", number}, {"removed", info.left}});
    result["shards"].push_back(std::move(one));
  }
  Json& common = result["common_periods"] = Json::array();
  for (const auto& [first_us, last_us] : common_times(periods)) {
    common.push_back({{"first", time_text(first_us)}, {"last", time_text(last_us)}});
    if (!json) fmt::print("common    {} to {}\n", time_text(first_us), time_text(last_us));
  }
  const auto had_outage = [](const ArchivedShard& one) { return !one.history->check_no_outage(); };
  if (json || !common.empty() || std::ranges::any_of(shards, had_outage)) return result;
  if (unrestorable != 0) {
    fmt::print("common    none (shard {} has no usable archive)\n", unrestorable);
  } else {
    fmt::print("common    none (the archives do not overlap in time); restore without --until\n");
  }
  return result;
}

// With --json, the text goes to stderr, so that a script can both read the plan and show it.
int print_plan(const Result<RestorePlan>& plan, bool json) {
  if (!plan && json) report_error("restore", false, plan.error());
  if (!plan) return report_error("restore", json, plan.error());
  const std::string& id = plan->known.cluster_id;
  std::string text = fmt::format("The backup restores {}:\n",
                                 id.empty() ? "an unsharded cluster" : "cluster " + id);
  Json shards = Json::array();
  for (const auto& [number, i] : plan->shards) {
    const ArchivedShard& archive = plan->archives[i];
    const SlotSet slots =
        plan->topology.cluster_id.empty() ? SlotSet::all() : plan->topology.slots.slots_of(number);
    const std::string time = time_text(archive.state->unix_us);
    text += fmt::format("  shard {}: {} as of {}, from {}\n", number, plural(slots.size(), "slot"),
                        time, archive.path);
    if (archive.last->index > archive.state->index)
      text += fmt::format("    without the later writes in that archive, which ends at {}\n",
                          time_text(archive.last->unix_us));
    shards.push_back({{"shard", number},
                      {"slots", slots.text()},
                      {"archive", archive.path},
                      {"index", archive.state->index},
                      {"time", time}});
  }
  for (const std::string& warning : plan->warnings) text += "warning: " + warning + "\n";
  fmt::print(json ? stderr : stdout, "{}", text);
  if (json)
    print_json(
        {{"ok", true}, {"cluster_id", id}, {"shards", shards}, {"warnings", plan->warnings}});
  return 0;
}

// Prints the listing unless `json`.
Result<Json> list_backup(const std::string& from, uint32_t shard, bool json) {
  const auto all = RAFTKV_TRY(History::open_all(from));
  const RestoreRequest request{
      .location = storage::Location::parse(from)->text(), .shard = shard, .takes_latest = true};
  const auto archives = RAFTKV_TRY(read_archive_facts(all, request));
  RAFTKV_TRY(check_no_outage(all));
  const RestorePlan plan = RAFTKV_TRY(plan_restore(archives, request));
  std::vector<std::string> earlier;
  for (const ArchiveFacts& archive : archives) {
    archive.history->release();
    if (shard == 0 || !archive.last || std::max(archive.last->record.number, 1U) == shard)
      earlier.push_back(archive.path);
  }
  const std::string& id = plan.known.cluster_id;
  if (!json && !id.empty()) fmt::print("cluster ID  {}\n\n", id);
  Json result;
  if (shard == 0 && !plan.is_subdirectory && !id.empty() &&
      (all.size() > 1 || plan.known.shards.size() > 1)) {
    result = list_shards(plan, json, earlier);
  } else {
    const History* history = RAFTKV_TRY(select_shard(plan, request))->history;
    result = list_archive(*history, survey(*history, SurveyDepth::kEverything), json);
    std::erase(earlier, history->path());
  }
  RAFTKV_TRY(check_no_outage(all));
  result["earlier_archives"] = earlier;
  for (const std::string& path : earlier) {
    if (!json) fmt::print("earlier   {}\n", path);
  }
  return result;
}

int run_restore(const storage::RestoreJob& job) {
  const bool has_until = job.until != storage::RestoreJob::kNewest;
  if (job.only_plans && (!job.out.empty() || job.shard != 0))
    return report_error("restore", job.json, "--plan cannot be combined with --out or --shard",
                        kExitUsage);
  if (job.out.empty() && !job.only_plans)
    return report_error("restore", job.json, "--out is required without --plan", kExitUsage);
  if (has_until && job.before_index != 0) {
    return report_error("restore", job.json, "--until cannot be combined with --before_index",
                        kExitUsage);
  }
  if (const auto slots = SlotSet::parse(job.slots); !slots)
    return report_error("restore", job.json, "--slots: " + slots.error().text, kExitUsage);
  if (!job.slots.empty() && (job.shard == 0 || job.before_index != 0)) {
    return report_error("restore", job.json,
                        "--slots requires --shard, and cannot be combined with --before_index",
                        kExitUsage);
  }
  std::optional<int64_t> until_us;
  if (has_until) {
    const auto parsed = parse_time(job.until);
    if (!parsed)
      return report_error("restore", job.json, "--until: " + parsed.error().text, kExitUsage);
    until_us = *parsed;
  }
  if (job.only_plans) return print_plan(verified_plan(job, until_us), job.json);
  const auto files = restore_files(job, until_us);
  if (!files) return report_error("restore", job.json, files.error());
  if (job.json) {
    Json all = Json::array();
    for (const RestoredFile& file : *files) all.push_back(json_of(file));
    print_json(all.size() == 1 ? all.front() : Json{{"ok", true}, {"shards", all}});
    return 0;
  }
  for (const RestoredFile& file : *files) {
    for (const std::string& warning : file.warnings) fmt::print(stderr, "warning: {}\n", warning);
    if (files->size() == 1 && file.shard != 0 && job.shard == 0)
      fmt::print(stderr, "warning: the file contains only the keys of shard {}\n", file.shard);
    fmt::print("{}: keys={} index={} time=\"{}\"\n", file.path, file.keys, file.index,
               time_text(file.unix_us));
    for (const auto& [slots, unix_ms] : file.slots) {
      fmt::print("  slots {}: {}\n", slots.text(),
                 unix_ms == 0 ? "not found in any archive" : time_text(unix_ms * 1000));
    }
  }
  return 0;
}

int run_list_backup(const storage::RestoreJob& job) {
  const auto result = list_backup(job.from, job.shard, job.json);
  if (!result) return report_error("backup list", job.json, result.error());
  if (job.json) print_json(*result);
  return result->at("ok") == true ? 0 : kExitFailed;
}

}  // namespace

int run_restore_job(std::span<const std::string> arguments) {
  if (const auto job = storage::RestoreJob::decode(arguments))
    return job->only_lists ? run_list_backup(*job) : run_restore(*job);
  // Without this report, backup verify of release 1.3 would record the archive as damaged.
  if (std::ranges::count(arguments, "--print_json") != 0) {
    print_json(
        {{"ok", false}, {"error", storage::RestoreJob::kOtherRelease}, {"inconclusive", true}});
  } else {
    fmt::print(stderr, "{}\n", storage::RestoreJob::kOtherRelease);
  }
  return EX_CONFIG;
}

}  // namespace raftkv::server
