// Makes the connections of MIGRATE. Main thread only.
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
  std::shared_ptr<RemoteServer> connect(uv_loop_t* loop, RemoteServer::Target target);

 private:
  // Its use_count() counts the connections. One counts until its DNS lookup has ended, too.
  const std::shared_ptr<const int> connection_counter_ = std::make_shared<const int>();
};

}  // namespace raftkv::server
