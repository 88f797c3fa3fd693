#include "storage/log/rocksdb/table_scan.h"

#include <cstdint>
#include <optional>

#include "base/wire.h"
#include "storage/log/record.h"

// A table file begins with its blocks of data, which are not compressed (rocks_options.cc):
//   block: row... | offsets of some rows, u32... | number of offsets u32 | type u8 | checksum u32
//   row:   bytes shared with the key before u8 | other bytes of the key u8 | size of value varint |
//          those other bytes | value
namespace raftkv::storage {
namespace {

constexpr size_t kRowKeyBytes = sizeof(EntryKey) + 8;  // RocksDB adds a sequence number and a type
constexpr size_t kSizeBytesMax = 5;
constexpr size_t kBlockTrailerBytes = 5;
// search_rows() hashes at most this many times the bytes that it searches. Otherwise client values
// crafted to look like many long rows could make it take quadratic time.
constexpr size_t kHashRoundsMax = 16;

// Takes a row from the front of `rest`, and returns its value. The value of a deletion is empty.
std::optional<std::string_view> consume_row(std::string_view& rest) {
  if (rest.size() < 2 + kSizeBytesMax) return std::nullopt;
  const auto byte = [&rest](size_t at) -> size_t { return static_cast<uint8_t>(rest[at]); };
  if (byte(0) + byte(1) != kRowKeyBytes) return std::nullopt;
  size_t size = 0;
  for (size_t i = 0; i < kSizeBytesMax; ++i) {
    size |= (byte(2 + i) & 0x7f) << (7 * i);
    if (byte(2 + i) >= 0x80) continue;
    const size_t value_at = 3 + i + byte(1);
    if (value_at + size > rest.size()) break;
    const std::string_view value = rest.substr(value_at, size);
    rest.remove_prefix(value_at + size);
    return value;
  }
  return std::nullopt;
}

// Takes the end of a block from the front of `rest`, if one is there. The offsets begin with 0 and
// grow, so the first number that does not grow is their count.
void skip_block_end(std::string_view& rest) {
  uint32_t before = 0;
  for (size_t count = 0; 4 * count + 4 + kBlockTrailerBytes <= rest.size(); ++count) {
    const auto number = load_fixed<uint32_t>(&rest[4 * count]);
    if (count > 0 && number == count) return rest.remove_prefix(4 * count + 4 + kBlockTrailerBytes);
    if (count == 0 ? number != 0 : number <= before) return;
    before = number;
  }
}

// Searches `rest` byte by byte for intact records of the entries `first` to `last`. A client value
// in the damaged entry may imitate such rows; the true rows come later and overwrite them.
void search_rows(std::string_view rest, raft::Index first, raft::Index last,
                 std::map<raft::Index, std::string_view>& records) {
  const size_t hashed_bytes_max = kHashRoundsMax * rest.size();
  size_t hashed_bytes = 0;
  while (!rest.empty() && hashed_bytes <= hashed_bytes_max) {
    std::string_view after = rest;
    rest.remove_prefix(1);
    const auto record = consume_row(after);
    if (!record) continue;
    const raft::Index index = claimed_index(*record);
    if (index < first || index > last) continue;
    hashed_bytes += record->size();
    if (!is_intact_entry_record(*record)) continue;
    records[index] = *record;
    rest = after;
  }
}

}  // namespace

std::map<raft::Index, std::string_view> scan_table(std::string_view table, raft::Index first,
                                                   raft::Index last) {
  std::map<raft::Index, std::string_view> records;
  for (raft::Index index = first; index <= last; ++index) {
    skip_block_end(table);
    std::string_view after = table;
    const auto record = consume_row(after);
    if (!record || !is_intact_entry_record(*record)) {
      // The entry `index` is damaged or deleted. Whatever claims to be this entry is client data.
      search_rows(table, index + 1, last, records);
      break;
    }
    // The keys have a gap where a snapshot replaced the log.
    const raft::Index claimed = claimed_index(*record);
    if (claimed > index && claimed <= last) index = claimed;
    records[index] = *record;
    table = after;
  }
  return records;
}

}  // namespace raftkv::storage
