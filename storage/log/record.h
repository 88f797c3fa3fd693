// The format of log entries, and of the log's metadata, on the disk. Every record has a version
// and a checksum over all of it. So a reader notices damage, a record in the wrong place, and the
// format of another release. Integers are little-endian, except in keys.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "raft/types.h"
#include "storage/log/log_extent.h"

namespace raftkv::storage {

// --- entries -------------------------------------------------------------------------------------

// The key of an entry: its index, big-endian, so that keys sort like indices.
using EntryKey = std::array<char, 8>;
EntryKey entry_key(raft::Index index);
// Returns the index in an entry's key. Fails if `key` is not 8 bytes long.
Result<raft::Index> parse_entry_key(std::string_view key);

// An entry is this header followed by the payload:
//   checksum u64 | version u8 | kind u8 | term u64 | index u64 | time_us u64
// The two are separate so that a payload need not be copied to be written.
inline constexpr size_t kEntryHeaderBytes = 8 + 1 + 1 + 8 + 8 + 8;
using EntryHeader = std::array<char, kEntryHeaderBytes>;
EntryHeader entry_header(const raft::Entry& entry);

// `index` is the key under which the record was found. Fails with kUnsupportedFormat if the record
// is intact, but this release does not know its version or kind, and otherwise with kCorruption.
Result<raft::Entry> decode_entry_record(raft::Index index, std::string_view record);
// The index in the header, which may be damaged; 0 if `record` is shorter than a header.
raft::Index claimed_index(std::string_view record);
// True if the checksum is right.
bool is_intact_entry_record(std::string_view record);

// --- metadata ----------------------------------------------------------------------------------

// A metadata record that is part of every RocksDB write: the write's number and the log's extent.
// Recovery compares it with what it finds, to detect a missing write or missing entries.
struct Position {
  uint64_t write_number = 0;  // writes since the store was made; each has the next number
  LogExtent extent;
  raft::Index snapshot_index = 0;  // of the newest recorded snapshot
  // A random id of this store. After WAL damage, it tells this store's writes from
  // client values that happen to contain another store's WAL records.
  uint64_t origin = 0;

  friend bool operator==(const Position&, const Position&) = default;
};

std::string encode_hard_state(const raft::HardState& state);
Result<raft::HardState> decode_hard_state(std::string_view record);

std::string encode_position(const Position& position);
Result<Position> decode_position(std::string_view record);

// The recorded snapshots, newest first; two at most.
std::string encode_snapshots(const std::vector<raft::SnapshotMeta>& snapshots);
Result<std::vector<raft::SnapshotMeta>> decode_snapshots(std::string_view record);

}  // namespace raftkv::storage
