#include "client/backup/verify.h"

#include <fmt/format.h>
#include <unistd.h>

#include <filesystem>
#include <thread>

#include "client/backup/backup_records.h"
#include "storage/archive/archive.h"
#include "storage/disk/run_program.h"

namespace raftkv::client {
namespace {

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
         restored.value("gained_time_ms", uint64_t{0}) < leader.shard.gained_time_ms;
}

struct TrialRestore {
  nlohmann::json report;
  Clock::time_point began;
};

// The archiver has a digest put into the log after each snapshot, which takes a while. It may also
// be about to store a handoff.
Result<TrialRestore> restore_when_complete(const VerifyPlan& plan, const storage::Location& archive,
                                           const NodeStatus& leader, std::chrono::seconds wait) {
  const Deadline deadline = Clock::now() + wait;
  for (std::chrono::seconds pause{1};; pause *= 2) {
    TrialRestore trial{.report = {}, .began = Clock::now()};
    trial.report = RAFTKV_TRY(try_restore(archive));
    if (Clock::now() + pause > deadline) return trial;
    if (trial.report.value("compared_index", uint64_t{1}) == 0) {
      plan.notify("waiting for a digest after the newest snapshot");
    } else if (lacks_handoff(trial.report, leader)) {
      plan.notify("waiting for the archive to get the shard's newest slots");
    } else {
      return trial;
    }
    // The archiver is another process, so its progress is polled for.
    std::this_thread::sleep_for(pause);
  }
}

// What the report shows to be wrong with the archive; empty if nothing is.
std::string archive_problem(const nlohmann::json& report, const NodeStatus& leader) {
  if (std::string error = report.value("error", ""); !error.empty()) return error;
  if (report.at("compared_index") == 0)
    return "the archive has no digest after its newest snapshot; does raftkv-cli backup run?";
  if (lacks_handoff(report, leader))
    return "the archive ends before the shard got some of its slots; take a backup of all shards";
  return "";
}

}  // namespace

std::string server_program() {
  constexpr char kProgram[] = "raftkv-server";
  std::error_code unknown;
  const auto beside =
      std::filesystem::read_symlink("/proc/self/exe", unknown).parent_path() / kProgram;
  return !unknown && ::access(beside.c_str(), X_OK) == 0 ? beside.string() : kProgram;
}

Result<nlohmann::json> verify_backup(const VerifyPlan& plan) {
  ClusterProbe probe(plan.nodes);
  auto leader = find_leader(probe, plan.timeout);
  if (!leader)
    return std::unexpected(leader.error().text + ". raftkv-cli restore needs no cluster");
  const std::string folder = archive_name(*leader);
  if (folder.empty()) return std::unexpected("this cluster has never had a backup");
  const storage::Location location =
      plan.location.name() == folder ? plan.location.parent() : plan.location;
  const std::string where = location.canonical_text();
  const bool known = leader->backups.contains(where);
  if (!known)
    plan.notify(fmt::format("the cluster knows no backup at {}, so it records no result", where));
  // No archiver writes to a location that the cluster does not know.
  const std::chrono::seconds wait = known ? plan.digest_wait : std::chrono::seconds(0);
  auto [report, began] = RAFTKV_TRY(restore_when_complete(plan, location / folder, *leader, wait));
  std::string problem = archive_problem(report, *leader);

  leader = find_leader(probe, plan.timeout);
  if (leader && archive_name(*leader) != folder) return std::unexpected("the cluster was replaced");
  uint64_t restored_us = report.value("log_time_us", uint64_t{0});
  if (problem.empty()) {
    const auto same = leader ? continues(*leader, report.at("index"), restored_us)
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
  if (known && leader) {
    const auto elapsed = std::chrono::ceil<std::chrono::milliseconds>(Clock::now() - began);
    const auto reply =
        send_backup_command(*leader, {"VERIFIED", where, std::to_string(elapsed.count()),
                                      std::to_string(restored_us), as_recorded_problem(problem)});
    if (problem.empty()) {
      problem =
          reply ? reply->text
                : "the archive restores, but the cluster can't record that: " + reply.error().text;
    }
  }
  if (!problem.empty()) return std::unexpected(problem);
  report.erase("file");
  report["recorded"] = known;
  return report;
}

}  // namespace raftkv::client
