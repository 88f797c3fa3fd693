#include "client/cli/backup/archiver.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <future>
#include <thread>
#include <utility>

#include "client/cli/backup/log_source.h"
#include "storage/archive/archive_writer.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;

constexpr uint64_t kLogPartBytes = uint64_t{1} << 20;
// The pause between two polls of a node's log: few large reads cost it less than many small ones.
constexpr auto kPollPause = 100ms;
constexpr auto kSyncEvery = 1s;
// How often the archive's open log segment is closed. Other programs can then copy it safely.
constexpr auto kSegmentCloseInterval = 60s;
constexpr auto kReportEvery = 10s;
// The backoff after a failed snapshot download. It doubles, because each attempt makes the node
// write a snapshot.
constexpr std::chrono::seconds kSnapshotRetryMin = 1s;
constexpr std::chrono::seconds kSnapshotRetryMax = 600s;

using Step = std::expected<void, SourceError>;

std::unexpected<SourceError> fatal_source_error(std::string text) {
  return std::unexpected(SourceError{std::move(text), true});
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

// Keeps reading the log while another thread downloads a snapshot. Otherwise the node might compact
// the entries after that snapshot before they are read.
class Archiver {
 public:
  explicit Archiver(const BackupPlan& plan) : plan_(plan), probe_(plan.nodes) {}

  std::expected<BackupOutcome, std::string> run() {
    std::string last_message;
    for (auto worked_at = Clock::now(); !done_;) {
      const Step step = advance();
      if (step) {
        worked_at = Clock::now();
        if (!std::exchange(last_message, "").empty())
          plan_.notify("going on with " + node_.to_string());
        continue;
      }
      const SourceError& error = step.error();
      if (error.final || (!plan_.follow && Clock::now() >= worked_at + plan_.retry_timeout)) {
        return std::unexpected(error.text);
      }
      if (plan_.follow && std::exchange(last_message, error.text) != error.text) {
        plan_.notify(error.text + "; trying again");
      }
      source_.reset();
      if (const auto synced = writer_ ? writer_->sync() : storage::ArchiveWriter::Done(); !synced) {
        return std::unexpected(synced.error().text);
      }
      // Backoff: a node that is down refuses at once, so the retries would spin.
      std::this_thread::sleep_for(kPollPause);
    }
    return outcome_;
  }

 private:
  // The leader's commit index at `time`. Once the archive reaches it, it is current as of `time`.
  struct CatchUpGoal {
    raft::Index index = 0;
    Clock::time_point time;
    Address leader;
  };

  Step advance() {
    if (!source_) {
      if (Step connected = connect(); !connected) return connected;
    }
    if (Step polled = poll_snapshot(); !polled) return polled;
    const auto bytes = fetch();
    if (!bytes) return std::unexpected(bytes.error());
    if (auto stored = make_durable(); !stored) return fatal_source_error(stored.error().text);
    if (Step polled = poll_goal(*bytes != 0); !polled) return polled;
    // Caught up. RAFT.BACKUP LOG does not block, so new entries are polled for.
    if (!done_ && next_ > source_last_) std::this_thread::sleep_for(kPollPause);
    return {};
  }

  // --- the log ---

  Step connect() {
    const ClusterStatus status = probe_.ask(kNodeTimeout);
    if (!writer_) {
      const auto any = LogSource::choose(status, 0, false);
      if (!any) return std::unexpected(any.error());
      if (auto opened = open_archive(any->extent().cluster_id); !opened)
        return fatal_source_error(opened.error());
    }
    auto source = LogSource::choose(status, next_, std::exchange(source_stalled_, false));
    if (!source) {
      // No node has the next entry. If the cluster id differs, as after a restore, waiting would
      // not help: take any node, so that the check below fails for good.
      auto any = LogSource::choose(status, 0, false);
      if (any && any->extent().cluster_id != writer_->archive().cluster_id) source = std::move(any);
    }
    if (!source) return std::unexpected(source.error());
    source_.emplace(*std::move(source));
    node_ = source_->address();
    const LogPart& extent = source_->extent();
    if (extent.cluster_id != writer_->archive().cluster_id) {
      return fatal_source_error(fmt::format(
          "{} is of another cluster than the archive: name a new directory", node_.to_string()));
    }
    if (next_ >= extent.first) return check_continuation();
    // The archive is empty, or the node has compacted the next entry. Start at the end of the
    // node's log: a new snapshot will cover the earlier entries.
    const raft::Index first = std::max(extent.first, extent.last);
    if (next_ != 0 && plan_.follow) {
      plan_.notify(fmt::format(
          "gap: no node has entry {} any more; going on at {} with a new snapshot", next_, first));
    }
    next_ = contiguous_from_ = first;
    return {};
  }

  std::expected<void, std::string> open_archive(const std::string& cluster_id) {
    auto writer = storage::ArchiveWriter::open(plan_.directory, cluster_id);
    if (!writer) return std::unexpected(writer.error().text);
    writer_.emplace(*std::move(writer));
    const storage::Archive& archive = writer_->archive();
    if (!archive.snapshots.empty()) {
      const auto header = storage::read_snapshot_header(archive.snapshots.back().path);
      if (header) snapshot_ = header->meta;
    }
    if (archive.segments.empty()) return {};
    for (const storage::Segment& segment : archive.segments) {
      if (segment.first != next_) contiguous_from_ = segment.first;
      next_ = segment.last + 1;
    }
    const auto read =
        storage::read_archived_segment(archive, archive.segments.back(), [this](const auto& entry) {
          last_ = identity_of(entry);
          return true;
        });
    if (!read)
      return std::unexpected(read.error().text + ". Move that file away, or name a new directory");
    return {};
  }

  // Fails if the archive's last entry differs from the node's entry at that index, as it does if
  // the cluster was bootstrapped again with the same id.
  Step check_continuation() {
    if (last_.index < source_->extent().first) return {};
    const auto part = source_->read(last_.index, 1);
    if (!part) return std::unexpected(part.error());
    std::string_view records = part->records;
    const auto entry = storage::consume_archive_record(records, last_.index);
    if (!entry) return std::unexpected(SourceError{node_.to_string() + ": " + entry.error().text});
    if (identity_of(*entry) == last_) return {};
    return fatal_source_error(fmt::format(
        "{} has another entry {} than the archive, so this is another cluster with the same id: "
        "name a new directory",
        node_.to_string(), last_.index));
  }

  // Appends the node's next log entries to the archive. Returns their size in bytes.
  std::expected<size_t, SourceError> fetch() {
    const auto part = source_->read(next_, kLogPartBytes);
    if (!part) return std::unexpected(part.error());
    if (part->first > next_) {
      return std::unexpected(
          SourceError{fmt::format("{} has compacted its log", node_.to_string())});
    }
    source_last_ = part->last;
    if (part->records.empty()) return 0;
    raft::Entry last;
    raft::Index index = next_;
    for (std::string_view rest = part->records; !rest.empty(); ++index) {
      const auto entry = storage::consume_archive_record(rest, index);
      if (!entry)
        return std::unexpected(SourceError{node_.to_string() + ": " + entry.error().text});
      last = *entry;
    }
    if (auto added = writer_->append(part->records, next_, last.index); !added) {
      return fatal_source_error(added.error().text);
    }
    last_ = identity_of(last);
    next_ = index;
    return part->records.size();
  }

  storage::ArchiveWriter::Done make_durable() {
    const auto now = Clock::now();
    if (now < sync_at_) return {};
    sync_at_ = now + kSyncEvery;
    if (now < close_segment_at_) return writer_->sync();
    close_segment_at_ = now + kSegmentCloseInterval;
    return writer_->close_segment();
  }

  // --- snapshots ---

  // True if the archive has a base snapshot: one that all later entries follow without a gap.
  bool has_base_snapshot() const {
    return snapshot_.index != 0 && snapshot_.index + 1 >= contiguous_from_;
  }

  bool needs_snapshot() const {
    if (!has_base_snapshot()) return true;
    if (!plan_.follow) return outcome_.snapshot_index == 0;
    const auto every = std::chrono::microseconds(plan_.snapshot_every).count();
    return last_.time_us >= snapshot_.time_us + static_cast<uint64_t>(every);
  }

  Step poll_snapshot() {
    if (export_.valid())
      return export_.wait_for(0s) == std::future_status::ready ? add_snapshot() : Step();
    if (!needs_snapshot() || Clock::now() < snapshot_at_) return {};
    // Read from the log before the snapshot starts: only then does the node hold back log
    // compaction for this client.
    if (source_last_ == 0) return {};
    const ExportPlan plan{.snapshot = {.nodes = plan_.nodes,
                                       .node = node_.to_string(),
                                       .deadline = Clock::now() + plan_.snapshot_time_max,
                                       .find_timeout = plan_.retry_timeout},
                          .file = writer_->incoming_path(),
                          .replace = true};
    export_ =
        std::async(std::launch::async, [this, plan] { return run_export(plan, plan_.progress); });
    return {};
  }

  Step add_snapshot() {
    const auto exported = export_.get();
    if (!exported) {
      if (!plan_.follow) return fatal_source_error(exported.error());
      plan_.notify(fmt::format("the snapshot has failed: {}; trying again in {} s",
                               exported.error(), snapshot_retry_.count()));
      snapshot_at_ = Clock::now() + snapshot_retry_;
      snapshot_retry_ = std::min(2 * snapshot_retry_, kSnapshotRetryMax);
      return {};
    }
    snapshot_retry_ = kSnapshotRetryMin;
    const auto header = writer_->add_snapshot();
    if (!header) return fatal_source_error(header.error().text);
    const raft::SnapshotMeta& meta = header->meta;
    snapshot_ = meta;
    outcome_ = {.snapshot_index = meta.index, .keys = exported->keys};
    if (plan_.keep) {
      const auto keep_us = static_cast<uint64_t>(std::chrono::microseconds(*plan_.keep).count());
      const auto removed = writer_->remove_before(meta.time_us - std::min(meta.time_us, keep_us));
      if (!removed) return fatal_source_error(removed.error().text);
      outcome_.removed_files = *removed;
    }
    if (plan_.follow) {
      plan_.notify(fmt::format("snapshot at index {} with {} keys; {} old files removed",
                               meta.index, outcome_.keys, outcome_.removed_files));
    }
    return {};
  }

  // --- how recent the archive is ---

  Step poll_goal(bool progressed) {
    const auto now = Clock::now();
    if (progressed) progressed_at_ = now;
    if (!has_base_snapshot() || (!plan_.follow && outcome_.snapshot_index == 0)) return {};
    if (!goal_) return now >= next_goal_at_ ? set_goal() : Step();
    if (next_ > goal_->index) return finish_goal();
    if (now < std::max(progressed_at_, goal_->time) + 2 * kNodeTimeout) return {};
    goal_.reset();
    source_stalled_ = true;
    return std::unexpected(SourceError{node_.to_string() + " does not get the newest entries"});
  }

  Step set_goal() {
    const auto now = Clock::now();
    const ClusterStatus status = probe_.ask(kNodeTimeout);
    const NodeStatus* leader = status.leader();
    if (leader != nullptr) {
      goal_ = {std::max(leader->commit_index, snapshot_.index), now, leader->address};
    } else if (!plan_.follow) {
      return fatal_source_error(
          "the snapshot is in the archive, but it may be old: no leader is known");
    } else {
      next_goal_at_ = now + kSyncEvery;
    }
    return {};
  }

  Step finish_goal() {
    const auto stored = plan_.follow ? writer_->sync() : writer_->close_segment();
    if (!stored) return fatal_source_error(stored.error().text);
    const CatchUpGoal goal = *std::exchange(goal_, std::nullopt);
    const std::string error = report(goal);
    if (std::exchange(report_error_, error) != error && !error.empty()) {
      plan_.notify("the backup is good, but the cluster can't record its time: " + error);
    }
    next_goal_at_ = Clock::now() + kReportEvery;
    outcome_.index = next_ - 1;
    done_ = !plan_.follow;
    return {};
  }

  // Tells the leader how recent the backup is (RAFT.BACKUP DONE). Returns the error, or "".
  static std::string report(const CatchUpGoal& goal) {
    const Deadline deadline = Clock::now() + 3 * kNodeTimeout;
    auto leader = Connection::connect(goal.leader, deadline);
    if (!leader) return leader.error();
    const auto age = std::chrono::ceil<std::chrono::milliseconds>(Clock::now() - goal.time);
    leader->append(std::array<std::string, 3>{"RAFT.BACKUP", "DONE", std::to_string(age.count())});
    const auto reply = leader->receive(deadline);
    if (!reply) return reply.error();
    return reply->is_error() ? reply->text : "";
  }

  const BackupPlan& plan_;
  ClusterProbe probe_;
  std::optional<storage::ArchiveWriter> writer_;
  std::optional<LogSource> source_;
  Address node_;                 // of source_
  raft::Index source_last_ = 0;  // the last index in that node's latest RAFT.BACKUP LOG reply
  bool source_stalled_ = false;

  raft::Index next_ = 0;             // the entry to read; 0: the archive has none, and any will do
  raft::Index contiguous_from_ = 0;  // the archive has all entries from this one to next_
  EntryIdentity last_;               // the newest entry in the archive
  raft::SnapshotMeta snapshot_;      // the newest snapshot in the archive
  std::future<std::expected<ExportOutcome, std::string>> export_;
  std::optional<CatchUpGoal> goal_;
  std::string report_error_;

  Clock::time_point sync_at_;
  Clock::time_point close_segment_at_ = Clock::now() + kSegmentCloseInterval;
  Clock::time_point snapshot_at_;
  std::chrono::seconds snapshot_retry_ = kSnapshotRetryMin;
  Clock::time_point next_goal_at_;
  Clock::time_point progressed_at_;
  BackupOutcome outcome_;
  bool done_ = false;
};

}  // namespace

std::expected<BackupOutcome, std::string> run_backup(const BackupPlan& plan) {
  return Archiver(plan).run();
}

}  // namespace raftkv::client
