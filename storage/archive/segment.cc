#include "storage/archive/segment.h"

#include <fmt/format.h>

#include <bit>
#include <cstdint>
#include <cstring>
#include <memory>

#include "base/wire.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/rdb/rdb_file.h"

namespace raftkv::storage {
namespace {

static_assert(std::endian::native == std::endian::little, "records are little-endian");

constexpr std::string_view kSegmentTitle = "raftkv-log 2 ";
// More than a full segment and the largest entry. A larger file is not ours, and is not loaded.
constexpr uint64_t kSegmentFileBytesMax = uint64_t{2} << 30;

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

Result<std::string> read_segment_file(const std::string& path) {
  auto file = RAFTKV_TRY(RdbFile::open(path));
  if (file.remaining() > kSegmentFileBytesMax) {
    return make_error(ErrorCode::kCorruption, "it is too large");
  }
  std::string bytes(file.remaining().value_or(0), '\0');
  for (size_t done = 0; done < bytes.size();) {
    const auto count = RAFTKV_TRY(file.read(bytes.data() + done, bytes.size() - done));
    if (count == 0) bytes.resize(done);
    done += count;
  }
  return bytes;
}

}  // namespace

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
  if (!has_whole_record(bytes)) return wrong("is cut off");
  RecordHeader header;
  std::memcpy(&header, bytes.data(), sizeof header);
  const std::string_view record = bytes.substr(0, sizeof header + header.payload_bytes);
  if (record_checksum(record) != header.checksum) return wrong("has a wrong checksum");
  if (header.index != index) return wrong("is missing");
  if (header.kind > static_cast<uint32_t>(raft::EntryKind::kInternal)) {
    return wrong("is of a kind that only a newer release knows", ErrorCode::kUnsupportedFormat);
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

std::string segment_header(std::string_view cluster_id) {
  return fmt::format("{}{}\n", kSegmentTitle, cluster_id);
}

Result<> read_segment(const std::string& path, std::string_view cluster_id, raft::Index first,
                      raft::Index last, const VisitEntry& visit) {
  const auto content = read_segment_file(path);
  if (!content) {
    return make_error(content.error().code,
                      fmt::format("{} can't be read: {}", path, content.error().text));
  }
  std::string_view bytes = *content;
  const std::string header = segment_header(cluster_id);
  if (last == kReadToEndOfFile && header.starts_with(bytes)) return {};
  if (!bytes.starts_with(header)) {
    const bool foreign = bytes.starts_with(kSegmentTitle) && bytes.size() >= header.size();
    if (foreign) {
      return make_error(ErrorCode::kRefused,
                        fmt::format("{} is not of the cluster {}", path, cluster_id));
    }
    return make_error(ErrorCode::kCorruption,
                      fmt::format("{} is damaged, or of a newer release", path));
  }
  bytes.remove_prefix(header.size());
  for (raft::Index index = first; index <= last; ++index) {
    if (last == kReadToEndOfFile && !has_whole_record(bytes)) break;
    const auto entry = consume_archive_record(bytes, index);
    if (!entry) {
      return make_error(entry.error().code,
                        fmt::format("{} is damaged: {}", path, entry.error().text));
    }
    if (!visit(*entry)) break;
  }
  return {};
}

}  // namespace raftkv::storage
