#include "storage/archive/shard_files.h"

#include <fmt/format.h>

#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/shard_checksum.h"

namespace raftkv::storage {

std::string shard_file_name(const std::string& path, uint32_t shard) {
  const std::string_view ending = path.ends_with(".rdb") ? ".rdb" : "";
  return fmt::format("{}.shard-{}{}", path.substr(0, path.size() - ending.size()), shard, ending);
}

void ShardFileReader::take(const RdbReader& reader, RdbReader::Item item) {
  if (item == RdbReader::Item::kKey) ++keys_[key_slot(reader.key())];
  if (item == RdbReader::Item::kAux && reader.name() == kShardChecksumField) {
    auto parts = SnapshotHeaderReader(fields_).take_parts();
    has_record_ = reader.value() == shard_checksum(parts[std::string(ShardRecord::kSnapshotPart)]);
  }
  if (item != RdbReader::Item::kAux || !reader.name().ends_with(ShardRecord::kSnapshotPart)) return;
  if (const auto taken = fields_.take(reader.name(), reader.value()); !taken)
    error_ = taken.error().text;
}

Result<ShardRecord> ShardFileReader::record() {
  auto record =
      error_.empty()
          ? ShardRecord::decode(fields_.take_parts()[std::string(ShardRecord::kSnapshotPart)])
          : std::unexpected(error_);
  if (!record) return std::unexpected("invalid shard metadata: " + record.error().text);
  return record;
}

uint64_t ShardFileReader::keys_in(const SlotSet& slots) const {
  uint64_t keys = 0;
  for (uint16_t slot = 0; slot < kSlotCount; ++slot) keys += slots.contains(slot) ? keys_[slot] : 0;
  return keys;
}

Result<ShardRecord> read_shard_record(const std::string& path) {
  auto source = RAFTKV_TRY(RdbFile::open(path));
  RdbReader reader(source, {.own = true});
  for (ShardFileReader shard;;) {
    const auto item = RAFTKV_TRY(reader.next());
    shard.take(reader, item);
    if (shard.has_record() || item == RdbReader::Item::kEnd) return shard.record();
  }
}

SlotMap slots_of_files(std::span<const ShardRecord> records) {
  SlotMap winners;
  for (const ShardRecord& record : records) {
    SlotMap own = record.topology.slots;
    own.assign(SlotSet::all() - record.owned(), {});
    winners.merge(own);
  }
  return winners;
}

SlotSet slots_won(const ShardRecord& record, const SlotMap& winners) {
  SlotSet won;
  for (const auto& [range, owner] : record.topology.slots.ranges()) {
    if (owner.shard == record.number) won = won | (SlotSet(range) & winners.slots_at(owner.epoch));
  }
  return won;
}

}  // namespace raftkv::storage
