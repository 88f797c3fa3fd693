#include "client/backup/destination.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <ranges>
#include <thread>
#include <utility>

#include "client/backup/backup_records.h"
#include "client/backup/retention.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;

constexpr auto kSyncEvery = 1s;
// How often a directory's open log segment is closed. Other programs can then copy it safely.
constexpr auto kSegmentCloseInterval = 60s;
constexpr uint64_t kSpoolBytesMax = uint64_t{1} << 30;
// A store charges for each thousand files of a listing, so a large archive is listed less often.
constexpr auto kListPausePerFile = 5ms;

template <typename T>
bool has_ended(const std::future<T>& task) {
  return task.valid() && task.wait_for(0s) == std::future_status::ready;
}

uint64_t size_of_file(const std::string& path) {
  std::error_code error;
  const uint64_t size = std::filesystem::file_size(path, error);
  return error ? 0 : size;
}

}  // namespace

Result<std::unique_ptr<Destination>> Destination::create(const BackupPlan& plan,
                                                         const std::string& folder,
                                                         const std::string& cluster_id) {
  const storage::Location location = plan.location / folder;
  const auto files = RAFTKV_TRY(storage::ArchiveFiles::open(location));
  std::unique_ptr<Destination> made(new Destination(plan, location, cluster_id, files));
  if (!location.is_remote()) return made;
  auto spool = RAFTKV_TRY(storage::ScratchDirectory::create());
  made->spool_ = std::move(spool);
  return made;
}

Destination::Destination(const BackupPlan& plan, storage::Location location, std::string cluster_id,
                         std::shared_ptr<const storage::ArchiveFiles> files)
    : plan_(plan),
      location_(std::move(location)),
      cluster_id_(std::move(cluster_id)),
      keeper_(
          std::move(files), cluster_id_,
          {.read_again_after = plan.reread_every, .time_for_older_files = plan.follow ? 1s : 10s}),
      probe_(plan.nodes) {}

// --- writing ---

Result<raft::Entry> Destination::open() {
  if (upload_.valid()) finish_upload();
  const auto outer = RAFTKV_TRY(plan_.location.list());
  if (storage::is_archive(plan_.location, outer)) {
    return make_error(ErrorCode::kRefused, plan_.location.text() +
                                               " is an archive itself: name the folder that "
                                               "contains it, or a new one");
  }
  auto writer = RAFTKV_TRY(storage::ArchiveWriter::open(directory(), cluster_id_));
  auto last = last_entry(storage::Location::directory(directory()));
  if (last && last->index == 0 && spool_) last = last_entry(location_);
  if (!last) return last;
  writer_.emplace(std::move(writer));
  was_open_ = true;
  close_segment_at_ = Clock::now() + kSegmentCloseInterval;
  return last;
}

Result<raft::Entry> Destination::last_entry(const storage::Location& location) const {
  const auto files = RAFTKV_TRY(storage::ArchiveFiles::open(location));
  const auto listing = RAFTKV_TRY(location.list());
  storage::Archive archive = storage::archive_of(files, cluster_id_, listing);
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
  RAFTKV_TRY(writer_->append(records, first, last));
  if (spool_) {
    spooled_bytes_ += records.size();
  } else {
    written_ = last;
  }
  return {};
}

Result<Destination::StoredPart> Destination::store_snapshot() const {
  const auto header = RAFTKV_TRY(storage::read_snapshot_header(incoming_path()));
  const auto added = RAFTKV_TRY(writer_->add_snapshot());
  StoredPart part{.name = std::filesystem::path(added.path).filename(),
                  .size = size_of_file(added.path),
                  .end = {header.meta.index, header.meta.time_us}};
  if (!spool_) return part;
  const auto uploaded = location_.upload(added.path);
  ::unlink(added.path.c_str());
  if (!uploaded) return std::unexpected(uploaded.error());
  return part;
}

void Destination::snapshot_stored(const StoredPart& snapshot) {
  if (spool_) next_check_.uploaded.push_back(snapshot);
  round_at_ = {};
}

