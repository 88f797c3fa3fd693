#include "client/transfer/export.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <thread>
#include <utility>

#include "base/plural.h"
#include "base/printable_key.h"
#include "client/progress_deadline.h"
#include "storage/archive/shard_files.h"
#include "storage/disk/file_error.h"
#include "storage/disk/rename_new.h"
#include "storage/disk/sync_directory.h"
#include "storage/disk/write_all.h"
#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "storage/snapshot/rdb/rdb_reader.h"
#include "storage/snapshot/rdb/rdb_valkey.h"

namespace raftkv::client {
namespace {

namespace fs = std::filesystem;

constexpr uint64_t kPartBytes = uint64_t{1} << 20;  // per request
constexpr size_t kPartsInFlight = 4;                // requests in flight
constexpr int kExportAttemptsMax = 3;
constexpr std::chrono::milliseconds kConnectTimeout{3000};
// The pause before the client connects again after a lost connection.
constexpr std::chrono::milliseconds kReconnectPause{200};
constexpr std::string_view kSnapshotGoneCode = "NOSNAPSHOT";

using Failure = std::unexpected<Error>;

// The new file, under a temporary name until commit().
class AtomicFile {
 public:
  explicit AtomicFile(std::string path)
      : path_(std::move(path)), temp_path_(fmt::format("{}.{}.tmp", path_, ::getpid())) {}
  ~AtomicFile() {
    if (fd_ < 0) return;
    ::close(fd_);
    if (!renamed_) ::unlink(temp_path_.c_str());
  }
  AtomicFile(const AtomicFile&) = delete;
  AtomicFile& operator=(const AtomicFile&) = delete;

  Result<> open() {
    fd_ = ::open(temp_path_.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd_ < 0) return storage::file_operation_error("create", temp_path_);
    return {};
  }
  // Replaces the file by an empty one.
  Result<> reset() {
    if (::unlink(temp_path_.c_str()) != 0)
      return storage::file_operation_error("remove", temp_path_);
    ::close(fd_);
    return open();
  }
  Result<> append(std::string_view bytes) {
    if (!storage::write_all(fd_, bytes)) return storage::file_operation_error("write", temp_path_);
    return {};
  }
  // Syncs the file and gives it its final name.
  Result<> commit(bool replace) {
    if (::fsync(fd_) != 0) return storage::file_operation_error("sync", temp_path_);
    const bool renamed = replace ? ::rename(temp_path_.c_str(), path_.c_str()) == 0
                                 : storage::rename_new(temp_path_, path_);
    if (!renamed) return storage::file_operation_error("rename the temporary file to", path_);
    renamed_ = true;
    const std::string folder = fs::path(path_).parent_path();
    return storage::sync_directory(folder.empty() ? "." : folder);
  }
  const std::string& temp_path() const { return temp_path_; }

