// Where snapshot files are kept: in a directory, or in memory for tests and the simulator. The
// store knows only ids and bytes. The content is written by snapshot_job.h, and read by
// snapshot_loader.h.
//
// A file is complete or not there at all: it becomes visible only after it is durable.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "raft/types.h"
#include "storage/snapshot/format/rdb_source.h"
#include "storage/snapshot/rdb/rdb_encoder.h"

namespace raftkv::storage {

// Of two snapshots of one log, the later one has a higher term or, in the same term, a higher
// index. The term is compared first: a file of another history with a higher index must not hide a
// newer one.
struct SnapshotId {
  raft::Term term = 0;
  raft::Index index = 0;

  friend auto operator<=>(const SnapshotId&, const SnapshotId&) = default;
};

struct SnapshotInfo {
  SnapshotId id;
  uint64_t bytes = 0;

  friend bool operator==(const SnapshotInfo&, const SnapshotInfo&) = default;
};

// A complete file. Any thread may read it, also several at once. It can be read to the end even if
// it is removed in the meantime.
class SnapshotFile {
 public:
  virtual ~SnapshotFile() = default;
  virtual uint64_t size() const = 0;
  // Reads up to `size` bytes from `offset` on; fewer only at the end.
  [[nodiscard]] virtual Result<size_t> read_at(uint64_t offset, char* to, size_t size) const = 0;
};

struct SnapshotWriterOptions {
  // has_room() is false while more bytes than this wait to be written. The limit is low, because
  // producing bytes faster than they are written would only delay replies to clients.
  size_t queue_bytes = size_t{512} << 10;
  // Long strings are compressed (on the writer's thread).
  bool compress = true;
  // Whether the writer appends the CRC-64. Turn it off to store bytes that are a complete RDB file.
  bool append_checksum = true;
  // Bytes go to the disk in steps of this size, so that no large write delays the log's syncs.
  size_t step_bytes = size_t{256} << 10;
  // The rate limit for writing, in bytes before compression. 0: no limit.
  uint64_t bytes_per_second_max = 0;
  // Called on the writer's thread, to wake the owner: when there is room again, and when state()
  // has changed.
  std::function<void()> on_progress = nullptr;
};

// Writes one file. Its methods are for one thread, the owner's; slow work is done elsewhere. An
// error is not fatal: the unfinished file is useless, and is removed.
class SnapshotWriter {
 public:
  enum class State : uint8_t {
    kWriting,
    kDone,       // durable, and the store lists it
    kFailed,     // error() says why (disk full ...)
    kAbandoned,  // after abandon()
  };

  // Destroy it only when the state is no longer kWriting. Otherwise this waits for the disk.
  virtual ~SnapshotWriter() = default;

  // True if more may be submitted. If not, the owner should produce no more. What it can't hold
  // back (old values of keys that are being overwritten) is accepted all the same.
  bool has_room() const { return backlog_bytes() < queue_bytes(); }
  virtual size_t backlog_bytes() const = 0;  // submitted and not yet written
  // The part of backlog_bytes() that takes extra memory: values shared with the dataset do not
  // count.
  virtual size_t copied_bytes() const = 0;
  virtual size_t queue_bytes() const = 0;
  virtual void submit(RdbBlock block) = 0;
  // While urgent, the writer ignores its rate limit, and calls on_progress after each block.
  virtual void set_urgent(bool) {}
  virtual void finish() = 0;   // nothing more will be submitted
  virtual void abandon() = 0;  // soon leads to kAbandoned, unless the file has ended before

  virtual State state() const = 0;
  virtual Error error() const = 0;
  virtual uint64_t bytes_written() const = 0;
};

class SnapshotStore {
 public:
  virtual ~SnapshotStore() = default;

  // Begins to write a file. When it is done, it replaces a file with the same id. If it can't be
  // opened, the state becomes kFailed.
  virtual std::unique_ptr<SnapshotWriter> write(SnapshotId id, SnapshotWriterOptions options) = 0;
  [[nodiscard]] virtual Result<std::shared_ptr<const SnapshotFile>> open(SnapshotId id) const = 0;
  // All files, the newest first.
  [[nodiscard]] virtual Result<std::vector<SnapshotInfo>> list() const = 0;
  // Removes a snapshot, which may be missing already. After a crash the file may reappear.
  [[nodiscard]] virtual Result<> remove(SnapshotId id) = 0;
};

// "snapshot-<index>-<term>.rdb"
std::string snapshot_name(SnapshotId id);
// Parses a name made by snapshot_name() into `id`. False for any other name.
bool parse_snapshot_name(std::string_view name, SnapshotId& id);

// Reads a file from its beginning to its end.
class SnapshotFileSource : public ByteSource {
 public:
  explicit SnapshotFileSource(const SnapshotFile& file) : file_(file) {}
  Result<size_t> read(char* to, size_t size) override;
  std::optional<uint64_t> remaining() const override { return file_.size() - offset_; }

 private:
  const SnapshotFile& file_;
  uint64_t offset_ = 0;
};

}  // namespace raftkv::storage
