#include "server/restore/commands.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <thread>

#include "server/command/info/info.h"
#include "server/restore/replay.h"
#include "server/restore/survey.h"
#include "server/restore/time_text.h"
#include "storage/disk/rename_new.h"
#include "storage/disk/sync_directory.h"
#include "storage/snapshot/snapshot_directory.h"
#include "storage/snapshot/snapshot_job.h"

namespace raftkv::server {
namespace {

namespace fs = std::filesystem;
using Failure = std::unexpected<std::string>;
using Json = nlohmann::json;

constexpr int kExitFailed = 1;
constexpr int kExitUsage = 2;

void print_json(const Json& json) {
  fmt::print("{}\n", json.dump(-1, ' ', false, Json::error_handler_t::replace));
}

int report_error(std::string_view command, bool json, const std::string& why,
                 int code = kExitFailed) {
  if (json) {
    print_json({{"ok", false}, {"error", why}});
  } else {
    fmt::print(stderr, "raftkv-cli {}: {}\n", command, why);
  }
  return code;
}

// The new file. Until it is complete and verified, it is in a temporary directory beside its
// destination.
class RestoreOutput {
 public:
  explicit RestoreOutput(std::string path) : path_(std::move(path)) {}
  ~RestoreOutput() {
    std::error_code ignored;
    if (directory_ != nullptr) fs::remove_all(directory_->path(), ignored);
  }
  RestoreOutput(const RestoreOutput&) = delete;
  RestoreOutput& operator=(const RestoreOutput&) = delete;

  std::expected<void, std::string> open() {
    if (std::error_code ignored; fs::exists(fs::symlink_status(path_, ignored))) {
      return Failure(path_ + " is there already: name another file");
    }
    std::string aside = path_ + ".tmp-XXXXXX";
    if (::mkdtemp(aside.data()) == nullptr) {
      return Failure(fmt::format("cannot create {}: {}", path_, std::strerror(errno)));
    }
    auto directory = storage::SnapshotDirectory::open(aside);
    if (!directory) return Failure(directory.error().text);
    directory_ = *std::move(directory);
    return {};
  }

  // Writes `state` as an RDB file, reads it back to verify `digest`, and moves it into place. Frees
  // `state` before reading, so that the data are in memory only once.
  std::expected<void, std::string> commit(std::unique_ptr<OfflineState> state,
                                          const std::string& cluster_id,
                                          const data::Keyspace::Digest& digest) {
    const storage::SnapshotId id{.term = state->term, .index = state->machine.applied_index()};
    if (auto written = write(*state, cluster_id); !written) return written;
    state.reset();
    const std::string aside = directory_->path_of(id);
    const auto loaded = load_state({id, aside}, cluster_id);
    if (!loaded) return Failure(loaded.error());
    if ((*loaded)->machine.digest() != digest)
      return Failure("the new file has other data than were written");
    if (::chmod(aside.c_str(), S_IRUSR | S_IWUSR) != 0 || !storage::rename_new(aside, path_)) {
      return Failure(fmt::format("cannot name {}: {}", path_, std::strerror(errno)));
    }
    return without_code(storage::sync_directory(directory_->path() + "/.."));
  }

 private:
  std::expected<void, std::string> write(OfflineState& state, const std::string& cluster_id) {
    StateMachine& machine = state.machine;
    const storage::SnapshotHeader header{.meta = {.index = machine.applied_index(),
                                                  .term = state.term,
                                                  .time_us = machine.log_time_us(),
                                                  .membership = {}},
                                         .cluster_id = cluster_id,
                                         .hash_seed = machine.databases().hash_seed(),
                                         .databases = machine.database_count(),
                                         .unix_epoch = machine.unix_epoch(),
                                         .cluster_version = machine.cluster_version()};
    storage::SnapshotJobOptions options;
    options.writer.queue_bytes = size_t{16} << 20;
    storage::SnapshotJob job(machine.databases(), *directory_, header, options, machine.parts());
    using State = storage::SnapshotJob::State;
    while (job.state() == State::kScanning || job.state() == State::kWriting) {
      constexpr size_t kStep = 4096;
      // The job waits for its writer thread, and offline there is no event loop to be woken.
      if (!job.advance(kStep)) std::this_thread::sleep_for(std::chrono::milliseconds(1));
      print_progress("keys written", job.keys_done(), job.keys_total());
    }
    if (job.state() == State::kFailed) return Failure(job.error());
    return {};
  }

