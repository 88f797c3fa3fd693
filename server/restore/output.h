// The RDB file that a restore writes. Until it is complete and verified, it is in a temporary
// directory beside its destination.
#pragma once

#include <memory>
#include <string>

#include "base/error.h"
#include "server/restore/replay.h"
#include "storage/snapshot/snapshot_directory.h"

namespace raftkv::server {

class RestoreOutput {
 public:
  explicit RestoreOutput(std::string path) : path_(std::move(path)) {}
  ~RestoreOutput();
  RestoreOutput(const RestoreOutput&) = delete;
  RestoreOutput& operator=(const RestoreOutput&) = delete;

  // Fails if the file exists.
  Result<> open();
  // Writes `state`, and reads it back to verify it. Frees `state` before reading, so that the data
  // are in memory only once.
  Result<> stage(std::unique_ptr<OfflineState> state, const std::string& shard_id);
  // Adds the keys of the staged file to `databases`, which must have none of them.
  Result<> copy_keys_to(data::Databases& databases) const;
  // Moves the staged file to `path`, in the directory of the constructor's.
  Result<> publish(const std::string& path);

 private:
  Result<> write(OfflineState& state, const std::string& shard_id);

  const std::string path_;
  std::unique_ptr<storage::SnapshotDirectory> directory_;
  storage::ArchivedSnapshot staged_;
};

}  // namespace raftkv::server
