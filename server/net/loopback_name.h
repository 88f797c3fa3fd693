// Tells whether a host, as written in a setting or in a URL, can be reached from this machine only.
#pragma once

#include <string>

#include "base/address.h"
#include "server/net/sockets.h"

namespace raftkv::server {

// True if a listener on this host is known to take connections over the loopback interface.
inline bool listens_on_loopback(const std::string& host) {
  return is_wildcard_host(host) || is_loopback_name(host);
}

}  // namespace raftkv::server
