#include "storage/log/record.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <bit>
#include <iterator>
#include <memory>
#include <span>
#include <utility>

#include "base/wire.h"
#include "raft/codec.h"

namespace raftkv::storage {
namespace {

constexpr uint8_t kVersion = 1;
constexpr size_t kChecksumBytes = sizeof(uint64_t);

// The offset of each field in an entry's header.
constexpr size_t kVersionAt = kChecksumBytes;
constexpr size_t kKindAt = kVersionAt + 1;
constexpr size_t kTermAt = kKindAt + 1;
constexpr size_t kIndexAt = kTermAt + 8;
constexpr size_t kTimeAt = kIndexAt + 8;
static_assert(kTimeAt + 8 == kEntryHeaderBytes);

// Covers the header after the checksum, and the payload: the hash of the header is the seed.
uint64_t entry_checksum(const char* header, std::string_view payload) {
  const uint64_t seed = XXH3_64bits(header + kChecksumBytes, kEntryHeaderBytes - kChecksumBytes);
  return XXH3_64bits_withSeed(payload.data(), payload.size(), seed);
}

// A metadata record is: checksum u64 | version u8 | tag u8 (its kind) | numbers u64...
// In the record of snapshots, each snapshot follows: length u64 | an encoded SnapshotMeta.
constexpr char kHardStateTag = 'H';
constexpr char kPositionTag = 'P';
constexpr char kSnapshotsTag = 'S';
constexpr size_t kMetaNumbersAt = kChecksumBytes + 2;

std::string begin_meta_record(char tag) {
  std::string record(kMetaNumbersAt, '\0');
  record[kVersionAt] = static_cast<char>(kVersion);
  record[kVersionAt + 1] = tag;
  return record;
}

std::string seal_meta_record(std::string record) {
  store_fixed<uint64_t>(
      record.data(), XXH3_64bits(record.data() + kChecksumBytes, record.size() - kChecksumBytes));
  return record;
}

// Fails, and says what is wrong, if the frame of the record is damaged.
Result<> check_meta_record(char tag, std::string_view record) {
  const uint64_t stored = load_fixed<uint64_t>(record.data());
  const uint64_t actual =
      XXH3_64bits(record.data() + kChecksumBytes, record.size() - kChecksumBytes);
  if (stored != actual) {
    return std::unexpected(
        fmt::format("checksum mismatch: stored {:016x}, computed {:016x}", stored, actual));
  }
  const auto version = static_cast<uint8_t>(record[kVersionAt]);
  if (version != kVersion) {
    return std::unexpected(
        fmt::format("unsupported format version {}, expected {}", version, kVersion));
  }
  if (record[kVersionAt + 1] != tag) {
    return std::unexpected(
        fmt::format("record type is '{}', expected '{}'", record[kVersionAt + 1], tag));
  }
  return {};
}

std::string encode_meta_record(char tag, std::span<const uint64_t> numbers) {
  std::string record = begin_meta_record(tag);
  for (const uint64_t number : numbers) put_fixed(record, number);
  return seal_meta_record(std::move(record));
}

template <size_t kCount>
Result<std::array<uint64_t, kCount>> decode_meta_record(char tag, std::string_view record) {
  constexpr size_t kSize = kMetaNumbersAt + kCount * 8;
  if (record.size() != kSize) {
    return std::unexpected(fmt::format("record length is {}, expected {}", record.size(), kSize));
  }
  RAFTKV_TRY(check_meta_record(tag, record));
  std::array<uint64_t, kCount> numbers = {};
  const char* at = record.data() + kMetaNumbersAt;
  for (size_t i = 0; i < kCount; ++i) numbers[i] = load_fixed<uint64_t>(at + i * 8);
  return numbers;
}

}  // namespace

EntryKey entry_key(raft::Index index) {
  EntryKey key;
  store_fixed(key.data(), std::byteswap(index));
  return key;
}

Result<raft::Index> parse_entry_key(std::string_view key) {
  if (key.size() != sizeof(EntryKey)) {
    return std::unexpected(
        fmt::format("key length is {}, expected {}", key.size(), sizeof(EntryKey)));
  }
  return load_big_endian(key);
}

EntryHeader entry_header(const raft::Entry& entry) {
  EntryHeader header;
  header[kVersionAt] = static_cast<char>(kVersion);
  header[kKindAt] = static_cast<char>(entry.kind);
  store_fixed<uint64_t>(header.data() + kTermAt, entry.term);
  store_fixed<uint64_t>(header.data() + kIndexAt, entry.index);
  store_fixed<uint64_t>(header.data() + kTimeAt, entry.time_us);
  const std::string_view payload = entry.payload ? *entry.payload : std::string_view();
  store_fixed<uint64_t>(header.data(), entry_checksum(header.data(), payload));
  return header;
}

Result<raft::Entry> decode_entry_record(raft::Index index, std::string_view record) {
  if (record.size() < kEntryHeaderBytes) {
    return make_error(ErrorCode::kCorruption,
                      fmt::format("record length {} is less than the header length {}",
                                  record.size(), kEntryHeaderBytes));
  }
  const char* header = record.data();
  const std::string_view payload = record.substr(kEntryHeaderBytes);
  const uint64_t stored = load_fixed<uint64_t>(header);
  const uint64_t actual = entry_checksum(header, payload);
  if (stored != actual) {
    return make_error(
        ErrorCode::kCorruption,
        fmt::format("checksum mismatch: stored {:016x}, computed {:016x}", stored, actual));
  }
  const auto version = static_cast<uint8_t>(header[kVersionAt]);
  if (version != kVersion) {
    return make_error(ErrorCode::kUnsupportedFormat,
                      fmt::format("unsupported format version {}, expected {}", version, kVersion));
  }
  const auto kind = static_cast<uint8_t>(header[kKindAt]);
  if (kind > static_cast<uint8_t>(raft::EntryKind::kInternal)) {
    return make_error(ErrorCode::kUnsupportedFormat, fmt::format("unknown entry type {}", kind));
  }
  raft::Entry entry;
  entry.term = load_fixed<uint64_t>(header + kTermAt);
  entry.index = load_fixed<uint64_t>(header + kIndexAt);
  entry.time_us = load_fixed<uint64_t>(header + kTimeAt);
  entry.kind = static_cast<raft::EntryKind>(kind);
  if (entry.index != index) {
    return make_error(ErrorCode::kCorruption,
                      fmt::format("the record belongs to entry {}", entry.index));
  }
  if (!payload.empty()) entry.payload = std::make_shared<const std::string>(payload);
  return entry;
}

raft::Index claimed_index(std::string_view record) {
  return record.size() < kEntryHeaderBytes ? 0 : load_fixed<uint64_t>(record.data() + kIndexAt);
}

bool is_intact_entry_record(std::string_view record) {
  return record.size() >= kEntryHeaderBytes &&
         load_fixed<uint64_t>(record.data()) ==
             entry_checksum(record.data(), record.substr(kEntryHeaderBytes));
}

std::string encode_hard_state(const raft::HardState& state) {
  const uint64_t numbers[] = {state.term, state.vote, state.commit};
  return encode_meta_record(kHardStateTag, numbers);
}

Result<raft::HardState> decode_hard_state(std::string_view record) {
  const auto numbers = RAFTKV_TRY(decode_meta_record<3>(kHardStateTag, record));
  return raft::HardState{.term = numbers[0], .vote = numbers[1], .commit = numbers[2]};
}

std::string encode_position(const Position& position) {
  const LogExtent& extent = position.extent;
  const uint64_t numbers[] = {position.write_number,   extent.first_index, extent.base_term,
                              extent.last_index,       extent.last_term,   extent.repair_until,
                              position.snapshot_index, extent.lost_term,   position.origin};
  return encode_meta_record(kPositionTag, numbers);
}

Result<Position> decode_position(std::string_view record) {
  const auto numbers = RAFTKV_TRY(decode_meta_record<9>(kPositionTag, record));
  return Position{.write_number = numbers[0],
                  .extent = {.first_index = numbers[1],
                             .base_term = numbers[2],
                             .last_index = numbers[3],
                             .last_term = numbers[4],
                             .repair_until = numbers[5],
                             .lost_term = numbers[7]},
                  .snapshot_index = numbers[6],
                  .origin = numbers[8]};
}

std::string encode_snapshots(const std::vector<raft::SnapshotMeta>& snapshots) {
  std::string record = begin_meta_record(kSnapshotsTag);
  for (const raft::SnapshotMeta& snapshot : snapshots) {
    std::string encoded;
    raft::encode_snapshot_meta(snapshot, encoded);
    put_fixed<uint64_t>(record, encoded.size());
    record += encoded;
  }
  return seal_meta_record(std::move(record));
}

Result<std::vector<raft::SnapshotMeta>> decode_snapshots(std::string_view record) {
  if (record.size() < kMetaNumbersAt) {
    return std::unexpected(fmt::format("record is too short (length {})", record.size()));
  }
  RAFTKV_TRY(check_meta_record(kSnapshotsTag, record));
  record.remove_prefix(kMetaNumbersAt);
  std::vector<raft::SnapshotMeta> snapshots;
  while (!record.empty()) {
    if (record.size() < 8 || load_fixed<uint64_t>(record.data()) > record.size() - 8) {
      return std::unexpected("snapshot metadata is truncated");
    }
    const uint64_t length = load_fixed<uint64_t>(record.data());
    auto snapshot = RAFTKV_TRY(raft::decode_snapshot_meta(record.substr(8, length)));
    snapshots.push_back(std::move(snapshot));
    record.remove_prefix(8 + length);
  }
  return snapshots;
}

}  // namespace raftkv::storage
