#include "client/backup/archiver.h"

#include <fmt/format.h>

#include <algorithm>
#include <future>
#include <thread>
#include <utility>

#include "base/plural.h"
#include "client/backup/backup_records.h"
#include "client/backup/destination.h"
#include "client/backup/log_source.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;

constexpr uint64_t kLogPartBytes = uint64_t{1} << 20;
// The pause between two polls of a node's log: few large reads cost it less than many small ones.
constexpr auto kPollPause = 100ms;
// How long the other nodes may need for a digest after the leader has computed its own.
constexpr auto kDigestWaitMax = 60s;
constexpr char kCantRecord[] = "the cluster can't record the state of the backup: ";
// The backoff after a failed snapshot download. It doubles, because each attempt makes the node
// write a snapshot.
constexpr std::chrono::seconds kSnapshotRetryMin = 1s;
constexpr std::chrono::seconds kSnapshotRetryMax = 600s;

std::unexpected<Error> fatal_source_error(std::string text) {
  return std::unexpected(Error(ErrorCode::kRefused, std::move(text)));
}

// Distinguishes an entry from one of another cluster at the same index.
struct EntryIdentity {
  raft::Index index = 0;
  raft::Term term = 0;
  uint64_t time_us = 0;
  size_t payload_hash = 0;

  friend bool operator==(const EntryIdentity&, const EntryIdentity&) = default;
};

EntryIdentity identity_of(const raft::Entry& entry) {
  const std::string_view payload = entry.payload ? *entry.payload : std::string_view();
  return {entry.index, entry.term, entry.time_us, std::hash<std::string_view>()(payload)};
}

// Serves one cluster. It keeps reading the log while another thread downloads a snapshot. Otherwise
// the node might compact the entries after that snapshot before they are read.
class Archiver {
 public:
  explicit Archiver(const BackupPlan& plan) : plan_(plan), probe_(plan.nodes) {}

  // With `follow`, it succeeds when another cluster has taken the place of this one.
  Result<BackupOutcome> run() {
    for (auto worked_at = Clock::now(); !done_;) {
      if (plan_.stop.stop_requested()) return stop();
      const Result<> step = advance();
      if (step) worked_at = Clock::now();
      if (!step && (step.error().code == ErrorCode::kRefused ||
                    (!plan_.follow && Clock::now() >= worked_at + plan_.retry_timeout))) {
        return give_up(step.error().text);
      }
      if (!step) {
        source_.reset();
        // Backoff: a node that is down refuses at once, so the retries would spin.
        std::this_thread::sleep_for(kPollPause);
      }
      if (plan_.follow && !done_) {
        notify_once(source_problem_, step ? "" : step.error().text + "; trying again",
                    "going on with " + node_.to_string());
      }
      if (const Result<> polled = poll_destination(); !polled) return give_up(polled.error().text);
    }
    return finish();
  }

 private:
  struct StoredSnapshot {
    Destination::StoredPart part;
    uint64_t keys = 0;
  };

  Result<> advance() {
    if (!source_) {
      if (Result<> connected = connect(); !connected || !source_) return connected;
    }
    if (Result<> polled = poll_snapshot(); !polled || !source_) return polled;
    const bool waits = destination_->is_full();
    if (waits) goal_ = 0;
    if (Result<> fetched = waits ? Result<>() : fetch(); !fetched || !source_) return fetched;
    RAFTKV_TRY(poll_goal());
    // Caught up. RAFT.BACKUP LOG does not block, so new entries are polled for.
    if (!done_ && (waits || next_ > source_last_)) std::this_thread::sleep_for(kPollPause);
    return {};
  }

  std::unexpected<Error> give_up(const std::string& why) {
    // Only an archiver that has had the archive speaks for it.
    if (destination_ && (was_open_ || plan_.location.is_remote())) {
      destination_->set_problem(why);
      destination_->finish();
    }
    return std::unexpected<Error>(why);
  }

  BackupOutcome stop() {
    if (export_.valid()) std::ignore = finish_snapshot();
    if (destination_ && was_open_) destination_->finish();
    return outcome_;
  }

  Result<BackupOutcome> finish() {
    const CheckOutcome last = destination_->finish();
    if (plan_.follow) return outcome_;
    if (last.chain) std::ranges::for_each(last.chain->damage, plan_.notify);
    if (!last.problem.empty()) return std::unexpected(last.problem);
    if (!last.report_error.empty()) plan_.notify(kCantRecord + last.report_error);
    if (!last.removal_obstacle.empty()) plan_.notify(last.removal_obstacle);
    outcome_.archive = destination_->location().text();
    outcome_.index = last.chain->end.index;
    outcome_.removed_files = last.removed_files;
    return outcome_;
  }

