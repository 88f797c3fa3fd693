// Lists of addresses and URLs, as a user gives them.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"
#include "base/error.h"

namespace raftkv::client {

// A list separated by commas. It is an error if the list is empty or names an address twice.
[[nodiscard]] Result<std::vector<Address>> parse_addresses(std::string_view text);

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
[[nodiscard]] Result<Urls> split_urls(std::string_view text);

}  // namespace raftkv::client
