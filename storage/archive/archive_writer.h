// Adds to an archive (archive.h) in a directory. It removes no file that has data. A crash at any
// moment leaves a usable archive. Files can be read only by their owner, because they have all data
// and the hashes of the passwords.
//
// The calls wait for the disk. One thread at a time. Errors name the file and say why; after one,
// the writer must not be used any more.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/descriptor.h"
#include "base/error.h"
#include "storage/archive/archive.h"

namespace raftkv::storage {

// What an archiver needs of a writer; the simulator has one in memory.
class ArchiveOutput {
 public:
  virtual ~ArchiveOutput() = default;

  // Appends the encoded log entries `first` to `last`, which must come after all archived entries.
  // They are durable after sync() or close_segment().
  virtual Result<> append(std::string_view records, raft::Index first, raft::Index last) = 0;
  virtual Result<> sync() = 0;
  // Gives the open segment, if any, its final name. It never changes afterwards.
  virtual Result<> close_segment() = 0;

  // Where a snapshot is put before add_snapshot(). The next writer removes the files whose paths
  // begin like this.
  virtual std::string incoming_path() const = 0;
  // Moves the complete, verified, synced snapshot at incoming_path() into the archive. It replaces
  // one of the same index and term, which may be damaged. Another thread may call this.
  virtual Result<ArchivedSnapshot> add_snapshot() const = 0;
};

class ArchiveWriter final : public ArchiveOutput {
 public:
  // A segment is closed when it has this size.
  static constexpr uint64_t kSegmentBytes = uint64_t{64} << 20;

  // Makes the directory if it is missing; the caller knows that it belongs to this shard. Fails
  // if it has another writer. Closes the segment that the last writer has left open.
  [[nodiscard]] static Result<ArchiveWriter> open(const std::string& path,
                                                  const std::string& shard_id);

  Result<> append(std::string_view records, raft::Index first, raft::Index last) override;
  Result<> sync() override;
  Result<> close_segment() override;
  std::string incoming_path() const override { return path_ + "/.incoming"; }
  Result<ArchivedSnapshot> add_snapshot() const override;

 private:
  ArchiveWriter(std::string path, std::string shard_id, Descriptor lock)
      : path_(std::move(path)), shard_id_(std::move(shard_id)), lock_(std::move(lock)) {}

  Result<> close_abandoned_segments() const;
  Result<> begin_segment(raft::Index first);
  Result<> rename_to_closed(const Segment& segment) const;
  Result<> write(std::string_view bytes);

  std::string path_;
  std::string shard_id_;
  Descriptor lock_;
  Segment segment_;
  Descriptor file_;  // of segment_, while that is open
  uint64_t file_bytes_ = 0;
  bool unsynced_ = false;
};

}  // namespace raftkv::storage