Result<> Destination::poll() {
  const auto now = Clock::now();
  if (has_ended(upload_)) finish_upload();
  if (now >= round_at_ && !upload_.valid()) {
    round_at_ = now + plan_.interval;
    if (!spool_ || !writer_) {
      check_due_ = true;
    } else if (auto started = start_upload(); !started) {
      return started;
    }
  }
  const bool checks = plan_.follow && check_due_ && !check_.valid();
  if (writer_ && !spool_ && (checks || now >= sync_at_)) {
    sync_at_ = now + kSyncEvery;
    const bool closes = now >= close_segment_at_;
    if (closes) close_segment_at_ = now + kSegmentCloseInterval;
    RAFTKV_TRY(closes ? writer_->close_segment() : writer_->sync());
  }
  if (checks) start_check();
  return {};
}

std::optional<CheckOutcome> Destination::take_outcome() {
  return has_ended(check_) ? std::optional(check_.get()) : std::nullopt;
}

CheckOutcome Destination::finish() {
  if (upload_.valid()) finish_upload();
  if (check_.valid()) check_.get();
  if (writer_) {
    if (const auto closed = writer_->close_segment(); !closed) problem_ = closed.error().text;
    // The spool may have the only copy of a lost cluster's last writes, and ends with this object.
    // So the upload is repeated, with a pause, until the store is back.
    for (bool told = false; spool_ && start_upload(); std::this_thread::sleep_for(plan_.interval)) {
      finish_upload();
      if (!plan_.follow || upload_error_.empty()) break;
      if (!std::exchange(told, true)) {
        plan_.notify("waiting for the store to take the last writes: " + upload_error_);
      }
    }
  }
  start_check();
  return check_.get();
}

// --- uploads ---

Result<> Destination::start_upload() {
  // During an outage the segment grows, so that few files have to be sent afterwards.
  if (upload_error_.empty()) {
    RAFTKV_TRY(writer_->close_segment());
  }
  upload_ = std::async(std::launch::async, [this] { return upload_segments(); });
  return {};
}

// One after the other, so that the archive has no gap whenever this ends.
Destination::Uploads Destination::upload_segments() const {
  Uploads uploads;
  const auto files = storage::ArchiveFiles::open(storage::Location::directory(directory()));
  const auto listing = (*files)->location().list();
  if (!listing) return {.parts = {}, .error = listing.error().text};
  const storage::Archive spool = storage::archive_of(*files, cluster_id_, *listing);
  for (const storage::Segment& segment : spool.segments) {
    if (segment.open) break;
    StoredPart part{.name = std::filesystem::path(segment.path).filename(),
                    .size = size_of_file(segment.path),
                    .end = {}};
    const auto intact = storage::read_archived_segment(spool, segment, [&part](const auto& entry) {
      part.end = {entry.index, entry.time_us};
      return true;
    });
    if (const auto sent = intact ? location_.upload(segment.path) : Result<>(); !sent) {
      uploads.error = sent.error().text;
      break;
    }
    // A damaged segment is dropped. The check then finds the gap, and a snapshot follows.
    if (intact) uploads.parts.push_back(std::move(part));
    uploads.last = segment.last;
    ::unlink(segment.path.c_str());
  }
  return uploads;
}

void Destination::finish_upload() {
  Uploads uploads = upload_.get();
  for (StoredPart& part : uploads.parts) next_check_.uploaded.push_back(std::move(part));
  written_ = std::max(written_, uploads.last);
  // After an outage, the segment that has grown meanwhile follows at once.
  if (!upload_error_.empty() && uploads.error.empty()) round_at_ = {};
  upload_error_ = std::move(uploads.error);
  check_due_ = true;
  spooled_bytes_ = 0;
  const auto listing = storage::Location::directory(directory()).list();
  for (const storage::StoredFile& file : listing.value_or(std::vector<storage::StoredFile>())) {
    if (file.name.starts_with("log-")) spooled_bytes_ += file.size;
  }
}

// --- checks ---

void Destination::start_check() {
  check_due_ = false;
  CheckInput input = std::exchange(next_check_, {});
  input.began = Clock::now();
  input.open = was_open_;
  input.written = written_;
  input.problem = problem_.empty() ? upload_error_ : problem_;
  // In this thread, because a listing may miss a segment that is renamed meanwhile.
  if (!spool_) input.listing = location_.list();
  check_ = std::async(std::launch::async, &Destination::check, this, std::move(input));
}

