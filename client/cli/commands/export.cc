// export: has a node take a snapshot, and downloads it to an RDB file.
#include <fmt/format.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "base/plural.h"
#include "client/admin/snapshot.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "client/cli/output/progress_line.h"
#include "client/progress_deadline.h"
#include "client/transfer/export.h"
#include "client/transfer/shard_export.h"
#include "storage/archive/shard_files.h"

namespace raftkv::client {
namespace {

class ExportCommand : public CliCommand {
  // Calls `exporter` with the plan. The progress line is cleared when this returns.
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
    flags.required_text("out", &file_,
                        "the RDB file to write. For a sharded cluster, one file is written per "
                        "shard: dump.rdb becomes dump.shard-1.rdb and so on");
    flags.toggle("replace", &replace_, "overwrite the file if it already exists");
    flags.text("format", &format_,
               "the type of server that will load the file: 'redis' or 'valkey'. The formats "
               "differ if any hash fields have TTLs");
    flags.text("node", &plan_.node,
               "the node to export from, by ID or as host:port (default: the leader)");
    flags.number(
        "deadline", &deadline_s_, 1, 86'400,
        "time limit for the export, in seconds (default: no limit while it makes progress)");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    started_at_ = Clock::now();
    plan_.nodes = nodes;
    plan_.deadline = fixed_deadline(started_at_, std::chrono::seconds(deadline_s_));
    plan_.find_timeout = common.timeout();
    if (format_ != "redis" && format_ != "valkey")
      return report_usage_error(
          console, common, fmt::format("--format must be 'redis' or 'valkey', not '{}'", format_));
    const auto shards =
        find_shards(nodes, common.shard, common.timeout(), TopologySource::kAnyNode);
    if (!shards) return report_error(console, common, shards.error().text);
    if (shards->size() > 1) return export_all(console, common, *shards);
    plan_.nodes = shards->front().nodes;
    const auto outcome = write(console, run_export);
    if (!outcome) return report_error(console, common, outcome.error().text);
    if (common.shard == 0 && !outcome->shard.is_alone()) {
      return report_error(
          console, common,
          fmt::format("{} contains only the keys of shard {}, because {}, or specify --shard",
                      file_, outcome->shard.number,
                      outcome->shard.detached
                          ? "that shard is restored or outdated, and belongs to no cluster. Point "
                            "--nodes at a serving shard"
                          : "shards were added during the export. Export again"));
    }
    if (common.shard == 0) warn_of_older_files(console, {{0, *outcome}});
    return report(console, common, file_, *outcome);
  }

 private:
  int export_all(const Console& console, const CommonFlags& common,
                 const std::vector<ProbedShard>& shards) const {
    if (!plan_.node.empty())
      return report_error(console, common, "--node requires --shard in a sharded cluster");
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
          "warning: {} is an older file that is not part of this export. Move it elsewhere.\n",
          file));
    }
  }

  int report(const Console& console, const CommonFlags& common, const std::string& file,
             const ExportOutcome& outcome) const {
    const TakenSnapshot& snapshot = outcome.snapshot;
    if (snapshot.info.index < snapshot.info.unconfirmed_log_end) {
      return report_error(console, common, incomplete_text(file, outcome));
    }
    const double seconds = std::chrono::duration<double>(Clock::now() - started_at_).count();
    if (common.json) {
      console.out(dump({{"ok", true},
                        {"file", file},
                        {"keys", outcome.keys},
                        {"bytes", outcome.bytes},
                        {"node", snapshot.info.node},
                        {"address", snapshot.node.to_string()},
                        {"index", snapshot.info.index},
                        {"term", snapshot.info.term},
                        {"time_ms", snapshot.info.time_ms},
                        {"seconds", seconds}}));
    } else {
      console.out(fmt::format("{}: keys={} bytes={} snapshot_index={} node=n{} elapsed={:.2f}s\n",
                              file, outcome.keys, outcome.bytes, snapshot.info.index,
                              snapshot.info.node, seconds));
    }
    if (snapshot.info.unconfirmed_log_end != 0) {
      console.err(
          "warning: the exporting node has no contact with a leader. Other nodes may have newer "
          "writes.\n");
    }
    if (outcome.hidden_keys != 0) {
      console.err(
          fmt::format("warning: a slot move is in progress, so the file also contains {} from "
                      "other shards. RaftKV ignores stale keys on import. If you plan to load the "
                      "file into Redis or Valkey, export again after the move has finished.\n",
                      plural(outcome.hidden_keys, "stale key")));
    }
    if (!common.json) name_needed_server(outcome, console);
    if (outcome.unportable_streams.count != 0) {
      console.err(
          fmt::format("warning: found a field of exactly 16,378 or 2,097,146 bytes in {}. Redis "
                      "8.8 and Valkey 9.1 can load the file, but crash when they read a stream "
                      "entry with such a field. RaftKV and Redis 7 are not affected. To use an "
                      "affected server, delete these entries and export again.\n",
                      outcome.unportable_streams.text()));
    }
    return kExitOk;
  }

  static std::string incomplete_text(const std::string& file, const ExportOutcome& outcome) {
    const SnapshotInfo& info = outcome.snapshot.info;
    return fmt::format(
        "{} is incomplete. It contains {} (snapshot_index={}), but is missing log entries {} to "
        "{}, which may include acknowledged writes. Node n{} cannot apply these entries without a "
        "leader. The file was kept. If the quorum is permanently lost and the node still has its "
        "log, force a new cluster to recover these entries (see docs/operating/recovery.md)",
        file, plural(outcome.keys, "key"), info.index, info.index + 1, info.unconfirmed_log_end,
        info.node);
  }

  void name_needed_server(const ExportOutcome& outcome, const Console& console) const {
    for (const KeyList* keys : {&outcome.documents, &outcome.bloom_filters}) {
      if (keys->count == 0) continue;
      console.err(
          fmt::format("The file contains {}. To load the file, Redis or Valkey needs the module "
                      "for that data type.\n",
                      keys->text()));
    }
    const bool valkey = format_ == "valkey";
    if (outcome.newer_streams.count != 0) {
      const std::string streams = outcome.newer_streams.text();
      console.err(valkey ? fmt::format("The file requires Valkey 9 or later. Metadata stored by "
                                       "XADD IDMP and XCFGSET was omitted from {}.\n",
                                       streams)
                         : fmt::format("XADD IDMP, XCFGSET or XNACK was used on {}, so the file "
                                       "requires RaftKV, or Redis 8.8 or later; see --format.\n",
                                       streams));
    } else if (outcome.needs_newer_server) {
      console.err(
          fmt::format("Some hash fields have TTLs, so the file requires RaftKV, or {} or later; "
                      "see --format.\n",
                      valkey ? "Valkey 9" : "Redis 7.4"));
    }
  }

  std::string file_;
  std::string format_ = "redis";
  bool replace_ = false;
  int64_t deadline_s_ = 0;  // 0: none
  SnapshotPlan plan_;
  Clock::time_point started_at_;
};

}  // namespace

CliCommandSpecs export_commands() {
  return {
      {"export", "export the data of a running cluster to an RDB file",
       "Takes a snapshot on one node, then downloads and verifies it. Stock Redis can load the\n"
       "file.",
       make_command<ExportCommand>},
  };
}

}  // namespace raftkv::client
