#include "server/replica/memory/evictor.h"

#include <algorithm>
#include <utility>

namespace raftkv::server {
namespace {

using data::Keyspace;
using Keys = EvictionPolicy::Keys;
using Order = EvictionPolicy::Order;

constexpr size_t kPoolMax = 16;
// The most samples for one choice. More would delay the loop, and not improve the choice.
constexpr size_t kSamplesMax = 64;
// If few keys have a TTL, this bounds the keys that are visited for one sample.
constexpr size_t kVisitsPerSample = 16;
// How often to sample for one eviction. The sampled keys may all be spared or expired.
constexpr int kDrawsMax = 16;

size_t evictable_key_count(const Keyspace& keyspace, const EvictionPolicy& policy) {
  return policy.keys == Keys::kAll ? keyspace.size() : keyspace.size_with_expiry();
}

// A blocked change stream cannot drop events. If they took about as much memory as the evicted
// keys, eviction would delete all keys and free nothing.
bool outweighs_its_events(std::span<const ChangeRule* const> blocked, uint32_t database,
                          const data::Entry& entry) {
  constexpr size_t kEventOverheadBytes = 64;
  const std::string_view key = data::key_of(entry);
  const uint16_t slot = key_slot(key);
  size_t bytes = 0;
  for (const ChangeRule* rule : blocked) {
    if (rule->matches(database, key, slot)) bytes += key.size() + kEventOverheadBytes;
  }
  return data::memory_of(entry) >= 2 * bytes;
}

}  // namespace

bool Evictor::has_candidates() const {
  const EvictionPolicy& policy = state_.settings().eviction.policy;
  if (policy.keys == Keys::kNone || state_.in_import_mode()) return false;
  bool any = false;
  state_.databases().for_each([&](uint32_t, const Keyspace& keyspace) {
    any = any || evictable_key_count(keyspace, policy) != 0;
  });
  return any;
}

bool Evictor::is_evictable(uint32_t database, const data::Entry& entry) const {
  if (!blocked_rules_.empty() && !outweighs_its_events(blocked_rules_, database, entry))
    return false;
  if (state_.change_rules().is_stream({database, data::key_of(entry)})) return false;
  if (state_.shard().imports(data::key_of(entry))) return false;
  return state_.settings().eviction.policy.keys == Keys::kAll ||
         data::expiry_of(entry) != data::kNoExpiry;
}

Evictor::Score Evictor::score_of(const data::Entry& entry, data::TimeMs now) const {
  if (state_.shard().hides(data::key_of(entry))) return INT64_MAX;  // the cleanup would delete it
  const data::AccessMeter& meter = state_.access_meter();
  switch (state_.settings().eviction.policy.order) {
    case Order::kLru:
    case Order::kLrm:
      return meter.idle_seconds(data::access_of(entry), now);
    case Order::kLfu:
      return -Score{meter.frequency(data::access_of(entry), now)};
    case Order::kShortestTtl:
      return -data::expiry_of(entry);
    case Order::kRandom:
      break;
  }
  return 0;
}

// Picks a random database, weighted by its evictable keys, so that each key has the same chance.
std::optional<uint32_t> Evictor::pick_random_database() {
  const EvictionPolicy& policy = state_.settings().eviction.policy;
  size_t total = 0;
  state_.databases().for_each(
      [&](uint32_t, const Keyspace& keyspace) { total += evictable_key_count(keyspace, policy); });
  if (total == 0) return std::nullopt;
  size_t rank = random_.below(total);
  std::optional<uint32_t> drawn;
  state_.databases().for_each([&](uint32_t number, const Keyspace& keyspace) {
    const size_t weight = evictable_key_count(keyspace, policy);
    if (!drawn && rank < weight) drawn = number;
    if (!drawn) rank -= weight;
  });
  return drawn;
}

// Samples keys of a random database into the pool of candidates. False if no key is evictable.
bool Evictor::sample_keys(data::TimeMs now) {
  const std::optional<uint32_t> database = pick_random_database();
  if (!database) return false;
  const Keyspace& keyspace = state_.databases().at(*database);
  const size_t wanted = std::min<size_t>(state_.settings().eviction.samples, kSamplesMax);
  const size_t looked_at_max = std::min(keyspace.size(), kVisitsPerSample * wanted);
  size_t found = 0;
  size_t looked_at = 0;
  uint64_t cursor = random_.next();
  // Neighbours in the hash table are as good as random keys.
  while (found < wanted && looked_at < looked_at_max) {
    cursor = keyspace.scan(cursor, wanted - found, [&](const data::Entry& entry) {
      ++looked_at;
      if (!is_evictable(*database, entry)) return;
      ++found;
      add_to_pool(*database, entry, now);
    });
  }
  if (found == 0) add_earliest_expiry_to_pool(*database, now);
  return true;
}

// If hardly any key has a TTL, samples the keys that expire first.
void Evictor::add_earliest_expiry_to_pool(uint32_t database, data::TimeMs now) {
  constexpr int kSteps = 16;
  const Keyspace& keyspace = state_.databases().at(database);
  const data::Entry* entry = keyspace.expiring_after(data::kNoExpiry);
  for (int step = 0; step < kSteps && entry != nullptr; ++step) {
    add_to_pool(database, *entry, now);
    entry = keyspace.expiring_after(data::expiry_of(*entry));
  }
}

void Evictor::add_to_pool(uint32_t database, const data::Entry& entry, data::TimeMs now) {
  const Score score = score_of(entry, now);
  if (pool_.size() == kPoolMax && score <= pool_.front().score) return;
  const DatabaseKeyView key{database, data::key_of(entry)};
  const auto same = [&](const Candidate& one) { return DatabaseKeyView(one.key) == key; };
  if (std::ranges::any_of(pool_, same)) return;
  if (pool_.size() == kPoolMax) pool_.erase(pool_.begin());
  pool_.insert(std::ranges::lower_bound(pool_, score, {}, &Candidate::score),
               {DatabaseKey(key), score});
}

// Removes and returns the pool's best candidate. A key that was accessed since it was sampled has a
// lower score now, and is dropped from the pool.
std::optional<DatabaseKey> Evictor::take_best(data::TimeMs now,
                                              std::span<const DatabaseKey> spared) {
  while (!pool_.empty()) {
    Candidate best = std::move(pool_.back());
    pool_.pop_back();
    if (std::binary_search(spared.begin(), spared.end(), best.key, DatabaseKeyLess())) continue;
    data::Clock clock = data::Clock::at(now);
    const data::Entry* entry = state_.databases().at(best.key.database).find(best.key.key, clock);
    if (entry != nullptr && is_evictable(best.key.database, *entry) &&
        score_of(*entry, now) >= best.score) {
      return std::move(best.key);
    }
  }
  return std::nullopt;
}

std::optional<DatabaseKey> Evictor::choose(data::TimeMs now, std::span<const DatabaseKey> spared) {
  if (const EvictionPolicy& policy = state_.settings().eviction.policy; policy != pool_policy_) {
    pool_.clear();
    pool_policy_ = policy;
  }
  blocked_rules_.clear();
  for (size_t index = 0; index < state_.change_rules().size(); ++index) {
    const ChangeRule& rule = state_.change_rules().at(index);
    if (rule.reports(ChangeOp::kEvicted) && is_blocked(rule, state_.databases()))
      blocked_rules_.push_back(&rule);
  }
  for (int draws = 0; draws < kDrawsMax; ++draws) {
    if (!sample_keys(now)) break;
    if (auto choice = take_best(now, spared)) return choice;
  }
  return std::nullopt;
}

}  // namespace raftkv::server
