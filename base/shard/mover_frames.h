// What a shard sends after `PSYNC ? -1 SLOTS slots` (docs/internals/shards.md): RESP arrays of a
// kind and some bytes, and at the end an error.
#pragma once

#include <string_view>

namespace raftkv::mover_frame {

inline constexpr std::string_view kWait = "WAIT";    // only shows that the shard is alive
inline constexpr std::string_view kBegin = "BEGIN";  // the replication id; before all below
// The next bytes of an RDB file with the keys of the slots.
inline constexpr std::string_view kSnapshot = "SNAPSHOT";
inline constexpr std::string_view kSnapshotEnd = "SNAPSHOT-END";
// The next bytes of the commands that have changed these keys since.
inline constexpr std::string_view kWrites = "WRITES";

// A command among those. Its argument is a replication offset, up to which all writes have come.
inline constexpr std::string_view kOffset = "OFFSET";
// This word and the results of a write's regular expressions (pattern_results.h) come before that
// write. The mover passes them on, and the target takes them instead of running the patterns.
inline constexpr std::string_view kPatterns = "PATTERNS";

// The progress text of the target's last batch, after which the mover hands the slots off.
inline constexpr std::string_view kFinalBatch = "final";

}  // namespace raftkv::mover_frame
