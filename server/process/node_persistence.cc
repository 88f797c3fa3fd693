#include "server/process/node_persistence.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "server/command/info/info.h"
#include "server/net/on_pool.h"
#include "server/process/loop/system_clocks.h"
#include "storage/archive/archive.h"

namespace raftkv::server {
namespace {

// The allocated size of the files below `directory`, by their first path component.
std::map<std::string, uint64_t> bytes_by_entry(const std::filesystem::path& directory) {
  constexpr size_t kFilesMax = 10'000;
  std::map<std::string, uint64_t> bytes;
  std::set<ino_t> counted;  // the state before a flush has a hard link to a snapshot
  std::string entry;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator
           it(directory, std::filesystem::directory_options::skip_permission_denied, error),
       end;
       !error && it != end && counted.size() < kFilesMax; it.increment(error)) {
    if (it.depth() == 0) entry = it->path().filename();
    struct stat file{};
    if (::lstat(it->path().c_str(), &file) != 0 || !counted.insert(file.st_ino).second) continue;
    bytes[entry] += static_cast<uint64_t>(file.st_blocks) * 512;
  }
  return bytes;
}

// "2.10G outside the data directory, 557.00M in log, 1.00M in snapshots"
std::string describe_disk_contents(const std::string& directory, uint64_t used_bytes) {
  constexpr size_t kPartsMax = 4;
  constexpr uint64_t kPartBytesMin = uint64_t{1} << 20;
  std::multimap<uint64_t, std::string, std::greater<>> largest;
  for (const auto& [name, bytes] : bytes_by_entry(directory)) {
    largest.emplace(bytes, "in " + name);
    used_bytes -= std::min(used_bytes, bytes);
  }
  largest.emplace(used_bytes, "outside the data directory");
  std::vector<std::string> parts;
  for (const auto& [bytes, place] : largest) {
    if (bytes < kPartBytesMin || parts.size() == kPartsMax) break;
    parts.push_back(human_bytes(bytes) + " " + place);
  }
  return fmt::format("{}", fmt::join(parts, ", "));
}

// True if `directory` has a snapshot from which a restart could replay a log that begins at
// `first_index`. Files after `newest` do not count, because the log does not record them yet.
bool has_older_start_point(const std::string& directory, raft::Index first_index,
                           raft::Index newest) {
  const auto files = storage::list_snapshots(directory);
  return files && std::ranges::any_of(*files, [&](const storage::ArchivedSnapshot& file) {
           return file.id.index + 1 >= first_index && file.id.index <= newest;
         });
}

}  // namespace

struct NodePersistence::DiskSample {
  storage::SnapshotId snapshot;  // the newest one when the sample was begun
  raft::Index first_index = 0;   // of the log, at that time
  bool snapshot_is_missing = false;
  bool can_restart = true;  // as far as snapshots are concerned
  std::optional<uint64_t> free_bytes{};
  std::string contents{};
};

NodePersistence::NodePersistence(const Config& config, uv_loop_t* loop, TurnLoop& turns,
                                 const ReplicaSlot& replica, NodeStorage& storage,
                                 EventReporter& events, ProcessStatus& process)
    : config_(config),
      loop_(loop),
      turns_(turns),
      replica_(replica),
      storage_(storage),
      events_(events),
      process_(process) {}

void NodePersistence::start() {
  snapshot_reads_.emplace(storage_.snapshots().store());
  log_reads_.emplace(*replica_, storage_.log());
  flushes_.emplace(loop_, *replica_, storage_.log(), config_.data_dir,
                   FlushArchiver::Callbacks{.report =
                                                [this](Severity severity, const std::string& text) {
                                                  events_.report(severity, "data", text);
                                                },
                                            .wake = [this] { turns_.request_turn(); }});
  flushes_->set_keep_us(config_.flush_keep_us);
  std::error_code ignored;
  process_.data_dir = std::filesystem::weakly_canonical(config_.data_dir, ignored);
}

void NodePersistence::tick(uint64_t now_us) {
  snapshot_reads_->close_idle(now_us);
  log_reads_->forget_idle();
  const FlushArchiveInfo flush = flushes_->largest().value_or(FlushArchiveInfo());
  process_.flush = {
      .index = flush.index, .keys = flush.keys, .age_s = seconds_since(flush.time_us)};
  flushes_->check_archives();
  report_disk_state();
  sample_disk();
}

void NodePersistence::report_disk_state() {
  const bool full = storage_.disk_full();
  process_.files_lost = storage_.files_lost();
  if (process_.files_lost) {
    if (!storage_.log().files_lost() || std::exchange(log_loss_reported_, true)) return;
    events_.report(
        Severity::kError, "disk",
        fmt::format(
            "Files in {} were deleted, or the volume is no longer available. This node can no "
            "longer persist writes. Do not restart the node; run 'raftkv-cli doctor' for advice.",
            config_.data_dir));
  } else if (std::exchange(disk_full_reported_, full) != full) {
    events_.report(
        full ? Severity::kError : Severity::kGood, "disk",
        full ? fmt::format("the disk containing {} is full or nearly full; writes are refused "
                           "until space is freed",
                           config_.data_dir)
             : fmt::format("the disk containing {} has free space again", config_.data_dir));
  }
}

