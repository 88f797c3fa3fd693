// backup adds to an archive, once or all the time. backup expect and backup end tell the cluster
// whether it should have one.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <malloc.h>

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "base/plural.h"
#include "client/admin/info_text.h"
#include "client/backup/backup_records.h"
#include "client/backup/retention.h"
#include "client/backup/shard_backup.h"
#include "client/backup/system_ports.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "client/cli/output/progress_line.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;

constexpr char kLocationHelp[] =
    "the backup location: a directory, s3://bucket/path, or an rclone remote:path";
constexpr std::chrono::seconds kFollowMaxAge = 5min;

// True if `location` is the data directory of a node, or inside one. A restore would read the
// archive instead of the node's newer log, and the archive would be set aside with the node's data.
bool is_in_data_directory(const storage::Location& location) {
  if (location.is_remote()) return false;
  std::filesystem::path path = location.canonical_text();
  for (std::error_code unknown; path.has_relative_path(); path = path.parent_path()) {
    if (std::filesystem::is_regular_file(path / "IDENTITY", unknown)) return true;
  }
  return false;
}

class BackupCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.required_text("to", &to_, kLocationHelp);
    flags.toggle("follow", &follow_,
                 "keep archiving committed writes until the process is stopped");
    flags.duration(
        "keep", &keep_,
        "retention period, such as 36h or 7d; files are removed once they are no longer needed for "
        "point-in-time recovery within this period (default: keep everything)");
    flags.toggle("dry_run", &dry_run_, "show what --keep would remove, without changing anything");
    flags.duration("max_age", &max_age_,
                   "the maximum age of this backup before the cluster reports a warning; use "
                   "'none' for a one-off backup. Defaults to the current limit. If no limit is "
                   "set, the default is 5m with --follow and 26h without it",
                   "none");
    flags.duration("snapshot_every", &snapshot_every_,
                   "with --follow, how often to take a snapshot (default: 6h)");
    flags.duration("interval", &interval_,
                   "with --follow, how often to upload the log, check the archive and report to "
                   "the cluster (default: 5s for a directory, otherwise 10s)");
    flags.duration("reread_every", &reread_every_,
                   "with --follow, how often the archive check rereads files that appear unchanged "
                   "(default: 1h for a directory, otherwise 24h)");
    flags.number("deadline", &deadline_s_, 1, 86'400,
                 "time limit for downloading a snapshot, in seconds (default: no limit while it "
                 "makes progress)");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    if (!follow_ && (snapshot_every_ || interval_ || reread_every_)) {
      return report_usage_error(console, common,
                                "--snapshot_every, --interval and --reread_every require --follow");
    }
    const auto location = storage::Location::parse(to_);
    if (!location) return report_usage_error(console, common, "--to: " + location.error().text);
    if (is_in_data_directory(*location)) {
      return report_usage_error(
          console, common,
          "--to is inside a node's data directory; choose a location on another disk");
    }
    // Before the cluster is told to expect this backup, and would warn until it is ended.
    if (const auto found = location->check_program(); !found)
      return report_error(console, common, found.error().text);
    const bool remote = location->is_remote();
    BackupPlan plan{.nodes = nodes,
                    .location = *location,
                    .follow = follow_,
                    .interval = interval_.value_or(remote ? 10s : 5s),
                    .snapshot_every = snapshot_every_.value_or(6h),
                    .reread_every = reread_every_.value_or(remote ? 24h : 1h),
                    .max_age = max_age_.value_or(follow_ ? kFollowMaxAge : kNightlyMaxAge),
                    .max_age_is_default = !max_age_,
                    .keep = keep_,
                    .retry_timeout = common.timeout(),
                    .snapshot_time_max = std::chrono::seconds(deadline_s_)};
    plan.notify = [&console](const std::string& text) { console.err(text + "\n"); };
    if (dry_run_) {
      return run_on_each_shard(console, nodes, common,
                               [&](const Console& own, const ProbedShard& shard) {
                                 plan.nodes = shard.nodes;
                                 return preview(own, common, plan, shard.slots);
                               });
    }
    // Unless this threshold is set, glibc raises it whenever a large block is freed. The arenas of
    // the archiver's threads would then retain freed buffers, and resident memory would creep up.
    mallopt(M_MMAP_THRESHOLD, 128 << 10);
    if (follow_) return report_error(console, common, follow_shards(plan, common.shard));
    const auto backups = execute(console, std::move(plan), common.shard);
    if (!backups) return report_error(console, common, backups.error().text);
    std::vector<ProbedShard> shards;
    for (const auto& [number, outcome] : *backups) shards.push_back({.number = number});
    return run_on_shards(console, common.json, shards,
                         [&](const Console& own, const ProbedShard& shard) -> int {
                           const auto& outcome = backups->at(shard.number);
                           if (!outcome) return report_error(own, common, outcome.error().text);
                           print(own, common.json, *outcome);
                           return kExitOk;
                         });
  }

 private:
  static Result<ShardBackups> execute(const Console& console, BackupPlan plan, int64_t shard) {
    ProgressLine line(console);
    plan.progress = {line.of("keys saved by the node"), line.of("bytes downloaded")};
    return back_up_shards(plan, shard);
  }

  static int preview(const Console& console, const CommonFlags& common, const BackupPlan& plan,
                     const SlotSet& slots) {
    const auto found = preview_removal(plan);
    if (!found) return report_error(console, common, found.error().text);
    if (!found->obstacle.empty()) {
      console.err(found->obstacle +
                  ".\n"
                  "The preview below assumes that this problem has been resolved. Backing up all "
                  "shards may resolve it.\n");
    }
    if (common.json) {
      console.out(dump({{"ok", true},
                        {"dry_run", true},
                        {"slots", slots.text()},
                        {"removed_files", found->files},
                        {"obstacle", found->obstacle},
                        {"begins_ms", found->begins_ms},
                        {"would_begin_ms", found->would_begin_ms}}));
    } else if (found->files == 0) {
      console.out("No files would be removed.\n");
    } else {
      const std::string before = local_time_text(found->begins_ms / 1000);
      const std::string after = local_time_text(found->would_begin_ms / 1000);
      console.out(fmt::format(
          "{} would be removed. The archive{} would {}.\n", plural(found->files, "file"),
          slots.empty() || slots == SlotSet::all() ? "" : " for slots " + slots.text(),
          after == before ? "still start at " + after
                          : fmt::format("start at {} instead of {}", after, before)));
    }
    return kExitOk;
  }

  static void print(const Console& console, bool json, const BackupOutcome& outcome) {
    if (json) {
      return console.out(dump({{"ok", true},
                               {"archive", outcome.archive},
                               {"keys", outcome.keys},
                               {"snapshot_index", outcome.snapshot_index},
                               {"index", outcome.index},
                               {"removed_files", outcome.removed_files}}));
    }
    console.out(fmt::format("{}: keys={} snapshot_index={} index={} removed_files={}\n",
                            outcome.archive, outcome.keys, outcome.snapshot_index, outcome.index,
                            outcome.removed_files));
  }

  std::string to_;
  bool follow_ = false;
  bool dry_run_ = false;
  std::optional<std::chrono::seconds> keep_;
  std::optional<std::chrono::seconds> max_age_;
  std::optional<std::chrono::seconds> interval_;
  std::optional<std::chrono::seconds> reread_every_;
  int64_t deadline_s_ = 0;  // 0: none
  std::optional<std::chrono::seconds> snapshot_every_;
};

class BackupExpectCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("to", &to_, "the backup location, as passed to 'raftkv-cli backup --to'");
    flags.duration("max_age", &max_age_,
                   "the maximum age of the backup before the cluster reports a warning; use 26h "
                   "for a nightly backup (default: the current limit if one is set, otherwise 5m)");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto location = storage::Location::parse(to_);
    if (!location) return report_usage_error(console, common, "--to: " + location.error().text);
    const std::string where = location->canonical_text();
    return run_on_each_shard(console, nodes, common,
                             [&](const Console& own, const ProbedShard& shard) {
                               return expect(own, shard.nodes, common, where);
                             });
  }

 private:
  int expect(const Console& console, const std::vector<Address>& nodes, const CommonFlags& common,
             const std::string& where) const {
    const auto ports = system_ports(nodes);
    const auto leader = find_leader(*ports, common.timeout());
    const std::chrono::seconds recorded = leader ? leader->backup_max_age(where) : 0s;
    const std::chrono::seconds max_age =
        max_age_.value_or(recorded != 0s ? recorded : kFollowMaxAge);
    const auto reply =
        leader ? expect_backup(*ports, *leader, where, max_age) : std::unexpected(leader.error());
    if (!reply) return report_error(console, common, reply.error().text);
    console.out(common.json
                    ? dump({{"ok", true}, {"location", where}})
                    : fmt::format("The cluster now expects a backup at {} (maximum age: {} s).\n",
                                  where, max_age.count()));
    return kExitOk;
  }

  std::string to_;
  std::optional<std::chrono::seconds> max_age_;
};

class BackupEndCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("to", &to_, "the backup location, as passed to 'raftkv-cli backup --to'");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto location = storage::Location::parse(to_);
    if (!location) return report_usage_error(console, common, "--to: " + location.error().text);
    const std::string where = location->canonical_text();
    const auto shards = find_shards(nodes, common.shard, common.timeout());
    if (!shards) return report_error(console, common, shards.error().text);
    // A shard that was added or replaced since the last backup has no record of it.
    const bool is_registered = std::ranges::any_of(*shards, [&where](const ProbedShard& shard) {
      return std::ranges::any_of(shard.status.nodes, [&where](const NodeStatus& node) {
        return node.role == "leader" && node.backups.contains(where);
      });
    });
    return run_on_shards(console, common.json, *shards,
                         [&](const Console& own, const ProbedShard& shard) {
                           return end(own, shard.nodes, common, where, is_registered);
                         });
  }

 private:
  static int end(const Console& console, const std::vector<Address>& nodes,
                 const CommonFlags& common, const std::string& where, bool is_registered) {
    const auto ports = system_ports(nodes);
    const auto leader = find_leader(*ports, common.timeout());
    const auto reply =
        leader ? ports->call(leader->address, {"END", where}) : std::unexpected(leader.error());
    if (!reply) return report_error(console, common, reply.error().text);
    if (reply->integer == 0 && !is_registered) {
      std::vector<std::string> known;
      for (const auto& [location, backup] : leader->backups) known.push_back(location);
      return report_error(
          console, common,
          fmt::format("no backup is registered at {}{}{}", where,
                      known.empty() ? "" : "; registered locations: ", fmt::join(known, ", ")));
    }
    console.out(
        common.json
            ? dump({{"ok", true}, {"location", where}})
            : fmt::format("The cluster no longer expects a backup at {}. No files were removed.\n",
                          where));
    return kExitOk;
  }

  std::string to_;
};

}  // namespace

CliCommandSpecs backup_commands() {
  return {
      {"backup", "back up the cluster (snapshot and log) to an archive",
       "Each cluster or shard gets its own subdirectory. With --follow, the command archives\n"
       "every committed write for point-in-time recovery, and also checks and repairs the\n"
       "archive.",
       make_command<BackupCommand>},
      {"backup expect", "register a backup, so that the cluster warns if it is missing",
       "The cluster reports a warning until the backup succeeds. 'raftkv-cli backup' also\n"
       "registers the backup, but only if it can connect and authenticate.",
       make_command<BackupExpectCommand>},
      {"backup end", "unregister a backup that you no longer run",
       "Clears the warning about this backup. Stop the 'raftkv-cli backup' process first. No\n"
       "files are removed.",
       make_command<BackupEndCommand>},
  };
}

}  // namespace raftkv::client
