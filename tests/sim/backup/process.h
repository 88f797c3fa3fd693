// The ports of one raftkv-cli in a BackupWorld. Each call may be slow or fail, and the process may
// crash in it. Its threads then run to their end, but change nothing any more.
#pragma once

#include <stop_token>
#include <string>

#include "client/backup/archiver.h"
#include "tests/sim/backup/backup_world.h"

namespace raftkv::sim::backup {

class Process final : public client::BackupPorts {
 public:
  // How much of a call to a store takes effect. All but kDone return an error.
  enum class Effect : uint8_t { kDone, kNone, kPartial, kUnacknowledged };

  explicit Process(BackupWorld& world) : world_(world), id_(++world.last_id) {}

  Result<client::BackupOutcome> back_up();
  Result<> verify();
  // The survey of raftkv-cli backup list, which the world judges.
  Result<server::Survey> list();
  void stop() { stop_.request_stop(); }
  void crash();

  BackupWorld& world() const { return world_; }
  uint64_t id() const { return id_; }
  bool has_crashed() const { return crashed_; }
  const Folder& spool() const { return spool_; }
  // Lets the time of a call pass, and decides its effect.
  Effect begin_store_call(bool remote);

  Time now() const override { return world_.scheduler.now(); }
  void sleep(Duration pause) override { world_.scheduler.sleep(pause); }
  std::future<void> start_thread(std::function<void()> work) override;
  client::ClusterStatus ask_nodes() override;
  Result<client::Reply> call(const Address& node, std::vector<std::string> arguments) override;
  Result<client::ReadLog> open_log(const Address& node) override;
  Result<client::ExportOutcome> export_snapshot(const client::ExportPlan& plan,
                                                const client::ExportProgress& progress) override;
  Result<> check_other_shards(const client::BackupPlan& plan, const std::string& shard_id) override;
  Result<Files> open_files(const storage::Location& location) override;
  Result<Files> open_spool() override;
  Result<std::unique_ptr<storage::ArchiveOutput>> open_writer(const std::string& directory,
                                                              const std::string& shard_id) override;
  Result<client::TrialRestore> try_restore(const storage::Location& archive) override;

 private:
  void maybe_crash();
  Result<> reach(const Address& node);
  Folder& local_folder() { return world_.plan.location.is_remote() ? spool_ : world_.archive; }

  BackupWorld& world_;
  const uint64_t id_;
  std::stop_source stop_;
  bool crashed_ = false;
  uint64_t failed_local_calls_ = 0;
  Time restore_began_;
  int threads_ = 0;
  Folder spool_;
  Folder location_;  // the folder above the archive, of which only files matter
};

}  // namespace raftkv::sim::backup
