// Rate-limits failed logins (a token bucket). An address may try kBurst wrong passwords for a user
// at once, and then one in each kIntervalUs. Further attempts are refused without checking their
// password. Repeating a wrong password does not count, so a client with an outdated one does not
// lock out the others on its machine. Loop thread only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace raftkv::server::acl {

class GuessLimiter {
 public:
  static constexpr uint64_t kBurst = 30;
  static constexpr uint64_t kIntervalUs = 1'000'000;
  // The most sources (pairs of host and user name) that are tracked. Further ones are not limited.
  static constexpr size_t kSourcesMax = 16'384;

  // True if `address` ("host:port") may try a password for `user` now. `now_us` is monotonic.
  bool admits(std::string_view address, std::string_view user, uint64_t now_us) const;
  void count_failure(std::string_view address, std::string_view user,
                     std::string_view password_hash, uint64_t now_us);

 private:
  struct Failures {
    uint64_t forgiven_at_us = 0;     // when the token bucket is full again
    std::array<size_t, 4> latest{};  // hashes of the latest wrong passwords, newest first
  };

  std::map<std::string, Failures> sources_;
  uint64_t swept_us_ = 0;
};

}  // namespace raftkv::server::acl
