// backup list, backup verify and restore. They need the state machine, so raftkv-server does their
// work (server/restore/commands.h).
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <thread>

#include "base/error.h"
#include "client/cli/backup/backup_records.h"
#include "client/cli/backup/shard_backup.h"
#include "client/cli/commands.h"
#include "client/cli/json_text.h"
#include "client/cli/status/deployment.h"
#include "storage/archive/archive.h"
#include "storage/disk/run_program.h"

namespace raftkv::client {
namespace {

constexpr char kNewest[] = "newest";
constexpr char kSourceHelp[] =
    "the location of a backup (a directory, s3://bucket/path, or remote:path of rclone), one\n"
    "      archive in it, or the data directory of a node";
constexpr char kNeedsServer[] = "this command needs raftkv-server, beside raftkv-cli or in PATH";

// Prefers the binary next to this one, which is of the same release.
std::string server_program() {
  constexpr char kProgram[] = "raftkv-server";
  std::error_code unknown;
  const auto beside =
      std::filesystem::read_symlink("/proc/self/exe", unknown).parent_path() / kProgram;
  return !unknown && ::access(beside.c_str(), X_OK) == 0 ? beside.string() : kProgram;
}

// This process becomes raftkv-server; returns only on failure.
int exec_server(const Console& console, std::vector<std::string> arguments, bool json) {
  arguments.insert(arguments.begin(), server_program());
  if (json) arguments.emplace_back("--print_json");
  std::vector<char*> argv;
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  ::execvp(argv[0], argv.data());
  console.err(fmt::format("raftkv-cli: {}: {}\n", kNeedsServer, std::strerror(errno)));
  return kExitFailed;
}

// Restores the newest state into a temporary file. Returns the JSON object of raftkv-cli restore.
// An error means that this machine can't try it, and says nothing about the archive.
Result<nlohmann::json> try_restore(const storage::Location& archive) {
  const auto failure = [](const std::string& why) {
    return std::unexpected(why + ". The archive was not checked");
  };
  if (archive.is_remote()) {
    const auto listed = archive.list();
    if (!listed) return failure(listed.error().text);
  }
  const auto scratch = storage::ScratchDirectory::create();
  if (!scratch) return failure(scratch.error().text);
  const auto ran = storage::run_program(
      {.arguments = {server_program(), "--restore=" + archive.argument(),
                     "--restore_out=" + (*scratch)->path() + "/dump.rdb", "--print_json"},
       .capture_errors = false});
  if (!ran) return failure(ran.error().text);
  if (ran->exit_code == storage::ProgramResult::kNotStarted) return failure(kNeedsServer);
  auto result = nlohmann::json::parse(ran->output, nullptr, false);
  if (result.is_object()) return result;
  const std::string why = fmt::format(
      "the restore has ended with code {}; it needs as much memory as a node", ran->exit_code);
  return nlohmann::json{{"ok", false}, {"error", why}};
}

// Whether the cluster has had the entry with which a restore has ended. Its id and the digests in
// the archive do not tell, if all nodes were set back to an earlier state. True if the entry has
// been compacted: the archiver then follows with a new snapshot, or the archive gets too old.
Result<bool> continues(const NodeStatus& leader, raft::Index index, uint64_t time_us) {
  if (leader.last_index < index) return false;
  const auto reply = RAFTKV_TRY(send_backup_command(leader, {"LOG", std::to_string(index), "1"}));
  if (reply.elements.empty() || reply.elements.back().text.empty()) return true;
  std::string_view records = reply.elements.back().text;
  const auto entry = storage::consume_archive_record(records, index);
  if (!entry) return source_error(leader.address, entry.error().text);
  return entry->time_us == time_us;
}

// Whether a restore has ended before the shard got some of its slots. The archive of their former
// shard may not have them any more.
bool lacks_handoff(const nlohmann::json& restored, const NodeStatus& leader) {
  return restored.contains("index") && restored.at("index") < leader.commit_index &&
         restored.value("gained_time_ms", uint64_t{0}) <
             leader.info.number("raft_shard_gained_time_ms").value_or(0);
}

class BackupVerifyCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("from", &from_, "the location, as raftkv-cli backup gets it");
    flags.number("digest_wait_s", &digest_wait_s_, 0, 86'400,
                 "how long to wait for the digest that follows a new snapshot, in seconds");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto location = storage::Location::parse(from_);
    if (!location) {
      console.err(fmt::format("raftkv-cli: backup verify: --from: {}\n", location.error().text));
      return kExitUsage;
    }
    return run_on_each_shard(
        console, nodes, common, "backup verify", [&](const Console& own, const ProbedShard& shard) {
          const auto joined = check_stands_for_shard(shard);
          if (!joined && common.shard == 0)
            return report_error(own, common.json, "backup verify", joined.error().text);
          return verify_and_print(own, shard.nodes, common, *location);
        });
  }

