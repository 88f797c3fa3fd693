#include "client/backup/archiver.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/plural.h"
#include "client/backup/backup_records.h"
#include "client/backup/destination.h"
#include "client/progress_deadline.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;

constexpr uint64_t kLogPartBytes = uint64_t{1} << 20;
// The pause between two polls of a node's log: few large reads cost it less than many small ones.
constexpr auto kPollPause = 100ms;
// The pause between two polls of the other threads at the end.
constexpr auto kEndingPause = 10ms;
// How long the other nodes may need for a digest after the leader has computed its own.
constexpr auto kDigestWaitMax = 60s;
constexpr char kCantRecord[] = "could not record the backup status in the cluster: ";
// The backoff after a failed snapshot download. It doubles, because each attempt makes the node
// write a snapshot.
constexpr std::chrono::seconds kSnapshotRetryMin = 1s;
constexpr std::chrono::seconds kSnapshotRetryMax = 600s;

std::unexpected<Error> fatal_source_error(std::string text) {
  return std::unexpected(Error(ErrorCode::kRefused, std::move(text)));
}

// Distinguishes an entry from one of another Raft group at the same index.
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

// Serves one Raft group. It keeps reading the log while another thread downloads a snapshot.
// Otherwise the node might compact the entries after that snapshot before they are read.
class Archiver {
 public:
  Archiver(const BackupPlan& plan, BackupPorts& ports)
      : plan_(plan), ports_(ports), worked_at_(ports.now()) {}

  // With `follow`, it succeeds when another Raft group has taken the place of this one.
  Result<BackupOutcome> run() {
    while (state_ != State::kEnded) ports_.sleep(is_ending() ? step_to_end() : step());
    if (failure_) return std::unexpected<Error>(*failure_);
    return outcome_;
  }

 private:
  // An error of a node leads back to kConnecting, and one of the archive to kOpening.
  enum class State : uint8_t {
    kAnnouncing,  // tells the cluster to expect the backup, and learns the archive's name
    kOpening,     // opens the archive, and finds its last entry
    kConnecting,  // chooses a node whose log continues the archive
    kCopying,     // appends entries, and starts snapshots
    kStopping,    // waits for the snapshot that is under way
    kDraining,    // stores the last entries
    kChecking,    // waits for the last check and its report
    kEnded,
  };
  struct StoredSnapshot {
    StoredPart part;
    uint64_t keys = 0;
  };

  bool is_ending() const { return state_ >= State::kStopping; }

  void enter(State state) {
    RAFTKV_CHECK(!is_ending() || state > state_,
                 "the archiver resumed after it began to shut down");
    RAFTKV_CHECK(state != State::kCopying || state_ == State::kConnecting,
                 "copying began without checking that the node's log continues the archive");
    RAFTKV_CHECK(state < State::kDraining || !snapshot_.is_running(),
                 "the archiver is draining while a snapshot is still running");
    if (state != State::kCopying) source_.reset();
    state_ = state;
  }

  void fail(std::string why) {
    failure_ = std::move(why);
    enter(State::kStopping);
  }

  // Returns the pause before the next step.
  Clock::duration step() {
    if (plan_.stop.stop_requested()) enter(State::kStopping);
    const Result<> done = advance();
    if (done) {
      worked_at_ = ports_.now();
    } else if (done.error().code == ErrorCode::kRefused ||
               (!plan_.follow && ports_.now() >= worked_at_ + plan_.retry_timeout)) {
      fail(done.error().text);
    } else if (state_ == State::kCopying) {
      enter(State::kConnecting);
    }
    if (plan_.follow && !is_ending()) {
      notify_once(source_problem_, done ? "" : done.error().text + "; retrying",
                  "continuing with " + node_.to_string());
    }
    if (destination_ && !is_ending()) poll_destination();
    // RAFT.BACKUP LOG does not block, so new entries are polled for. After an error the pause is a
    // backoff: a node that is down refuses at once, so the retries would spin.
    const bool has_more =
        state_ == State::kCopying && next_ <= source_last_ && !destination_->is_full();
    return has_more || is_ending() ? 0ms : kPollPause;
  }

