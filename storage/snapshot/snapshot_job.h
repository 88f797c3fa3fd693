// Writes a snapshot of the dataset, and of the other replicated state (the parts, see
// snapshot_part.h), while the node keeps executing writes. The owner calls advance() once a turn,
// and each call does a small piece of the work.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "storage/data/databases.h"
#include "storage/snapshot/rdb/rdb_encoder.h"
#include "storage/snapshot/snapshot_header.h"
#include "storage/snapshot/snapshot_part.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::storage {

struct SnapshotJobOptions {
  // The writer gets the records in blocks of about this size.
  size_t block_bytes = size_t{128} << 10;
  // One call of advance() ends after it has produced this many bytes, even if few keys were passed:
  // large values take longer.
  size_t slice_bytes = size_t{1} << 20;
  // must_stall() is true while more bytes than this wait for the disk.
  size_t backlog_bytes_max = size_t{64} << 20;
  SnapshotWriterOptions writer = {};
};

// Used by the thread that owns the dataset. The dataset and the parts must outlive the job, and
// must not be moved.
class SnapshotJob {
 public:
  enum class State : uint8_t {
    kScanning,  // there are keys left: call advance()
    kWriting,   // all records are handed to the writer, which has not finished yet
    kDone,      // the file is durable, and the store lists it
    kFailed,    // error() says why. No file is left
  };

  // The snapshot holds the state at the time of this call, which `header` must describe. Only if
  // databases.can_begin_scan(kSnapshot).
  SnapshotJob(data::Databases& databases, SnapshotStore& store, const SnapshotHeader& header,
              SnapshotJobOptions options = {}, const std::vector<SnapshotPart*>& parts = {});
  // Abandons an unfinished snapshot, and waits for the writer: see writer_stopped().
  ~SnapshotJob();
  SnapshotJob(const SnapshotJob&) = delete;
  SnapshotJob& operator=(const SnapshotJob&) = delete;

  // Call this once a turn. It writes about `entries` more keys, or as many small pieces of the
  // parts, and stops early when the writer has no room. True: call it again without waiting. False:
  // nothing is left to do here, or the writer has no room and will call on_progress when it has.
  bool advance(size_t entries);
  State state() const { return state_; }
  const Error& error() const { return error_; }
  SnapshotId id() const { return id_; }

  // When a command changes a key that is not written yet, the job must write the old value first.
  // While this is true, too many such values wait for the disk, and the owner must not apply
  // anything to the dataset.
  bool must_stall() const { return backlog_bytes() > options_.backlog_bytes_max; }
  size_t backlog_bytes() const { return block_.bytes.size() + writer_->copied_bytes(); }
  // Bytes of large values that wait for the disk, and were not copied.
  size_t held_bytes() const {
    const size_t all = writer_->backlog_bytes();
    return all - std::min(all, writer_->copied_bytes());
  }
  void set_urgent(bool urgent) { writer_->set_urgent(urgent); }

  // Stops without a file, and sets state() to kFailed. The destructor does not wait once
  // writer_stopped() is true.
  void abandon();
  bool writer_stopped() const { return writer_->state() != SnapshotWriter::State::kWriting; }

  // --- progress, for the operator
  uint64_t keys_total() const { return keys_total_; }
  uint64_t keys_done() const { return keys_done_; }
  uint64_t bytes_written() const { return writer_->bytes_written(); }

 private:
  struct PartScan {
    SnapshotPart* part = nullptr;
    std::string piece{};  // the part's bytes collected for its next AUX field
  };

  void begin_databases();
  void take(uint32_t database, const data::Entry& entry);
  void take(PartScan& scan, std::string_view bytes);
  void end_piece(PartScan& scan);
  void walk(size_t entries);
  bool walk_libraries();
  bool walk_parts(size_t steps);
  void abandon_scans();
  void end_scan();
  void submit_block();
  void poll_writer();
  void fail(Error error);

  data::Databases& databases_;
  const SnapshotJobOptions options_;
  const SnapshotId id_;
  const uint64_t keys_total_;
  uint64_t keys_done_ = 0;
  uint64_t bytes_submitted_ = 0;
  State state_ = State::kScanning;
  Error error_;
  RdbBlock block_;
  uint32_t database_ = 0;                      // the database of the last record in the file
  std::deque<PartScan> parts_;                 // parts that are not completely written yet
  std::vector<SnapshotPart::Code> libraries_;  // that are not written yet
  std::unique_ptr<SnapshotWriter> writer_;
};

}  // namespace raftkv::storage
