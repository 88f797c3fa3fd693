// Log entries in the form that an archive has them, and in which a node gives them out: records
// with checksums. A segment is a file with the records of consecutive entries. The format is in
// docs/reference/archive-format.md.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "raft/types.h"

namespace raftkv::storage {

struct Segment {
  raft::Index first = 0;
  raft::Index last = 0;  // of an open segment: the last intact entry; first - 1 if it has none
  bool open = false;     // it is being written, or its writer has crashed
  std::string path;
  std::string damage{};  // of an open segment: why what follows `last` can't be read
};

// Returns a segment's file name. Pass 0 as `last` for a segment that is still open.
std::string segment_name(raft::Index first, raft::Index last);
// `last` of an open segment is kReadToEndOfFile. Nothing for the name of any other file.
std::optional<Segment> parse_segment_name(const std::string& directory, std::string_view name);

void append_archive_record(const raft::Entry& entry, std::string& out);
// Decodes the record of the entry `index`, and removes it from the front of `bytes`. The error
// says what is wrong with it.
[[nodiscard]] Result<raft::Entry> consume_archive_record(std::string_view& bytes,
                                                         raft::Index index);

// The bytes before the first record of a segment.
std::string segment_header(std::string_view shard_id);

// Returns false to end the reading.
using VisitEntry = std::function<bool(const raft::Entry&)>;

// As `last` of a Segment: read to the end of the file, and ignore a torn last record.
inline constexpr raft::Index kReadToEndOfFile = UINT64_MAX;

// Visits the entries of `segment`, whose file has `bytes`. The error names the file, and the entry
// if one is damaged; the entries before that one have been visited.
[[nodiscard]] Result<> read_segment(const Segment& segment, std::string_view bytes,
                                    std::string_view shard_id, const VisitEntry& visit);

}  // namespace raftkv::storage
