// Eviction under maxmemory: Redis's policies and settings, and the command that evicts a key.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/command/config/eviction_lists.h"
#include "server/command/core/command.h"
#include "server/stats/stats.h"
#include "storage/data/access_meter.h"

namespace raftkv::server {

struct EvictionPolicy {
  enum class Keys : uint8_t { kNone, kAll, kVolatile };  // volatile: those with a TTL
  // Which keys are deleted first. LRM: the least recently modified.
  enum class Order : uint8_t { kLru, kLrm, kLfu, kRandom, kShortestTtl };

  Keys keys = Keys::kNone;
  Order order = Order::kRandom;

  // The first cluster version that has the policy.
  uint32_t cluster_version() const { return order == Order::kLrm ? 3 : 1; }

  friend bool operator==(const EvictionPolicy&, const EvictionPolicy&) = default;
};

// Finds a policy by Redis's name for it. Nothing if there is none.
std::optional<EvictionPolicy> find_eviction_policy(std::string_view name);
std::string_view name_of(const EvictionPolicy& policy);
// "volatile-lru, volatile-lfu, ..."
std::string eviction_policy_names();

struct EvictionSettings {
  EvictionPolicy policy;  // maxmemory-policy
  uint32_t samples = 5;   // maxmemory-samples: keys compared to choose one to evict
  // lfu-log-factor and lfu-decay-time; whether accesses are counted follows from the policy.
  data::AccessMeterRules access{};
  EvictionLists lists{};

  // True if the lists protect the key, or a volatile policy does.
  bool protects(uint32_t database, const data::Entry& entry) const {
    if (policy.keys == EvictionPolicy::Keys::kVolatile && data::expiry_of(entry) == data::kNoExpiry)
      return true;
    return lists != EvictionLists() && lists.protects(database, data::key_of(entry));
  }
};

// RAFT.EVICT ALLKEYS|VOLATILE key. With VOLATILE, the TTL is checked when the command is
// applied, so an earlier PERSIST saves the key. Each call deletes one key, so the number of evicted
// keys is that of successful calls.
inline constexpr char kEvictCommand[] = "raft.evict";
std::string_view eviction_scope(const EvictionPolicy& policy);
std::string validate_eviction(Args args);
void evict(DataContext& context);
uint64_t evicted_key_count(const Stats& stats);

}  // namespace raftkv::server
