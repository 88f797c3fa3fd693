#include "tests/sim/cached.h"

#include <fmt/format.h>

#include <iterator>

namespace raftkv::sim {

namespace {

constexpr const char* kPolicies[] = {"volatile-lru", "volatile-lfu", "volatile-random",
                                     "volatile-ttl"};
constexpr const char* kAllKeysPolicies[] = {"allkeys-lru", "allkeys-lfu", "allkeys-random"};
constexpr size_t kBytesMax = 4000;

}  // namespace

Step Cached::set(size_t key, size_t bytes) {
  const uint64_t number = ++keys_[key].written;
  std::string value = std::to_string(number) + " " + std::string(bytes, 'c');
  return {
      .args = {"SET", fmt::format("cached:{}:{}", client_, key), std::move(value), "EX", "9000"},
      .replied =
          [this, key, number](const Reply&) {
            keys_[key].possible = {number};
            return std::string();
          },
      .lost =
          [this, key, number](bool maybe) {
            if (maybe) keys_[key].possible.insert(number);
          }};
}

Step Cached::get(size_t key) {
  return {.args = {"GET", fmt::format("cached:{}:{}", client_, key)},
          .replied = [this, key](const Reply& reply) {
            if (reply.is_nil() || keys_[key].possible.contains(std::stoull(reply.text))) {
              return std::string();
            }
            return fmt::format("cached:{}:{} holds what was overwritten: {}", client_, key,
                               reply.text.substr(0, reply.text.find(' ')));
          }};
}

Pipeline Cached::next(Random& random) {
  Pipeline pipeline;
  if (random.chance(0.1)) {
    const char* policy = all_keys_ ? kAllKeysPolicies[random.below(std::size(kAllKeysPolicies))]
                                   : kPolicies[random.below(std::size(kPolicies))];
    pipeline.push_back(plain({"CONFIG", "SET", "maxmemory-policy", policy}));
  }
  for (size_t count = random.between(1, 6); count > 0; --count) {
    const size_t key = random.below(kKeys);
    pipeline.push_back(random.chance(0.6) ? set(key, random.below(kBytesMax)) : get(key));
  }
  return pipeline;
}

}  // namespace raftkv::sim
