#include "client/address.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <optional>

namespace raftkv::client {
namespace {

std::optional<std::string> percent_decoded(std::string_view text) {
  std::string bytes;
  for (size_t i = 0; i < text.size(); ++i) {
    auto byte = static_cast<unsigned char>(text[i]);
    if (byte == '%') {
      const std::string_view digits = text.substr(i + 1, 2);
      const char* end = std::from_chars(digits.begin(), digits.end(), byte, 16).ptr;
      if (end - digits.begin() != 2) return std::nullopt;
      i += 2;
    }
    bytes += static_cast<char>(byte);
  }
  return bytes;
}

// `login`: "user:password" or ":password". As for redis-cli, a single word is a password.
Result<> parse_url_login(std::string_view login, Urls& urls) {
  const size_t colon = login.find(':');
  const auto user = percent_decoded(login.substr(0, colon == login.npos ? 0 : colon));
  const auto password = percent_decoded(login.substr(colon + 1));
  if (!user || !password)
    return std::unexpected(
        "invalid percent-encoding in URL; encode a literal % in a user name or password as %25");
  const bool named_before = !urls.user.empty() || !urls.password.empty();
  if (named_before && (urls.user != *user || urls.password != *password)) {
    return std::unexpected("all URLs must use the same user name and password");
  }
  urls.user = *user;
  urls.password = *password;
  return {};
}

}  // namespace

Result<Urls> split_urls(std::string_view text) {
  Urls urls;
  while (!text.empty()) {
    std::string_view one = text.substr(0, text.find(','));
    text.remove_prefix(std::min(text.size(), one.size() + 1));
    const bool is_url = one.starts_with("rediss://") || one.starts_with("redis://");
    if (is_url) {
      urls.tls |= one.starts_with("rediss://");
      one.remove_prefix(one.find("://") + 3);
      if (one.ends_with('/')) one.remove_suffix(1);
    }
    if (const size_t at = one.rfind('@'); at != one.npos) {
      if (!is_url)
        return std::unexpected(
            "credentials can only be specified in a redis:// or rediss:// URL; encode any comma in "
            "the user name or password as %2C");
      RAFTKV_TRY(parse_url_login(one.substr(0, at), urls));
      one.remove_prefix(at + 1);
    }
    urls.addresses.append(urls.addresses.empty() ? "" : ",").append(one);
  }
  return urls;
}

Result<std::vector<Address>> parse_addresses(std::string_view text) {
  std::vector<Address> addresses;
  while (!text.empty()) {
    const std::string_view one = text.substr(0, text.find(','));
    text.remove_prefix(std::min(text.size(), one.size() + 1));
    if (one.empty()) continue;
    auto address = RAFTKV_TRY(parse_address(one));
    if (std::ranges::contains(addresses, address)) {
      return std::unexpected(fmt::format("{} is listed more than once", address.to_string()));
    }
    addresses.push_back(std::move(address));
  }
  if (addresses.empty()) return std::unexpected("no address specified");
  return addresses;
}

}  // namespace raftkv::client