  const std::string path_;
  std::unique_ptr<storage::SnapshotDirectory> directory_;
};

std::expected<raft::Index, std::string> find_target(const History& history,
                                                    const RestoreArguments& call,
                                                    std::optional<int64_t> until_us) {
  std::expected<raft::Index, std::string> target = history.committed();
  if (until_us) target = last_index_at_time(history, *until_us);
  if (call.before_index != 0) target = call.before_index - 1;
  if (!target) return target;
  if (*target == 0) {
    std::vector<std::string> why = history.problems();
    why.insert(why.begin(), history.path() + " has no data to restore");
    return Failure(fmt::format("{}", fmt::join(why, ". ")));
  }
  if (!until_us && call.before_index == 0 && !history.problems().empty()) {
    return Failure(
        fmt::format("{}. Newer writes may be missing: --before_index {} does without them",
                    fmt::join(history.problems(), ". "), *target + 1));
  }
  if (!until_us && call.before_index == 0 && *target < history.end()) {
    return Failure(fmt::format(
        "this node has not recorded whether the entries {} to {} are committed, and they may have "
        "acknowledged writes. --before_index {} does without them. If the quorum is permanently "
        "lost, docs/operating/recovery.md says how to keep them",
        *target + 1, history.end(), *target + 1));
  }
  if (*target > history.committed() && *target <= history.end()) {
    return Failure(fmt::format(
        "this node has recorded only that the entries up to {} are committed. It records more "
        "with the next write: send one to the cluster and try again, or use --before_index {}",
        history.committed(), history.committed() + 1));
  }
  return target;
}

// Chooses among the archives of several clusters only if the time leaves no doubt. The newest one
// may belong to an empty cluster that was started after the disaster.
std::expected<History, std::string> choose_history(const std::string& from,
                                                   std::optional<int64_t> until_us) {
  auto all = History::open_all(from);
  if (!all) return Failure(all.error());
  if (all->size() == 1) return std::move(all->front());
  std::vector<History*> covering;
  std::string choices;
  for (History& history : *all) {
    const std::vector<RestorablePeriod> periods = survey(history, SurveyDepth::kTimes).periods;
    history.release();
    const bool covers =
        until_us && std::ranges::any_of(periods, [&](const auto& period) {
          return period.first.unix_us <= *until_us && *until_us <= period.last.unix_us;
        });
    if (covers) covering.push_back(&history);
    choices += fmt::format("\n  --from {}  ", history.path());
    choices += periods.empty() ? "(restores nothing)"
                               : fmt::format("({} to {})", time_text(periods.front().first.unix_us),
                                             time_text(periods.back().last.unix_us));
  }
  if (covering.size() == 1) return std::move(*covering.front());
  return Failure(
      fmt::format("there are archives of {} clusters. Name one:{}", all->size(), choices));
}

std::expected<Json, std::string> restore(const RestoreArguments& call,
                                         std::optional<int64_t> until_us) {
  RestoreOutput output(call.out);
  if (auto opened = output.open(); !opened) return Failure(opened.error());
  const auto history = choose_history(call.from, until_us);
  if (!history) return Failure(history.error());
  const auto target = find_target(*history, call, until_us);
  if (!target) return Failure(target.error());
  auto replayed = replay_to(*history, *target);
  if (!replayed) return Failure(replayed.error());
  const StateMachine& machine = replayed->state->machine;
  const auto digest = machine.digest();
  const int64_t unix_us = static_cast<int64_t>(machine.log_time_us()) - machine.unix_epoch() * 1000;
  Json result = {{"ok", true},
                 {"file", call.out},
                 {"archive", history->path()},
                 {"keys", machine.databases().size()},
                 {"index", *target},
                 {"time", time_text(unix_us)},
                 {"log_time_us", machine.log_time_us()},
                 {"digest", digest_text(digest)},
                 {"compared_index", replayed->compared_index},
                 {"warnings", replayed->warnings}};
  const auto written = output.commit(std::move(replayed->state), history->cluster_id(), digest);
  if (!written) return Failure(written.error());
  return result;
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
               {"cluster_id", history.cluster_id()},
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
  fmt::print("archive   {}\ncluster   {}\n", history.path(), history.cluster_id());
  const RestorablePeriod* before = nullptr;
  for (const RestorablePeriod& period : found.periods) {
    if (before != nullptr && before->last.index + 1 < period.first.index) {
      fmt::print("gap       index {} to {}\n", before->last.index + 1, period.first.index - 1);
    }
    fmt::print("restores  {} to {}, index {} to {}\n", time_text(period.first.unix_us),
               time_text(period.last.unix_us), period.first.index, period.last.index);
    before = &period;
  }
  if (before != nullptr) fmt::print("age       {} s\n", age_seconds(found));
  for (const ListedFlush& flush : found.flushes) {
    fmt::print("flush     {}, {}: --before_index {}\n", time_text(flush.moment.unix_us),
               flush.command, flush.moment.index);
  }
  if (found.flush_count > found.flushes.size()) {
    fmt::print("{} flushes in the middle are not shown\n",
               found.flush_count - found.flushes.size());
  }
  for (const std::string& problem : found.problems) fmt::print("problem   {}\n", problem);
}

}  // namespace

int run_restore(const RestoreArguments& call) {
  if (call.out.empty() || (!call.until.empty() && call.before_index != 0)) {
    return report_error("restore", call.json, "give --out, and not both --until and --before_index",
                        kExitUsage);
  }
  std::optional<int64_t> until_us;
  if (!call.until.empty()) {
    const auto parsed = parse_time(call.until);
    if (!parsed)
      return report_error("restore", call.json, "--until: " + parsed.error(), kExitUsage);
    until_us = *parsed;
  }
  const auto result = restore(call, until_us);
  if (!result) return report_error("restore", call.json, result.error());
  if (call.json) {
    print_json(*result);
    return 0;
  }
  for (const std::string warning : result->at("warnings"))
    fmt::print(stderr, "warning: {}\n", warning);
  fmt::print("{}: keys={} index={} time={}\n", call.out, result->at("keys").dump(),
             result->at("index").dump(), result->at("time").dump());
  return 0;
}

int run_list_backup(const std::string& from, bool json) {
  const auto all = History::open_all(from);
  if (!all) return report_error("backup list", json, all.error());
  const History& history = all->back();
  Survey found = survey(history, SurveyDepth::kEverything);
  if (found.periods.empty()) {
    found.problems.emplace_back("nothing can be restored");
  } else if (const raft::Index last = found.periods.back().last.index; last < history.end()) {
    found.problems.push_back(
        fmt::format("the newest entries, {} to {}, can't be restored", last + 1, history.end()));
  }
  const bool ok = found.problems.empty();
  std::vector<std::string> earlier;
  for (size_t i = 0; i + 1 < all->size(); ++i) earlier.push_back((*all)[i].path());
  if (json) {
    Json result = json_of(history, found, ok);
    result["earlier_archives"] = earlier;
    print_json(result);
  } else {
    print_survey(history, found);
    for (const std::string& path : earlier) fmt::print("earlier   {}\n", path);
  }
  return ok ? 0 : kExitFailed;
}

}  // namespace raftkv::server
