#include "server/replica/memory/evictor.h"

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <utility>

namespace raftkv::server {
namespace {

using data::Keyspace;
using Keys = EvictionPolicy::Keys;
using Order = EvictionPolicy::Order;

constexpr size_t kPoolMax = 16;
// The most samples of one database. More would delay the loop, and not improve the choice.
constexpr size_t kSamplesMax = 64;
// If few keys have a TTL, these bound the search for them in the hash table and the expiry index.
constexpr size_t kVisitsPerSample = 64;
constexpr size_t kExpiryWindow = 16'384;
// How often to sample for one eviction. The sampled keys may all be spared or expired.
constexpr size_t kSamplingRounds = 16;
// See sample_promising_databases().
constexpr size_t kDatabasesPerRanking = 8;
constexpr uint64_t kFavoredRounds = 16;
constexpr data::TimeMs kHistoryMs = 1000;
// For how many rounds a database is not sampled after a sample had only protected keys.
constexpr uint64_t kSkippedRounds = 32;

size_t evictable_keys_max(uint32_t database, const Keyspace& keyspace,
                          const EvictionSettings& settings) {
  const size_t keys =
      settings.policy.keys == Keys::kAll ? keyspace.size() : keyspace.size_with_expiry();
  return keys != 0 && settings.lists.protects_all_of(database) ? 0 : keys;
}

// The counter decides, as in Redis. But most counters decay to 0 within minutes, where Redis would
// choose at random. Ties go to the key that holds the most memory for the least use.
int64_t lfu_score(const data::AccessMeter& meter, const data::Entry& entry, data::TimeMs now) {
  // Even larger values are not evicted sooner, because they are expensive to rebuild.
  constexpr size_t kScoredBytesMax = size_t{1} << 16;
  constexpr int64_t kAboveAnyTieBreak = int64_t{1} << 48;
  const uint32_t access = data::access_of(entry);
  const auto bytes = static_cast<int64_t>(std::min(data::memory_of(entry), kScoredBytesMax));
  return meter.staleness(access, now) * bytes - meter.frequency(access, now) * kAboveAnyTieBreak;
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
  if (policy.keys == Keys::kNone || state_.in_import_mode() || supply() == 0u) return false;
  bool any = false;
  state_.databases().for_each([&](uint32_t number, const Keyspace& keyspace) {
    any = any || evictable_keys_max(number, keyspace, state_.settings().eviction) != 0;
  });
  return any;
}

std::optional<size_t> Evictor::supply() const {
  return !supply_ || settings_have_changed() ? std::nullopt : supply_;
}

void Evictor::add_supply(size_t bytes) {
  if (supply_) *supply_ += bytes;
  if (found_bytes_) *found_bytes_ += bytes;
}

bool Evictor::settings_have_changed() const {
  const EvictionSettings& settings = state_.settings().eviction;
  return settings.policy != pool_policy_ || settings.lists != lists_;
}

bool Evictor::is_evictable(uint32_t database, const data::Entry& entry) const {
  if (state_.settings().eviction.protects(database, entry)) return false;
  if (!blocked_rules_.empty() && !outweighs_its_events(blocked_rules_, database, entry))
    return false;
  if (state_.change_rules().is_stream({database, data::key_of(entry)})) return false;
  return !state_.shard().imports(data::key_of(entry));
}

// True if the key is evictable and live. The time for any other key counts against the allowance.
bool Evictor::examine(uint32_t database, const data::Entry& entry, data::TimeMs now) {
  if (is_evictable(database, entry) && !data::is_due(data::expiry_of(entry), now)) return true;
  if (!lists_.empty()) search_ns_ += lists_.cost_ns(data::key_of(entry));
  return false;
}

Evictor::Score Evictor::score_of(const data::Entry& entry, data::TimeMs now) const {
  if (state_.shard().hides(data::key_of(entry))) return INT64_MAX;  // the cleanup would delete it
  const data::AccessMeter& meter = state_.access_meter();
  switch (state_.settings().eviction.policy.order) {
    case Order::kLru:
    case Order::kLrm:
      // Unlike the idle time, the time of the last access is comparable with earlier samples.
      return meter.idle_seconds(data::access_of(entry), now) - now / 1000;
    case Order::kLfu:
      return lfu_score(meter, entry, now);
    case Order::kShortestTtl:
      return -data::expiry_of(entry);
    case Order::kRandom:
      break;
  }
  return 0;
}

bool Evictor::is_spared(DatabaseKeyView key) const {
  return std::binary_search(spared_.begin(), spared_.end(), key, DatabaseKeyLess());
}

void Evictor::list_databases(data::TimeMs now) {
  if (std::abs(now - history_since_) >= kHistoryMs) {
    for (History& history : history_) history.sampled_round = 0;
    history_since_ = now;
  }
  databases_.clear();
  state_.databases().for_each([&](uint32_t number, const Keyspace& keyspace) {
    if (number >= history_.size()) history_.resize(number + 1);
    if (evictable_keys_max(number, keyspace, state_.settings().eviction) == 0) {
      history_[number] = {};
    } else {
      databases_.push_back(number);
    }
  });
}

// Under a random policy the databases take turns, as in Redis. Only keys that wait for the cleanup
// stay in the pool.
void Evictor::sample_next_database(data::TimeMs now) {
  std::erase_if(pool_, [](const Candidate& candidate) { return candidate.score <= 0; });
  const auto next = std::ranges::upper_bound(databases_, last_database_);
  last_database_ = next == databases_.end() ? databases_.front() : *next;
  sample_keys(last_database_, now);
}

// The best candidates may be in a database with few keys, so Redis samples every database for each
// eviction. This does the same for up to 16 databases. Of more, it samples those that have no
// recent sample, have just lost a key, had the best samples, or have waited longest.
void Evictor::sample_promising_databases(data::TimeMs now) {
  std::span<uint32_t> rest = databases_;
  const auto sample_best_by = [&](auto rank) {
    const std::span<uint32_t> best = rest.first(std::min(rest.size(), kDatabasesPerRanking));
    std::ranges::partial_sort(rest, rest.begin() + std::ssize(best), std::greater(), rank);
    for (const uint32_t database : best) sample_keys(database, now);
    rest = rest.subspan(best.size());
  };
  sample_best_by([&](uint32_t database) { return history_[database].best; });
  sample_best_by([&](uint32_t database) { return round_ - history_[database].sampled_round; });
  for (const uint32_t database : rest) {
    const History& history = history_[database];
    if (history.sampled_round == 0 || round_ <= history.favored_until_round)
      sample_keys(database, now);
  }
}

// Samples keys of `database` into the pool of candidates.
void Evictor::sample_keys(uint32_t database, data::TimeMs now) {
  History& history = history_[database];
  history.sampled_round = round_;
  history.best = INT64_MIN;
  if (round_ < history.skipped_until_round || is_out_of_time()) return;
  size_t found = 0;
  size_t visited = 0;
  const auto visit = [&](const data::Entry& entry) {
    ++visited;
    // Keys that cannot be chosen now must not crowd the others out of the pool.
    if (!examine(database, entry, now) || is_spared({database, data::key_of(entry)})) return;
    ++found;
    history.best = std::max(history.best, add_to_pool(database, entry, now));
  };

  const Keyspace& keyspace = state_.databases().at(database);
  const size_t evictable = evictable_keys_max(database, keyspace, state_.settings().eviction);
  const auto wanted =
      std::min<size_t>({state_.settings().eviction.samples, kSamplesMax, evictable});
  if (evictable * kVisitsPerSample >= keyspace.size()) {
    const size_t visited_max = std::min(keyspace.size(), kVisitsPerSample * wanted);
    // Neighbours in the hash table are as good as random keys.
    uint64_t cursor = random_.next();
    while (found < wanted && visited < visited_max && !is_out_of_time())
      cursor = keyspace.scan(cursor, wanted - found, std::cref(visit));
  }
  if (found < wanted)
    keyspace.sample_expiring(wanted - found, kExpiryWindow, random_.next(), std::cref(visit));
  if (found == 0 || pool_policy_.order == Order::kShortestTtl) {
    if (const data::Entry* first = keyspace.expiring_after(now)) visit(*first);
  }
  if (found == 0 && !lists_.empty()) history.skipped_until_round = round_ + kSkippedRounds;
}

// Completes the sample of this choice, unless the time is up. Without fresh candidates, the pool
// would be drained down to its most valuable key.
void Evictor::sweep(data::TimeMs now) {
  const size_t wanted = std::min<size_t>(state_.settings().eviction.samples, kSamplesMax);
  const auto includes = [&](uint32_t database) {
    return std::ranges::binary_search(databases_, database);
  };
  const auto visit = [&](uint32_t database, const data::Entry& entry) {
    if (!examine(database, entry, now)) return;
    if (found_bytes_) *found_bytes_ += data::memory_of(entry);
    if (!is_spared({database, data::key_of(entry)})) add_to_pool(database, entry, now);
  };
  // The first pass may have begun earlier, so only the second is sure to see every key.
  for (int passes = 0; passes < 2 && fresh_candidates_ < wanted && !is_out_of_time();) {
    if (!sweep_.step(state_.databases(), includes, visit)) continue;
    supply_ = std::exchange(found_bytes_, 0);
    ++passes;
  }
}

Evictor::Score Evictor::add_to_pool(uint32_t database, const data::Entry& entry, data::TimeMs now) {
  ++fresh_candidates_;
  Score score = score_of(entry, now);
  // Otherwise a key's position in its bucket would decide.
  if (pool_policy_.order == Order::kRandom) score -= static_cast<uint32_t>(random_.next());
  if (pool_.size() == kPoolMax && score <= pool_.front().score) return score;
  const DatabaseKeyView key{database, data::key_of(entry)};
  const auto same = [&](const Candidate& one) { return DatabaseKeyView(one.key) == key; };
  if (std::ranges::any_of(pool_, same)) return score;
  if (pool_.size() == kPoolMax) pool_.erase(pool_.begin());
  pool_.insert(std::ranges::lower_bound(pool_, score, {}, &Candidate::score),
               {DatabaseKey(key), score});
  return score;
}

// Removes and returns the pool's best candidate. A key that was accessed since it was sampled has a
// lower score now, and is dropped from the pool.
std::optional<DatabaseKey> Evictor::take_best(data::TimeMs now) {
  while (!pool_.empty()) {
    Candidate best = std::move(pool_.back());
    pool_.pop_back();
    if (is_spared(best.key)) continue;
    data::Clock clock = data::Clock::at(now);
    const data::Entry* entry = state_.databases().at(best.key.database).find(best.key.key, clock);
    if (entry != nullptr && is_evictable(best.key.database, *entry) &&
        score_of(*entry, now) >= best.score) {
      history_[best.key.database].favored_until_round = round_ + kFavoredRounds;
      return std::move(best.key);
    }
  }
  return std::nullopt;
}

std::optional<DatabaseKey> Evictor::choose(data::TimeMs now, std::span<const DatabaseKey> spared) {
  if (settings_have_changed()) {
    pool_.clear();
    history_.clear();
    forget_supply();
    pool_policy_ = state_.settings().eviction.policy;
    lists_ = state_.settings().eviction.lists;
  }
  spared_ = spared;
  fresh_candidates_ = 0;
  blocked_rules_.clear();
  for (size_t index = 0; index < state_.change_rules().size(); ++index) {
    const ChangeRule& rule = state_.change_rules().at(index);
    if (rule.reports(ChangeOp::kEvicted) && is_blocked(rule, state_.databases()))
      blocked_rules_.push_back(&rule);
  }
  list_databases(now);
  if (databases_.empty()) return std::nullopt;
  const bool is_random = pool_policy_.order == Order::kRandom;
  // Enough rounds to reach every database, in case only one has a key that is not spared.
  const size_t rounds = (lists_.empty() ? kSamplingRounds : 1) +
                        databases_.size() / (is_random ? 1 : kDatabasesPerRanking);
  for (size_t attempt = 0; attempt < rounds; ++attempt) {
    ++round_;
    if (is_random) {
      sample_next_database(now);
    } else {
      sample_promising_databases(now);
      if (!lists_.empty()) sweep(now);
    }
    if (auto choice = take_best(now)) return choice;
  }
  if (is_random && !lists_.empty()) sweep(now);
  return take_best(now);
}

}  // namespace raftkv::server
