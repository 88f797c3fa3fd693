#include "server/recovery/import_rdb.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <filesystem>
#include <memory>
#include <mutex>
#include <system_error>
#include <utility>

#include "server/auth/user_files.h"
#include "server/recovery/import_libraries.h"
#include "server/replica/state/library_table.h"
#include "server/replica/state/user_table.h"
#include "storage/log/rocksdb/directory_log.h"
#include "storage/snapshot/rdb_file.h"
#include "storage/snapshot/rdb_payload.h"
#include "storage/snapshot/rdb_reader.h"
#include "storage/snapshot/snapshot_cut_job.h"
#include "storage/snapshot/snapshot_directory.h"

namespace raftkv::server {

namespace {

namespace fs = std::filesystem;
using Failure = std::unexpected<std::string>;
using Clock = std::chrono::steady_clock;
using storage::RdbReader;

constexpr raft::Index kFirstIndex = 1;
constexpr raft::Term kFirstTerm = 1;
constexpr std::chrono::seconds kTellProgressEvery{2};

// An unused log, in a directory that is locked.
struct FreshLog {
  storage::OpenedDirectory directory;
  std::unique_ptr<storage::RocksLogStore> store;
};

std::expected<FreshLog, std::string> open_fresh(const ImportRdbOptions& options) {
  FreshLog fresh;
  auto directory = storage::open_data_directory(options.data_dir, options.identity);
  if (!directory) return Failure(directory.error());
  fresh.directory = std::move(*directory);
  // The next start will reserve space for more entries.
  auto store = storage::open_log(options.data_dir, {.spare_wal_files = 0});
  if (!store) return Failure(store.error());
  fresh.store = std::move(*store);
  const auto restored = fresh.store->recover();
  if (!restored) return Failure(restored.error());
  // A log with a term has been used: this node may have voted in that term.
  const bool unused = restored->last_index == 0 && restored->snapshot.index == 0 &&
                      restored->repair_until == 0 && restored->hard_state.term == 0;
  if (!unused) {
    return Failure(fmt::format(
        "--import_rdb fills only a fresh data directory, but {} is in use (term {}, last index "
        "{}); leave --import_rdb out to start with what is there, or give another --data_dir",
        options.data_dir, restored->hard_state.term,
        std::max(restored->last_index, restored->snapshot.index)));
  }
  return fresh;
}

bool holds_anything(const std::string& data_dir) {
  std::error_code error;
  return fs::exists(data_dir, error) && !fs::is_empty(data_dir, error);
}

// Adds the key at which `reader` stands. Returns the error, or an empty text.
std::string add_key(const RdbReader& reader, const ImportRdbOptions& options,
                    data::Databases& databases, ImportRdbReport& report) {
  const auto now_ms = static_cast<int64_t>(options.wall_us / 1000);
  if (reader.expiry_ms() != RdbReader::kNoExpiry && reader.expiry_ms() <= now_ms) {
    ++report.expired;
    return "";
  }
  if (reader.database() >= databases.count()) {
    return fmt::format("the key {} is in database {}, but --databases={} allows only 0 to {}",
                       storage::printable_key(reader.key()), reader.database(), databases.count(),
                       databases.count() - 1);
  }
  if (storage::cluster_version_for(reader.container()) > options.cluster_version) {
    return fmt::format("the key {} needs a newer cluster version than --max_cluster_version={}",
                       storage::printable_key(reader.key()), options.cluster_version);
  }
  if (!storage::store_key(reader, databases)) {
    return fmt::format("the key {} comes twice", storage::printable_key(reader.key()));
  }
  ++report.keys;
  return "";
}

struct Dump {
  data::Databases databases;
  ImportedLibraries libraries{};
  UserTable users{};
};

// A file of ours has the users of its cluster. Without them the restored cluster would be open.
std::string take_users(storage::SnapshotFactsReader& fields, const ImportRdbOptions& options,
                       UserTable& users) {
  auto decoded = acl::UserSet::decode(fields.take_parts()[std::string(UserTable::kName)]);
  if (!decoded) return "its users: " + decoded.error();
  if (decoded->changes != 0 && options.cluster_version < 2) {
    return "its users need a newer cluster version than --max_cluster_version allows";
  }
  users.restore(std::move(*decoded));
  return "";
}

std::expected<std::unique_ptr<Dump>, std::string> read_dump(const ImportRdbOptions& options,
                                                            ImportRdbReport& report) {
  const auto wrong = [&options](const std::string& what) {
    return Failure(fmt::format("--import_rdb={}: {}", options.file, what));
  };
  auto source = storage::RdbFile::open(options.file);
  if (!source) return wrong(source.error());
  const uint64_t size = std::max<uint64_t>(source->remaining().value_or(1), 1);
  RdbReader reader(*source);
  storage::SnapshotFactsReader fields;
  auto dump = std::make_unique<Dump>(data::Databases(options.hash_seed, options.databases));
  auto tell_at = Clock::now() + kTellProgressEvery;
  for (;;) {
    const auto item = reader.next();
    if (!item && item.error().contains("RaftKV can't hold")) {
      return wrong(item.error() +
                   ". To leave such data out, start an empty cluster and use "
                   "raftkv-cli import --skip-unsupported");
    }
    if (!item) return wrong(item.error());
    std::string problem;
    if (*item == RdbReader::Item::kEnd) {
      problem = take_users(fields, options, dump->users);
      if (problem.empty()) return dump;
    } else if (*item == RdbReader::Item::kAux && reader.name().ends_with(UserTable::kName)) {
      if (const auto taken = fields.take(reader.name(), reader.value()); !taken)
        problem = taken.error();
    } else if (*item == RdbReader::Item::kLibrary) {
      problem = dump->libraries.add(reader.value());
    } else if (*item == RdbReader::Item::kKey) {
      problem = add_key(reader, options, dump->databases, report);
    }
    if (!problem.empty()) return wrong(problem);
    if ((report.keys & 0xfff) == 0 && Clock::now() >= tell_at) {
      tell_at = Clock::now() + kTellProgressEvery;
      LOG(INFO) << "read " << 100 * reader.offset() / size << " % of " << options.file << ", "
                << report.keys << " keys";
    }
  }
}

std::expected<void, std::string> write_snapshot(const ImportRdbOptions& options,
                                                const raft::SnapshotMeta& meta, Dump& dump) {
  auto directory = storage::SnapshotDirectory::open(options.data_dir + "/snapshots");
  if (!directory) return Failure(directory.error());
  std::mutex mutex;
  std::condition_variable progress;
  uint64_t steps = 0;
  storage::SnapshotCutOptions cut;
  cut.writer.on_progress = [&] {
    const std::lock_guard lock(mutex);
    ++steps;
    progress.notify_one();
  };
  const storage::SnapshotFacts facts{.meta = meta,
                                     .cluster_id = options.identity.cluster_id,
                                     .hash_seed = options.hash_seed,
                                     .databases = options.databases,
                                     .cluster_version = options.cluster_version};
  LibraryTable libraries(dump.libraries.all());
  storage::SnapshotCutJob job(dump.databases, **directory, facts, cut, {&libraries, &dump.users});
  using State = storage::SnapshotCutJob::State;
  for (uint64_t seen = 0; job.state() == State::kCutting || job.state() == State::kWriting;) {
    constexpr size_t kStep = 4096;
    if (job.advance(kStep)) continue;
    if (job.state() == State::kDone || job.state() == State::kFailed) break;
    // Progress that the writer has made before this wait counts as well.
    std::unique_lock lock(mutex);
    progress.wait(lock, [&] { return steps != seen; });
    seen = steps;
  }
  if (job.state() == State::kFailed) return Failure(job.error());
  return {};
}

std::expected<void, std::string> record(storage::LogStore& log, const raft::SnapshotMeta& meta) {
  raft::DiskWrite persist;
  persist.token = {.sequence = 1, .last_term = 0, .last_index = 0};
  persist.hard_state = raft::HardState{.term = meta.term, .vote = 0, .commit = meta.index};
  persist.cut = raft::LogCut{.snapshot = meta, .first_index = meta.index + 1, .replaces_log = true};
  const raft::DiskWrite* const batch[] = {&persist};
  if (auto written = log.write(batch); !written) return Failure(written.error().text);
  return {};
}

}  // namespace

std::expected<ImportRdbReport, std::string> import_rdb(const ImportRdbOptions& options) {
  CHECK_EQ(options.membership.voters.size(), 1u) << "a state that others lack is not committed";
  // Checks the directory before it reads a large file.
  if (holds_anything(options.data_dir)) {
    if (const auto fresh = open_fresh(options); !fresh) return Failure(fresh.error());
  }
  ImportRdbReport report;
  const auto dump = read_dump(options, report);
  if (!dump) return Failure(dump.error());
  const auto fresh = open_fresh(options);
  if (!fresh) return Failure(fresh.error());
  // An earlier start may have left another identity. Its log is unused, so it has promised nothing.
  if (fresh->directory.identity != options.identity) {
    const auto rewritten = storage::rewrite_identity(options.data_dir, options.identity);
    if (!rewritten) return Failure(rewritten.error());
  }
  const raft::SnapshotMeta meta{.index = kFirstIndex,
                                .term = kFirstTerm,
                                .time_us = options.wall_us,
                                .membership = options.membership};
  if (auto written = write_snapshot(options, meta, **dump); !written) {
    return Failure(written.error() + "; solve that, and start again");
  }
  // The node serves connections while it loads the snapshot, so it needs the users before that.
  const std::string users = (*dump)->users.executed().encode();
  if (!users.empty()) {
    if (auto written = write_applied_users(options.data_dir, meta.index, users); !written) {
      return Failure(written.error() + "; solve that, and start again");
    }
  }
  if (auto recorded = record(*fresh->store, meta); !recorded) {
    return Failure(recorded.error() + "; solve that, and start again");
  }
  return report;
}

}  // namespace raftkv::server