  // Prints a problem when it begins or changes, and `solved` when it has ended.
  void notify_once(std::string& shown, const std::string& problem, const std::string& solved) {
    if (std::exchange(shown, problem) != problem) plan_.notify(problem.empty() ? solved : problem);
  }

  // --- the log ---

  // Leaves source_ empty if there is nothing to do yet.
  Result<> connect() {
    if (!destination_) {
      if (Result<> begun = begin(); !begun) return begun;
    }
    if (!destination_->is_open()) {
      if (Result<> opened = open_archive(); !opened || !destination_->is_open()) return opened;
    }
    const ClusterStatus status = probe_.ask(kNodeTimeout);
    if (status.leader() != nullptr && !status.mixed() && is_replaced(*status.leader())) {
      return plan_.follow ? Result<>()
                          : fatal_source_error("the nodes belong to another cluster now");
    }
    auto source =
        RAFTKV_TRY(LogSource::choose(status, next_, std::exchange(source_stalled_, false)));
    node_ = source.address();
    const auto node = std::ranges::find(status.nodes, node_, &NodeStatus::address);
    if (archive_name(*node) != folder_ || !folder_.ends_with(source.extent().cluster_id)) {
      source_stalled_ = true;
      return source_error(node_, "it is behind, or of another cluster");
    }
    source_.emplace(std::move(source));
    const LogPart& extent = source_->extent();
    if (next_ >= extent.first) return check_continuation();
    // The archive is empty, or the node has compacted the next entry. Start at the end of the
    // node's log: a new snapshot will cover the earlier entries.
    const raft::Index first = std::max(extent.first, extent.last);
    if (next_ != 0 && plan_.follow) {
      plan_.notify(fmt::format(
          "gap: no node has entry {} any more; going on at {} with a new snapshot", next_, first));
    }
    next_ = first;
    wants_snapshot_ = true;
    return {};
  }

  // Tells the cluster to expect this backup, before anything else can fail. At its first backup the
  // cluster thereby gets the name of its archives.
  Result<> begin() {
    const auto leader = find_leader(probe_);
    const std::chrono::seconds max_age = leader ? max_age_to_record(plan_, *leader) : plan_.max_age;
    if (max_age > plan_.max_age) {
      plan_.notify(
          fmt::format("the cluster warns only if this backup is older than {} s, as set earlier; "
                      "--max_age changes that",
                      max_age.count()));
    }
    const auto announced = leader ? expect_backup(*leader, plan_.location.canonical_text(), max_age)
                                  : std::unexpected(leader.error());
    if (!announced && announced.error().code == ErrorCode::kRefused)
      return std::unexpected(announced.error());
    const ClusterStatus status = probe_.ask(kNodeTimeout);
    for (const NodeStatus& node : status.nodes) {
      if (!node.up() || (folder_ = archive_name(node)).empty()) continue;
      auto made = Destination::create(plan_, folder_, node.cluster_id);
      if (!made) return fatal_source_error(made.error().text);
      destination_ = *std::move(made);
      if (plan_.follow) plan_.notify("writing to " + destination_->location().text());
      return {};
    }
    return std::unexpected(announced ? Error{"no node answers"} : announced.error());
  }

  bool is_replaced(const NodeStatus& leader) {
    // A leader that has just started may not have applied its log yet.
    const bool unsure = archive_name(leader).empty() && leader.applied_index < leader.last_index &&
                        folder_.ends_with(leader.cluster_id);
    if (unsure || archive_name(leader) == folder_) return false;
    if (plan_.follow) plan_.notify("the nodes belong to a new cluster, which gets its own archive");
    return done_ = true;
  }

  Result<> open_archive() {
    if (Clock::now() < open_at_) {
      // Backoff after an error, in short steps, so that the checks are still polled.
      std::this_thread::sleep_for(kPollPause);
      return {};
    }
    const auto last = destination_->open();
    if (!last) return on_archive_error(last.error());
    was_open_ = true;
    if (std::exchange(open_at_, {}) != Clock::time_point()) destination_->set_problem("");
    last_ = identity_of(*last);
    next_ = last->index == 0 ? 0 : last->index + 1;
    source_last_ = 0;
    return {};
  }

  // A full disk or an outage of the store may end, so with `follow` the archive is opened again.
  Result<> on_archive_error(const Error& error) {
    const bool may_pass = was_open_ || plan_.location.is_remote();
    if (!plan_.follow || !may_pass || error.code == ErrorCode::kRefused) {
      return fatal_source_error(error.text);
    }
    destination_->set_problem(error.text);
    close_archive();
    open_at_ = Clock::now() + plan_.interval;
    return {};
  }

  void close_archive() {
    if (export_.valid()) std::ignore = finish_snapshot();
    destination_->close();
    source_.reset();
  }

