#include "storage/archive/segment.h"

#include <fmt/format.h>

#include <bit>
#include <cstdint>
#include <cstring>
#include <memory>

#include "base/parse_number.h"
#include "base/wire.h"
#include "storage/snapshot/format/crc64.h"

namespace raftkv::storage {
namespace {

static_assert(std::endian::native == std::endian::little, "records are little-endian");

constexpr std::string_view kSegmentTitle = "raftkv-log 2 ";
constexpr size_t kIndexDigits = 20;

struct RecordHeader {
  uint64_t checksum = 0;  // of the rest of the header, and of the payload
  uint64_t index = 0;
  uint64_t term = 0;
  uint64_t time_us = 0;
  uint32_t kind = 0;
  uint32_t payload_bytes = 0;
};
static_assert(sizeof(RecordHeader) == 40);

uint64_t record_checksum(std::string_view record) {
  return crc64(0, record.substr(sizeof(RecordHeader::checksum)));
}

bool has_whole_record(std::string_view bytes) {
  RecordHeader header;
  if (bytes.size() < sizeof header) return false;
  std::memcpy(&header, bytes.data(), sizeof header);
  return bytes.size() - sizeof header >= header.payload_bytes;
}

}  // namespace

std::string segment_name(raft::Index first, raft::Index last) {
  if (last == 0) return fmt::format("log-{:020}.open", first);
  return fmt::format("log-{:020}-{:020}.log", first, last);
}

std::optional<Segment> parse_segment_name(const std::string& directory, std::string_view name) {
  constexpr size_t kFirstAt = std::string_view("log-").size();
  constexpr size_t kLastAt = kFirstAt + kIndexDigits + 1;
  Segment segment{.path = fmt::format("{}/{}", directory, name)};
  if (name.size() < kLastAt || !parse_number(name.substr(kFirstAt, kIndexDigits), segment.first)) {
    return std::nullopt;
  }
  segment.open = !parse_number(name.substr(kLastAt, kIndexDigits), segment.last);
  if (segment.open) segment.last = kReadToEndOfFile;
  const bool sound = segment.first != 0 && segment.first <= segment.last;
  if (!sound || name != segment_name(segment.first, segment.open ? 0 : segment.last))
    return std::nullopt;
  return segment;
}

void append_archive_record(const raft::Entry& entry, std::string& out) {
  const RecordHeader header{.index = entry.index,
                            .term = entry.term,
                            .time_us = entry.time_us,
                            .kind = static_cast<uint32_t>(entry.kind),
                            .payload_bytes = static_cast<uint32_t>(entry.payload_size())};
  const size_t begin = out.size();
  out.append(reinterpret_cast<const char*>(&header), sizeof header);
  if (entry.payload) out.append(*entry.payload);
  const uint64_t checksum = record_checksum(std::string_view(out).substr(begin));
  store_fixed(out.data() + begin, checksum);
}

Result<raft::Entry> consume_archive_record(std::string_view& bytes, raft::Index index) {
  const auto wrong = [index](std::string_view what, ErrorCode code = ErrorCode::kCorruption) {
    return make_error(code, fmt::format("entry {} {}", index, what));
  };
  if (!has_whole_record(bytes)) return wrong("is truncated");
  RecordHeader header;
  std::memcpy(&header, bytes.data(), sizeof header);
  const std::string_view record = bytes.substr(0, sizeof header + header.payload_bytes);
  if (record_checksum(record) != header.checksum) return wrong("has an invalid checksum");
  if (header.index != index) return wrong("is missing");
  if (header.kind > static_cast<uint32_t>(raft::EntryKind::kInternal)) {
    return wrong("has a type that requires a newer release", ErrorCode::kUnsupportedFormat);
  }
  bytes.remove_prefix(record.size());
  raft::Entry entry{.term = header.term,
                    .index = index,
                    .time_us = header.time_us,
                    .kind = static_cast<raft::EntryKind>(header.kind),
                    .payload = nullptr};
  if (header.payload_bytes != 0) {
    entry.payload = std::make_shared<const std::string>(record.substr(sizeof header));
  }
  return entry;
}

std::string segment_header(std::string_view shard_id) {
  return fmt::format("{}{}\n", kSegmentTitle, shard_id);
}

Result<> read_segment(const Segment& segment, std::string_view bytes, std::string_view shard_id,
                      const VisitEntry& visit) {
  const std::string& path = segment.path;
  const raft::Index last = segment.last;
  const std::string header = segment_header(shard_id);
  if (last == kReadToEndOfFile && header.starts_with(bytes)) return {};
  if (!bytes.starts_with(header)) {
    const bool foreign = bytes.starts_with(kSegmentTitle) && bytes.size() >= header.size();
    if (foreign) {
      return make_error(
          ErrorCode::kRefused,
          fmt::format("{} belongs to a different cluster or shard (expected shard ID {})", path,
                      shard_id));
    }
    return make_error(ErrorCode::kCorruption,
                      fmt::format("{} is corrupt, or was written by a newer release", path));
  }
  bytes.remove_prefix(header.size());
  for (raft::Index index = segment.first; index <= last; ++index) {
    if (last == kReadToEndOfFile && !has_whole_record(bytes)) break;
    const auto entry = consume_archive_record(bytes, index);
    if (!entry) {
      return make_error(entry.error().code,
                        fmt::format("{} is corrupt: {}", path, entry.error().text));
    }
    if (!visit(*entry)) break;
  }
  return {};
}

}  // namespace raftkv::storage
