// Raises the limit on open files, because each client connection needs a file descriptor.
#pragma once

#include <cstddef>

namespace raftkv::server {

// Descriptors that clients can't use. They are for the log's files, connections to peers, pipes.
inline constexpr size_t kReservedDescriptors = 256;

// A proxied client needs two: for its connection, and for one to the leader.
inline constexpr size_t kDescriptorsPerProxied = 2;

// Returns how many clients a limit of `open_files` allows.
constexpr size_t clients_that_fit(size_t open_files, bool proxied) {
  const size_t connections =
      open_files > kReservedDescriptors ? open_files - kReservedDescriptors : 1;
  return proxied ? connections / kDescriptorsPerProxied : connections;
}

// Raises the process's soft limit (and the hard one, where that is allowed) so that `clients` can
// connect, with `each` descriptors per client. Returns how many descriptors they really have. Logs
// a warning with advice if that is too few.
size_t raise_fd_limit(size_t clients, size_t each = 1);

}  // namespace raftkv::server
