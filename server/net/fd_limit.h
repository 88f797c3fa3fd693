// Raises the limit on open files, because each client connection needs a file descriptor.
#pragma once

#include <cstddef>

namespace raftkv::server {

// Descriptors that clients can't use. They are for the log's files, connections to peers, pipes.
inline constexpr size_t kReservedDescriptors = 256;

// A client whose bytes are passed on needs two: for its connection, and for one to the leader.
inline constexpr size_t kLentDescriptors = 2;

// For how many clients a limit on open files is enough.
constexpr size_t clients_that_fit(size_t open_files, bool passed_on) {
  const size_t connections =
      open_files > kReservedDescriptors ? open_files - kReservedDescriptors : 1;
  return passed_on ? connections / kLentDescriptors : connections;
}

// Raises the process's soft limit (and the hard one, where that is allowed) so that `clients` can
// connect, with `each` descriptors for one. Returns how many descriptors they really have. Logs a
// warning with advice if that is too few.
size_t provide_descriptors(size_t clients, size_t each = 1);

}  // namespace raftkv::server
