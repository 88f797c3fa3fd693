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

using PlacesBySize = std::multimap<uint64_t, std::string, std::greater<>>;

// "2.10G outside the data directory, 557.00M in log, 1.00M in snapshots"
std::string describe_largest(const PlacesBySize& largest) {
  constexpr size_t kPartsMax = 4;
  constexpr uint64_t kPartBytesMin = uint64_t{1} << 20;
  std::vector<std::string> parts;
  for (const auto& [bytes, place] : largest) {
    if (bytes < kPartBytesMin || parts.size() == kPartsMax) break;
    parts.push_back(human_bytes(bytes) + " " + place);
  }
  return fmt::format("{}", fmt::join(parts, ", "));
}

std::string describe_disk_contents(const std::string& directory, uint64_t used_bytes) {
  PlacesBySize largest;
  for (const auto& [name, bytes] : bytes_by_entry(directory)) {
    largest.emplace(bytes, "in " + name);
    used_bytes -= std::min(used_bytes, bytes);
  }
  largest.emplace(used_bytes, "outside the data directory");
  return describe_largest(largest);
}

// Names the files and directories whose paths begin with one of `prefixes`, if they take much
// space.
std::string describe_preserved_files(const std::vector<std::string>& prefixes,
                                     uint64_t free_bytes) {
  namespace fs = std::filesystem;
  constexpr uint64_t kBytesMin = uint64_t{64} << 20;
  PlacesBySize largest;
  uint64_t total = 0;
  for (const fs::path prefix : prefixes) {
    std::error_code error;
    for (fs::directory_iterator it(("." / prefix).parent_path(), error), end; !error && it != end;
         it.increment(error)) {
      if (!it->path().filename().string().starts_with(prefix.filename().string())) continue;
      std::error_code not_a_file;
      uint64_t bytes = it->file_size(not_a_file);
      if (not_a_file) bytes = 0;
      for (const auto& [name, part] : bytes_by_entry(it->path())) bytes += part;
      largest.emplace(bytes, "in " + it->path().lexically_normal().string());
      total += bytes;
    }
  }
  if (total < std::max(kBytesMin, free_bytes / 10)) return "";
  return fmt::format("{}, including {}", human_bytes(total), describe_largest(largest));
}

// True if `files` include a snapshot from which a restart could replay a log that begins at
// `first_index`. Files after `newest` do not count, because the log does not record them yet.
bool has_start_point(const SnapshotSizes& files, raft::Index first_index, raft::Index newest) {
  return std::ranges::any_of(files, [&](const auto& file) {
    return file.first.index + 1 >= first_index && file.first.index <= newest;
  });
}

}  // namespace

struct NodePersistence::DiskSample {
  storage::SnapshotId snapshot;  // the newest one when the sample was begun
  raft::Index first_index = 0;   // of the log, at that time
  bool disk_full = false;        // at that time
  Result<SnapshotSurvey> survey{};
  std::optional<uint64_t> free_bytes{};
  std::string contents{};
  std::vector<std::string> preserved_prefixes{};  // empty: this sample skips those files
  std::string preserved{};

