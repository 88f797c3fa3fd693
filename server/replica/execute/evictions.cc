#include "server/replica/execute/evictions.h"

#include <algorithm>
#include <string>
#include <vector>

#include "server/command/config/eviction.h"

namespace raftkv::server {

namespace {

constexpr std::string_view kTooMuchDataError =
    "OOM command not allowed when used memory > 'maxmemory'. The command was rolled back because "
    "it would have greatly exceeded the limit";

constexpr size_t kExcessKeysAtOnce = 1000;

// A write may examine about one protected key for each byte that it adds. So while a sweep through
// all keys finds nothing to evict, the data grows by only a few bytes per key.
constexpr uint64_t kSearchNsPerByte = 100;
constexpr uint64_t kSearchNsMin = 250'000;
constexpr uint64_t kBackgroundSearchNs = 1'000'000;
constexpr size_t kSmallWriteBytes = size_t{64} << 10;

const CommandSpec& evict_command() {
  static const CommandSpec& spec = *CommandTable::instance().find(kEvictCommand);
  return spec;
}

// Returns the sorted keys of the commands in `records`, so that a write does not evict its own
// keys.
std::vector<DatabaseKey> keys_in_records(std::string_view records) {
  std::vector<DatabaseKey> keys;
  for_each_command(records, [&](const CommandSpec& spec, Args args, uint32_t database) {
    for_each_key(spec, args, [&](std::string_view key) { keys.emplace_back(database, key); });
  });
  std::sort(keys.begin(), keys.end(), DatabaseKeyLess());
  return keys;
}

// True if the item has deleted all keys that it has written. That may still take a little memory,
// when the hash table merges two buckets.
bool only_deletes_keys(const Item& item, const StateMachine& state) {
  std::vector<DatabaseKey> keys = keys_in_records(item.records());
  std::erase_if(keys, [&state](const auto& key) { return state.change_rules().is_stream(key); });
  return !keys.empty() && std::ranges::none_of(keys, [&state](const DatabaseKey& key) {
    return state.keyspace(key.database).find_stored(key.key) != nullptr;
  });
}

// A sidecar proxy needs a session even to delete keys. The session table has its own limits.
bool only_opens_sessions(const Item& item) {
  bool opens = true;
  for_each_command(item.records(), [&opens](const CommandSpec& spec, Args, uint32_t) {
    opens &= spec.operation == StateOperation::kOpenSession || &spec == &evict_command();
  });
  return opens;
}

bool has_expired_keys(const Item& item, const StateMachine& state) {
  return data::is_due(state.next_expiry(), item.replay_inputs().time_ms());
}

// Deletion and expiry may push change streams far beyond their limits.
size_t excess_of_change_streams(const StateMachine& state) {
  size_t bytes = 0;
  for (size_t index = 0; index < state.change_rules().size(); ++index) {
    const ChangeRule& rule = state.change_rules().at(index);
    const size_t used = stream_of(rule, state.databases()).entries_memory();
    bytes += used - std::min<size_t>(used, rule.bytes_max);
  }
  return bytes;
}

}  // namespace

// With a smaller supply, writes could add protected keys faster than sweeps find evictable ones.
bool Evictions::has_enough_candidates() const {
  return has_candidates() &&
         evictor_.supply().value_or(SIZE_MAX) >= memory_.limits().smallest() / 50;
}

// A measured supply is valid only while the data stays above the limit, where writes that add keys
// are refused. Other writes can still make a key evictable, by changing its name, database or TTL.
void Evictions::revise_supply(const Item& item, size_t used_before) {
  static const CommandSpec* const kSwapDatabases = CommandTable::instance().find("swapdb");
  if (used_before <= memory_.limits().smallest()) return evictor_.forget_supply();
  if (item.memory_class() == MemoryClass::kLimited) return;
  for_each_command(item.records(), [&](const CommandSpec& spec, Args args, uint32_t) {
    if (unwrap(spec, args).spec == kSwapDatabases) evictor_.forget_supply();
  });
  for (const DatabaseKey& written : keys_in_records(item.records())) {
    state_.databases().for_each([&](uint32_t database, const data::Keyspace& keyspace) {
      const data::Entry* entry = keyspace.find_stored(written.key);
      if (entry != nullptr && !state_.settings().eviction.protects(database, *entry))
        evictor_.add_supply(data::memory_of(*entry));
    });
  }
}

void Evictions::make_room(Item& item, size_t used_before) {
  if (evictor_.measures_supply()) [[unlikely]]
    revise_supply(item, used_before);
  if (!memory_.exhausted() || memory_.used() <= used_before) return;
  const size_t most = memory_.max_used_after(item.memory_class());
  size_t evicted = 0;
  Stats& stats = state_.counter().stats();
  const uint64_t idle_seconds_before = stats.evicted_idle_seconds;
  if (const size_t added = memory_.used() - used_before; added <= most) {
    size_t target = std::max<size_t>(memory_.limits().smallest(), used_before);
    target += expire(item, target, SIZE_MAX);
    evictor_.allow_search(std::clamp(added * kSearchNsPerByte, kSearchNsMin, kSearchNsPerTurn));
    if (has_candidates()) evicted = evict(item, target, SIZE_MAX, keys_in_records(item.records()));
    // A small write does not fail only because the search is unfinished. Later turns continue it.
    if (added <= kSmallWriteBytes && evictor_.is_out_of_time() && has_enough_candidates()) return;
  }
  if (memory_.used() <= std::max(most, used_before)) return;
  // Consumers need memory for their pending lists, or they could not relieve a change stream.
  if (item.memory_class() == MemoryClass::kSlack &&
      (memory_.used() <= most + excess_of_change_streams(state_) ||
       only_deletes_keys(item, state_) || only_opens_sessions(item))) {
    return;
  }
  item.stop(kTooMuchDataError);
  for (; evicted > 0; --evicted) state_.counter().uncount_call(evict_command());
  stats.evicted_idle_seconds = idle_seconds_before;
}

void Evictions::limit_import(Item& item, size_t used_before) {
  const size_t limit = memory_.limits().smallest();
  if (limit == 0 || memory_.used() <= std::max(limit / 10 * 9, used_before)) return;
  evictor_.allow_search(kSearchNsPerTurn);
  if (memory_.protection().bytes() <= limit / 10 * 9 && has_candidates() &&
      (evictor_.choose(item.clock().now) || evictor_.is_out_of_time()))
    return;
  item.stop(
      "OOM the imported slots would use more than 90% of this shard's maxmemory; increase "
      "maxmemory or move fewer slots");
}

bool Evictions::evict_excess(Item& item) {
  expire(item, memory_.limits().smallest(), kExcessKeysAtOnce);
  if (item.wrote() && has_expired_keys(item, state_)) return false;  // the next turn continues
  evictor_.allow_search(kBackgroundSearchNs);
  evict(item, memory_.limits().smallest(), kExcessKeysAtOnce, {});
  return evictor_.is_out_of_time();
}

void Evictions::end_turn(bool leads, bool idle, raft::MonotonicUs now_us) {
  turn_search_ns_max_ = evictor_.search_ns() + kSearchNsPerTurn;
  if (evictor_.measures_supply() && (!leads || !memory_.exhausted())) evictor_.forget_supply();
  // Keys that a change stream or a slot move kept from being evicted may be free to go now.
  if (idle && memory_.protection().advance(now_us)) evictor_.add_supply(1);
}

size_t Evictions::expire(Item& item, size_t target, size_t steps_max) {
  size_t event_bytes = 0;
  for (size_t steps = 0; steps < steps_max && memory_.used() > target + event_bytes; ++steps) {
    // The log entry must keep room for evictions.
    if (item.records().size() >= options_.command_bytes_max / 2) break;
    if (!has_expired_keys(item, state_) || item.expire(1) == 0) break;
    event_bytes += item.append_change_events();
  }
  return event_bytes;
}

size_t Evictions::evict(Item& item, size_t target, size_t keys_max,
                        std::span<const DatabaseKey> spared) {
  const std::string_view scope = eviction_scope(state_.settings().eviction.policy);
  const size_t bytes_max = std::min(options_.command_bytes_max,
                                    memory_.entry_bytes_with_evictions(item.records().size()));
  size_t keys = 0;
  for (; keys < keys_max && memory_.used() > target; ++keys) {
    const auto key = evictor_.choose(item.clock().now, spared);
    if (!key) break;
    const std::string_view words[] = {kEvictCommand, scope, key->key};
    // Stops before the log entry exceeds --max_entry_bytes: a key's name may be as large as a
    // command.
    const size_t bytes = item.records().size() + encoded_size(words);
    if (item.wrote() && bytes > bytes_max) break;
    const data::Entry& entry = *state_.keyspace(key->database).find_stored(key->key);
    state_.counter().stats().evicted_idle_seconds += static_cast<uint64_t>(
        state_.access_meter().idle_seconds(data::access_of(entry), item.clock().now));
    resp::ReplyWriter reply(discarded_reply_);
    item.run(evict_command(), words, key->database, reply, nullptr);
    discarded_reply_.clear();
    // Later turns make room for the events, or one write could evict keys until a stream is full.
    target += item.append_change_events();
  }
  return keys;
}

}  // namespace raftkv::server
