#include "client/shards/slot_copier.h"

#include <algorithm>
#include <limits>

#include "base/parse_number.h"
#include "base/shard/mover_frames.h"
#include "client/admin/info_text.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::client {
namespace {

// The progress texts of the batches. After the second one the target holds early clients.
constexpr char kCopyingProgress[] = "copying";

constexpr size_t kWritesReadBytes = size_t{64} << 10;
constexpr uint64_t kCatchUpBytesMax = uint64_t{4} << 20;

}  // namespace

SlotCopier::SlotCopier(SlotLink& link, BatchWriter& writer, size_t entry_bytes)
    : link_(link), writer_(writer), entry_bytes_(entry_bytes) {
  // The source has accepted these writes, under limits of its own.
  parser_.set_limits({.bulk_bytes_max = std::numeric_limits<int64_t>::max() / 2,
                      .request_bytes_max = std::numeric_limits<size_t>::max() / 2});
  writer_.send(kCopyingProgress);  // starts the heartbeat, while the source takes its snapshot
}

// Expired keys are sent, too: only the source decides when a key is gone.
Result<uint64_t> SlotCopier::copy_snapshot(const std::function<void(uint64_t)>& on_batch) {
  constexpr uint64_t kKeysPerReport = 1024;
  storage::RdbReader reader(link_.snapshot(), {.own = true});
  for (uint64_t keys = 0;;) {
    const auto item = reader.next();
    if (!item) return std::unexpected(link_.end().empty() ? item.error().text : link_.end());
    if (*item == storage::RdbReader::Item::kEnd) return keys;
    if (*item != storage::RdbReader::Item::kKey) continue;
    write_key(current_rdb_key(reader));
    RAFTKV_TRY(writer_.status());
    if (++keys % kKeysPerReport == 0) on_batch(keys);
  }
}

Result<bool> SlotCopier::catch_up() {
  // The writes in the spool are of no use if no handoff can follow.
  if (std::string end = link_.end(); !end.empty()) return std::unexpected(std::move(end));
  const uint64_t arrived = link_.writes().unread();
  for (uint64_t read = 0; read < std::min(arrived, kCatchUpBytesMax);) {
    const auto bytes = RAFTKV_TRY(apply_some());
    read += bytes;
  }
  writer_.send(kCopyingProgress);
  RAFTKV_TRY(writer_.drain());
  return arrived <= kCatchUpBytesMax;
}

Result<> SlotCopier::finish_at(uint64_t offset) {
  while (offset_ < offset) {
    RAFTKV_TRY(apply_some());
  }
  writer_.send(std::string(mover_frame::kFinalBatch));
  return writer_.drain();
}

// Waits for bytes, and returns how many it has read.
Result<size_t> SlotCopier::apply_some() {
  const size_t kept = input_.size();
  input_.resize(kept + kWritesReadBytes);
  const auto read = link_.writes().read(input_.data() + kept, kWritesReadBytes);
  if (!read || *read == 0) return std::unexpected(read ? link_.end() : read.error().text);
  input_.resize(kept + *read);
  std::string_view rest = input_;
  for (resp::ParseStatus status; (status = parser_.parse(rest)) != resp::ParseStatus::kNeedMore;) {
    if (status != resp::ParseStatus::kRequest)
      return std::unexpected("could not parse the write stream from the source shard: " +
                             parser_.error());
    RAFTKV_TRY(apply(parser_.args()));
    rest.remove_prefix(parser_.consumed());
  }
  input_.erase(0, input_.size() - rest.size());
  return *read;
}

Result<> SlotCopier::apply(Words command) {
  const std::string_view name = command[0];
  if (name == mover_frame::kOffset || name == "SELECT") {
    const bool read = command.size() == 2 && (name == "SELECT" ? parse_number(command[1], database_)
                                                               : parse_number(command[1], offset_));
    return read ? Result<>()
                : std::unexpected("could not parse the write stream from the source shard");
  }
  // A short command, such as SUNIONSTORE, may have made a value that is too large for one batch.
  if (name == "SET" && command.size() >= 3 && command[2].size() > kSliceBytes) {
    ImportedKey key{
        .database = database_, .name = command[1], .expiry_ms = {}, .string = command[2]};
    if (command.size() == 5) key.expiry_ms = info_number(command[4]);  // after PXAT
    write_key(key);
  } else if (name == "RESTORE" && command.size() >= 4 && command[3].size() > kSliceBytes) {
    const auto value = storage::restore_value(command[3]);
    if (!value)
      return std::unexpected("could not parse the write stream from the source shard: " +
                             value.error().text);
    // Its TTL follows as a command of its own.
    write_key({.database = database_,
               .name = command[1],
               .expiry_ms = {},
               .string = {},
               .container = &*value});
  } else {
    add(database_, command);
  }
  return {};
}

void SlotCopier::write_key(const ImportedKey& key) {
  const Emit emit = [&](Words command) { add(key.database, command); };
  if (!emit_whole_key(key, /*replace=*/true, kSliceBytes, emit))
    emit_key_in_slices(key, emit, entry_bytes_);
}

void SlotCopier::add(uint32_t database, Words command) {
  writer_.add(database, command);
  if (writer_.is_full()) writer_.send(kCopyingProgress);
}

}  // namespace raftkv::client
