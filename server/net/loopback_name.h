// Tells whether a host, as written in a setting or in a URL, can be reached from this machine only.
#pragma once

#include <strings.h>

#include <string>

#include "server/net/sockets.h"

namespace raftkv::server {

// True for "127.0.0.1", "::1" and "localhost". False for other names, which are not resolved.
inline bool is_loopback_name(const std::string& host) {
  const auto address = numeric_address(host, 0);
  return strcasecmp(host.c_str(), "localhost") == 0 || (address && is_loopback(*address));
}

// True if a listener on this host is known to take connections over the loopback interface.
inline bool listens_on_loopback(const std::string& host) {
  return host.empty() || host == "*" || host == "0.0.0.0" || host == "::" || is_loopback_name(host);
}

}  // namespace raftkv::server
