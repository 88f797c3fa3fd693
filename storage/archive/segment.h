// Log entries in the form that an archive has them, and in which a node gives them out: records
// with checksums. A segment is a file with the records of consecutive entries. The format is in
// docs/reference/archive-format.md.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "raft/types.h"

namespace raftkv::storage {

void append_archive_record(const raft::Entry& entry, std::string& out);
// Decodes the record of the entry `index`, and removes it from the front of `bytes`. The error
// says what is wrong with it.
[[nodiscard]] Result<raft::Entry> consume_archive_record(std::string_view& bytes,
                                                         raft::Index index);

// The bytes before the first record of a segment.
std::string segment_header(std::string_view cluster_id);

// Returns false to end the reading.
using VisitEntry = std::function<bool(const raft::Entry&)>;

// As `last` of read_segment(): read to the end of the file, and ignore a torn last record.
inline constexpr raft::Index kReadToEndOfFile = UINT64_MAX;

// Visits the entries `first` to `last` of a segment that begins with `first`. The whole file is in
// memory meanwhile. The error names the file, and the entry if one is damaged; the entries before
// that one have been visited.
[[nodiscard]] Result<> read_segment(const std::string& path, std::string_view cluster_id,
                                    raft::Index first, raft::Index last, const VisitEntry& visit);

}  // namespace raftkv::storage