// Uses the thread pool, because a network file system may hang.
void NodePersistence::sample_disk() {
  if (std::exchange(sampling_disk_, true)) return;
  const raft::SnapshotMeta& newest = replica_->dataset().snapshots().newest();
  const auto sample = std::make_shared<DiskSample>(DiskSample{
      {.term = newest.term, .index = newest.index}, replica_->consensus().first_index()});
  on_pool(
      loop_,
      [sample, directory = config_.data_dir, &log = storage_.log()] {
        const std::string file =
            directory + "/snapshots/" + storage::snapshot_name(sample->snapshot);
        std::error_code error;
        sample->snapshot_is_missing =
            sample->snapshot.index != 0 && !std::filesystem::exists(file, error) && !error;
        if (sample->snapshot_is_missing) {
          log.check_files();  // they may have gone with it
          sample->can_restart = has_older_start_point(directory + "/snapshots", sample->first_index,
                                                      sample->snapshot.index);
        }
        const std::filesystem::space_info space = std::filesystem::space(directory, error);
        if (error) return;
        sample->free_bytes = space.available;
        if (space.available >= kLowDiskBytes) return;
        sample->contents = describe_disk_contents(directory, space.capacity - space.free);
      },
      [this, sample] {
        sampling_disk_ = false;
        if (!process_.stopping) on_disk_sample(*sample);
      });
}

void NodePersistence::on_disk_sample(const DiskSample& sample) {
  SnapshotManager& snapshots = replica_->dataset().snapshots();
  if (storage_.log().files_lost()) snapshots.on_log_lost(replica_->consensus());
  storage_.set_snapshot_lost(!sample.can_restart &&
                             sample.snapshot.index == snapshots.newest().index);
  report_disk_state();
  if (sample.snapshot_is_missing && sample.snapshot.index == snapshots.status().index) {
    snapshots.on_newest_file_missing();
    const bool waits = !sample.can_restart && !storage_.log().files_lost();
    events_.report(
        Severity::kWarning, "disk",
        fmt::format("The newest snapshot, {}, was deleted.{}",
                    storage::snapshot_name(sample.snapshot),
                    waits ? " Writes are refused until a new snapshot has been taken." : ""));
  }
  if (!sample.free_bytes) return;
  process_.disk_free_bytes = *sample.free_bytes;
  process_.disk_needed_bytes = storage_.log().free_bytes_needed();
  process_.disk_contents = sample.contents;
  // Until the newest snapshot is loaded, it may turn out to be damaged, and older files be needed.
  if (replica_->dataset().awaits_snapshot()) return;
  snapshots.set_disk_space(replica_->state(), *sample.free_bytes, process_.disk_needed_bytes);
}

DiskStats NodePersistence::disk() const {
  DiskStats result;
  result.full = storage_.disk_full();
  const storage::LogStoreStats log = storage_.log().recent_stats();
  result.log_bytes = log.bytes_on_disk;
  result.first_index = log.first_index;
  const storage::LogWriterStats writer = storage_.writer().stats();
  result.syncs = writer.syncs;
  result.persists = writer.persists;
  result.synced_bytes = writer.bytes;
  result.last_sync_us = writer.last_sync_us;
  result.sync_histogram = writer.sync_histogram;
  return result;
}

DigestStatus NodePersistence::digest_status() const {
  DigestStatus status = replica_->digests().status();
  status.mismatches = storage_.differences().count;
  status.last_mismatch = storage_.differences().last;
  return status;
}

Result<SnapshotFileInfo> NodePersistence::snapshot_file() {
  const raft::SnapshotMeta& newest = replica_->dataset().snapshots().newest();
  if (newest.index == 0) return SnapshotFileInfo{};
  const auto file =
      RAFTKV_TRY(storage_.snapshots().store().open({.term = newest.term, .index = newest.index}));
  return SnapshotFileInfo{
      .index = newest.index,
      .term = newest.term,
      .time_us = newest.time_us - static_cast<uint64_t>(replica_->state().unix_epoch() * 1000),
      .bytes = file->size()};
}

Result<std::string> NodePersistence::read_snapshot(uint64_t index, uint64_t term, uint64_t offset,
                                                   uint64_t count) {
  return snapshot_reads_->read({.term = term, .index = index}, offset, count, monotonic_clock_us());
}

uint64_t NodePersistence::seconds_since(uint64_t log_time_us) const {
  return (std::max(replica_->consensus().log_now_us(), log_time_us) - log_time_us) / 1'000'000;
}

}  // namespace raftkv::server
