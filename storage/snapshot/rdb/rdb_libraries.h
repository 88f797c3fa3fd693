// Function libraries in the format of Redis's FUNCTION DUMP and RESTORE: a record for each as in an
// RDB file, then the same footer as for a dumped value (rdb_payload.h).
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv::storage {

// Appends the record of one library. It is not compressed, like dumped values.
void append_library(std::string& payload, std::string_view code);

// Returns the source code of each library in the payload, in order. Refuses more than `count_max`
// libraries, or more than `bytes_max` in total after decompression. The error is the client's
// reply.
[[nodiscard]] Result<std::vector<std::string>> restore_libraries(std::string_view payload,
                                                                 size_t count_max,
                                                                 size_t bytes_max);

}  // namespace raftkv::storage
