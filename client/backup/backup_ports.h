// All that the archiver and the verifier need from outside: clock, threads, cluster and files. They
// do no other I/O, so the simulator runs them as they are. Calls wait; any thread may make them.
#pragma once

#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "base/check.h"
#include "base/error.h"
#include "client/admin/node_status.h"
#include "client/backup/backup_plan.h"
#include "storage/archive/archive_writer.h"

namespace raftkv::client {

// A reply to RAFT.BACKUP LOG: the range of indexes that the node can send, and encoded entries.
struct LogPart {
  std::string shard_id;
  uint64_t first = 0;
  uint64_t last = 0;
  std::string records;
};
// Reads about `bytes` from the entry `index` on, over one connection.
using ReadLog = std::function<Result<LogPart>(uint64_t index, uint64_t bytes)>;

// The outcome of restoring the newest state of an archive.
struct TrialRestore {
  std::string error{};  // what is wrong with the archive; then the numbers are 0
  uint64_t index = 0;
  uint64_t log_time_us = 0;
  uint64_t compared_index = 0;  // of the digest that it was compared with; 0: there is none
  uint64_t gained_time_ms = 0;  // see NodeStatus::Shard
  nlohmann::json report{};      // as raftkv-cli restore --json prints it
};

class BackupPorts {
 public:
  using Files = std::shared_ptr<const storage::ArchiveFiles>;

  virtual ~BackupPorts() = default;

  virtual Clock::time_point now() const = 0;
  virtual void sleep(Clock::duration pause) = 0;
  virtual std::future<void> start_thread(std::function<void()> work) = 0;

  virtual ClusterStatus ask_nodes() = 0;
  // Sends RAFT.BACKUP with these arguments. An error reply is an error.
  virtual Result<Reply> call(const Address& node, std::vector<std::string> arguments) = 0;
  virtual Result<ReadLog> open_log(const Address& node) = 0;
  virtual Result<ExportOutcome> export_snapshot(const ExportPlan& plan,
                                                const ExportProgress& progress) = 0;
  // See check_may_remove_old_files().
  virtual Result<> check_other_shards(const BackupPlan& plan, const std::string& shard_id) = 0;

  virtual Result<Files> open_files(const storage::Location& location) = 0;
  virtual Result<Files> open_spool() = 0;
  virtual Result<std::unique_ptr<storage::ArchiveOutput>> open_writer(
      const std::string& directory, const std::string& shard_id) = 0;
  // An error means that this machine can't try it, and says nothing about the archive.
  virtual Result<TrialRestore> try_restore(const storage::Location& archive) = 0;
};

// Work in another thread, whose result is polled for.
template <typename T>
class BackgroundJob {
 public:
  // True from start() until take() has returned the result.
  bool is_running() const { return ended_.valid(); }
  void start(BackupPorts& ports, std::function<T()> work) {
    RAFTKV_CHECK(!is_running(), "a backup job was started while it was still running");
    ended_ = ports.start_thread([this, work = std::move(work)] { result_ = work(); });
  }
  std::optional<T> take() {
    if (!is_running() || ended_.wait_for(Clock::duration(0)) != std::future_status::ready)
      return std::nullopt;
    ended_.get();
    return std::move(result_);
  }

 private:
  std::optional<T> result_;
  std::future<void> ended_;
};

}  // namespace raftkv::client