  // Passes as many states as it can, so that a check seldom begins before the archive is compared
  // with the cluster. The errors are those of nodes; kRefused is permanent.
  Result<> advance() {
    if (!is_ending()) RAFTKV_TRY(finish_snapshot());
    if (state_ == State::kAnnouncing) RAFTKV_TRY(announce());
    if (state_ == State::kOpening) open_archive();
    if (state_ == State::kConnecting) RAFTKV_TRY(connect());
    if (state_ == State::kCopying) start_snapshot_if_due();
    if (state_ == State::kCopying) RAFTKV_TRY(fetch());
    return state_ == State::kCopying ? poll_goal() : Result<>();
  }

  Clock::duration step_to_end() {
    if (state_ == State::kStopping) {
      std::ignore = finish_snapshot();  // the backup has failed already, or needs no snapshot
      if (snapshot_.is_running()) return kEndingPause;
      const bool reports = destination_ && destination_->may_report();
      if (reports && failure_) destination_->set_problem(*failure_);
      enter(reports ? State::kDraining : State::kEnded);
    }
    if (state_ == State::kDraining && destination_->drain()) enter(State::kChecking);
    if (state_ != State::kChecking) return kEndingPause;
    if (const auto last = destination_->take_outcome()) {
      if (!plan_.follow && !failure_) conclude(*last);
      enter(State::kEnded);
    }
    return kEndingPause;
  }

  void conclude(const CheckOutcome& last) {
    std::ranges::for_each(last.damage, plan_.notify);
    if (!last.problem.empty()) {
      failure_ = last.problem;
      return;
    }
    RAFTKV_CHECK(last.chain && !last.chain->broken,
                 "a missing or broken archive chain was not reported as a problem");
    if (!last.report_error.empty()) plan_.notify(kCantRecord + last.report_error);
    if (!last.removal_obstacle.empty()) plan_.notify(last.removal_obstacle);
    outcome_.archive = destination_->location().text();
    outcome_.index = last.chain->end.index;
    outcome_.removed_files = last.removed_files;
  }

  // Prints a problem when it begins or changes, and `solved` when it has ended.
  void notify_once(std::string& shown, const std::string& problem, const std::string& solved) {
    if (std::exchange(shown, problem) != problem) plan_.notify(problem.empty() ? solved : problem);
  }

  // --- the log ---

  Result<> connect() {
    const ClusterStatus status = ports_.ask_nodes();
    if (status.leader() != nullptr && !status.mixed() && is_replaced(*status.leader())) {
      if (!plan_.follow)
        return fatal_source_error("the nodes now belong to a different cluster or shard");
      end_for_new_cluster();
      return {};
    }
    auto source =
        RAFTKV_TRY(choose_log_source(ports_, status, next_, std::exchange(source_stalled_, false)));
    node_ = source.address;
    const auto node = std::ranges::find(status.nodes, node_, &NodeStatus::address);
    if (archive_name(*node) != folder_ || !folder_.ends_with(source.extent.shard_id)) {
      source_stalled_ = true;
      return source_error(node_, "the node is lagging, or belongs to a different cluster or shard");
    }
    source_.emplace(std::move(source));
    enter(State::kCopying);
    const LogPart& extent = source_->extent;
    if (next_ >= extent.first) return check_continuation();
    // The archive is empty, or the node has compacted the next entry. Start at the end of the
    // node's log: a new snapshot will cover the earlier entries.
    const raft::Index first = std::max(extent.first, extent.last);
    if (next_ != 0 && plan_.follow) {
      plan_.notify(
          fmt::format("the archive will have a gap, because log entry {} is no longer available on "
                      "any node; continuing at index {} with a new snapshot",
                      next_, first));
    }
    next_ = first;
    wants_snapshot_ = true;
    return {};
  }

