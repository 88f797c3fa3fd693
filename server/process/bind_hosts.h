// The addresses on which a node listens, resolved once at startup.
#pragma once

#include <string>
#include <vector>

#include "base/error.h"
#include "server/settings/config.h"

namespace raftkv::server {

// Numeric addresses. An empty or unresolvable host is left as it is; binding it reports the error.
struct BindHosts {
  std::string client;
  std::string standalone;
  std::string sentinel;
  std::string peer;
  std::string http;
};

// Blocks for the lookups, which run in parallel. Fails if the peer port would be on the loopback
// interface although a member is on another machine. The error is one line for the operator.
Result<BindHosts> find_bind_hosts(const Config& config);

// Fails if the peer port is bound to loopback although one of `members` is on another machine.
// Blocks for the DNS lookups.
Result<> check_members_can_connect(const Config& config, const BindHosts& bound,
                                   const std::vector<Member>& members);

// Logs where the node listens, and warns if a host name has led to the loopback interface.
void log_bind_hosts(const Config& config, const BindHosts& bound, size_t members);

}  // namespace raftkv::server
