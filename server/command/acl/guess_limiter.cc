#include "server/command/acl/guess_limiter.h"

#include <arpa/inet.h>

#include <algorithm>
#include <functional>

#include "server/command/core/local_text.h"

namespace raftkv::server::acl {
namespace {

// Returns the key under which failed logins are counted. Of an IPv6 address only the /64 prefix
// counts, because a machine can choose the rest freely.
std::string source_key(std::string_view address) {
  std::string key(split_address(address).host);
  in6_addr bits{};
  if (inet_pton(AF_INET6, key.c_str(), &bits) == 1 && !IN6_IS_ADDR_V4MAPPED(&bits)) {
    key.assign(reinterpret_cast<const char*>(&bits), sizeof bits / 2);
  }
  return key;
}

}  // namespace

bool GuessLimiter::count_failure(std::string_view address, std::string_view attempt,
                                 uint64_t now_us) {
  if (now_us >= swept_us_ + kIntervalUs) {
    swept_us_ = now_us;
    std::erase_if(sources_,
                  [now_us](const auto& one) { return one.second.forgiven_at_us < now_us; });
  }
  const std::string key = source_key(address);
  if (sources_.size() == kSourcesMax && !sources_.contains(key)) return true;
  Failures& failures = sources_[key];
  if (failures.forgiven_at_us > now_us + (kBurst - 1) * kIntervalUs) return true;
  const size_t hash = std::hash<std::string_view>()(attempt);
  if (std::ranges::contains(failures.latest, hash)) return false;
  std::shift_right(failures.latest.begin(), failures.latest.end(), 1);
  failures.latest.front() = hash;
  failures.forgiven_at_us = std::max(failures.forgiven_at_us, now_us) + kIntervalUs;
  return false;
}

}  // namespace raftkv::server::acl
