// Snapshot files in a directory. For each file, a separate thread writes it under a temporary name,
// syncs it, renames it, and syncs the directory.
#pragma once

#include <memory>
#include <string>

#include "base/error.h"
#include "storage/disk/file_remover.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::storage {

// Opens a snapshot file by its path, also outside of a store. The error names the path and says
// why.
[[nodiscard]] Result<std::shared_ptr<const SnapshotFile>> open_snapshot_file(
    const std::string& path);

class SnapshotDirectory : public SnapshotStore {
 public:
  // Creates the directory if it is missing. Removes the unfinished files of writers that a crash
  // interrupted, so no writer may be active in it. Other files stay. The error names the path and
  // says why.
  [[nodiscard]] static Result<std::unique_ptr<SnapshotDirectory>> open(const std::string& path);

  std::unique_ptr<SnapshotWriter> write(SnapshotId id, SnapshotWriterOptions options) override;
  Result<std::shared_ptr<const SnapshotFile>> open(SnapshotId id) const override;
  // Opens a file that does not have the name of a snapshot yet.
  Result<std::shared_ptr<const SnapshotFile>> open_by_path(const std::string& name) const;
  Result<std::vector<SnapshotInfo>> list() const override;
  Result<> remove(SnapshotId id) override;

  const std::string& path() const { return path_; }
  std::string path_of(SnapshotId id) const { return path_ + "/" + snapshot_name(id); }

 private:
  explicit SnapshotDirectory(std::string path) : path_(std::move(path)) {}

  std::string path_;
  FileRemover remover_;
};

}  // namespace raftkv::storage
