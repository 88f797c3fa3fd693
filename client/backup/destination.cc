#include "client/backup/destination.h"

#include <algorithm>
#include <ranges>
#include <utility>

namespace raftkv::client {
namespace {

constexpr std::chrono::seconds kSyncEvery{1};
// How often a directory's open log segment is closed. Other programs can then copy it safely.
constexpr std::chrono::seconds kSegmentCloseInterval{60};
constexpr uint64_t kSpoolBytesMax = uint64_t{1} << 30;

}  // namespace

Destination::Destination(const BackupPlan& plan, BackupPorts& ports, BackupPorts::Files archive,
                         BackupPorts::Files spool, const std::string& shard_id)
    : plan_(plan),
      ports_(ports),
      archive_(std::move(archive)),
      spool_(std::move(spool)),
      shard_id_(shard_id),
      checker_(plan, ports, archive_, spool_, shard_id) {
  RAFTKV_CHECK(location().is_remote() == (spool_ != nullptr),
               "a remote archive has no spool, or a local archive has one");
}

// --- writing ---

Result<raft::Entry> Destination::open() {
  RAFTKV_CHECK(state_ == State::kNeverOpened || state_ == State::kClosed,
               "the archive is already open");
  writer_.reset();  // it has the lock
  const auto parent = RAFTKV_TRY(ports_.open_files(plan_.location));
  const auto outer = RAFTKV_TRY(parent->list());
  if (storage::is_archive(plan_.location, outer)) {
    return make_error(
        ErrorCode::kRefused,
        plan_.location.text() +
            " is itself an archive; specify its parent directory, or a new directory");
  }
  const BackupPorts::Files& local = spool_ ? spool_ : archive_;
  writer_ = RAFTKV_TRY(ports_.open_writer(local->directory(), shard_id_));
  auto last = RAFTKV_TRY(last_entry(local));
  if (last.index == 0 && spool_) {
    // A check may be using the copies of archive_.
    const auto store = RAFTKV_TRY(ports_.open_files(location()));
    last = RAFTKV_TRY(last_entry(store));
  }
  state_ = State::kOpen;
  close_segment_at_ = ports_.now() + kSegmentCloseInterval;
  return last;
}

void Destination::close() {
  if (state_ == State::kOpen) state_ = State::kClosed;
}

storage::ArchiveOutput& Destination::writer() {
  RAFTKV_CHECK(state_ == State::kOpen, "the archive writer was used while the archive is not open");
  return *writer_;
}

Result<raft::Entry> Destination::last_entry(const BackupPorts::Files& files) const {
  const auto listing = RAFTKV_TRY(files->list());
  storage::Archive archive = storage::archive_of(files, shard_id_, listing);
  std::ranges::sort(archive.segments, {}, &storage::Segment::last);
  raft::Entry last;
  for (const storage::Segment& segment : std::views::reverse(archive.segments)) {
    if (last.index >= segment.last) break;
    const auto fetched = files->fetch({&segment.path, 1});
    if (!fetched && fetched.error().code != ErrorCode::kCorruption) {
      return std::unexpected(fetched.error());
    }
    if (!fetched) break;
    // The check deals with damage.
    std::ignore = storage::read_archived_segment(archive, segment, [&last](const auto& entry) {
      if (entry.index > last.index) last = entry;
      return true;
    });
    files->release();
  }
  return last;
}

bool Destination::is_full() const {
  return spooled_bytes_ >= kSpoolBytesMax;
}

Result<> Destination::append(std::string_view records, raft::Index first, raft::Index last) {
  RAFTKV_TRY(writer().append(records, first, last));
  if (spool_) {
    spooled_bytes_ += records.size();
  } else {
    written_ = last;
  }
  return {};
}

Result<StoredPart> Destination::store_snapshot(uint64_t bytes) {
  const auto header =
      RAFTKV_TRY((spool_ ? spool_ : archive_)->read_header(writer_->incoming_path()));
  StoredPart part{storage::snapshot_name({header.meta.term, header.meta.index}),
                  bytes,
                  {header.meta.index, header.meta.time_us}};
  spool_has_new_snapshot_ = true;
  const auto added = writer_->add_snapshot();
  const auto stored = added && spool_ ? archive_->upload(added->path) : without_value(added);
  if (spool_) std::ignore = spool_->remove({&part.name, 1});  // otherwise the next upload does
  spool_has_new_snapshot_ = false;
  RAFTKV_TRY(stored);
  return part;
}

void Destination::snapshot_stored(const StoredPart& snapshot) {
  if (spool_) next_check_.uploaded.push_back(snapshot);
  round_at_ = {};
}

Result<> Destination::poll() {
  RAFTKV_CHECK(state_ != State::kDraining, "new work was started while the archive is draining");
  const auto now = ports_.now();
  const bool is_open = state_ == State::kOpen;
  finish_upload();
  if (now >= round_at_ && !upload_.is_running()) {
    round_at_ = now + plan_.interval;
    if (!spool_ || state_ == State::kNeverOpened) {
      check_due_ = true;
    } else {
      // During an outage the segment grows, so that few files have to be sent afterwards.
      if (is_open && upload_error_.empty()) RAFTKV_TRY(close_segment());
      // Also while closed: only an upload makes room in a spool that has filled its disk.
      start_upload();
    }
  }
  const bool checks = plan_.follow && check_due_ && !check_.is_running();
  if (is_open && !spool_ && (checks || now >= sync_at_)) {
    sync_at_ = now + kSyncEvery;
    const bool closes = now >= close_segment_at_;
    if (closes) close_segment_at_ = now + kSegmentCloseInterval;
    RAFTKV_TRY(closes ? close_segment() : writer().sync());
  }
  if (checks) start_check();
  return {};
}

Result<> Destination::close_last_segment() {
  if (state_ == State::kOpen) return close_segment();
  if (!spool_) return {};
  // A new writer closes what the failed one has left open.
  writer_.reset();
  return without_value(ports_.open_writer(spool_->directory(), shard_id_));
}

bool Destination::drain() {
  const bool has_uploaded = finish_upload() && state_ == State::kDraining;
  check_.take();
  if (upload_.is_running() || check_.is_running()) return false;
  if (state_ == State::kOpen || state_ == State::kClosed) {
    if (const auto closed = close_last_segment(); !closed) problem_ = closed.error().text;
    state_ = State::kDraining;
    round_at_ = {};
  }
  const bool is_stored = has_uploaded && (upload_error_.empty() || !plan_.follow);
  if (!spool_ || state_ != State::kDraining || is_stored) {
    start_check();
    return true;
  }
  // The spool may have the only copy of a lost cluster's last writes, and ends with this object.
  // So the upload is repeated until the store is back.
  if (has_uploaded && !std::exchange(told_of_wait_, true))
    plan_.notify("waiting to upload the last writes to object storage: " + upload_error_);
  if (ports_.now() >= round_at_) {
    round_at_ = ports_.now() + plan_.interval;
    start_upload();
  }
  return false;
}

// --- other threads ---

void Destination::start_upload() {
  upload_.start(ports_, [this] {
    Uploads uploads;
    if (const auto sent = upload_segments(uploads); !sent) uploads.error = sent.error().text;
    return uploads;
  });
}

// One after the other, so that the archive has no gap whenever this ends.
Result<> Destination::upload_segments(Uploads& uploads) const {
  const auto listing = RAFTKV_TRY(spool_->list());
  for (const storage::StoredFile& file : listing) {
    // A snapshot that was left behind would hide its copy in the store from all checks.
    if (storage::SnapshotId id;
        storage::parse_snapshot_name(file.name, id) && !spool_has_new_snapshot_)
      std::ignore = spool_->remove({&file.name, 1});
    const auto segment = storage::parse_segment_name(spool_->directory(), file.name);
    if (!segment || segment->open) continue;
    StoredPart part{file.name, file.size};
    const auto intact =
        storage::read_archived_segment({spool_, shard_id_}, *segment, [&part](const auto& entry) {
          part.end = {entry.index, entry.time_us};
          return true;
        });
    // A damaged segment is dropped. The check then finds the gap, and a snapshot follows.
    if (intact) {
      RAFTKV_TRY(archive_->upload(segment->path));
      uploads.parts.push_back(std::move(part));
    }
    uploads.last = segment->last;
    std::ignore = spool_->remove({&file.name, 1});  // otherwise it is sent again
  }
  return {};
}

// False if no upload has ended since the last call.
bool Destination::finish_upload() {
  auto uploads = upload_.take();
  if (!uploads) return false;
  for (StoredPart& part : uploads->parts) next_check_.uploaded.push_back(std::move(part));
  written_ = std::max(written_, uploads->last);
  // After an outage, the segment that has grown meanwhile follows at once.
  if (!upload_error_.empty() && uploads->error.empty()) round_at_ = {};
  upload_error_ = std::move(uploads->error);
  check_due_ = true;
  spooled_bytes_ = 0;
  for (const auto& file : spool_->list().value_or(std::vector<storage::StoredFile>())) {
    if (file.name.starts_with("log-")) spooled_bytes_ += file.size;
  }
  return true;
}

void Destination::start_check() {
  RAFTKV_CHECK(may_report(), "an archiver began to check an archive that it has not held");
  check_due_ = false;
  CheckInput input = std::exchange(next_check_, {});
  input.began = ports_.now();
  input.open = state_ != State::kNeverOpened;
  input.written = written_;
  input.problem = problem_.empty() ? upload_error_ : problem_;
  // In this thread, because a listing may miss a segment that is renamed meanwhile.
  if (!spool_) input.listing = archive_->list();
  check_.start(ports_, [this, input = std::move(input)]() mutable {
    return checker_.check(std::move(input));
  });
}

}  // namespace raftkv::client
