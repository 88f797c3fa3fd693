// How Redis stored small containers before version 7. Only for reading.
#pragma once

#include <string_view>

#include "storage/snapshot/format/listpack.h"

namespace raftkv::storage {

// Both functions return false if the bytes have another format, or if `visit` returned false.

// Strings and integers of any container, up to Redis 6.2.
[[nodiscard]] bool read_ziplist(std::string_view bytes, const PackedVisitor& visit);
// Fields and values of a hash, up to Redis 2.4.
[[nodiscard]] bool read_zipmap(std::string_view bytes, const PackedVisitor& visit);

}  // namespace raftkv::storage
