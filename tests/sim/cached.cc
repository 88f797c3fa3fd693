#include "tests/sim/cached.h"

#include <fmt/format.h>

#include <iterator>

namespace raftkv::sim {

namespace {

constexpr const char* kPolicies[] = {"volatile-lru", "volatile-lfu", "volatile-random",
                                     "volatile-ttl"};
constexpr const char* kAllKeysPolicies[] = {"allkeys-lru", "allkeys-lfu", "allkeys-random"};
constexpr size_t kBytesMax = 4000;

Step set_policy_and_lists(Random& random) {
  // No item may match the keys of the other workloads, which use several databases.
  constexpr const char* kEvictOnly[] = {"*/cached:*", "1/cached:* 0/cached:*[0-8]",
                                        "0/cached:*[1-9]"};
  constexpr const char* kNoEvict[] = {"", "0/cached:*:[0-4]", "1/* */cached:*:4[5-9]"};
  const auto one_of = [&random](const auto& all) { return all[random.below(std::size(all))]; };
  return {
      .args = {"CONFIG", "SET", "maxmemory-policy",
               random.chance(0.8) ? one_of(kAllKeysPolicies) : one_of(kPolicies),
               "maxmemory-evict-only", one_of(kEvictOnly), "maxmemory-no-evict", one_of(kNoEvict)},
      .local = true,
      .may_fail = true};  // before cluster version 5
}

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
  if (random.chance(policies_ == Policies::kNone ? 0.2 : 0.03))
    return {set_policy_and_lists(random)};
  if (policies_ != Policies::kNone && random.chance(0.1)) {
    const char* policy = policies_ == Policies::kAllKeys
                             ? kAllKeysPolicies[random.below(std::size(kAllKeysPolicies))]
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