  // Tells the cluster to expect this backup, before anything else can fail. At its first backup the
  // cluster thereby gets the name of its archives.
  Result<> announce() {
    const auto leader = find_leader(ports_);
    const std::chrono::seconds max_age = leader ? max_age_to_record(plan_, *leader) : plan_.max_age;
    if (max_age > plan_.max_age) {
      plan_.notify(
          fmt::format("keeping the existing maximum backup age of {} s. The cluster warns only if "
                      "this backup is older than that; use --max_age to change the limit",
                      max_age.count()));
    }
    const auto announced =
        leader ? expect_backup(ports_, *leader, plan_.location.canonical_text(), max_age)
               : std::unexpected(leader.error());
    if (!announced && announced.error().code == ErrorCode::kRefused)
      return std::unexpected(announced.error());
    const ClusterStatus status = ports_.ask_nodes();
    for (const NodeStatus& node : status.nodes) {
      if (!node.up() || (folder_ = archive_name(node)).empty()) continue;
      const auto archive = ports_.open_files(plan_.location / folder_);
      const auto spool = plan_.location.is_remote() ? ports_.open_spool() : BackupPorts::Files();
      if (!archive || !spool) return fatal_source_error((archive ? spool : archive).error().text);
      destination_.emplace(plan_, ports_, *archive, *spool, node.shard_id);
      enter(State::kOpening);
      if (plan_.follow) plan_.notify("writing to " + destination_->location().text());
      return {};
    }
    return std::unexpected(announced ? Error{"no node is reachable"} : announced.error());
  }

  bool is_replaced(const NodeStatus& leader) const {
    // A leader that has just started may not have applied its log yet.
    const bool unsure = archive_name(leader).empty() && leader.applied_index < leader.last_index &&
                        folder_.ends_with(leader.shard_id);
    return !unsure && archive_name(leader) != folder_;
  }

  void end_for_new_cluster() {
    plan_.notify("the nodes now belong to a new cluster or shard; starting a new archive");
    enter(State::kStopping);
  }

  void open_archive() {
    if (ports_.now() < open_at_ || snapshot_.is_running()) return;
    const auto last = destination_->open();
    if (!last) return on_archive_error(last.error());
    if (std::exchange(open_at_, {}) != Clock::time_point()) destination_->set_problem("");
    last_ = identity_of(*last);
    next_ = last->index == 0 ? 0 : last->index + 1;
    source_last_ = 0;
    enter(State::kConnecting);
  }

  // A full disk or an outage of the store may end, so with `follow` the archive is opened again.
  void on_archive_error(const Error& error) {
    close_archive();
    if (!plan_.follow || !destination_->may_report() || error.code == ErrorCode::kRefused)
      return fail(error.text);
    destination_->set_problem(error.text);
    open_at_ = ports_.now() + plan_.interval;
  }

  void close_archive() {
    destination_->close();
    enter(State::kOpening);
  }

  // Fails if the archive's last entry differs from the node's entry at that index.
  Result<> check_continuation() {
    if (last_.index < source_->extent.first) return {};
    const auto part = RAFTKV_TRY(source_->read(last_.index, 1));
    std::string_view records = part.records;
    const auto entry = storage::consume_archive_record(records, last_.index);
    if (!entry) return source_error(node_, entry.error().text);
    if (identity_of(*entry) == last_) return {};
    destination_->disown();
    return fatal_source_error(
        fmt::format("{} and the archive differ at log entry {}. If all nodes were reverted to an "
                    "earlier state, specify a new backup location",
                    node_.to_string(), last_.index));
  }

