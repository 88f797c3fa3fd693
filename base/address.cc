#include "base/address.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <strings.h>

#include <algorithm>

#include "base/parse_number.h"

namespace raftkv {
namespace {

constexpr size_t kHostBytesMax = 255;

// Characters that separate fields (in member contexts, --cluster, INFO and MOVED) must not be part
// of a host.
bool is_host_character(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
         c == '-' || c == '_' || c == ':' || c == '%';
}

}  // namespace

std::string Address::to_string() const {
  return host.contains(':') ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port);
}

bool is_host(std::string_view text) {
  return !text.empty() && text.size() <= kHostBytesMax &&
         std::ranges::all_of(text, is_host_character);
}

bool is_wildcard_host(std::string_view host) {
  return host.empty() || host == "0.0.0.0" || host == "::" || host == "*";
}

bool is_loopback_name(const std::string& host) {
  const std::string v6 = host.contains(':') ? host.substr(0, host.find('%')) : "::ffff:" + host;
  in6_addr address{};
  if (inet_pton(AF_INET6, v6.c_str(), &address) != 1)
    return strcasecmp(host.c_str(), "localhost") == 0;
  return IN6_IS_ADDR_LOOPBACK(&address) ||
         (IN6_IS_ADDR_V4MAPPED(&address) && address.s6_addr[12] == IN_LOOPBACKNET);
}

bool is_reachable_from(const std::string& host, const std::string& from) {
  if (is_loopback_name(host)) return is_loopback_name(from) || is_wildcard_host(from);
  return !is_wildcard_host(host);
}

Result<Address> parse_address(std::string_view text) {
  // The error does not quote `text`, which may contain a password.
  if (text.contains("://") || text.contains('@')) {
    return std::unexpected("specify the address as host:port, without a username or password");
  }
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) {
    return std::unexpected(fmt::format("invalid address '{}': expected host:port", text));
  }
  std::string_view host = text.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  uint16_t port = 0;
  if (!parse_number(text.substr(colon + 1), port) || port == 0) {
    return std::unexpected(
        fmt::format("invalid port in '{}': expected a number from 1 to 65535", text));
  }
  if (!is_host(host)) {
    return std::unexpected(
        fmt::format("invalid host in '{}': expected a hostname or an IP address", text));
  }
  return Address{.host = std::string(host), .port = port};
}

}  // namespace raftkv
