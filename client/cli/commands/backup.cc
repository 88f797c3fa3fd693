// backup adds to an archive, once or all the time. backup expect and backup end tell the cluster
// whether it should have one.
#include <fmt/format.h>
#include <fmt/ranges.h>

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

constexpr char kLocationHelp[] = "a directory, s3://bucket/path, or remote:path of rclone";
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
    flags.duration("keep", &keep_,
                   "remove what is not needed to restore this much of the past, such as 36h or 7d; "
                   "default: remove nothing");
    flags.toggle("dry_run", &dry_run_, "show what --keep would remove, and change nothing");
    flags.duration(
        "max_age", &max_age_,
        "the cluster warns if this backup gets older; none for one that is not repeated; "
        "default: the limit that it has, or at first 5m with --follow, else 26h",
        "none");
    flags.duration("snapshot_every", &snapshot_every_,
                   "with --follow: the time between two snapshots; default: 6h");
    flags.duration("interval", &interval_,
                   "with --follow: how often the log is uploaded, the archive is checked, and the "
                   "cluster is told; default: 5s for a directory, else 10s");
    flags.duration("reread_every", &reread_every_,
                   "with --follow: how often a check reads files again that look unchanged; "
                   "default: 1h for a directory, else 24h");
    flags.number("deadline", &deadline_s_, 1, 86'400,
                 "seconds in which a snapshot must be downloaded");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    if (!follow_ && (snapshot_every_ || interval_ || reread_every_)) {
      return report_usage_error(console, common,
                                "--snapshot_every, --interval and --reread_every need --follow");
    }
    const auto location = storage::Location::parse(to_);
    if (!location) return report_usage_error(console, common, "--to: " + location.error().text);
    if (is_in_data_directory(*location)) {
      return report_usage_error(
          console, common,
          "--to is in the data directory of a node. Choose a place on another disk");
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
      console.err(
          found->obstacle +
          ".\nThe following applies once that is resolved, which a backup of all shards may do.\n");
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
      console.out("No file would be removed.\n");
    } else {
      console.out(fmt::format(
          "{} would be removed. The archive{} would begin at {}, instead of {}.\n",
          plural(found->files, "file"), slots.empty() ? "" : " of the slots " + slots.text(),
          local_time_text(found->would_begin_ms / 1000), local_time_text(found->begins_ms / 1000)));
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
  int64_t deadline_s_ = 3600;
  std::optional<std::chrono::seconds> snapshot_every_;
};

class BackupExpectCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("to", &to_, "the location, as raftkv-cli backup gets it");
    flags.duration("max_age", &max_age_,
                   "the cluster warns if the backup gets older; give 26h for a nightly one; "
                   "default: the limit that it has, or else 5m");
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
    console.out(common.json ? dump({{"ok", true}, {"location", where}})
                            : fmt::format("The cluster expects a backup at {} that is at most {} s "
                                          "old.\n",
                                          where, max_age.count()));
    return kExitOk;
  }

  std::string to_;
  std::optional<std::chrono::seconds> max_age_;
};

class BackupEndCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("to", &to_, "the location, as raftkv-cli backup got it");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto location = storage::Location::parse(to_);
    if (!location) return report_usage_error(console, common, "--to: " + location.error().text);
    const std::string where = location->canonical_text();
    return run_on_each_shard(console, nodes, common,
                             [&](const Console& own, const ProbedShard& shard) {
                               return end(own, shard.nodes, common, where);
                             });
  }

 private:
  static int end(const Console& console, const std::vector<Address>& nodes,
                 const CommonFlags& common, const std::string& where) {
    const auto ports = system_ports(nodes);
    const auto leader = find_leader(*ports, common.timeout());
    const auto reply =
        leader ? ports->call(leader->address, {"END", where}) : std::unexpected(leader.error());
    if (!reply) return report_error(console, common, reply.error().text);
    if (reply->integer == 0) {
      std::vector<std::string> known;
      for (const auto& [location, backup] : leader->backups) known.push_back(location);
      return report_error(console, common,
                          fmt::format("the cluster knows no backup at {}{}{}", where,
                                      known.empty() ? "" : ", only at ", fmt::join(known, ", ")));
    }
    console.out(common.json
                    ? dump({{"ok", true}, {"location", where}})
                    : fmt::format("The cluster no longer expects a backup at {}. Its files stay.\n",
                                  where));
    return kExitOk;
  }

  std::string to_;
};

}  // namespace

CliCommandSpecs backup_commands() {
  return {
      {"backup", "add a snapshot and the log to an archive",
       "Each cluster gets a folder of its own. With --follow it keeps copying every "
       "committed write,\n"
       "so that any moment can be restored, and it checks and repairs the archive.",
       make_command<BackupCommand>},
      {"backup expect", "let the cluster warn until a backup works",
       "raftkv-cli backup does this itself, but only once it can log in.",
       make_command<BackupExpectCommand>},
      {"backup end", "tell the cluster that a backup was ended on purpose",
       "Clears the backup's warning. Stop raftkv-cli backup first. No file is removed.",
       make_command<BackupEndCommand>},
  };
}

}  // namespace raftkv::client
