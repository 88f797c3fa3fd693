// The sidecar proxy (docs/internals/sidecar-proxy.md).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/connection.h"

namespace raftkv::client::proxy {

struct ProxyPlan {
  Address listen{};
  std::string listen_path{};  // unless empty: a Unix socket instead of `listen`
  std::optional<Address> http{};
  std::vector<Address> nodes{};
  TlsOptions tls{};
  Login login{};
  uint64_t node_timeout_ms = 0;  // for the proxy's own requests
  uint64_t outcome_timeout_ms = 0;
  bool logs_messages = true;
  uint64_t memory_bytes_max = 0;  // of all connections and their buffers
  std::function<void()> on_ready{};
  std::function<void(const std::string&)> log{};
};

// Serves until SIGTERM or SIGINT. Waits for a cluster that is unreachable, but fails if the cluster
// refuses the proxy before it has become ready.
Result<> run_proxy(const ProxyPlan& plan);

}  // namespace raftkv::client::proxy
