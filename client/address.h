// Where a node listens: "host:port".
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::client {

struct Address {
  std::string host;  // a name or an IP address; an IPv6 address without brackets
  uint16_t port = 0;

  // "127.0.0.1:7001", "[::1]:7001"
  std::string to_string() const;

  friend bool operator==(const Address&, const Address&) = default;
};

// Accepts "127.0.0.1:7001", "[::1]:7001", and "::1:7001" as Redis writes it: the port follows the
// last colon. The error says what is wrong.
[[nodiscard]] std::expected<Address, std::string> parse_address(std::string_view text);

// A list separated by commas. It is an error if the list is empty or names an address twice.
[[nodiscard]] std::expected<std::vector<Address>, std::string> parse_addresses(
    std::string_view text);

// A parsed list of addresses, some of which may be URLs: "rediss://user:password@host:port,...".
// The TLS flag and the login apply to all of them.
struct Urls {
  std::string addresses{};  // for parse_addresses()
  bool tls = false;
  std::string user{};  // empty: none is named
  std::string password{};
};
// As in any URL, a ',', '@' or '%' in a password is written as %2C, %40 or %25. The error shows no
// part of the text.
[[nodiscard]] std::expected<Urls, std::string> split_urls(std::string_view text);

}  // namespace raftkv::client
