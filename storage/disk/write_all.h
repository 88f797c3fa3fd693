// Writes a whole buffer to a blocking file descriptor.
#pragma once

#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <optional>
#include <string_view>

namespace raftkv::storage {

// Writes at `offset`, or else at the file position, and continues after short writes and signals.
// On failure, returns false and sets errno; some of the bytes may have been written.
[[nodiscard]] inline bool write_all(int fd, std::string_view bytes,
                                    std::optional<uint64_t> offset = std::nullopt) {
  while (!bytes.empty()) {
    const ssize_t count =
        offset ? ::pwrite(fd, bytes.data(), bytes.size(), static_cast<off_t>(*offset))
               : ::write(fd, bytes.data(), bytes.size());
    if (count < 0 && errno == EINTR) continue;
    if (count == 0) errno = ENOSPC;
    if (count <= 0) return false;
    bytes.remove_prefix(static_cast<size_t>(count));
    if (offset) *offset += static_cast<uint64_t>(count);
  }
  return true;
}

}  // namespace raftkv::storage