  bool snapshot_is_missing() const {
    return snapshot.index != 0 && survey && !survey->sizes.contains(snapshot);
  }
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

void NodePersistence::start_dumps(RedisFiles files) {
  dumps_.emplace(config_, loop_, turns_, *replica_, storage_, std::move(files));
}

void NodePersistence::tick(uint64_t now_us) {
  if (dumps_) {
    dumps_->tick();
    process_.dump_problem = dumps_->problem();
  }
  snapshot_reads_->close_idle(now_us);
  log_reads_->forget_idle();
  const FlushArchiveInfo flush = flushes_->largest().value_or(FlushArchiveInfo());
  process_.flush = {
      .index = flush.index, .keys = flush.keys, .age_s = seconds_since(flush.time_us)};
  flushes_->check_archives();
  storage_.snapshots().tick();
  process_.transfer_error = storage_.snapshots().transfer_error();
  SnapshotManager& snapshots = replica_->dataset().snapshots();
  if (const raft::Index index = storage_.log().snapshot_recorded_ahead(); index != 0) {
    snapshots.recorded(replica_->consensus(), index);
  }
  // An external replica that is given a damaged snapshot asks for it again.
  if (const uint64_t syncs = replica_->stats().full_syncs;
      std::exchange(full_syncs_, syncs) != syncs) {
    storage_.snapshots().verify(
        {.term = snapshots.newest().term, .index = snapshots.newest().index});
  }
  report_lost_files();
  sample_disk();
}

void NodePersistence::report_lost_files() {
  process_.files_lost = storage_.files_lost();
  if (!storage_.log().files_lost() || std::exchange(log_loss_reported_, true)) return;
  events_.report(Severity::kError, "disk",
                 fmt::format("Files in {} were deleted or truncated, or the volume is no longer "
                             "available. This node can no longer persist writes. Do not restart "
                             "the node; run 'raftkv-cli doctor' for advice.",
                             config_.data_dir));
}

void NodePersistence::report_disk_space(bool full) {
  if (std::exchange(disk_full_reported_, full) == full) return;
  const std::string& directory = config_.data_dir;
  const std::string available = human_bytes(process_.disk_free_bytes);
  if (!full) {
    events_.report(Severity::kGood, "disk",
                   fmt::format("the disk containing {} has free space again", directory));
  } else if (process_.disk_free_bytes > process_.disk_needed_bytes) {
    events_.report(Severity::kError, "disk",
                   fmt::format("there is no space for writes in {}, although {} is free; a disk "
                               "quota or a lack of inodes may be the cause",
                               directory, available));
  } else {
    events_.report(Severity::kError, "disk",
                   fmt::format("the disk containing {} is full or nearly full; writes are refused "
                               "until {} is free (currently {})",
                               directory, human_bytes(process_.disk_needed_bytes), available));
  }
}

// How the paths of old data begin, which the node has set aside and never deletes.
std::vector<std::string> NodePersistence::preserved_prefixes() const {
  std::vector<std::string> prefixes{config_.data_dir + "/removed-"};
  if (!dumps_) return prefixes;
  const RedisOptions& redis = config_.given.redis();
  for (const std::string& name : {redis.dbfilename, redis.appendfilename})
    prefixes.push_back(redis.in_dir(name + ".original"));
  return prefixes;
}

// Uses the thread pool, because a network file system may hang.
void NodePersistence::sample_disk() {
  if (std::exchange(sampling_disk_, true)) return;
  const raft::SnapshotMeta& newest = replica_->dataset().snapshots().newest();
  const auto sample = std::make_shared<DiskSample>(DiskSample{
      {.term = newest.term, .index = newest.index}, replica_->consensus().first_index()});
  sample->disk_full = storage_.disk_full();
  constexpr uint64_t kSamplesPerScan = 60;  // `dir` may have many files
  if (disk_samples_++ % kSamplesPerScan == 0) sample->preserved_prefixes = preserved_prefixes();
  snapshot_sizes_.try_emplace(sample->snapshot, snapshot_status().bytes);
  on_pool(
      loop_,
      [sample, directory = config_.data_dir, sizes = snapshot_sizes_, &log = storage_.log()] {
        sample->survey = survey_snapshots(directory + "/snapshots", sizes);
        if (sample->snapshot_is_missing()) log.check_files();  // they may have gone with it
        std::error_code error;
        const std::filesystem::space_info space = std::filesystem::space(directory, error);
        if (error) return;
        sample->free_bytes = space.available;
        sample->preserved = describe_preserved_files(sample->preserved_prefixes, space.available);
        if (space.available >= kLowDiskBytes) return;
        sample->contents = describe_disk_contents(directory, space.capacity - space.free);
      },
      [this, sample] {
        sampling_disk_ = false;
        // The final save may need the space of the older snapshot.
        if (!process_.stopping || (dumps_ && !dumps_->shutdown_outcome())) on_disk_sample(*sample);
      });
}

void NodePersistence::on_disk_sample(const DiskSample& sample) {
  SnapshotManager& snapshots = replica_->dataset().snapshots();
  if (storage_.log().files_lost()) snapshots.on_log_lost(replica_->consensus());
  if (sample.survey) on_snapshot_survey(sample, *sample.survey);
  report_lost_files();
  if (!sample.free_bytes) return;
  process_.disk_free_bytes = *sample.free_bytes;
  process_.disk_needed_bytes =
      storage_.log().free_bytes_needed() + storage_.snapshots().refused_bytes();
  process_.disk_contents = sample.contents;
  if (!sample.preserved_prefixes.empty()) process_.preserved_files = sample.preserved;
  // The free space explains a full disk only if it was measured while the disk was full.
  if (!process_.files_lost) report_disk_space(sample.disk_full && storage_.disk_full());
  // Until the newest snapshot is loaded, it may turn out to be damaged, and older files be needed.
  if (replica_->dataset().awaits_snapshot()) return;
  snapshots.set_disk_space(replica_->state(), *sample.free_bytes, process_.disk_needed_bytes);
}

void NodePersistence::on_snapshot_survey(const DiskSample& sample, const SnapshotSurvey& survey) {
  snapshot_sizes_ = survey.sizes;
  process_.damaged_snapshot = survey.damaged;
  storage_.snapshots().set_receivable_bytes(survey.receivable_bytes);
  SnapshotManager& snapshots = replica_->dataset().snapshots();
  const raft::Index index = sample.snapshot.index;
  const bool lost =
      sample.snapshot_is_missing() && !has_start_point(survey.sizes, sample.first_index, index);
  storage_.set_snapshot_lost(lost && index == snapshots.newest().index);
  if (!sample.snapshot_is_missing() || index != snapshots.status().index) return;
  snapshots.on_newest_file_missing();
  const bool waits = lost && !storage_.log().files_lost();
  events_.report(
      Severity::kWarning, "disk",
      fmt::format("The newest snapshot, {}, was deleted or damaged.{}",
                  storage::snapshot_name(sample.snapshot),
                  waits ? " Writes are refused until a new snapshot has been taken." : ""));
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
  // Otherwise a backup or an export would download a damaged file again and again.
  if (offset == 0) storage_.snapshots().verify({.term = term, .index = index});
  return snapshot_reads_->read({.term = term, .index = index}, offset, count, monotonic_clock_us());
}

uint64_t NodePersistence::seconds_since(uint64_t log_time_us) const {
  return (std::max(replica_->consensus().log_now_us(), log_time_us) - log_time_us) / 1'000'000;
}

}  // namespace raftkv::server
