// An export or a restore of several shards is an RDB file for each. Each file has the ShardRecord
// of its shard, and may have hidden keys: those of slots that the record does not own.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/shard/topology.h"
#include "storage/snapshot/rdb/rdb_reader.h"
#include "storage/snapshot/snapshot_header.h"

namespace raftkv::storage {

// "dump.shard-2.rdb" for "dump.rdb".
std::string shard_file_name(const std::string& path, uint32_t shard);

// Collects the record of a file, and counts its keys by slot: keys may come before the record.
class ShardFileReader {
 public:
  // Call this for each item of the file.
  void take(const RdbReader& reader, RdbReader::Item item);
  // True once the whole record was taken, and has matched its own checksum. A file may lack that.
  bool has_record() const { return has_record_; }
  // After has_record(), or at the end of the file. The number of the record is 0 if the file has
  // none.
  Result<ShardRecord> record();
  uint64_t keys_in(const SlotSet& slots) const;

 private:
  SnapshotHeaderReader fields_;
  std::string error_;
  bool has_record_ = false;
  std::vector<uint64_t> keys_ = std::vector<uint64_t>(kSlotCount);
};

// Reads only up to the record if that has a checksum, and else the whole file.
Result<ShardRecord> read_shard_record(const std::string& path);

// Which of the files of one cluster has the keys of each slot. Only a shard's claim to its own
// slots counts, and the higher epoch wins. Slots that none claims have the shard 0.
SlotMap slots_of_files(std::span<const ShardRecord> records);
// The slots whose keys are to be taken from the file of `record`. `winners`: slots_of_files().
SlotSet slots_won(const ShardRecord& record, const SlotMap& winners);

}  // namespace raftkv::storage
