#include "storage/snapshot/snapshot_job.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"

namespace raftkv::storage {

using data::ScanKind;

SnapshotJob::SnapshotJob(data::Databases& databases, SnapshotStore& store,
                               const SnapshotHeader& facts, SnapshotJobOptions options,
                               const std::vector<SnapshotPart*>& parts)
    : databases_(databases),
      options_(std::move(options)),
      id_{facts.meta.term, facts.meta.index},
      keys_total_(databases.size()),
      writer_(store.write(id_, options_.writer)) {
  block_.unix_epoch = facts.unix_epoch;
  RdbEncoder encoder(block_);
  encoder.header(databases.fields_with_expiry() == 0 ? rdb::kVersionWritten
                                                     : rdb::kVersionWithFieldTtls);
  encode_facts(facts, databases.memory_used(), encoder);
  begin_databases();
  databases_.begin_scan(ScanKind::kSnapshot, [this](uint32_t database, const data::Entry& entry) {
    take(database, entry);
  });
  for (SnapshotPart* part : parts) {
    PartScan& cut = parts_.emplace_back(PartScan{.part = part});
    part->begin_scan([this, &cut](std::string_view bytes) { take(cut, bytes); });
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
  if (state_ == State::kCutting) abandon_scans();
}

void SnapshotJob::abandon_scans() {
  databases_.abandon_scan(ScanKind::kSnapshot);
  for (const PartScan& cut : parts_) cut.part->abandon_scan();
  parts_.clear();
  libraries_.clear();
}

void SnapshotJob::take(uint32_t database, const data::Entry& entry) {
  RdbEncoder encoder(block_);
  if (std::exchange(database_, database) != database) encoder.database(database);
  encoder.entry(entry);
  ++keys_done_;
  if (block_.size() >= options_.block_bytes) hand_over();
}

void SnapshotJob::take(PartScan& cut, std::string_view bytes) {
  while (!bytes.empty()) {
    const size_t fitting = std::min(bytes.size(), kPartPieceBytes - cut.piece.size());
    cut.piece.append(bytes.substr(0, fitting));
    bytes.remove_prefix(fitting);
    if (cut.piece.size() == kPartPieceBytes) end_piece(cut);
  }
}

void SnapshotJob::end_piece(PartScan& cut) {
  RdbEncoder encoder(block_);
  encode_part_piece(cut.part->name(), cut.piece, encoder);
  cut.piece.clear();
  if (block_.bytes.size() >= options_.block_bytes) hand_over();
}

void SnapshotJob::hand_over() {
  bytes_made_ += block_.size();
  const size_t capacity = std::min(block_.bytes.capacity(), 2 * options_.block_bytes);
  const data::TimeMs unix_epoch = block_.unix_epoch;
  writer_->submit(std::exchange(block_, {}));
  block_.unix_epoch = unix_epoch;
  block_.bytes.reserve(capacity);
}

bool SnapshotJob::advance(size_t entries) {
  look_at_writer();
  if (state_ != State::kCutting) return false;
  walk(entries);
  return state_ == State::kCutting && writer_->has_room();
}

void SnapshotJob::walk(size_t entries) {
  constexpr size_t kStep = 32;  // between two looks at the limits
  const uint64_t begun_at = bytes_made_ + block_.size();
  while (entries > 0 && writer_->has_room()) {
    const size_t step = std::min(entries, kStep);
    if (!walk_libraries() && !walk_parts(step) &&
        !databases_.advance_scan(ScanKind::kSnapshot, step)) {
      return end_cut();
    }
    entries -= step;
    if (bytes_made_ + block_.size() - begun_at >= options_.slice_bytes) return;
  }
}

// Writes one library. False if there is none left.
bool SnapshotJob::walk_libraries() {
  if (libraries_.empty()) return false;
  RdbEncoder(block_).library(*libraries_.back());
  libraries_.pop_back();
  if (block_.bytes.size() >= options_.block_bytes) hand_over();
  return true;
}

// False if all parts were completely written before this call.
bool SnapshotJob::walk_parts(size_t steps) {
  if (parts_.empty()) return false;
  PartScan& cut = parts_.front();
  if (cut.part->advance_scan(steps)) return true;
  if (!cut.piece.empty()) end_piece(cut);
  parts_.pop_front();
  return true;
}

void SnapshotJob::end_cut() {
  RAFTKV_CHECK(keys_done_ == keys_total_, "a cut hands over each key of its moment once");
  RdbEncoder(block_).end_mark();
  hand_over();
  block_ = {};
  writer_->finish();
  state_ = State::kWriting;
  look_at_writer();
}

void SnapshotJob::look_at_writer() {
  if (state_ != State::kCutting && state_ != State::kWriting) return;
  switch (writer_->state()) {
    case SnapshotWriter::State::kWriting:
      return;
    case SnapshotWriter::State::kDone:
      state_ = State::kDone;
      return;
    case SnapshotWriter::State::kFailed:
      return fail(writer_->error());
    case SnapshotWriter::State::kAbandoned:
      return fail("the writer was stopped");
  }
}

void SnapshotJob::fail(std::string error) {
  if (state_ == State::kCutting) abandon_scans();
  state_ = State::kFailed;
  error_ = std::move(error);
  block_ = {};
}

void SnapshotJob::abandon() {
  if (state_ != State::kCutting && state_ != State::kWriting) return;
  writer_->abandon();
  fail("the snapshot was abandoned");
}

}  // namespace raftkv::storage
