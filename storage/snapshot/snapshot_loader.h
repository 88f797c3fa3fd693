// Loads a snapshot file into a new dataset, on the calling thread or on one of its own.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "storage/data/databases.h"
#include "storage/snapshot/snapshot_header.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::storage {

struct LoadedSnapshot {
  data::Databases databases;
  SnapshotHeader header;
  SnapshotParts parts;
  std::vector<std::string> libraries{};  // the code of each (SnapshotPart::library_codes)
};

// May be read by any thread while the load runs.
struct LoadProgress {
  std::atomic<uint64_t> bytes = 0;
  std::atomic<uint64_t> bytes_total = 0;
  std::atomic<uint64_t> keys = 0;
  std::atomic<uint64_t> keys_total = 0;
  std::atomic<bool> cancel = false;  // set to make the load fail soon
};

// Reads the whole file and checks it: the checksum, that it is the snapshot `id` of this shard
// (empty: of any), and that it has as many keys as it says. Due keys are loaded like others,
// because the dataset is that of the snapshot's index. The error says what is wrong and, for
// damage, at which byte. The checksum is at the end of the file, so damage may also show as
// kUnsupportedFormat, or as kRefused (another snapshot), and the other way round: see
// is_undamaged().
[[nodiscard]] Result<LoadedSnapshot> load_snapshot(const SnapshotFile& file, SnapshotId id,
                                                   std::string_view shard_id,
                                                   LoadProgress* progress = nullptr);

// Checks the file as load_snapshot() does, without building a dataset. Returns its header.
[[nodiscard]] Result<SnapshotHeader> verify_snapshot(const SnapshotFile& file, SnapshotId id,
                                                     std::string_view shard_id);

// True if the CRC-64 at the file's end is right, even if this release can't parse the file.
bool is_undamaged(const SnapshotFile& file);

// load_snapshot() in a thread of its own.
class SnapshotLoader {
 public:
  // A callback that runs on the loader's thread once the file is loaded. If it fails, the load
  // fails with kCorruption.
  using Use = std::function<Result<>(LoadedSnapshot&)>;

  // Starts the load. `on_done` is called once, on the loader's thread, to wake the owner.
  SnapshotLoader(std::shared_ptr<const SnapshotFile> file, SnapshotId id, std::string shard_id,
                 std::function<void()> on_done, Use use = {});
  // Cancels the load, and waits for the thread unless it is done().
  ~SnapshotLoader();
  SnapshotLoader(const SnapshotLoader&) = delete;
  SnapshotLoader& operator=(const SnapshotLoader&) = delete;

  const LoadProgress& progress() const;
  void cancel();
  bool done() const;
  // May be called once, after done().
  [[nodiscard]] Result<LoadedSnapshot> take();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace raftkv::storage
