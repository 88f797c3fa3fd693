// Snapshot files in memory, for tests and the simulator. There are no threads: what is submitted is
// written at once. With Finish::kManual, a file is finished only by finish_writers(), and a crash
// before that loses it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/error.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::storage {

class SnapshotMemory : public SnapshotStore {
 public:
  enum class Finish : uint8_t {
    kAtOnce,
    kManual,  // by finish_writers()
  };
  explicit SnapshotMemory(Finish finish = Finish::kAtOnce);
  ~SnapshotMemory() override;

  std::unique_ptr<SnapshotWriter> write(SnapshotId id, SnapshotWriterOptions options) override;
  Result<std::shared_ptr<const SnapshotFile>> open(SnapshotId id) const override;
  Result<std::vector<SnapshotInfo>> list() const override;
  Result<> remove(SnapshotId id) override;

  // Simulates the disk catching up: empties each writer's backlog, and completes the files of
  // writers whose finish() was called.
  void finish_writers();
  // Simulates a crash. Unfinished files are lost, and earlier writers have no effect any more.
  void crash();
  // The next write of any writer fails with this error.
  void fail_next_write(std::string error);
  // Flips one bit of a file. False if the file has no such byte.
  bool damage(SnapshotId id, uint64_t offset, unsigned bit);

 private:
  friend class SnapshotMemoryWriter;
  struct Disk;
  std::shared_ptr<Disk> disk_;
};

}  // namespace raftkv::storage