 private:
  const std::string path_;
  const std::string temp_path_;
  int fd_ = -1;
  bool renamed_ = false;
};

void record_features(const storage::RdbReader& reader, ExportOutcome& outcome) {
  using enum storage::Feature;
  const auto features = storage::features_of(reader.container());
  const std::string_view key = reader.key();
  if (features.contains(kIdempotency) || features.contains(kReleasedEntries))
    outcome.newer_streams.add(key);
  if (features.contains(kReleasedEntries)) outcome.released_streams.add(key);
  if (features.contains(kBoundaryText)) outcome.unportable_streams.add(key);
  if (features.contains(kJson)) outcome.documents.add(key);
  if (features.contains(kBloom)) outcome.bloom_filters.add(key);
}

// Reads the whole file, which checks it, and records its statistics in `outcome`.
Result<> verify(const std::string& path, ExportOutcome& outcome) {
  const auto damaged = [](const std::string& why) {
    return Failure("the downloaded snapshot is corrupt: " + why);
  };
  auto source = storage::RdbFile::open(path);
  if (!source) return damaged(source.error().text);
  storage::RdbReader reader(*source, {.own = true});
  storage::ShardFileReader shard;
  for (;;) {
    const auto item = reader.next();
    if (!item) return damaged(item.error().text);
    if (*item == storage::RdbReader::Item::kEnd) break;
    shard.take(reader, *item);
    if (*item == storage::RdbReader::Item::kKey) record_features(reader, outcome);
  }
  auto record = shard.record();
  if (!record) return damaged(record.error().text);
  outcome.shard = *std::move(record);
  outcome.keys = shard.keys_in(outcome.shard.owned());
  outcome.hidden_keys = shard.keys_in(SlotSet::all()) - outcome.keys;
  outcome.bytes = reader.offset();
  outcome.needs_newer_server = reader.version() > storage::rdb::kVersionWritten;
  return {};
}

// Rewrites the downloaded file in Valkey's RDB format. The original is unlinked first, and read
// through a descriptor that stays open.
Result<> convert_for_valkey(AtomicFile& file, ExportOutcome& outcome) {
  if (outcome.released_streams.count != 0) {
    return Failure(
        fmt::format("found pending entries released by XNACK in {}. Valkey cannot load these "
                    "entries. XPENDING shows them with no consumer; claim them with XCLAIM or "
                    "acknowledge them with XACK, then export again",
                    outcome.released_streams.text()));
  }
  auto snapshot = storage::RdbFile::open(file.temp_path());
  if (!snapshot) return Failure(snapshot.error().text);
  RAFTKV_TRY(file.reset());
  const auto append = [&file](std::string_view piece) { return file.append(piece); };
  RAFTKV_TRY(storage::rewrite_for_valkey(*snapshot, append));
  ExportOutcome converted;
  auto verified = verify(file.temp_path(), converted);
  outcome.bytes = converted.bytes;
  return verified;
}

// Downloads the file of a snapshot.
class Download {
 public:
  enum class End : uint8_t {
    kWhole,
    kGone,    // the node has removed the snapshot, because it has newer ones
    kFailed,  // error() says why
  };

  Download(const ExportPlan& plan, const ExportProgress& progress, const TakenSnapshot& snapshot,
           AtomicFile& file)
      : plan_(plan), progress_(progress), snapshot_(snapshot), file_(file) {}

  End run() {
    ProgressDeadline stall(plan_.stall_timeout);
    while (received_bytes_ < size()) {
      const Step step = resume();
      if (step == Step::kDone) break;
      if (step == Step::kGone) return End::kGone;
      if (step == Step::kFinal) return End::kFailed;
      stall.observe("received", received_bytes_);
      if (stall.expired() || Clock::now() >= deadline()) return End::kFailed;
      std::this_thread::sleep_for(kReconnectPause);
    }
    return End::kWhole;
  }
  const std::string& error() const { return error_; }

 private:
  enum class Step : uint8_t {
    kDone,
    kGone,
    kBroken,  // the connection was lost; a new one may continue
    kFinal,   // a new connection would not help
  };

  uint64_t size() const { return snapshot_.info.bytes; }
  Deadline deadline() const { return plan_.snapshot.deadline.value_or(Deadline::max()); }

  // Downloads over one connection, to the end or until the connection breaks.
  Step resume() {
    auto connection = Connection::connect(snapshot_.node, Clock::now() + kConnectTimeout);
    if (!connection) return on_connection_error(connection.error().text);
    uint64_t asked = received_bytes_;
    size_t ahead = 0;
    while (received_bytes_ < size()) {
      for (; ahead < kPartsInFlight && asked < size(); ++ahead) {
        connection->append(
            std::vector<std::string>{"RAFT.SNAPSHOT", "READ", std::to_string(snapshot_.info.index),
                                     std::to_string(snapshot_.info.term), std::to_string(asked),
                                     std::to_string(kPartBytes)});
        asked += std::min(kPartBytes, size() - asked);
      }
      const auto part =
          connection->receive(std::min(deadline(), Clock::now() + plan_.stall_timeout));
      if (!part) return on_connection_error(part.error().text);
      --ahead;
      if (const Step step = store_part(*part); step != Step::kDone) return step;
    }
    return Step::kDone;
  }

