// What a snapshot file has besides the keys: Raft's metadata, and replicated state that is not a
// key. It is written as AUX fields of the RDB file, which other readers skip.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.h"
#include "raft/types.h"
#include "storage/data/databases.h"
#include "storage/snapshot/rdb/rdb_encoder.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::storage {

struct SnapshotHeader {
  raft::SnapshotMeta meta;
  std::string shard_id;    // 40 hexadecimal characters
  uint64_t hash_seed = 0;  // of the dataset, so that a SCAN can continue on another node
  uint32_t databases = data::Databases::kDefaultCount;  // the number that clients may select
  data::TimeMs unix_epoch = 0;                          // see data::Databases
  uint32_t cluster_version = 1;

  friend bool operator==(const SnapshotHeader&, const SnapshotHeader&) = default;
};

// Writes the AUX fields: Redis's own ("redis-ver" ...) and ours. `memory`: that of the dataset.
void encode_snapshot_header(const SnapshotHeader& header, size_t memory, RdbEncoder& out);

// A SnapshotPart may exceed the limit for an RDB string, so it is written as AUX fields with at
// most this many of its bytes each. Keys may come between them.
inline constexpr size_t kPartPieceBytes = size_t{64} << 10;
void encode_part_piece(std::string_view part, std::string_view piece, RdbEncoder& out);

// Collects the header and the parts from the AUX fields of a file.
class SnapshotHeaderReader {
 public:
  // Skips fields that are not ours. The error names the field and what is wrong with it.
  [[nodiscard]] Result<> take(std::string_view name, std::string_view value);
  // The epoch and the hash seed are 0 until their AUX fields are read, which in RaftKV's files is
  // before the first key.
  data::TimeMs unix_epoch() const { return header_.unix_epoch; }
  uint64_t hash_seed() const { return header_.hash_seed; }
  // Returns the header, after the last AUX field. Fails if a required field is missing, as in a
  // dump of a stock Redis.
  [[nodiscard]] Result<SnapshotHeader> finish();
  // The content of each part, with its pieces put together.
  SnapshotParts take_parts() { return std::move(parts_); }

 private:
  SnapshotHeader header_;
  SnapshotParts parts_;
  bool has_format_ = false;
  bool has_cluster_ = false;
  bool has_index_ = false;
  bool has_term_ = false;
  bool has_time_ = false;
  bool has_hash_seed_ = false;
};

}  // namespace raftkv::storage
