#pragma once

#include <string>

#include "base/error.h"

namespace raftkv::storage {

// Syncs a directory, so that names that were changed or removed in it stay so after a crash. Waits
// for the disk. The error names the directory and says why; errno is set as well.
[[nodiscard]] Result<> sync_directory(const std::string& path);

}  // namespace raftkv::storage
