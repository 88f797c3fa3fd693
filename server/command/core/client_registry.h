// The connections of clients to this node, at all of its ports.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "server/command/core/client_state.h"

namespace raftkv::server {

// In bytes.
struct ClientBuffers {
  size_t total = 0;
  // Of one client within about the last second. These are sampled, as in Redis.
  size_t input_max = 0;
  size_t output_max = 0;
};

// Main thread only.
class ClientRegistry {
 public:
  virtual ~ClientRegistry() = default;

  // In order of their ids.
  virtual void for_each(const std::function<void(const ClientState&)>& visit) const = 0;
  // Null if there is no client with this id.
  virtual const ClientState* find(uint64_t id) const = 0;
  virtual size_t count() const = 0;
  virtual ClientBuffers buffers() const { return {}; }
  // Connections that this node proxies to the leader. Only the leader counts them as its clients.
  virtual size_t proxied_count() const { return 0; }
  // Closes the connection once the replies so far are sent. False if there is no such client.
  virtual bool kill(uint64_t id) = 0;
};

}  // namespace raftkv::server
