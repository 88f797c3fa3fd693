// A cluster and the store of its archive, with the judge of what archivers and verifiers claim.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/split_mix.h"
#include "client/backup/backup_plan.h"
#include "server/restore/survey.h"
#include "tests/sim/backup/restorable.h"

namespace raftkv::sim::backup {

struct File {
  std::string bytes;
  uint64_t stamp = 0;
};
// By name. A writer keeps its file even if that is deleted.
using Folder = std::map<std::string, std::shared_ptr<File>, std::less<>>;

// Chances are in parts per thousand, for each call of a port.
struct Faults {
  uint64_t store_fails = 0;  // before, in the middle of, or after its work
  uint64_t store_is_slow = 0;
  uint64_t node_fails = 0;
  uint64_t crash = 0;
  bool spool_keeps_files = false;  // each removal from it fails
  bool snapshot_downloads_fail = false;
  Time outage_until{};  // of a remote store; a directory's disk is full
};

// The last RAFT.BACKUP DONE.
struct Report {
  raft::Index end = 0;
  std::string problem{};
  std::optional<IndexWindow> window{};
};

struct BackupWorld {
  static constexpr uint64_t kStore = 0;  // as the author of a loss

  BackupWorld(uint64_t seed, bool remote);

  bool chance(uint64_t per_thousand) { return random.below(1000) < per_thousand; }
  Duration up_to(std::chrono::milliseconds limit) {
    return std::chrono::milliseconds(random.below(static_cast<uint64_t>(limit.count()) + 1));
  }
  void trace(std::string_view text) const;
  // Keeps the first.
  void fail(const std::string& why);

  // Call this before a file of the archive is changed or removed. `silent`: no listing shows it.
  void note_loss(const std::string& name, uint64_t author, bool silent = false);
  Restorable restorable(Restorable::Judged judged = Restorable::Judged::kByContent) const;
  // With the files whose loss the running thread of `process` could not know of.
  Restorable restorable_for(uint64_t process, Restorable::Judged judged) const;
  // With all files that were lost from `began` on: for a command that has read all that it claims.
  Restorable restorable_since(Time began) const;
  // `before`: what was restorable at `began`. `undisturbed`: no call of the command has failed.
  void judge_list(const server::Survey& found, Time began, const Restorable& before,
                  bool undisturbed);
  void judge_report(uint64_t process, const std::vector<std::string>& arguments);
  void judge_removal(uint64_t process, const Restorable& before);

  SplitMix random;
  Scheduler scheduler;
  LogCluster cluster{scheduler};
  client::BackupPlan plan;
  Faults faults;
  bool verbose = false;

  Folder archive;
  bool shows_partial_uploads = false;
  bool refuses_damaged_files = false;  // as an encrypting remote does
  uint64_t spool_bytes_max = UINT64_MAX;
  uint64_t lock_owner = 0;  // of a directory
  uint64_t last_id = 0;     // of processes and stamps

  Report report;
  std::string failure;
  std::map<std::string, uint64_t> counts;  // of events, to show that seeds reach them

 private:
  struct Loss {
    std::string name;
    std::string bytes;
    Time at;
    uint64_t author = kStore;
    bool silent = false;
  };

  FileViews views(Restorable::Judged judged) const;

  std::vector<Loss> losses_;
};

}  // namespace raftkv::sim::backup
