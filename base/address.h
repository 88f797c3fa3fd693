// Where a server listens: "host:port".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"

namespace raftkv {

struct Address {
  std::string host;  // a name or an IP address; an IPv6 address without brackets
  uint16_t port = 0;

  // "127.0.0.1:7001", "[::1]:7001"
  std::string to_string() const;

  friend auto operator<=>(const Address&, const Address&) = default;
};

// True if `text` has the form of a host name or an IP address.
bool is_host(std::string_view text);

// True for a wildcard address, such as "0.0.0.0".
bool is_wildcard_host(std::string_view host);
// True for "127.0.0.1", "::1" and "localhost". False for other names, which are not resolved.
bool is_loopback_name(const std::string& host);
// False if `host` is a wildcard, or if it is a loopback address and `from` names a machine.
bool is_reachable_from(const std::string& host, const std::string& from);

// Accepts "127.0.0.1:7001", "[::1]:7001", and "::1:7001" as Redis writes it: the port follows the
// last colon.
[[nodiscard]] Result<Address> parse_address(std::string_view text);

}  // namespace raftkv
