// Converts a snapshot into a file for another server. These functions pass the file to `write`
// piece by piece, and need the memory of the largest value. The error is that of the reader, or of
// `write`.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "base/error.h"
#include "storage/snapshot/format/rdb_source.h"
#include "storage/snapshot/rdb/portability.h"

namespace raftkv::storage {

using WritePiece = std::function<Result<>(std::string_view)>;
// For each feature that the target does not support, the first key that has it, made printable.
using Caveats = std::map<Feature, std::string>;

// Writes the same content as a file of Valkey 9. No stream may have released entries.
[[nodiscard]] Result<> rewrite_for_valkey(ByteSource& snapshot, const WritePiece& write);
// Writes only the keys and functions.
[[nodiscard]] Result<Caveats> rewrite_as_dump(ByteSource& snapshot, RdbTarget target,
                                              const WritePiece& write,
                                              bool omits_field_ttls = false);
// Writes the HPEXPIREAT commands that restore omitted field TTLs, for an append-only file.
[[nodiscard]] Result<> write_field_ttls_as_commands(ByteSource& snapshot, const WritePiece& write);

}  // namespace raftkv::storage
