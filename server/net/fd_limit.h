// Raises the limit on open files, because each client connection needs a file descriptor.
#pragma once

#include <cstddef>

namespace raftkv::server {

// Descriptors that clients can't use. They are for the log's files, connections to peers, pipes.
inline constexpr size_t kReservedDescriptors = 256;

// Returns how many clients a limit of `open_files` allows.
constexpr size_t clients_that_fit(size_t open_files) {
  return open_files > kReservedDescriptors ? open_files - kReservedDescriptors : 1;
}

// Raises the process's soft limit to its hard limit. Call this before a log is opened: all its
// table files stay open, and a long log has more of them than kReservedDescriptors.
void lift_soft_fd_limit();

// Raises the process's soft limit (and the hard one, where that is allowed) so that `clients` can
// connect. Returns how many really can. Logs a warning with advice if that is too few.
size_t raise_fd_limit(size_t clients);

}  // namespace raftkv::server
