#include "server/recovery/import_rdb.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <unistd.h>

#include <condition_variable>
#include <filesystem>
#include <memory>
#include <mutex>
#include <random>
#include <utility>
#include <vector>

#include "base/plural.h"
#include "server/auth/user_files.h"
#include "server/command/cluster/member_context.h"
#include "server/recovery/dump_reader.h"
#include "server/replica/state/library_table.h"
#include "storage/log/rocksdb/directory_log.h"
#include "storage/snapshot/snapshot_directory.h"
#include "storage/snapshot/snapshot_job.h"

namespace raftkv::server {

namespace {

using Failure = std::unexpected<Error>;

constexpr raft::Index kFirstIndex = 1;
constexpr raft::Term kFirstTerm = 1;

Result<> write_snapshot(const ImportRdbOptions& options, const storage::SnapshotHeader& header,
                        data::Databases& databases,
                        const std::vector<storage::SnapshotPart*>& parts) {
  auto directory = storage::SnapshotDirectory::open(options.data_dir + "/snapshots");
  if (!directory) return Failure(directory.error());
  std::mutex mutex;
  std::condition_variable progress;
  uint64_t steps = 0;
  storage::SnapshotJobOptions job_options;
  job_options.writer.on_progress = [&] {
    const std::lock_guard lock(mutex);
    ++steps;
    progress.notify_one();
  };
  storage::SnapshotJob job(databases, **directory, header, job_options, parts);
  using State = storage::SnapshotJob::State;
  for (uint64_t seen = 0; job.state() == State::kScanning || job.state() == State::kWriting;) {
    constexpr size_t kStep = 4096;
    options.meter->report("writing the first snapshot", job.keys_done(), job.keys_total());
    if (job.advance(kStep)) continue;
    if (job.state() == State::kDone || job.state() == State::kFailed) break;
    // Waits for the writer thread. The counter `steps` prevents a lost wake-up.
    std::unique_lock lock(mutex);
    progress.wait(lock, [&] { return steps != seen; });
    seen = steps;
  }
  if (job.state() == State::kFailed) return Failure(job.error());
  return {};
}

// The parts are encoded as for the file, so that the node decodes the same state as after a
// restart.
storage::LoadedSnapshot as_loaded_snapshot(const storage::SnapshotHeader& header,
                                           data::Databases databases,
                                           const std::vector<storage::SnapshotPart*>& parts) {
  storage::LoadedSnapshot snapshot{std::move(databases), header, {}};
  snapshot.databases.set_cluster_version(header.cluster_version);
  for (storage::SnapshotPart* part : parts) {
    std::string bytes;
    part->begin_scan([&bytes](std::string_view piece) { bytes += piece; });
    for (const auto& code : part->library_codes()) snapshot.libraries.push_back(*code);
    while (part->advance_scan(1)) continue;
    if (!bytes.empty()) snapshot.parts.emplace(part->name(), std::move(bytes));
  }
  return snapshot;
}

Result<> record_snapshot_in_log(storage::LogStore& log, const raft::SnapshotMeta& meta) {
  raft::DiskWrite persist;
  persist.token = {.sequence = 1, .last_term = 0, .last_index = 0};
  persist.hard_state = raft::HardState{.term = meta.term, .vote = 0, .commit = meta.index};
  persist.compaction =
      raft::LogCompaction{.snapshot = meta, .first_index = meta.index + 1, .replaces_log = true};
  const raft::DiskWrite* const batch[] = {&persist};
  if (auto written = log.write(batch); !written) return Failure(written.error());
  return {};
}

Result<> store_imported_dump(const ImportRdbOptions& options, const storage::Identity& identity,
                             Dump& dump, storage::LogStore& log) {
  // The time is 0, as in an empty cluster: the first leader starts the log's clock.
  const raft::SnapshotMeta meta{.index = kFirstIndex,
                                .term = kFirstTerm,
                                .membership = bootstrap_membership(first_members(identity, {}))};
  const storage::SnapshotHeader header{.meta = meta,
                                       .shard_id = identity.shard_id,
                                       .hash_seed = dump.databases.hash_seed(),
                                       .databases = options.databases,
                                       .cluster_version = options.cluster_version};
  LibraryTable libraries(dump.libraries.all());
  const std::vector<storage::SnapshotPart*> parts{&libraries, &dump.users, &dump.settings,
                                                  &dump.shard, &dump.change_rules};
  RAFTKV_TRY(write_snapshot(options, header, dump.databases, parts));
  // The node serves connections while it loads the snapshot, so it needs the users before that.
  const std::string users = dump.users.executed().encode();
  RAFTKV_TRY(write_applied_users(options.data_dir, meta.index, users));
  RAFTKV_TRY(record_snapshot_in_log(log, meta));
  if (options.on_imported)
    options.on_imported(as_loaded_snapshot(header, std::move(dump.databases), parts));
  return {};
}

// Stores the RDB file as the first snapshot, unless that is done. Returns the number of keys
// stored.
Result<uint64_t> fill_log(const ImportRdbOptions& options, const storage::Identity& identity) {
  // No spare WAL files here: the node creates them when it opens the log after the import.
  const auto log = storage::open_log(options.data_dir, {.spare_wal_files = 0});
  if (!log) return Failure(log.error());
  const auto recovered = (*log)->recover();
  if (!recovered) return Failure(recovered.error());
  if (recovered->snapshot.index != 0) return 0;  // the last start has crashed after this step
  if (recovered->hard_state.term != 0 || recovered->repair_until != 0) {
    return Failure(fmt::format(
        "the log in {} was modified or damaged before the import finished; replace this node",
        options.data_dir));
  }
  const std::string needed = fmt::format(
      "This node's cluster was bootstrapped from an RDB file ({}), and --import_rdb must point to "
      "that file until the import has finished. To start from a different file, run "
      "--set_data_aside "
      "on all initial members",
      identity.import_digest);
  if (options.file.empty()) return Failure("--import_rdb is not set. " + needed);
  const auto read =
      options.loaded != nullptr ? nullptr : read_dump(options, hash_seed_of(founders_of(identity)));
  if (!read) return Failure(fmt::format("{}. {}", read.error().text, needed));
  Dump& dump = options.loaded != nullptr ? *options.loaded : **read;
  if (dump.digest != identity.import_digest) {
    return Failure(fmt::format("--import_rdb={} is not the expected file (it has {}). {}",
                               options.file, dump.digest, needed));
  }
  const uint64_t keys = dump.databases.size();
  if (auto stored = store_imported_dump(options, identity, dump, **log); !stored) {
    return make_error(stored.error().code,
                      stored.error().text + "; fix the problem and restart the node");
  }
  LOG(INFO) << "imported " << plural(keys, "key") << " from " << options.file;
  return keys;
}

// Does the next step of the import: records `digest` if the directory has no cluster yet, and
// stores the data once the cluster is founded. Returns the number of keys stored.
Result<uint64_t> advance_import(const ImportRdbOptions& options, const std::string& digest) {
  const auto directory =
      storage::open_data_directory(options.data_dir, new_identity(options.node_id));
  if (!directory) return Failure(directory.error());
  storage::Identity identity = directory->identity;
  const auto keep = [&] { return storage::rewrite_identity(options.data_dir, identity); };
  if (!identity.has_cluster()) {
    std::error_code no_file;
    const uint64_t bytes = std::filesystem::file_size(options.file, no_file);
    if (options.check_room && !no_file) RAFTKV_TRY(options.check_room(options.data_dir, bytes));
    identity.import_digest = digest;
    identity = *identity_at_start(identity, options.flags);
    if (auto kept = keep(); !kept) return Failure(kept.error());
  }
  if (!identity.import_pending) return 0;
  const auto keys = fill_log(options, identity);
  if (!keys) return keys;
  identity.import_pending = false;
  if (auto kept = keep(); !kept) return Failure(kept.error());
  return keys;
}

}  // namespace

std::string staged_dump(const std::string& data_dir) {
  const std::string path = data_dir + "/.restore.rdb";
  return ::access(path.c_str(), F_OK) == 0 ? path : "";
}

void remove_imported_dump(const std::string& data_dir) {
  const std::string path = staged_dump(data_dir);
  if (path.empty()) return;
  const auto identity = storage::peek_identity(data_dir);
  if (!identity || !*identity || !(*identity)->has_cluster() || (*identity)->import_pending) return;
  ::unlink(path.c_str());
}

Result<ImportRdbReport> import_rdb(ImportRdbOptions options) {
  const auto found = storage::peek_identity(options.data_dir);
  if (!found) return Failure(found.error());
  const storage::Identity identity = found->value_or(storage::Identity{});
  const bool given = !options.file.empty();
  if (identity.has_cluster() && !identity.import_pending) {
    const bool began_empty = identity.import_digest.empty() && !first_members(identity, {}).empty();
    if (!given || !began_empty) return ImportRdbReport{.ignored = given, .has_cluster = true};
    return Failure(
        fmt::format("--import_rdb requires an empty data directory, but {} already contains data "
                    "(shard ID {}). To restore the file, stop all nodes and move their data "
                    "directories elsewhere. To start with the existing data, remove --import_rdb",
                    options.data_dir, identity.shard_id));
  }
  std::unique_ptr<Dump> dump;
  // A single founder need not agree on the seed with anyone, so it reads the file only once.
  if (given && options.loaded == nullptr && !identity.has_cluster() &&
      options.flags.listed.size() == 1) {
    std::random_device random;
    dump = RAFTKV_TRY(read_dump(options, std::uniform_int_distribution<uint64_t>()(random)));
    RAFTKV_TRY(check_shard_of(*dump, options));
    LOG(INFO) << options.file << " has " << dump->digest;
    options.loaded = dump.get();
  }
  std::string digest;
  if (options.loaded != nullptr) {
    digest = options.loaded->digest;
  } else if (given && !identity.has_cluster() && !options.flags.listed.empty()) {
    auto checked = check_dump(options);
    if (!checked) return Failure(checked.error());
    digest = *std::move(checked);
    LOG(INFO) << options.file << " has " << digest;
  }
  if (digest.empty() && identity.import_digest.empty()) return ImportRdbReport{.ignored = given};
  const auto keys = advance_import(options, digest);
  if (!keys) return Failure(keys.error());
  return ImportRdbReport{.has_cluster = identity.has_cluster(), .keys = *keys};
}

}  // namespace raftkv::server