  // Appends the node's next log entries to the archive.
  Result<> fetch() {
    if (destination_->is_full()) {
      goal_ = 0;
      return {};
    }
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
    RAFTKV_CHECK(next_ > last_.index, "entries would be archived out of log order");
    if (auto added = destination_->append(part.records, next_, last.index); !added) {
      on_archive_error(added.error());
      return {};
    }
    last_ = identity_of(last);
    next_ = index;
    // Snapshots go on even if no check ever finds one, because the store refuses downloads.
    if (base_.time_us == 0) base_.time_us = last.time_us;
    progressed_at_ = ports_.now();
    return {};
  }

  // --- snapshots ---

  bool needs_snapshot() const {
    if (!plan_.follow) return wants_snapshot_ || outcome_.snapshot_index == 0;
    const auto every =
        static_cast<uint64_t>(std::chrono::microseconds(plan_.snapshot_every).count());
    return wants_snapshot_ || (base_.time_us != 0 && last_.time_us >= base_.time_us + every);
  }

  void start_snapshot_if_due() {
    if (snapshot_.is_running() || !needs_snapshot() || ports_.now() < snapshot_at_) return;
    // Read from the log before the snapshot starts: only then does the node hold back log
    // compaction for this client.
    if (source_last_ == 0) return;
    if (auto closed = destination_->close_segment(); !closed) {
      return on_archive_error(closed.error());
    }
    wants_snapshot_ = false;
    const ExportPlan plan{
        .snapshot = {.nodes = plan_.nodes,
                     .node = node_.to_string(),
                     .deadline = fixed_deadline(ports_.now(), plan_.snapshot_time_max),
                     .find_timeout = plan_.retry_timeout},
        .file = destination_->incoming_path(),
        .replace = true};
    snapshot_.start(ports_, [this, plan] { return take_snapshot(plan); });
  }

  // Runs in another thread.
  Result<StoredSnapshot> take_snapshot(const ExportPlan& plan) {
    const auto exported = RAFTKV_TRY(ports_.export_snapshot(plan, plan_.progress));
    const auto stored = RAFTKV_TRY(destination_->store_snapshot(exported.bytes));
    return StoredSnapshot{stored, exported.keys};
  }

  Result<> finish_snapshot() {
    const auto ended = snapshot_.take();
    if (!ended) return {};
    const Result<StoredSnapshot>& stored = *ended;
    snapshot_ended_at_ = ports_.now();
    if (!stored && !plan_.follow) return fatal_source_error(stored.error().text);
    // Also after a success: the snapshot may not mend the archive.
    const auto pause =
        std::exchange(snapshot_retry_, std::min(2 * snapshot_retry_, kSnapshotRetryMax));
    snapshot_at_ = snapshot_ended_at_ + pause;
    if (!stored) {
      wants_snapshot_ = true;
      plan_.notify(fmt::format("the snapshot failed: {}; retrying in {} s", stored.error().text,
                               pause.count()));
      destination_->set_problem("the snapshot failed: " + stored.error().text);
      return {};
    }
    destination_->set_problem("");
    destination_->snapshot_stored(stored->part);
    base_ = stored->part.end;
    outcome_.snapshot_index = base_.index;
    outcome_.keys = stored->keys;
    if (plan_.follow) {
      plan_.notify(fmt::format("archived a snapshot at index {} with {}", base_.index,
                               plural(stored->keys, "key")));
    }
    return {};
  }

  // --- checks ---

  void poll_destination() {
    if (auto polled = destination_->poll(); !polled) return on_archive_error(polled.error());
    if (const auto outcome = destination_->take_outcome()) on_check(*outcome);
  }

