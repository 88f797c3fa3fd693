// Redis 7.4 and Valkey 9 store hashes with field TTLs in different forms, and neither reads the
// other's. Our snapshots have Redis's form. Valkey also lacks some state of streams.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "storage/data/value_ref.h"
#include "storage/snapshot/format/rdb_source.h"

namespace raftkv::storage {

// True for a stream that has used XADD IDMP or has released entries. Only Redis 8 can load it.
bool has_newer_stream_state(const data::ValueRef& value);
// True if XNACK has released pending entries of the stream. Valkey has no form for these.
bool has_released_entries(const data::ValueRef& stream);
// True if the stream has a text that is written in a form which Redis 8 and Valkey 9 misread.
bool has_unportable_text(const data::ValueRef& stream);

// Reads a snapshot, and passes the same content to `write` as a file of Valkey 9, piece by piece.
// The IDs that XADD IDMP remembers are left out, and no stream may have released entries.
// Needs the memory of the largest value. The error is that of the reader, or of `write`.
using WritePiece = std::function<Result<>(std::string_view)>;
[[nodiscard]] Result<> rewrite_for_valkey(ByteSource& snapshot, const WritePiece& write);
// Likewise, but the result has only the keys and functions, and is for the server whose own files
// have the RDB version `version` (0: unknown). Data that this server lacks is written nevertheless.
[[nodiscard]] Result<> rewrite_as_dump(ByteSource& snapshot, unsigned version,
                                       const WritePiece& write);

}  // namespace raftkv::storage