  // Fails if the archive's last entry differs from the node's entry at that index.
  Result<> check_continuation() {
    if (last_.index < source_->extent().first) return {};
    const auto part = RAFTKV_TRY(source_->read(last_.index, 1));
    std::string_view records = part.records;
    const auto entry = storage::consume_archive_record(records, last_.index);
    if (!entry) return source_error(node_, entry.error().text);
    if (identity_of(*entry) == last_) return {};
    destination_->disown();
    return fatal_source_error(
        fmt::format("{} has another entry {} than the archive. If all nodes were set back to an "
                    "earlier state, name a new location",
                    node_.to_string(), last_.index));
  }

  // Appends the node's next log entries to the archive.
  Result<> fetch() {
    const auto part = RAFTKV_TRY(source_->read(next_, kLogPartBytes));
    if (part.first > next_) {
      return std::unexpected(Error{fmt::format("{} has compacted its log", node_.to_string())});
    }
    source_last_ = part.last;
    if (part.records.empty()) return {};
    raft::Entry last;
    raft::Index index = next_;
    for (std::string_view rest = part.records; !rest.empty(); ++index) {
      const auto entry = storage::consume_archive_record(rest, index);
      if (!entry) return source_error(node_, entry.error().text);
      last = *entry;
    }
    if (auto added = destination_->append(part.records, next_, last.index); !added) {
      return on_archive_error(added.error());
    }
    last_ = identity_of(last);
    next_ = index;
    progressed_at_ = Clock::now();
    return {};
  }

  // --- snapshots ---

  bool needs_snapshot() const {
    if (!plan_.follow) return wants_snapshot_ || outcome_.snapshot_index == 0;
    const auto every =
        static_cast<uint64_t>(std::chrono::microseconds(plan_.snapshot_every).count());
    return wants_snapshot_ || (base_.index != 0 && last_.time_us >= base_.time_us + every);
  }

  Result<> poll_snapshot() {
    if (export_.valid())
      return export_.wait_for(0s) == std::future_status::ready ? finish_snapshot() : Result<>();
    if (!needs_snapshot() || Clock::now() < snapshot_at_) return {};
    // Read from the log before the snapshot starts: only then does the node hold back log
    // compaction for this client.
    if (source_last_ == 0) return {};
    if (auto closed = destination_->close_segment(); !closed) {
      return on_archive_error(closed.error());
    }
    wants_snapshot_ = false;
    const ExportPlan plan{.snapshot = {.nodes = plan_.nodes,
                                       .node = node_.to_string(),
                                       .deadline = Clock::now() + plan_.snapshot_time_max,
                                       .find_timeout = plan_.retry_timeout},
                          .file = destination_->incoming_path(),
                          .replace = true};
    export_ = std::async(std::launch::async, [this, plan] { return take_snapshot(plan); });
    return {};
  }

  // Runs in another thread.
  Result<StoredSnapshot> take_snapshot(const ExportPlan& plan) const {
    const auto exported = RAFTKV_TRY(run_export(plan, plan_.progress));
    const auto stored = RAFTKV_TRY(destination_->store_snapshot());
    return StoredSnapshot{stored, exported.keys};
  }

  Result<> finish_snapshot() {
    const auto stored = export_.get();
    snapshot_ended_at_ = Clock::now();
    if (!stored && !plan_.follow) return fatal_source_error(stored.error().text);
    // Also after a success: the snapshot may not mend the archive.
    const auto pause =
        std::exchange(snapshot_retry_, std::min(2 * snapshot_retry_, kSnapshotRetryMax));
    snapshot_at_ = snapshot_ended_at_ + pause;
    if (!stored) {
      wants_snapshot_ = true;
      plan_.notify(fmt::format("the snapshot has failed: {}; trying again in {} s",
                               stored.error().text, pause.count()));
      destination_->set_problem("the snapshot has failed: " + stored.error().text);
      return {};
    }
    destination_->set_problem("");
    destination_->snapshot_stored(stored->part);
    base_ = stored->part.end;
    outcome_.snapshot_index = base_.index;
    outcome_.keys = stored->keys;
    if (plan_.follow) {
      plan_.notify(
          fmt::format("snapshot at index {} with {}", base_.index, plural(stored->keys, "key")));
    }
    return {};
  }

  // --- checks ---

  Result<> poll_destination() {
    if (!destination_ || done_) return {};
    if (auto polled = destination_->poll(); !polled) return on_archive_error(polled.error());
    if (const auto outcome = destination_->take_outcome()) on_check(*outcome);
    return {};
  }

