// Turns a key of any size into commands that each fit into a log entry, for import and migrate.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string_view>

#include "client/transfer/imported_key.h"

namespace raftkv::client {

using Words = std::span<const std::string_view>;
using Emit = std::function<void(Words)>;

// A larger value is written in slices of about this size.
inline constexpr size_t kSliceBytes = size_t{256} << 10;

// Emits the key as one SET or RESTORE. False, and nothing is emitted, if its value has more than
// `bytes_max`. Without `replace`, an existing key gives a null or a BUSYKEY reply.
bool emit_whole_key(const ImportedKey& key, bool replace, size_t bytes_max, const Emit& emit);
// Emits commands that replace the key slice by slice. If an element and the key's name together
// exceed `element_bytes_max`, the value is replaced by slices of its DUMP payload instead, which
// takes the server twice the memory.
void emit_key_in_slices(const ImportedKey& key, const Emit& emit,
                        size_t element_bytes_max = SIZE_MAX);

}  // namespace raftkv::client
