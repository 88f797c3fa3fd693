#include "client/backup/system_ports.h"

#include <fmt/format.h>
#include <sysexits.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <mutex>
#include <thread>

#include "client/backup/backup_records.h"
#include "client/backup/retention.h"
#include "storage/archive/restore_job.h"
#include "storage/disk/run_program.h"

namespace raftkv::client {
namespace {

// The timeout for a node that sends no byte. A large entry may take any time in total.
constexpr std::chrono::milliseconds kLogSilenceMax{5000};

Result<LogPart> read_log(const Address& node, Connection& connection, uint64_t index,
                         uint64_t bytes) {
  connection.append(std::array<std::string, 4>{"RAFT.BACKUP", "LOG", std::to_string(index),
                                               std::to_string(bytes)});
  IoLoop loop;
  auto reply =
      loop.run(connection.receive(loop, Clock::now() + Connection::kNoIdleTimeout, kLogSilenceMax));
  if (!reply) return source_error(node, reply.error().text);
  if (reply->is_error()) return source_error(node, reply->text);
  std::vector<Reply>& parts = reply->elements;
  if (parts.size() != 4) return source_error(node, "unexpected reply to RAFT.BACKUP LOG");
  return LogPart{.shard_id = std::move(parts[0].text),
                 .first = static_cast<uint64_t>(parts[1].integer),
                 .last = static_cast<uint64_t>(parts[2].integer),
                 .records = std::move(parts[3].text)};
}

class SystemPorts final : public BackupPorts {
 public:
  explicit SystemPorts(const std::vector<Address>& nodes) : probe_(nodes) {}

  Clock::time_point now() const override { return Clock::now(); }
  // For polls and backoffs. It is a port so that the simulation can advance its clock instead.
  void sleep(Clock::duration pause) override { std::this_thread::sleep_for(pause); }
  std::future<void> start_thread(std::function<void()> work) override {
    return std::async(std::launch::async, std::move(work));
  }

  ClusterStatus ask_nodes() override {
    const std::lock_guard lock(mutex_);
    return probe_.ask(kNodeTimeout);
  }
  Result<Reply> call(const Address& node, std::vector<std::string> arguments) override {
    const Deadline deadline = Clock::now() + 5 * kNodeTimeout;
    auto connection = Connection::connect(node, deadline);
    if (!connection) return source_error(node, connection.error().text);
    arguments.insert(arguments.begin(), "RAFT.BACKUP");
    connection->append(arguments);
    auto reply = connection->receive(deadline);
    if (!reply) return source_error(node, reply.error().text);
    if (reply->is_error()) return source_error(node, reply->text);
    return *std::move(reply);
  }
  Result<ReadLog> open_log(const Address& node) override {
    auto made = Connection::connect(node, Clock::now() + kLogSilenceMax);
    if (!made) return source_error(node, made.error().text);
    return
        [node, connection = std::make_shared<Connection>(*std::move(made))](
            uint64_t index, uint64_t bytes) { return read_log(node, *connection, index, bytes); };
  }
  Result<ExportOutcome> export_snapshot(const ExportPlan& plan,
                                        const ExportProgress& progress) override {
    return run_export(plan, progress);
  }
  Result<> check_other_shards(const BackupPlan& plan, const std::string& shard_id) override {
    return check_may_remove_old_files(plan, shard_id);
  }

  Result<Files> open_files(const storage::Location& location) override {
    return storage::ArchiveFiles::open(location);
  }
  Result<Files> open_spool() override { return storage::ArchiveFiles::open_temporary(); }
  Result<std::unique_ptr<storage::ArchiveOutput>> open_writer(
      const std::string& directory, const std::string& shard_id) override {
    auto writer = RAFTKV_TRY(storage::ArchiveWriter::open(directory, shard_id));
    return std::make_unique<storage::ArchiveWriter>(std::move(writer));
  }
  Result<TrialRestore> try_restore(const storage::Location& archive) override;

 private:
  std::mutex mutex_;  // guards probe_
  ShardProbe probe_;
};

Result<TrialRestore> SystemPorts::try_restore(const storage::Location& archive) {
  RAFTKV_TRY(archive.check_program());
  const auto scratch = RAFTKV_TRY(storage::ScratchDirectory::create());
  const storage::RestoreJob job{
      .from = archive.argument(), .out = scratch->path() + "/dump.rdb", .json = true};
  std::vector<std::string> arguments = job.encode();
  arguments.insert(arguments.begin(), server_program());
  const auto ran =
      RAFTKV_TRY(storage::run_program({.arguments = arguments, .capture_errors = false}));
  if (ran.exit_code == storage::ProgramResult::kNotStarted) return std::unexpected(kNeedsServer);
  if (ran.exit_code == EX_CONFIG)
    return std::unexpected(std::string(storage::RestoreJob::kOtherRelease));
  auto report = nlohmann::json::parse(ran.output, nullptr, false);
  if (!report.is_object()) {
    return TrialRestore{.error = fmt::format("the trial restore exited with code {}; note that a "
                                             "restore needs as much memory as a running node",
                                             ran.exit_code)};
  }
  if (report.value("inconclusive", false)) return std::unexpected(report.value("error", ""));
  report.erase("file");
  const auto number = [&report](const char* name) { return report.value(name, uint64_t{0}); };
  return TrialRestore{.error = report.value("error", ""),
                      .index = number("index"),
                      .log_time_us = number("log_time_us"),
                      .compared_index = number("compared_index"),
                      .gained_time_ms = number("gained_time_ms"),
                      .report = report};
}

}  // namespace

std::string server_program() {
  constexpr char kProgram[] = "raftkv-server";
  std::error_code unknown;
  const auto beside =
      std::filesystem::read_symlink("/proc/self/exe", unknown).parent_path() / kProgram;
  return !unknown && ::access(beside.c_str(), X_OK) == 0 ? beside.string() : kProgram;
}

std::unique_ptr<BackupPorts> system_ports(const std::vector<Address>& nodes) {
  return std::make_unique<SystemPorts>(nodes);
}

}  // namespace raftkv::client
