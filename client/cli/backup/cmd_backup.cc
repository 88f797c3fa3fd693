// backup adds to an archive, once or all the time. backup expect and backup end tell the cluster
// whether it should have one.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "client/cli/backup/backup_records.h"
#include "client/cli/backup/shard_backup.h"
#include "client/cli/commands.h"
#include "client/cli/info_text.h"
#include "client/cli/json_text.h"
#include "client/cli/progress_line.h"
#include "client/cli/status/deployment.h"

namespace raftkv::client {
namespace {

// Parses "90s", "15m", "6h", "7d". A bare number is refused: "--keep 7", taken for seconds, would
// remove nearly all backups.
std::optional<std::chrono::seconds> parse_age(std::string_view text) {
  constexpr std::string_view kUnits = "smhd";
  constexpr uint64_t kSeconds[] = {1, 60, 3600, 86'400};
  constexpr uint64_t kCountMax = 100'000;
  const size_t unit = text.empty() ? std::string_view::npos : kUnits.find(text.back());
  if (unit == std::string_view::npos) return std::nullopt;
  const auto count = info_number(text.substr(0, text.size() - 1));
  if (!count || *count == 0 || *count > kCountMax) return std::nullopt;
  return std::chrono::seconds(*count * kSeconds[unit]);
}

constexpr char kLocationHelp[] = "a directory, s3://bucket/path, or remote:path of rclone";
constexpr char kFollowMaxAge[] = "5m";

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

// Reads the values of flags, and keeps the first error.
struct BackupFlagReader {
  // `fallback` stands for an empty `text`.
  std::chrono::seconds age(std::string_view flag, std::string_view text,
                           std::string_view fallback = "") {
    const auto parsed = parse_age(text.empty() ? fallback : text);
    if (!parsed && error.empty()) {
      error = fmt::format("--{} takes a time such as 30m, 6h or 7d, not '{}'", flag, text);
    }
    return parsed.value_or(std::chrono::seconds(0));
  }
  storage::Location location(const std::string& text) {
    const auto parsed = storage::Location::parse(text);
    if (!parsed && error.empty()) error = "--to: " + parsed.error().text;
    return parsed.value_or(storage::Location::directory("."));
  }
  // Prints the error, if there is one.
  bool failed(const Console& console, std::string_view command) const {
    if (!error.empty()) console.err(fmt::format("raftkv-cli: {}: {}\n", command, error));
    return !error.empty();
  }

  std::string error;
};

class BackupCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.required_text("to", &to_, kLocationHelp);
    flags.toggle("follow", &follow_,
                 "keep archiving committed writes until the process is stopped");
    flags.text("keep", &keep_,
               "remove what is not needed to restore this much of the past, such as 36h or 7d;\n"
               "      default: remove nothing");
    flags.text("max_age", &max_age_,
               "the cluster warns if this backup gets older; none for one that is not repeated;\n"
               "      default: the limit that it has, or at first 5m with --follow, else 26h");
    flags.text("snapshot_every", &snapshot_every_, "with --follow: the time between two snapshots");
    flags.text("interval", &interval_,
               "with --follow: how often the log is uploaded, the archive is checked, and the\n"
               "      cluster is told; default: 5s for a directory, else 10s");
    flags.text("reread_every", &reread_every_,
               "with --follow: how often a check reads files again that look unchanged;\n"
               "      default: 1h for a directory, else 24h");
    flags.number("deadline", &deadline_s_, 1, 86'400,
                 "seconds in which a snapshot must be downloaded");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    BackupFlagReader read;
    BackupPlan plan{.nodes = nodes,
                    .location = read.location(to_),
                    .follow = follow_,
                    .snapshot_every = read.age("snapshot_every", snapshot_every_),
                    .retry_timeout = std::chrono::milliseconds(common.timeout_ms),
                    .snapshot_time_max = std::chrono::seconds(deadline_s_)};
    const bool remote = plan.location.is_remote();
    plan.interval = read.age("interval", interval_, remote ? "10s" : "5s");
    plan.reread_every = read.age("reread_every", reread_every_, remote ? "24h" : "1h");
    if (!keep_.empty()) plan.keep = read.age("keep", keep_);
    plan.max_age_is_default = max_age_.empty();
    if (max_age_.empty() && !follow_) {
      plan.max_age = kNightlyMaxAge;
    } else if (max_age_ != "none") {
      plan.max_age = read.age("max_age", max_age_, kFollowMaxAge);
    }
    if (is_in_data_directory(plan.location)) {
      read.error = "--to is in the data directory of a node. Choose a place on another disk";
    }
    if (read.failed(console, "backup")) return kExitUsage;
    plan.notify = [&console](const std::string& text) { console.err(text + "\n"); };
    if (follow_)
      return report_error(console, common.json, "backup", follow_shards(plan, common.shard));
    const auto backups = execute(console, std::move(plan), common.shard);
    if (!backups) return report_error(console, common.json, "backup", backups.error().text);
    std::vector<ProbedShard> shards;
    for (const auto& [number, outcome] : *backups) shards.push_back({.number = number});
    return run_on_shards(console, common.json, shards,
                         [&](const Console& own, const ProbedShard& shard) -> int {
                           const auto& outcome = backups->at(shard.number);
                           if (!outcome)
                             return report_error(own, common.json, "backup", outcome.error().text);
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
  std::string keep_;
  std::string max_age_;
  std::string interval_;
  std::string reread_every_;
  int64_t deadline_s_ = 3600;
  std::string snapshot_every_ = "6h";
};

class BackupExpectCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("to", &to_, "the location, as raftkv-cli backup gets it");
    flags.text("max_age", &max_age_,
               "the cluster warns if the backup gets older; give 26h for a nightly one;\n"
               "      default: the limit that it has, or else 5m");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    BackupFlagReader read;
    const std::string where = read.location(to_).canonical_text();
    const std::chrono::seconds max_age = read.age("max_age", max_age_, kFollowMaxAge);
    if (read.failed(console, "backup expect")) return kExitUsage;
    return run_on_each_shard(console, nodes, common, "backup expect",
                             [&](const Console& own, const ProbedShard& shard) {
                               return expect(own, shard.nodes, common, where, max_age);
                             });
  }

 private:
  int expect(const Console& console, const std::vector<Address>& nodes, const CommonFlags& common,
             const std::string& where, std::chrono::seconds max_age) const {
    ClusterProbe probe(nodes);
    const auto leader = find_leader(probe, std::chrono::milliseconds(common.timeout_ms));
    if (leader && max_age_.empty()) {
      const std::chrono::seconds recorded = recorded_max_ages(*leader)[where];
      if (recorded.count() != 0) max_age = recorded;
    }
    const auto reply =
        leader ? expect_backup(*leader, where, max_age) : std::unexpected(leader.error());
    if (!reply) return report_error(console, common.json, "backup expect", reply.error().text);
    console.out(common.json ? dump({{"ok", true}, {"location", where}})
                            : fmt::format("The cluster expects a backup at {} that is at most {} s "
                                          "old.\n",
                                          where, max_age.count()));
    return kExitOk;
  }

  std::string to_;
  std::string max_age_;
};

class BackupEndCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("to", &to_, "the location, as raftkv-cli backup got it");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    BackupFlagReader read;
    const std::string where = read.location(to_).canonical_text();
    if (read.failed(console, "backup end")) return kExitUsage;
    return run_on_each_shard(console, nodes, common, "backup end",
                             [&](const Console& own, const ProbedShard& shard) {
                               return end(own, shard.nodes, common, where);
                             });
  }

 private:
  static int end(const Console& console, const std::vector<Address>& nodes,
                 const CommonFlags& common, const std::string& where) {
    ClusterProbe probe(nodes);
    const auto leader = find_leader(probe, std::chrono::milliseconds(common.timeout_ms));
    const auto reply =
        leader ? send_backup_command(*leader, {"END", where}) : std::unexpected(leader.error());
    if (!reply) return report_error(console, common.json, "backup end", reply.error().text);
    if (reply->integer == 0) {
      std::vector<std::string> known;
      for (const auto& [location, max_age] : recorded_max_ages(*leader)) known.push_back(location);
      return report_error(console, common.json, "backup end",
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

std::unique_ptr<CliCommand> make_backup_expect_command() {
  return std::make_unique<BackupExpectCommand>();
}
std::unique_ptr<CliCommand> make_backup_end_command() {
  return std::make_unique<BackupEndCommand>();
}
std::unique_ptr<CliCommand> make_backup_command() {
  return std::make_unique<BackupCommand>();
}

}  // namespace raftkv::client