  void on_check(const CheckOutcome& outcome) {
    if (outcome.leader && is_replaced(*outcome.leader)) return;
    if (outcome.leader && goal_ < next_) set_goal(outcome.leader->commit_index);
    if (outcome.chain) std::ranges::for_each(outcome.chain->damage, plan_.notify);
    if (outcome.removed_files != 0) {
      plan_.notify(fmt::format("{} old files removed", outcome.removed_files));
    }
    if (outcome.chain && !outcome.chain->broken)
      notify_once(removal_problem_, outcome.removal_obstacle, "--keep removes old files again");
    notify_once(report_problem_,
                outcome.report_error.empty() ? "" : kCantRecord + outcome.report_error,
                "the cluster records the backup again");
    // A snapshot that is under way, or has just arrived, changes the chain.
    if (export_.valid() || outcome.began < snapshot_ended_at_) return;
    if (!wants_snapshot_)
      notify_once(archive_problem_, outcome.problem, "the archive is up to date again");
    if (!outcome.chain) return;
    base_ = outcome.chain->base;
    // A trial restore may have found what the checks miss. One new snapshot is tried.
    const bool doubted = std::exchange(failed_us_, outcome.failed_us) != outcome.failed_us &&
                         outcome.failed_us > base_.time_us;
    if (doubted) {
      plan_.notify("a verification has failed; taking a new snapshot");
      destination_->distrust();
    }
    wants_snapshot_ |= doubted || outcome.chain->broken;
    if (!wants_snapshot_) snapshot_retry_ = kSnapshotRetryMin;
    // The open segment, the lock or the directory itself may be what was lost.
    if (outcome.chain->broken && !plan_.location.is_remote()) close_archive();
  }

  // --- how recent the archive is ---

  void set_goal(raft::Index index) {
    goal_ = index;
    progressed_at_ = Clock::now();
  }

  Result<> poll_goal() {
    if (goal_ == 0 && !plan_.follow && !needs_snapshot() && !export_.valid())
      return set_last_goal();
    if (goal_ == 0) return {};
    if (next_ > goal_) {
      done_ = !plan_.follow;
      return {};
    }
    if (Clock::now() < progressed_at_ + 2 * kNodeTimeout) return {};
    goal_ = 0;
    source_stalled_ = true;
    return std::unexpected(Error{node_.to_string() + " does not get the newest entries"});
  }

  // A single backup ends after a digest, with which a restore can be compared.
  Result<> set_last_goal() {
    const auto leader = find_leader(probe_, plan_.retry_timeout);
    if (!leader) {
      return fatal_source_error("the snapshot is in the archive, but it may be old: " +
                                leader.error().text);
    }
    const auto now = Clock::now();
    if (leader->digests.in_progress) digest_seen_at_ = now;
    const bool overdue = now > std::max(digest_seen_at_, snapshot_ended_at_) + kDigestWaitMax;
    if (!overdue && leader->digests.last_ok_index <= base_.index) {
      return request_digest_after(*leader, base_.index);
    }
    if (overdue) plan_.notify("the nodes have not agreed on a digest, so backup verify will fail");
    set_goal(std::max(leader->commit_index, base_.index));
    return {};
  }

  const BackupPlan& plan_;
  ClusterProbe probe_;
  std::string folder_;
  std::unique_ptr<Destination> destination_;
  bool was_open_ = false;
  Clock::time_point open_at_;  // set after an error of the archive

  std::optional<LogSource> source_;
  Address node_;                 // of source_
  raft::Index source_last_ = 0;  // the last index in that node's latest RAFT.BACKUP LOG reply
  bool source_stalled_ = false;
  raft::Index next_ = 0;  // the entry to read; 0: the archive has none, and any will do
  EntryIdentity last_;    // the newest entry in the archive
  raft::Index goal_ = 0;  // an entry that the leader has committed; 0: none is awaited
  Clock::time_point progressed_at_;

  storage::LogPosition base_;  // the newest intact snapshot
  bool wants_snapshot_ = false;
  std::future<Result<StoredSnapshot>> export_;  // uses destination_
  Clock::time_point snapshot_at_;
  Clock::time_point snapshot_ended_at_;
  Clock::time_point digest_seen_at_;
  std::chrono::seconds snapshot_retry_ = kSnapshotRetryMin;
  uint64_t failed_us_ = 0;  // CheckOutcome::failed_us of the last check

  // The problems that were printed last.
  std::string source_problem_;
  std::string archive_problem_;
  std::string report_problem_;
  std::string removal_problem_;
  BackupOutcome outcome_;
  bool done_ = false;
};

}  // namespace

Result<BackupOutcome> run_backup(const BackupPlan& plan) {
  while (true) {
    auto outcome = Archiver(plan).run();
    if (!outcome || !plan.follow || plan.stop.stop_requested()) return outcome;
  }
}

}  // namespace raftkv::client