  Step store_part(const Reply& part) {
    if (part.is_error() && part.text.starts_with(kSnapshotGoneCode)) return Step::kGone;
    if (part.is_error()) return refused(part.text);
    if (part.text.size() != std::min(kPartBytes, size() - received_bytes_)) {
      return refused(
          fmt::format("the reply has an unexpected size ({})", plural(part.text.size(), "byte")));
    }
    if (const auto written = file_.append(part.text); !written) {
      error_ = written.error().text;
      return Step::kFinal;
    }
    received_bytes_ += part.text.size();
    if (progress_.loading) progress_.loading(received_bytes_, size());
    return Step::kDone;
  }

  Step on_connection_error(const std::string& why) {
    error_ = fmt::format("the download from {} was interrupted at byte {} of {}: {}",
                         snapshot_.node.to_string(), received_bytes_, size(), why);
    return Step::kBroken;
  }
  Step refused(const std::string& why) {
    error_ = fmt::format("the download from {} failed at byte {} of {}: {}",
                         snapshot_.node.to_string(), received_bytes_, size(), why);
    return Step::kFinal;
  }

  const ExportPlan& plan_;
  const ExportProgress& progress_;
  const TakenSnapshot& snapshot_;
  AtomicFile& file_;
  uint64_t received_bytes_ = 0;
  std::string error_;
};

}  // namespace

void KeyList::add(std::string_view key) {
  if (++count <= kNamesMax) names += (count > 1 ? ", " : "") + printable_key(key);
}

std::string KeyList::text() const {
  return fmt::format("{} ({}{})", plural(count, noun), names, count > kNamesMax ? ", ..." : "");
}

Result<ExportOutcome> run_export(const ExportPlan& plan, const ExportProgress& progress) {
  std::error_code ignored;
  if (!plan.replace && fs::exists(plan.file, ignored)) {
    return Failure(plan.file + " already exists; use --replace to overwrite it");
  }
  AtomicFile file(plan.file);
  // Create the file first, so that a bad path fails before a node has taken a snapshot.
  if (auto opened = file.open(); !opened) return Failure(opened.error());
  ExportOutcome outcome;
  for (int start = 1;; ++start) {
    auto taken = take_snapshot(plan.snapshot, progress.saving);
    if (!taken) return Failure(taken.error());
    outcome.snapshot = *std::move(taken);
    Download download(plan, progress, outcome.snapshot, file);
    const Download::End end = download.run();
    if (end == Download::End::kWhole) break;
    if (end == Download::End::kFailed) return Failure(download.error());
    if (start == kExportAttemptsMax) {
      return Failure(fmt::format("{} is taking new snapshots faster than they can be downloaded",
                                 outcome.snapshot.node.to_string()));
    }
    if (auto emptied = file.reset(); !emptied) return Failure(emptied.error());
  }
  if (auto verified = verify(file.temp_path(), outcome); !verified)
    return Failure(verified.error());
  if (plan.for_valkey && outcome.bloom_filters.count != 0) {
    return Failure(
        fmt::format("Valkey cannot load {}, because its Bloom filter module uses an incompatible "
                    "format. Delete the filters and export again, or export for Redis",
                    outcome.bloom_filters.text()));
  }
  if (plan.for_valkey && (outcome.needs_newer_server || outcome.newer_streams.count != 0)) {
    if (auto converted = convert_for_valkey(file, outcome); !converted)
      return Failure(converted.error());
  }
  // An earlier export may have the very writes that this one lacks.
  if (const SnapshotInfo& info = outcome.snapshot.info;
      info.index < info.unconfirmed_log_end && fs::exists(plan.file, ignored)) {
    return Failure(fmt::format(
        "{} was not overwritten: without a leader, n{} cannot export log entries {} to {}. To "
        "export only the data that the node has already applied, specify a different file",
        plan.file, info.node, info.index + 1, info.unconfirmed_log_end));
  }
  if (auto committed = file.commit(plan.replace); !committed) return Failure(committed.error());
  return outcome;
}

}  // namespace raftkv::client
