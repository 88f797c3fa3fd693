#include "client/backup/verify.h"

#include <fmt/format.h>

#include <optional>

#include "client/backup/backup_records.h"

namespace raftkv::client {
namespace {

// An error of a step ends the verification, and is not recorded: it says nothing about the archive.
class Verifier {
 public:
  Verifier(const VerifyPlan& plan, BackupPorts& ports)
      : plan_(plan), ports_(ports), location_(plan.location) {}

  Result<nlohmann::json> run() {
    while (state_ != State::kEnded) state_ = RAFTKV_TRY(step());
    if (!problem_.empty()) return std::unexpected(problem_);
    RAFTKV_CHECK(trial_.compared_index != 0,
                 "a state counts as verified but was not compared with a digest");
    trial_.report["recorded"] = is_known_;
    return trial_.report;
  }

 private:
  enum class State : uint8_t {
    kLocating,   // asks the leader for the archive's name
    kRestoring,  // repeated while the archiver is about to complete the archive
    kComparing,  // the restored history with that of the cluster
    kRecording,
    kEnded,
  };

  Result<State> step() {
    switch (state_) {
      case State::kLocating:
        return locate();
      case State::kRestoring:
        return restore();
      case State::kComparing:
        return compare();
      case State::kRecording:
        return record();
      case State::kEnded:
        break;
    }
    die("a verification was advanced after it ended");
  }

  Result<State> locate() {
    leader_ = find_leader(ports_, plan_.timeout);
    if (!leader_)
      return std::unexpected(
          leader_.error().text +
          ". To test the archive without a running cluster, use 'raftkv-cli restore'");
    folder_ = archive_name(*leader_);
    if (folder_.empty()) {
      return std::unexpected(fmt::format("this {} has never been backed up",
                                         leader_->shard.configured ? "shard" : "cluster"));
    }
    if (location_.name() == folder_) location_ = location_.parent();
    const std::string where = location_.canonical_text();
    is_known_ = leader_->backups.contains(where);
    if (!is_known_) {
      plan_.notify(fmt::format(
          "the cluster has no record of a backup at {}, so the result will not be recorded",
          where));
    }
    // No archiver writes to a location that the cluster does not know.
    if (is_known_) wait_left_ = plan_.digest_wait.value_or(kDigestArchivingWait);
    return State::kRestoring;
  }

  // The archiver has a digest put into the log after each snapshot, which takes a while. It may
  // also be about to store a handoff, whose slots the former shard's archive may not have any more.
  Result<State> restore() {
    began_ = ports_.now();
    auto trial = ports_.try_restore(location_ / folder_);
    if (!trial) return std::unexpected(trial.error().text + ". The archive was not checked");
    trial_ = *std::move(trial);
    problem_ = trial_.error;
    if (!problem_.empty()) return State::kComparing;
    const bool lacks_digest = trial_.compared_index == 0;
    const bool lacks_handoff = trial_.index < leader_->commit_index &&
                               trial_.gained_time_ms < leader_->shard.gained_time_ms;
    if (!lacks_digest && !lacks_handoff) return State::kComparing;
    if (pause_ > wait_left_) {
      problem_ =
          lacks_digest
              ? "the archive cannot be verified, because no data digest has been archived since "
                "the latest snapshot. Check that 'raftkv-cli backup' is running"
              : "the shard has received slots since it was last backed up; back up all shards";
      return State::kComparing;
    }
    plan_.notify(lacks_digest ? "waiting for the next data digest to be archived"
                              : "waiting for the shard's newly received slots to be archived");
    if (lacks_digest && !plan_.digest_wait) wait_for_running_digest();
    wait_left_ -= pause_;
    // The archiver is another process, so its progress is polled for.
    ports_.sleep(std::exchange(pause_, 2 * pause_));
    return State::kRestoring;
  }

  void wait_for_running_digest() {
    auto leader = find_leader(ports_, plan_.timeout);
    const uint64_t previous = leader ? leader->digests.last_index : 0;
    while (leader && leader->digests.in_progress && leader->digests.last_index == previous) {
      ports_.sleep(std::chrono::seconds(1));
      leader = find_leader(ports_, plan_.timeout);
    }
  }

  Result<State> compare() {
    leader_ = find_leader(ports_, plan_.timeout);
    if (leader_ && archive_name(*leader_) != folder_)
      return std::unexpected("the cluster or shard was replaced during verification");
    const Result<bool> same = problem_.empty() ? has_restored_entry() : true;
    if (!same) {
      return std::unexpected(
          "the archive was restored, but could not be compared with the cluster: " +
          same.error().text);
    }
    if (!*same) {
      problem_ =
          "the archive has diverged from the cluster's history. If all nodes were reverted to an "
          "earlier state, specify a new backup location";
      trial_.log_time_us = 0;
    }
    return is_known_ && leader_ ? State::kRecording : State::kEnded;
  }

  // Whether the cluster has had the entry with which the restore has ended. Its id and the digests
  // in the archive do not tell, if all nodes were set back to an earlier state. True if the entry
  // has been compacted: the archiver then follows with a new snapshot, or the archive gets too old.
  Result<bool> has_restored_entry() {
    if (!leader_) return std::unexpected(leader_.error());
    if (leader_->last_index < trial_.index) return false;
    const auto read = RAFTKV_TRY(ports_.open_log(leader_->address));
    const auto part = RAFTKV_TRY(read(trial_.index, 1));
    std::string_view records = part.records;
    if (records.empty()) return true;
    const auto entry = storage::consume_archive_record(records, trial_.index);
    if (!entry) return source_error(leader_->address, entry.error().text);
    return entry->time_us == trial_.log_time_us;
  }

  State record() {
    const auto elapsed = std::chrono::ceil<std::chrono::milliseconds>(ports_.now() - began_);
    const auto reply = ports_.call(
        leader_->address, {"VERIFIED", location_.canonical_text(), std::to_string(elapsed.count()),
                           std::to_string(trial_.log_time_us), as_recorded_problem(problem_)});
    if (problem_.empty()) {
      problem_ =
          reply
              ? reply->text
              : "the archive was restored, but the result could not be recorded in the cluster: " +
                    reply.error().text;
    }
    return State::kEnded;
  }

  const VerifyPlan& plan_;
  BackupPorts& ports_;
  State state_ = State::kLocating;
  Result<NodeStatus> leader_ = std::unexpected("no node was asked");
  storage::Location location_;  // of the backup
  std::string folder_;
  bool is_known_ = false;              // the cluster has a record of the location
  std::chrono::seconds wait_left_{0};  // for the pauses between restores
  std::chrono::seconds pause_{1};
  Clock::time_point began_;  // of trial_
  TrialRestore trial_;
  std::string problem_;  // what is wrong with the archive
};

}  // namespace

Result<nlohmann::json> verify_backup(const VerifyPlan& plan, BackupPorts& ports) {
  return Verifier(plan, ports).run();
}

}  // namespace raftkv::client
