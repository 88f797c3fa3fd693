#include "client/admin/member_address_matcher.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <functional>
#include <memory>

namespace raftkv::client {
namespace {

std::string ip_of(const sockaddr* address) {
  std::array<char, INET6_ADDRSTRLEN> text{};
  const void* bytes = nullptr;
  if (address->sa_family == AF_INET) {
    bytes = &reinterpret_cast<const sockaddr_in*>(address)->sin_addr;
  } else if (address->sa_family == AF_INET6) {
    bytes = &reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr;
  } else {
    return "";
  }
  const char* written = inet_ntop(address->sa_family, bytes, text.data(), text.size());
  return written == nullptr ? "" : written;
}

std::set<std::string> resolve_ips(const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  std::set<std::string> ips;
  if (getaddrinfo(host.c_str(), nullptr, &hints, &found) != 0) return ips;
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owned(found, &freeaddrinfo);
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    ips.insert(ip_of(one->ai_addr));
  }
  return ips;
}

std::set<std::string> local_ips() {
  ifaddrs* found = nullptr;
  std::set<std::string> ips;
  if (getifaddrs(&found) != 0) return ips;
  const std::unique_ptr<ifaddrs, decltype(&freeifaddrs)> owned(found, &freeifaddrs);
  for (const ifaddrs* one = found; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr != nullptr) ips.insert(ip_of(one->ifa_addr));
  }
  return ips;
}

bool have_common_ip(const std::set<std::string>& some, const std::set<std::string>& others) {
  return std::ranges::any_of(some, [&](const std::string& one) { return others.contains(one); });
}

}  // namespace

const MemberAddressMatcher::ResolvedHost& MemberAddressMatcher::resolve_host(
    const std::string& host) {
  const auto known = hosts_.find(host);
  if (known != hosts_.end()) return known->second;
  ResolvedHost resolved{.ips = resolve_ips(host)};
  resolved.is_local = have_common_ip(resolved.ips, local_ips()) ||
                      std::ranges::any_of(resolved.ips, [](const std::string& number) {
                        return number == "::1" || number.starts_with("127.");
                      });
  return hosts_.emplace(host, std::move(resolved)).first->second;
}

const MemberView* MemberAddressMatcher::find(const MembersView& view, const Address& address) {
  const auto only = [&](const std::function<bool(const Address&)>& is_meant) {
    const MemberView* found = nullptr;
    for (const MemberView& member : view.members) {
      const auto at = parse_address(member.client);
      if (!at || at->port != address.port || !is_meant(*at)) continue;
      if (found != nullptr) return static_cast<const MemberView*>(nullptr);
      found = &member;
    }
    return found;
  };
  if (const auto* same = only([&](const Address& at) { return at == address; })) return same;
  const ResolvedHost& resolved = resolve_host(address.host);
  const auto* meant = only(
      [&](const Address& at) { return have_common_ip(resolved.ips, resolve_host(at.host).ips); });
  // This machine has several addresses, and the cluster may know it by another one.
  if (meant != nullptr || !resolved.is_local) return meant;
  return only([&](const Address& at) { return resolve_host(at.host).is_local; });
}

}  // namespace raftkv::client