  void on_check(const CheckOutcome& outcome) {
    if (outcome.leader && is_replaced(*outcome.leader)) return end_for_new_cluster();
    if (outcome.leader && goal_ < next_) set_goal(outcome.leader->commit_index);
    std::ranges::for_each(outcome.damage, plan_.notify);
    if (outcome.removed_files != 0) {
      plan_.notify(fmt::format("removed {}", plural(outcome.removed_files, "old file")));
    }
    if (outcome.chain && !outcome.chain->broken)
      notify_once(removal_problem_, outcome.removal_obstacle,
                  "deletion of old files (--keep) has resumed");
    notify_once(report_problem_,
                outcome.report_error.empty() ? "" : kCantRecord + outcome.report_error,
                "the backup status is being recorded in the cluster again");
    // A snapshot that is under way, or has just arrived, changes the chain.
    if (snapshot_.is_running() || outcome.began < snapshot_ended_at_) return;
    if (!wants_snapshot_)
      notify_once(archive_problem_, outcome.problem, "the archive is up to date again");
    if (!outcome.chain) return;
    base_ = outcome.chain->base;
    // A trial restore may have found what the checks miss. One new snapshot is tried.
    const bool doubted = std::exchange(failed_us_, outcome.failed_us) != outcome.failed_us &&
                         outcome.failed_us > base_.time_us;
    if (doubted) {
      plan_.notify("backup verification failed; taking a new snapshot");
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
    progressed_at_ = ports_.now();
  }

  Result<> poll_goal() {
    if (goal_ == 0 && !plan_.follow && !needs_snapshot() && !snapshot_.is_running())
      return set_last_goal();
    if (goal_ == 0) return {};
    if (next_ > goal_) {
      if (!plan_.follow) enter(State::kStopping);
      return {};
    }
    if (ports_.now() < progressed_at_ + 2 * kNodeTimeout) return {};
    goal_ = 0;
    source_stalled_ = true;
    return std::unexpected(Error{node_.to_string() + " is not receiving the latest log entries"});
  }

  // A single backup ends after a digest, with which a restore can be compared.
  Result<> set_last_goal() {
    const auto leader = find_leader(ports_, plan_.retry_timeout);
    if (!leader) {
      return fatal_source_error("the snapshot was archived, but may be out of date: " +
                                leader.error().text);
    }
    const auto now = ports_.now();
    if (leader->digests.in_progress) digest_seen_at_ = now;
    const bool overdue = now > std::max(digest_seen_at_, snapshot_ended_at_) + kDigestWaitMax;
    if (!overdue && leader->digests.last_ok_index <= base_.index) {
      return request_digest_after(ports_, *leader, base_.index);
    }
    if (overdue)
      plan_.notify(
          "the nodes have not agreed on a data digest, so 'raftkv-cli backup verify' will fail");
    set_goal(std::max(leader->commit_index, base_.index));
    return {};
  }

  const BackupPlan& plan_;
  BackupPorts& ports_;
  State state_ = State::kAnnouncing;
  Clock::time_point worked_at_;  // the end of the last step without an error
  std::string folder_;
  std::optional<Destination> destination_;  // from kOpening on
  Clock::time_point open_at_;               // set after an error of the archive

  std::optional<LogSource> source_;  // only in kCopying
  Address node_;                     // of source_
  raft::Index source_last_ = 0;      // the last index in that node's latest RAFT.BACKUP LOG reply
  bool source_stalled_ = false;
  raft::Index next_ = 0;  // the entry to read; 0: the archive has none, and any will do
  EntryIdentity last_;    // the newest entry in the archive
  raft::Index goal_ = 0;  // an entry that the leader has committed; 0: none is awaited
  Clock::time_point progressed_at_;

  storage::LogPosition base_;  // the newest intact snapshot
  bool wants_snapshot_ = false;
  BackgroundJob<Result<StoredSnapshot>> snapshot_;  // uses destination_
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
  std::optional<std::string> failure_;
};

}  // namespace

Result<BackupOutcome> run_backup(const BackupPlan& plan, BackupPorts& ports) {
  while (true) {
    auto outcome = Archiver(plan, ports).run();
    if (!outcome || !plan.follow || plan.stop.stop_requested()) return outcome;
  }
}

}  // namespace raftkv::client
