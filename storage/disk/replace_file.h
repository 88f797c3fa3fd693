// Replaces a small file as a whole: after a power cut it has its old content or the new one.
#pragma once

#include <string>
#include <string_view>

#include "base/error.h"

namespace raftkv::storage {

// Keeps the permissions of an existing file; a new one gets `mode`. The error names the file, and
// says why. After an error, the file may have either content.
[[nodiscard]] Result<> replace_file(const std::string& path, std::string_view content,
                                    unsigned mode = 0644);

}  // namespace raftkv::storage
