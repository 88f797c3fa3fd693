// For the limit on the memory of all clients (maxmemory-clients).
#pragma once

#include <cstddef>
#include <string_view>

namespace raftkv::server {

// Estimates the bytes for a channel, key or prefix that is in a table of both a client and the
// server.
constexpr size_t registered_bytes(std::string_view name) {
  return 2 * name.size() + 192;
}

}  // namespace raftkv::server
