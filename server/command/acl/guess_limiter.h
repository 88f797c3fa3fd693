// Finds the addresses that guess passwords (a token bucket). An address may try kBurst wrong
// passwords at once, and then one in each kIntervalUs. Repeating a wrong password does not count,
// because clients with an outdated one do that. Main thread only.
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
  // The most addresses that are tracked. Further ones count as over the limit.
  static constexpr size_t kSourcesMax = 16'384;

  // Counts a failed login from `address` ("host:port"). True if that address is over its limit.
  // `attempt` identifies the name and the password. `now_us` is monotonic.
  bool count_failure(std::string_view address, std::string_view attempt, uint64_t now_us);

 private:
  struct Failures {
    uint64_t forgiven_at_us = 0;     // when the token bucket is full again
    std::array<size_t, 4> latest{};  // hashes of the latest wrong passwords, newest first
  };

  std::map<std::string, Failures> sources_;
  uint64_t swept_us_ = 0;
};

}  // namespace raftkv::server::acl
