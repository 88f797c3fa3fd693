#include "server/restore/output.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <thread>

#include "base/check.h"
#include "base/printable_key.h"
#include "storage/disk/rename_new.h"
#include "storage/disk/sync_directory.h"
#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/rdb/rdb_reader.h"
#include "storage/snapshot/snapshot_job.h"

namespace raftkv::server {
namespace {

namespace fs = std::filesystem;
using Failure = std::unexpected<Error>;

}  // namespace

RestoreOutput::~RestoreOutput() {
  std::error_code ignored;
  if (directory_ != nullptr) fs::remove_all(directory_->path(), ignored);
}

Result<> RestoreOutput::open() {
  if (std::error_code ignored; fs::exists(fs::symlink_status(path_, ignored))) {
    return Failure(path_ + " already exists; specify a different file");
  }
  std::string aside = path_ + ".tmp-XXXXXX";
  if (::mkdtemp(aside.data()) == nullptr) {
    return Failure(fmt::format("could not create {}: {}", path_, std::strerror(errno)));
  }
  auto directory = storage::SnapshotDirectory::open(aside);
  if (!directory) return Failure(directory.error().text);
  directory_ = *std::move(directory);
  return {};
}

Result<> RestoreOutput::stage(std::unique_ptr<OfflineState> state, const std::string& shard_id) {
  const storage::SnapshotId id{.term = state->term, .index = state->machine.applied_index()};
  const data::Keyspace::Digest digest = state->machine.digest();
  RAFTKV_TRY(write(*state, shard_id));
  state.reset();
  staged_ = {id, directory_->path_of(id)};
  const auto loaded = load_state(staged_, shard_id);
  if (!loaded) return Failure(loaded.error());
  if ((*loaded)->machine.digest() != digest)
    return Failure(
        "verification of the new file failed: its contents differ from the data that was written");
  return {};
}

Result<> RestoreOutput::copy_keys_to(data::Databases& databases) const {
  auto file = RAFTKV_TRY(storage::RdbFile::open(staged_.path));
  storage::RdbReader reader(file, {.own = true});
  reader.set_unix_epoch(databases.unix_epoch());
  for (;;) {
    const auto item = RAFTKV_TRY(reader.next());
    if (item == storage::RdbReader::Item::kEnd) break;
    if (item == storage::RdbReader::Item::kKey && !storage::store_key(reader, databases))
      return Failure(fmt::format("duplicate key {}", printable_key(reader.key())));
  }
  while (databases.finish_load_slice()) continue;
  return {};
}

Result<> RestoreOutput::publish(const std::string& path) {
  RAFTKV_CHECK(!staged_.path.empty(), "a restored file was published before it was staged");
  const std::string& aside = staged_.path;
  if (::chmod(aside.c_str(), S_IRUSR | S_IWUSR) != 0 || !storage::rename_new(aside, path))
    return Failure(
        fmt::format("could not rename the temporary file to {}: {}", path, std::strerror(errno)));
  return storage::sync_directory(directory_->path() + "/..");
}

Result<> RestoreOutput::write(OfflineState& state, const std::string& shard_id) {
  RAFTKV_CHECK(directory_ != nullptr, "the restored state was written before open()");
  StateMachine& machine = state.machine;
  const storage::SnapshotHeader header{.meta = {.index = machine.applied_index(),
                                                .term = state.term,
                                                .time_us = machine.log_time_us(),
                                                .membership = {}},
                                       .shard_id = shard_id,
                                       .hash_seed = machine.databases().hash_seed(),
                                       .databases = machine.database_count(),
                                       .unix_epoch = machine.unix_epoch(),
                                       .cluster_version = machine.cluster_version()};
  storage::SnapshotJobOptions options;
  options.writer.queue_bytes = size_t{16} << 20;
  storage::SnapshotJob job(machine.databases(), *directory_, header, options, machine.parts());
  using State = storage::SnapshotJob::State;
  while (job.state() == State::kScanning || job.state() == State::kWriting) {
    constexpr size_t kStep = 4096;
    // The job waits for its writer thread, and offline there is no event loop to be woken.
    if (!job.advance(kStep)) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    print_progress("keys written", job.keys_done(), job.keys_total());
  }
  if (job.state() == State::kFailed) return std::unexpected(job.error());
  return {};
}

}  // namespace raftkv::server
