// snapshot: a node saves its data on its disk. export: the data is also downloaded to a file.
#include <fmt/format.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "client/admin/snapshot.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "client/cli/output/progress_line.h"
#include "client/transfer/export.h"
#include "client/transfer/shard_export.h"
#include "storage/archive/shard_files.h"

namespace raftkv::client {
namespace {

using Json = nlohmann::json;

// The base of `snapshot` and `export`: the flags --node and --deadline, and error output.
class SnapshotCommandBase : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.text("node", &plan_.node, "which node, by its id or as host:port; default: the leader");
    flags.number("deadline", &deadline_s_, 1, 86'400, "seconds until it must be done");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    started_at_ = Clock::now();
    plan_.nodes = nodes;
    plan_.deadline = started_at_ + std::chrono::seconds(deadline_s_);
    plan_.find_timeout = common.timeout();
    return execute(console, common);
  }

 protected:
  virtual int execute(const Console& console, const CommonFlags& common) = 0;

  double seconds() const {
    return std::chrono::duration<double>(Clock::now() - started_at_).count();
  }

  SnapshotPlan plan_;

 private:
  int64_t deadline_s_ = 3600;
  Clock::time_point started_at_;
};

Json json_of(const TakenSnapshot& snapshot, double seconds) {
  return {{"ok", true},
          {"node", snapshot.info.node},
          {"address", snapshot.node.to_string()},
          {"index", snapshot.info.index},
          {"term", snapshot.info.term},
          {"time_ms", snapshot.info.time_ms},
          {"bytes", snapshot.info.bytes},
          {"seconds", seconds}};
}

class TakeSnapshotCommand : public SnapshotCommandBase {
 protected:
  int execute(const Console& console, const CommonFlags& common) override {
    // A node that is named by its address needs no shard.
    const auto shard = common.shard == 0 && plan_.node.contains(':')
                           ? plan_.nodes
                           : find_one_shard(plan_.nodes, common);
    if (!shard) return report_error(console, common, shard.error().text);
    plan_.nodes = *shard;
    const auto taken = take_snapshot_with_progress(console);
    if (!taken) return report_error(console, common, taken.error().text);
    if (common.json) {
      console.out(dump(json_of(*taken, seconds())));
    } else {
      console.out(fmt::format("n{} {}: snapshot_index={} bytes={} elapsed={:.2f}s\n",
                              taken->info.node, taken->node.to_string(), taken->info.index,
                              taken->info.bytes, seconds()));
    }
    return kExitOk;
  }

 private:
  Result<TakenSnapshot> take_snapshot_with_progress(const Console& console) const {
    ProgressLine progress(console);
    return take_snapshot(plan_, progress.of("keys saved"));
  }
};

class ExportCommand : public SnapshotCommandBase {
  // Calls `exporter` with the plan. The line of progress is gone when this returns.
  template <typename Exporter>
  auto write(const Console& console, Exporter exporter) const {
    ProgressLine progress(console);
    return exporter(ExportPlan{.snapshot = plan_,
                               .file = file_,
                               .replace = replace_,
                               .for_valkey = format_ == "valkey"},
                    ExportProgress{.saving = progress.of("keys saved by the node"),
                                   .loading = progress.of("bytes downloaded")});
  }

 public:
  void declare(Flags& flags) override {
    flags.required_text(
        "out", &file_,
        "the RDB file to write; with shards, dump.rdb stands for dump.shard-1.rdb and so on");
    flags.toggle("replace", &replace_, "overwrite the file if it is there already");
    flags.text("format", &format_,
               "redis or valkey: which of them is to load the file, if fields of hashes have TTLs");
    SnapshotCommandBase::declare(flags);
  }

 protected:
  int execute(const Console& console, const CommonFlags& common) override {
    if (format_ != "redis" && format_ != "valkey")
      return report_usage_error(console, common,
                                fmt::format("--format is redis or valkey, not '{}'", format_));
    const auto shards = find_shards(plan_.nodes, common.shard, common.timeout());
    if (!shards) return report_error(console, common, shards.error().text);
    if (shards->size() > 1) return export_all(console, common, *shards);
    plan_.nodes = shards->front().nodes;
    const auto outcome = write(console, run_export);
    if (!outcome) return report_error(console, common, outcome.error().text);
    if (common.shard == 0 && !outcome->shard.is_alone()) {
      return report_error(
          console, common,
          fmt::format("{} has only the keys of shard {}, because the node did not name the other "
                      "shards in time. Export again, or give --shard",
                      file_, outcome->shard.number));
    }
    if (common.shard == 0) warn_of_older_files(console, {{0, *outcome}});
    return report(console, common, file_, *outcome);
  }

 private:
  int export_all(const Console& console, const CommonFlags& common,
                 const std::vector<ProbedShard>& shards) const {
    if (!plan_.node.empty())
      return report_error(console, common, "with several shards, --node needs --shard");
    const auto outcomes =
        write(console, [&](const ExportPlan& plan, const ExportProgress& progress) {
          return export_shards(plan, shards, progress);
        });
    if (!outcomes) return report_error(console, common, outcomes.error().text);
    warn_of_older_files(console, *outcomes);
    std::vector<ProbedShard> exported;
    for (const auto& [number, outcome] : *outcomes) exported.push_back({.number = number});
    return run_on_shards(console, common.json, exported,
                         [&](const Console& own, const ProbedShard& shard) {
                           return report(own, common, storage::shard_file_name(file_, shard.number),
                                         outcomes->at(shard.number));
                         });
  }

