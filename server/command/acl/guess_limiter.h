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
  // While this many sources are guessing, further ones are not limited.
  static constexpr size_t kSourcesMax = 16'384;

  // `address`: "host:port". The times are monotonic.
  bool admits(std::string_view address, std::string_view user, uint64_t now_us) const;
  void count_failure(std::string_view address, std::string_view user,
                     std::string_view password_hash, uint64_t now_us);

 private:
  struct Failures {
    uint64_t forgiven_at_us = 0;     // when the source has its whole burst again
    std::array<size_t, 4> latest{};  // hashes of what it has tried, the newest first
  };

  std::map<std::string, Failures> sources_;
  uint64_t swept_us_ = 0;
};

}  // namespace raftkv::server::acl
