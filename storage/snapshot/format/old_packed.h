// How Redis stored small containers before version 7. Only for reading.
#pragma once

#include <string_view>

#include "storage/snapshot/format/listpack.h"

namespace raftkv::storage {

// Both functions return false if the bytes have another format, or if `visit` returned false.

// Visits the elements of a ziplist, which small containers used up to Redis 6.2.
[[nodiscard]] bool read_ziplist(std::string_view bytes, const PackedVisitor& visit);
// Visits the fields and values of a zipmap, which small hashes used up to Redis 2.4.
[[nodiscard]] bool read_zipmap(std::string_view bytes, const PackedVisitor& visit);

}  // namespace raftkv::storage