 private:
  int verify_and_print(const Console& console, const std::vector<Address>& nodes,
                       const CommonFlags& common, const storage::Location& location) {
    const auto result =
        verify(console, nodes, std::chrono::milliseconds(common.timeout_ms), location);
    if (common.json) {
      console.out(
          dump(result ? *result : nlohmann::json{{"ok", false}, {"error", result.error().text}}));
    } else if (result) {
      console.out(fmt::format(
          "{}: restored keys={} index={} time={}; the digest at index {} is the "
          "cluster's\n",
          result->value("archive", ""), result->at("keys").dump(), result->at("index").dump(),
          result->at("time").dump(), result->at("compared_index").dump()));
    } else {
      console.err(fmt::format("raftkv-cli backup verify: {}\n", result.error().text));
    }
    return result ? kExitOk : kExitFailed;
  }

  Result<nlohmann::json> verify(const Console& console, const std::vector<Address>& nodes,
                                std::chrono::milliseconds timeout, storage::Location location) {
    ClusterProbe probe(nodes);
    auto leader = find_leader(probe, timeout);
    if (!leader) {
      return std::unexpected(leader.error().text + ". raftkv-cli restore needs no cluster");
    }
    const std::string folder = archive_name(*leader);
    if (folder.empty()) return std::unexpected("this cluster has never had a backup");
    if (location.name() == folder) location = location.parent();
    const std::string where = location.canonical_text();
    const bool known = recorded_max_ages(*leader).contains(where);
    if (!known) {
      console.err(
          fmt::format("the cluster knows no backup at {}, so it records no result\n", where));
    }
    // No archiver writes to a location that the cluster does not know.
    auto tried =
        restore_when_complete(console, location / folder, *leader, known ? digest_wait_s_ : 0);
    if (!tried) return tried;
    nlohmann::json& result = *tried;
    std::string problem = result.value("error", "");
    if (problem.empty() && result.at("compared_index") == 0) {
      problem = "the archive has no digest after its newest snapshot; does raftkv-cli backup run?";
    }
    if (problem.empty() && lacks_handoff(result, *leader)) {
      problem =
          "the archive ends before the shard got some of its slots; take a backup of all shards";
    }
    leader = find_leader(probe, timeout);
    if (leader && archive_name(*leader) != folder)
      return std::unexpected("the cluster was replaced");
    uint64_t restored_us = result.value("log_time_us", uint64_t{0});
    if (problem.empty()) {
      const auto same = leader ? continues(*leader, result.at("index"), restored_us)
                               : std::unexpected(leader.error());
      if (!same) {
        return std::unexpected("the archive restores, but can't be compared with the cluster: " +
                               same.error().text);
      }
      if (!*same) {
        problem =
            "the archive has another history than the cluster. If all nodes were set back to an "
            "earlier state, give the backup a new location";
        restored_us = 0;
      }
    }
    if (known) {
      const auto elapsed = std::chrono::ceil<std::chrono::milliseconds>(Clock::now() - began_);
      const auto reply =
          leader ? send_backup_command(*leader,
                                       {"VERIFIED", where, std::to_string(elapsed.count()),
                                        std::to_string(restored_us), as_recorded_problem(problem)})
                 : std::unexpected(leader.error());
      if (problem.empty()) {
        problem = reply ? reply->text
                        : "the archive restores, but the cluster can't record that: " +
                              reply.error().text;
      }
    }
    if (!problem.empty()) return std::unexpected(problem);
    for (const std::string warning : result.at("warnings"))
      console.err("warning: " + warning + "\n");
    result.erase("file");
    result["recorded"] = known;
    return tried;
  }

