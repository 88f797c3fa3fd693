// Makes the connections of MIGRATE. Loop thread only.
#pragma once

#include <uv.h>

#include <memory>

#include "server/replica/core/remote_server.h"

namespace raftkv::server {

class RemoteServers {
 public:
  // Each connection takes one of the reserved descriptors (fd_limit.h), and perhaps a thread that
  // looks up its name.
  static constexpr long kConnectionsMax = 32;

  // Null if there are too many. The loop must run once more after the result is destroyed.
  std::shared_ptr<RemoteServer> connect(uv_loop_t* loop, RemoteServer::Address address);

 private:
  // Each connection has a copy. Its lookup has the same one, and may outlive the connection.
  const std::shared_ptr<const int> token_ = std::make_shared<const int>();
};

}  // namespace raftkv::server