CheckOutcome Destination::check(CheckInput input) {
  CheckOutcome outcome{.began = input.began, .problem = std::move(input.problem)};
  if (auto chain = read_chain(input)) {
    outcome.chain = *std::move(chain);
  } else if (outcome.problem.empty()) {
    outcome.problem = chain.error().text;
  }
  if (outcome.chain && !outcome.chain->broken) {
    remove_old_files(outcome);
  } else if (outcome.problem.empty()) {
    const storage::Chain& chain = *outcome.chain;
    outcome.problem = chain.base.index == 0
                          ? "the archive has no intact snapshot"
                          : fmt::format("the archive lacks entry {}", chain.end.index + 1);
  }
  report(outcome);
  return outcome;
}

Result<storage::Chain> Destination::read_chain(CheckInput& input) {
  for (const StoredPart& part : input.uploaded) {
    keeper_.add_uploaded(part.name, part.size, part.end);
  }
  if (input.disowned) return storage::Chain();
  if (input.distrust) keeper_.distrust();
  if (spool_ && (input.distrust || Clock::now() >= list_at_)) {
    input.listing = location_.list();
    if (*input.listing) {
      // Some stores show a file before its upload has ended.
      std::erase_if(**input.listing, [this](const storage::StoredFile& file) {
        return file.name != storage::kArchiveFile &&
               size_of_file(directory() + "/" + file.name) != 0;
      });
      list_at_ = Clock::now() + kListPausePerFile * (*input.listing)->size();
    }
  }
  if (input.listing && !*input.listing) return std::unexpected(input.listing->error());
  if (input.listing) keeper_.set_listing(**std::move(input.listing));
  // Nothing is written into a folder that the archiver could not open.
  if (!input.open) return make_error(ErrorCode::kIo, "the archive is not open");
  return keeper_.check(input.written);
}

void Destination::remove_old_files(CheckOutcome& outcome) {
  const storage::LogPosition base = outcome.chain->base;
  if (!plan_.keep || pruned_for_ == base.index) return;
  if (const auto may = check_may_remove_old_files(plan_, cluster_id_); !may) {
    outcome.removal_obstacle = may.error().text;
    return;
  }
  const auto keep_us = static_cast<uint64_t>(std::chrono::microseconds(*plan_.keep).count());
  if (const auto removed = keeper_.remove_before(base.time_us - std::min(base.time_us, keep_us))) {
    outcome.removed_files = *removed;
    pruned_for_ = base.index;
  } else if (outcome.problem.empty()) {
    outcome.problem = removed.error().text;
  }
}

std::chrono::seconds max_age_to_record(const BackupPlan& plan, const NodeStatus& leader) {
  const std::chrono::seconds recorded = leader.backup_max_age(plan.location.canonical_text());
  const bool stays = plan.max_age_is_default && recorded != 0s && recorded != kNightlyMaxAge;
  return stays ? recorded : plan.max_age;
}

void Destination::report(CheckOutcome& outcome) {
  const auto failed = [&outcome](const auto& result) {
    if (!result) outcome.report_error = result.error().text;
    return !result;
  };
  const auto leader = find_leader(probe_, plan_.follow ? 0ms : plan_.retry_timeout);
  if (failed(leader)) return;
  outcome.leader = *leader;
  if (archive_name(*leader) != location_.name()) {
    outcome.report_error = "the nodes belong to another cluster now";
    return;
  }
  const std::string where = plan_.location.canonical_text();
  // Another command may have changed or removed the record since the start.
  const auto& recorded = leader->backups;
  const std::chrono::seconds max_age = max_age_to_record(plan_, *leader);
  if ((!recorded.contains(where) || recorded.at(where).max_age != max_age) &&
      failed(expect_backup(*leader, where, max_age))) {
    return;
  }
  const std::string time = outcome.chain ? std::to_string(outcome.chain->end.time_us) : "-1";
  std::vector<std::string> done = {"DONE", where, time, as_recorded_problem(outcome.problem)};
  if (outcome.chain && outcome.chain->window) {
    const auto [oldest_us, continuous_us, gaps] = *outcome.chain->window;
    const auto keep_s = static_cast<uint64_t>(plan_.keep.value_or(0s).count());
    for (const uint64_t number : {oldest_us, continuous_us, gaps, keep_s})
      done.push_back(std::to_string(number));
    done.push_back(location_.name());
  }
  const auto reply = send_backup_command(*leader, std::move(done));
  if (failed(reply)) return;
  outcome.failed_us = static_cast<uint64_t>(reply->integer);
  if (plan_.follow && outcome.chain && !outcome.chain->broken) {
    failed(request_digest_after(*leader, outcome.chain->base.index));
  }
}

}  // namespace raftkv::client
