#include "server/command/config/eviction.h"

#include <algorithm>
#include <iterator>

#include "server/command/args/args.h"

namespace raftkv::server {
namespace {

using Keys = EvictionPolicy::Keys;
using Order = EvictionPolicy::Order;

struct NamedPolicy {
  std::string_view name;
  EvictionPolicy policy;
};
// In the order in which Redis lists them.
constexpr NamedPolicy kPolicies[] = {
    {"volatile-lru", {Keys::kVolatile, Order::kLru}},
    {"volatile-lfu", {Keys::kVolatile, Order::kLfu}},
    {"volatile-random", {Keys::kVolatile, Order::kRandom}},
    {"volatile-ttl", {Keys::kVolatile, Order::kShortestTtl}},
    {"volatile-lrm", {Keys::kVolatile, Order::kLrm}},
    {"allkeys-lru", {Keys::kAll, Order::kLru}},
    {"allkeys-lfu", {Keys::kAll, Order::kLfu}},
    {"allkeys-random", {Keys::kAll, Order::kRandom}},
    {"allkeys-lrm", {Keys::kAll, Order::kLrm}},
    {"noeviction", {}},
};

constexpr std::string_view kAllKeys = "ALLKEYS";
constexpr std::string_view kVolatile = "VOLATILE";

}  // namespace

std::optional<EvictionPolicy> find_eviction_policy(std::string_view name) {
  for (const NamedPolicy& one : kPolicies) {
    if (same_word(one.name, name)) return one.policy;
  }
  return std::nullopt;
}

std::string_view name_of(const EvictionPolicy& policy) {
  return std::ranges::find(kPolicies, policy, &NamedPolicy::policy)->name;
}

std::string eviction_policy_names() {
  std::string names;
  for (const NamedPolicy& one : kPolicies) {
    names.append(names.empty() ? "" : ", ").append(one.name);
  }
  return names;
}

std::string_view eviction_scope(const EvictionPolicy& policy) {
  return policy.keys == Keys::kAll ? kAllKeys : kVolatile;
}

std::string validate_eviction(Args args) {
  const bool known = same_word(args[1], kAllKeys) || same_word(args[1], kVolatile);
  return known ? "" : kSyntaxError;
}

void evict(DataContext& context) {
  const std::string_view key = context.args[2];
  const data::Entry* entry = lookup_write(context, key);
  const bool any = same_word(context.args[1], kAllKeys);
  if (entry == nullptr || (!any && data::expiry_of(*entry) == data::kNoExpiry)) {
    return context.reply.error("ERR the key no longer exists or no longer has a TTL");
  }
  context.keyspace.erase(key);
  context.notify(EventClass::kEvicted, "evicted", key);
  context.reply.ok();
}

uint64_t evicted_key_count(const Stats& stats) {
  const auto calls = stats.commands.find(kEvictCommand);
  return calls == stats.commands.end() ? 0 : calls->second.calls - calls->second.failed;
}

}  // namespace raftkv::server