  // The archiver has a digest put into the log after each snapshot, which takes a while. It may
  // also be about to store a handoff.
  Result<nlohmann::json> restore_when_complete(const Console& console,
                                               const storage::Location& archive,
                                               const NodeStatus& leader, int64_t wait_s) {
    const Deadline deadline = Clock::now() + std::chrono::seconds(wait_s);
    for (std::chrono::seconds pause{1};; pause *= 2) {
      began_ = Clock::now();
      auto result = try_restore(archive);
      if (!result || Clock::now() + pause > deadline) return result;
      if (result->value("compared_index", uint64_t{1}) == 0) {
        console.err("waiting for a digest after the newest snapshot\n");
      } else if (lacks_handoff(*result, leader)) {
        console.err("waiting for the archive to get the shard's newest slots\n");
      } else {
        return result;
      }
      // The archiver is another process, so its progress is polled for.
      std::this_thread::sleep_for(pause);
    }
  }

  std::string from_;
  int64_t digest_wait_s_ = 300;
  Clock::time_point began_;  // of the last restore
};

class BackupListCommand : public CliCommand {
 public:
  void declare(Flags& flags) override { flags.argument("from", &from_, kSourceHelp); }
  bool takes_shard() const override { return true; }
  int run(const Console& console, const std::vector<Address>&, const CommonFlags& common) override {
    return exec_server(console,
                       {"--list_backup=" + (from_.empty() ? "." : from_),
                        fmt::format("--restore_shard={}", common.shard)},
                       common.json);
  }

 private:
  std::string from_;
};

class RestoreCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("from", &from_, kSourceHelp);
    flags.required_text(
        "out", &out_,
        "the RDB file to write; it must not exist. With shards, dump.rdb stands for\n"
        "      dump.shard-1.rdb and so on");
    flags.text("until", &until_,
               "restore the writes up to this time: '2026-12-26 14:02:11', local or with a zone");
    flags.number("before_index", &before_index_, 2, INT64_MAX,
                 "restore the writes before this log entry instead");
    flags.text("deployment", &deployment_,
               "if the location has the shards of several deployments: the id of one");
  }
  bool takes_shard() const override { return true; }

  int run(const Console& console, const std::vector<Address>&, const CommonFlags& common) override {
    std::vector<std::string> arguments = {
        "--restore=" + (from_.empty() ? "." : from_), "--restore_out=" + out_,
        fmt::format("--restore_before_index={}", before_index_),
        fmt::format("--restore_shard={}", common.shard), "--restore_deployment=" + deployment_};
    // An empty --until, as from an unset shell variable, is passed as " ", which the server
    // refuses.
    if (until_ != kNewest)
      arguments.push_back("--restore_until=" + (until_.empty() ? " " : until_));
    return exec_server(console, std::move(arguments), common.json);
  }

 private:
  std::string from_;
  std::string out_;
  std::string until_ = kNewest;
  int64_t before_index_ = 0;
  std::string deployment_;
};

}  // namespace

std::unique_ptr<CliCommand> make_backup_list_command() {
  return std::make_unique<BackupListCommand>();
}
std::unique_ptr<CliCommand> make_backup_verify_command() {
  return std::make_unique<BackupVerifyCommand>();
}
std::unique_ptr<CliCommand> make_restore_command() {
  return std::make_unique<RestoreCommand>();
}

}  // namespace raftkv::client
