// backup list, backup verify, restore.
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>

#include "client/backup/shard_backup.h"
#include "client/backup/system_ports.h"
#include "client/backup/verify.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "storage/archive/restore_job.h"

namespace raftkv::client {
namespace {

constexpr char kSourceHelp[] =
    "a backup location (a directory, s3://bucket/path, or an rclone remote:path), a single archive "
    "in that location, or a node's data directory";

// This process becomes raftkv-server; returns only on failure.
int exec_server(const Console& console, storage::RestoreJob job, const CommonFlags& common) {
  if (job.from.empty()) job.from = ".";
  job.shard = static_cast<uint32_t>(common.shard);
  job.json = common.json;
  std::vector<std::string> arguments = job.encode();
  arguments.insert(arguments.begin(), server_program());
  std::vector<char*> argv;
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  ::execvp(argv[0], argv.data());
  console.err(fmt::format("raftkv-cli: {}: {}\n", kNeedsServer, std::strerror(errno)));
  return kExitFailed;
}

class BackupVerifyCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("from", &from_, "the backup location, as passed to 'raftkv-cli backup --to'");
    flags.number(
        "digest_wait_s", &digest_wait_s_, 0, 86'400,
        fmt::format("how long to wait for the cluster to compute a digest after a new snapshot, in "
                    "seconds (default: while the leader is computing it, plus {})",
                    kDigestArchivingWait.count()));
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto location = storage::Location::parse(from_);
    if (!location) return report_usage_error(console, common, "--from: " + location.error().text);
    return run_on_each_shard(console, nodes, common,
                             [&](const Console& own, const ProbedShard& shard) {
                               const auto joined = check_stands_for_shard(shard);
                               if (!joined && common.shard == 0)
                                 return report_error(own, common, joined.error().text);
                               return verify_and_print(own, shard.nodes, common, *location);
                             });
  }

 private:
  int verify_and_print(const Console& console, const std::vector<Address>& nodes,
                       const CommonFlags& common, const storage::Location& location) {
    const auto notify = [&console](const std::string& text) { console.err(text + "\n"); };
    std::optional<std::chrono::seconds> digest_wait;
    if (digest_wait_s_ >= 0) digest_wait.emplace(digest_wait_s_);
    const auto report = verify_backup({.location = location,
                                       .timeout = common.timeout(),
                                       .digest_wait = digest_wait,
                                       .notify = notify},
                                      *system_ports(nodes));
    if (!report) return report_error(console, common, report.error().text);
    for (const std::string warning : report->at("warnings")) notify("warning: " + warning);
    console.out(common.json ? dump(*report)
                            : fmt::format("{}: restored keys={} index={} time={}; the digest at "
                                          "index {} matches the cluster's\n",
                                          report->value("archive", ""), report->at("keys").dump(),
                                          report->at("index").dump(), report->at("time").dump(),
                                          report->at("compared_index").dump()));
    return kExitOk;
  }

  std::string from_;
  int64_t digest_wait_s_ = -1;  // -1: not given
};

class BackupListCommand : public CliCommand {
 public:
  void declare(Flags& flags) override { flags.argument("from", &from_, kSourceHelp); }
  bool takes_shard() const override { return true; }
  int run(const Console& console, const std::vector<Address>&, const CommonFlags& common) override {
    return exec_server(console, {.from = from_, .only_lists = true}, common);
  }

 private:
  std::string from_;
};

class RestoreCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("from", &job_.from, kSourceHelp);
    flags.text("out", &job_.out,
               "the RDB file to write, which must not exist yet; required without --plan. For a "
               "sharded cluster, one file is "
               "written per shard: dump.rdb becomes dump.shard-1.rdb and so on");
    flags.text("until", &job_.until,
               "restore to this point in time, such as '2026-12-26 14:02:11'. The time is "
               "interpreted as local time unless it includes a time zone");
    flags.number("before_index", &job_.before_index, 2, INT64_MAX,
                 "restore to just before the log entry with this index; an alternative to --until");
    flags.text("slots", &job_.slots,
               "the slots to restore, such as 0-99,200; requires --shard. Each slot is restored "
               "from the archive that has the most recent data for it");
    flags.text(
        "cluster_id", &job_.cluster_id,
        "the ID of the cluster to restore, if the location contains backups of several clusters");
    flags.toggle("plan", &job_.only_plans,
                 "only show which archives would restore the whole cluster, and to what time. "
                 "Verifies their checksums, and fails if any slot would be missing");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>&, const CommonFlags& common) override {
    return exec_server(console, job_, common);
  }

 private:
  storage::RestoreJob job_;
};

}  // namespace

CliCommandSpecs restore_commands() {
  return {
      {"backup list", "show what can be restored from an archive or a data directory",
       "Checks all files and lists the restorable time ranges, any gaps, and any FLUSHALL or\n"
       "FLUSHDB commands. Does not contact any node. Exits with code 1 if a file is damaged or\n"
       "nothing can be restored.",
       make_command<BackupListCommand>},
      {"backup verify", "verify a backup with a test restore",
       "Restores the latest state, compares it with the cluster's digest, and reports the result\n"
       "to the cluster. Requires raftkv-server, as much memory as a node, and free space in\n"
       "TMPDIR.",
       make_command<BackupVerifyCommand>},
      {"restore", "restore a backup to an RDB file, at a chosen point in time",
       "Reads an archive or a node's data directory, even while that node is running. Does not\n"
       "contact or modify the cluster. Requires raftkv-server and as much memory as a node.",
       make_command<RestoreCommand>},
  };
}

}  // namespace raftkv::client
