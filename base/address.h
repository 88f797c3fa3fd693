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

// Accepts "127.0.0.1:7001", "[::1]:7001", and "::1:7001" as Redis writes it: the port follows the
// last colon.
[[nodiscard]] Result<Address> parse_address(std::string_view text);

}  // namespace raftkv
