#include "server/command/acl/guess_limiter.h"

#include <arpa/inet.h>

#include <algorithm>
#include <functional>

#include "server/command/core/local_text.h"

namespace raftkv::server::acl {
namespace {

// Returns the key under which failed logins are counted: the host and a hash of the user's name. Of
// an IPv6 address only the /64 prefix counts, because a machine can choose the rest freely.
std::string source_key(std::string_view address, std::string_view user) {
  std::string key(split_address(address).host);
  in6_addr bits{};
  if (inet_pton(AF_INET6, key.c_str(), &bits) == 1 && !IN6_IS_ADDR_V4MAPPED(&bits)) {
    key.assign(reinterpret_cast<const char*>(&bits), sizeof bits / 2);
  }
  return key + ' ' + std::to_string(std::hash<std::string_view>()(user));
}

}  // namespace

bool GuessLimiter::admits(std::string_view address, std::string_view user, uint64_t now_us) const {
  if (sources_.empty()) return true;
  const auto found = sources_.find(source_key(address, user));
  return found == sources_.end() ||
         found->second.forgiven_at_us <= now_us + (kBurst - 1) * kIntervalUs;
}

void GuessLimiter::count_failure(std::string_view address, std::string_view user,
                                 std::string_view password_hash, uint64_t now_us) {
  if (now_us >= swept_us_ + kIntervalUs) {
    swept_us_ = now_us;
    std::erase_if(sources_,
                  [now_us](const auto& one) { return one.second.forgiven_at_us < now_us; });
  }
  const std::string key = source_key(address, user);
  if (sources_.size() == kSourcesMax && !sources_.contains(key)) return;
  Failures& failures = sources_[key];
  const std::hash<std::string_view> hash;
  const size_t attempt = hash(user) ^ hash(password_hash);
  if (std::ranges::find(failures.latest, attempt) != failures.latest.end()) return;
  std::shift_right(failures.latest.begin(), failures.latest.end(), 1);
  failures.latest.front() = attempt;
  failures.forgiven_at_us = std::max(failures.forgiven_at_us, now_us) + kIntervalUs;
}

}  // namespace raftkv::server::acl
