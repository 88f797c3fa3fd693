// Decides who may read a node's data over HTTP: the same users as at the client port.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/command/acl/accounts.h"
#include "server/command/core/host.h"
#include "server/http/http_server.h"

namespace raftkv::server {

struct BasicCredentials {
  std::string user;
  std::string password;
};
// Parses an Authorization header ("Basic ..."); nullopt if it is malformed or has another scheme.
std::optional<BasicCredentials> basic_credentials(std::string_view authorization);

// The host in a Host header: "[::1]:8001" names "::1".
std::string_view host_name(std::string_view header);

// True if a browser connects to `name` without asking a DNS server that an attacker may control.
// That is so for an IP address, for "localhost", and for every name without a dot, because no
// domain has such a name. Also if the name is missing: no browser leaves the header out.
bool is_safe_from_dns_rebinding(std::string_view name);

// Authorizes a request: returns the error response, or nullopt if the client may read the data. Its
// user must be allowed to call INFO, and RAFT.EVENTS if the response shows events.
std::optional<HttpResponse> http_refusal(Host& host, const HttpRequest& request,
                                         bool shows_events = false);

// The failed logins that the main thread has yet to report.
struct FailedLogins {
  uint64_t count = 0;
  std::string last_address;
  std::string last_user;
};

// What the standby thread has instead of acl::Access, which belongs to the main thread.
struct StandbyAccess {
  const acl::Accounts* accounts = nullptr;
  bool protected_mode = true;
  FailedLogins* failed_logins = nullptr;
};
// Like the http_refusal() above, but for the standby thread: it reads only the members from
// `cluster`, and writes nothing to the ACL log.
std::optional<HttpResponse> http_refusal(const ClusterState& cluster, const StandbyAccess& access,
                                         const HttpRequest& request);

}  // namespace raftkv::server
