// Finds a deleted file that this process still has open. It does not open the file again, because
// that would change what is tested.
#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <system_error>

namespace raftkv::test {

// The path of its descriptor under /proc; empty if there is none.
inline std::string unnamed(const std::string& path) {
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
    std::error_code gone;
    if (std::filesystem::read_symlink(entry.path(), gone) == path + " (deleted)") {
      return entry.path();
    }
  }
  return {};
}

inline std::optional<uintmax_t> size_of_unnamed(const std::string& path) {
  const std::string descriptor = unnamed(path);
  struct stat info = {};
  if (descriptor.empty() || ::stat(descriptor.c_str(), &info) != 0) return std::nullopt;
  return static_cast<uintmax_t>(info.st_size);
}

}  // namespace raftkv::test