  // The names change with the number of shards, so a nightly job may go on copying an old file.
  // `written`: by shard; 0 for a cluster without shards.
  void warn_of_older_files(const Console& console,
                           const std::map<uint32_t, ExportOutcome>& written) const {
    for (uint32_t shard = 0; shard <= kShardsMax; ++shard) {
      const std::string file = shard == 0 ? file_ : storage::shard_file_name(file_, shard);
      if (std::error_code unknown;
          written.contains(shard) || !std::filesystem::exists(file, unknown))
        continue;
      console.err(fmt::format(
          "warning: {} is older, and not a part of this export. Move it away.\n", file));
    }
  }

  int report(const Console& console, const CommonFlags& common, const std::string& file,
             const ExportOutcome& outcome) const {
    const TakenSnapshot& snapshot = outcome.snapshot;
    if (snapshot.info.index < snapshot.info.unconfirmed_log_end) {
      return report_error(console, common, incomplete_text(file, outcome));
    }
    if (common.json) {
      Json object = json_of(snapshot, seconds());
      object.update({{"file", file}, {"keys", outcome.keys}, {"bytes", outcome.bytes}});
      console.out(dump(object));
    } else {
      console.out(fmt::format("{}: keys={} bytes={} snapshot_index={} node=n{} elapsed={:.2f}s\n",
                              file, outcome.keys, outcome.bytes, snapshot.info.index,
                              snapshot.info.node, seconds()));
    }
    if (snapshot.info.unconfirmed_log_end != 0) {
      console.err("warning: this node has not reached a leader. Others may have newer writes.\n");
    }
    if (outcome.hidden_keys != 0) {
      console.err(fmt::format(
          "warning: slots are moving, so the file also has {} stale keys of other shards. RaftKV "
          "leaves them out. For Redis or Valkey, export again after the move.\n",
          outcome.hidden_keys));
    }
    if (!common.json) name_needed_server(outcome, console);
    if (outcome.unportable_streams.count != 0) {
      console.err(fmt::format(
          "warning: a field of exactly 16,378 or 2,097,146 bytes is in {}. RaftKV and Redis 7 read "
          "it, but Redis 8.8 and Valkey 9.1 load the file and crash when they read the entry. For "
          "them, delete such entries and export again.\n",
          outcome.unportable_streams.text()));
    }
    return kExitOk;
  }

  static std::string incomplete_text(const std::string& file, const ExportOutcome& outcome) {
    const SnapshotInfo& info = outcome.snapshot.info;
    return fmt::format(
        "{} is incomplete: it has {} keys at snapshot_index={}, but lacks the log entries {} to {} "
        "of n{}, which may have acknowledged writes. The node can't apply them without a leader. "
        "The file was kept. If the quorum is permanently lost and the node still has its log, "
        "forcing a new cluster recovers these entries (docs/operating/recovery.md)",
        file, outcome.keys, info.index, info.index + 1, info.unconfirmed_log_end, info.node);
  }

  void name_needed_server(const ExportOutcome& outcome, const Console& console) const {
    for (const KeyList* keys : {&outcome.documents, &outcome.bloom_filters}) {
      if (keys->count == 0) continue;
      console.err(fmt::format(
          "The file has {}. Besides RaftKV only a server with the module for that type loads it.\n",
          keys->text()));
    }
    const bool valkey = format_ == "valkey";
    if (outcome.newer_streams.count != 0) {
      const std::string streams = outcome.newer_streams.text();
      console.err(valkey
                      ? fmt::format("The file is for Valkey 9 and later. It lacks what XADD IDMP "
                                    "and XCFGSET have stored in {}.\n",
                                    streams)
                      : fmt::format("XADD IDMP, XCFGSET or XNACK was used in {}, so besides RaftKV "
                                    "only Redis 8.8 and later load the file; see --format.\n",
                                    streams));
    } else if (outcome.needs_newer_server) {
      console.err(
          fmt::format("Fields of hashes have TTLs, so besides RaftKV only {} and later load the "
                      "file; see --format.\n",
                      valkey ? "Valkey 9" : "Redis 7.4"));
    }
  }

  std::string file_;
  std::string format_ = "redis";
  bool replace_ = false;
};

}  // namespace

CliCommandSpecs snapshot_commands() {
  return {
      {"snapshot", "take a snapshot on a node",
       "Waits until the snapshot is on the node's disk. Costs nothing if there is nothing new.",
       make_command<TakeSnapshotCommand>},
      {"export", "write the data of the running cluster to an RDB file",
       "Has a node take a snapshot, downloads it, and verifies it. Stock Redis loads the file.",
       make_command<ExportCommand>},
  };
}

}  // namespace raftkv::client
