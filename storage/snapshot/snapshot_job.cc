#include "storage/snapshot/snapshot_job.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "base/shard/topology.h"
#include "storage/snapshot/shard_checksum.h"

namespace raftkv::storage {

using data::ScanKind;

SnapshotJob::SnapshotJob(data::Databases& databases, SnapshotStore& store,
                         const SnapshotHeader& header, SnapshotJobOptions options,
                         const std::vector<SnapshotPart*>& parts)
    : databases_(databases),
      options_(std::move(options)),
      id_{header.meta.term, header.meta.index},
      keys_total_(databases.size()),
      writer_(store.write(id_, options_.writer)) {
  block_.unix_epoch = header.unix_epoch;
  RdbEncoder encoder(block_);
  encoder.header(databases.fields_with_expiry() == 0 ? rdb::kVersionWritten
                                                     : rdb::kVersionWithFieldTtls);
  encode_snapshot_header(header, databases.memory_used(), encoder);
  begin_databases();
  databases_.begin_scan(ScanKind::kSnapshot, [this](uint32_t database, const data::Entry& entry) {
    take(database, entry);
  });
  for (SnapshotPart* part : parts) {
    PartScan& scan = parts_.emplace_back(PartScan{.part = part});
    if (part->name() == ShardRecord::kSnapshotPart) {
      // This part is complete at once, and precedes all keys. So the start of a file tells its
      // shard, which spares a restore the download of the rest.
      std::string record;
      part->begin_scan([&record](std::string_view bytes) { record += bytes; });
      take(scan, record);
      if (!scan.piece.empty()) end_piece(scan);
      RdbEncoder(block_).aux(kShardChecksumField, shard_checksum(record));
    } else {
      part->begin_scan([this, &scan](std::string_view bytes) { take(scan, bytes); });
    }
    std::ranges::move(part->library_codes(), std::back_inserter(libraries_));
  }
}

// The sizes of all databases come first in the file. Later, keys of different databases may
// alternate, because a key is written early if a command is about to change it.
void SnapshotJob::begin_databases() {
  RdbEncoder encoder(block_);
  databases_.for_each([&](uint32_t number, const data::Keyspace& keyspace) {
    if (keyspace.size() == 0) return;
    encoder.database(number, keyspace.size(), keyspace.size_with_expiry());
    database_ = number;
  });
}

SnapshotJob::~SnapshotJob() {
  if (state_ == State::kScanning) abandon_scans();
}

void SnapshotJob::abandon_scans() {
  databases_.abandon_scan(ScanKind::kSnapshot);
  for (const PartScan& scan : parts_) scan.part->abandon_scan();
  parts_.clear();
  libraries_.clear();
}

void SnapshotJob::take(uint32_t database, const data::Entry& entry) {
  RdbEncoder encoder(block_);
  if (std::exchange(database_, database) != database) encoder.database(database);
  encoder.entry(entry);
  ++keys_done_;
  if (block_.size() >= options_.block_bytes) submit_block();
}

void SnapshotJob::take(PartScan& scan, std::string_view bytes) {
  while (!bytes.empty()) {
    const size_t fitting = std::min(bytes.size(), kPartPieceBytes - scan.piece.size());
    scan.piece.append(bytes.substr(0, fitting));
    bytes.remove_prefix(fitting);
    if (scan.piece.size() == kPartPieceBytes) end_piece(scan);
  }
}

void SnapshotJob::end_piece(PartScan& scan) {
  RdbEncoder encoder(block_);
  encode_part_piece(scan.part->name(), scan.piece, encoder);
  scan.piece.clear();
  if (block_.bytes.size() >= options_.block_bytes) submit_block();
}

void SnapshotJob::submit_block() {
  bytes_submitted_ += block_.size();
  const size_t capacity = std::min(block_.bytes.capacity(), 2 * options_.block_bytes);
  const data::TimeMs unix_epoch = block_.unix_epoch;
  writer_->submit(std::exchange(block_, {}));
  block_.unix_epoch = unix_epoch;
  block_.bytes.reserve(capacity);
}

bool SnapshotJob::advance(size_t entries) {
  poll_writer();
  if (state_ != State::kScanning) return false;
  walk(entries);
  return state_ == State::kScanning && writer_->has_room();
}

void SnapshotJob::walk(size_t entries) {
  constexpr size_t kStep = 32;  // between two checks of the limits
  const uint64_t begun_at = bytes_submitted_ + block_.size();
  while (entries > 0 && writer_->has_room()) {
    const size_t step = std::min(entries, kStep);
    if (!walk_libraries() && !walk_parts(step) &&
        !databases_.advance_scan(ScanKind::kSnapshot, step)) {
      return end_scan();
    }
    entries -= step;
    if (bytes_submitted_ + block_.size() - begun_at >= options_.slice_bytes) return;
  }
}

// Writes one library. False if there is none left.
bool SnapshotJob::walk_libraries() {
  if (libraries_.empty()) return false;
  RdbEncoder(block_).library(*libraries_.back());
  libraries_.pop_back();
  if (block_.bytes.size() >= options_.block_bytes) submit_block();
  return true;
}

// Writes about `steps` records of the first unfinished SnapshotPart. False if none was left.
bool SnapshotJob::walk_parts(size_t steps) {
  if (parts_.empty()) return false;
  PartScan& scan = parts_.front();
  if (scan.part->advance_scan(steps)) return true;
  if (!scan.piece.empty()) end_piece(scan);
  parts_.pop_front();
  return true;
}

void SnapshotJob::end_scan() {
  RAFTKV_CHECK(keys_done_ == keys_total_, "the snapshot scan missed or repeated keys");
  RdbEncoder(block_).end_mark();
  submit_block();
  block_ = {};
  writer_->finish();
  state_ = State::kWriting;
  poll_writer();
}

void SnapshotJob::poll_writer() {
  if (state_ != State::kScanning && state_ != State::kWriting) return;
  switch (writer_->state()) {
    case SnapshotWriter::State::kWriting:
      return;
    case SnapshotWriter::State::kDone:
      state_ = State::kDone;
      return;
    case SnapshotWriter::State::kFailed:
      return fail(writer_->error());
    case SnapshotWriter::State::kAbandoned:
      return fail("the snapshot writer was stopped");
  }
}

void SnapshotJob::fail(Error error) {
  if (state_ == State::kScanning) abandon_scans();
  state_ = State::kFailed;
  error_ = std::move(error);
  block_ = {};
}

void SnapshotJob::abandon() {
  if (state_ != State::kScanning && state_ != State::kWriting) return;
  writer_->abandon();
  fail("the snapshot was aborted");
}

}  // namespace raftkv::storage
