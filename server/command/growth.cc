#include "server/command/growth.h"

#include <algorithm>
#include <limits>
#include <numeric>
#include <string_view>
#include <vector>

#include "server/command/args/args.h"
#include "server/command/growth_parts.h"
#include "storage/snapshot/rdb_payload.h"

namespace raftkv::server {
namespace {

// The memory of an entry without its key and value, but with its places in table and index.
constexpr size_t kEntryBytes = 64;

// The memory that is allocated at most for so many bytes in so many pieces: a quarter more, but not
// more than one page for each piece.
size_t rounded(size_t bytes, size_t pieces = 1) {
  constexpr size_t kPage = 4096;
  return bytes + std::min(bytes / 4, pieces * kPage);
}

// Also finds an expired entry, which takes memory until a write deletes it.
const data::Entry* find(const GrowthFacts& facts, std::string_view key) {
  data::Clock clock = data::Clock::at(std::numeric_limits<data::TimeMs>::min());
  return facts.keyspace.find(key, clock);
}

size_t memory_of(const data::Entry* entry) {
  return entry == nullptr ? 0 : data::Keyspace::memory_of(*entry);
}

// The memory of a new set, or sorted set, with all elements of `source`. Its pages may be less full
// than those of `source`.
size_t memory_of_set_like(const data::Entry* source, bool sorted) {
  if (source == nullptr) return 0;
  const data::Type type = data::Keyspace::type_of(*source);
  const auto trees = data::Keyspace::trees_of(source, type);
  const size_t memory = memory_of(source) + memory_of(source) / 2;
  if (!sorted || trees.empty()) return memory;
  // A large sorted set has each member in two trees, and its scores may be longer than those of
  // `source`.
  constexpr size_t kScoresBytes = 32;
  constexpr size_t kLongerScoreBytes = 12;
  const uint64_t members = trees.front().size();
  const bool has_two = trees.size() > 1 && trees[1].exists();
  return has_two ? memory + kLongerScoreBytes * members : 2 * memory + kScoresBytes * members;
}

// The growth by a new set. `combine` gets the memory of a copy of each set that the command reads,
// and returns the memory of the result.
template <typename Combine>
Growth of_new_set(const GrowthFacts& facts, Args args, Combine combine) {
  const CommandSpec* spec = CommandTable::instance().resolve(args);
  const std::string_view group = spec->group;
  const bool sorted = group == "sorted-set" || group == "geo";
  std::vector<size_t> sources;
  for_each_key_place(*spec, args, [&](size_t place, uint32_t access) {
    if (access & kKeyRo) sources.push_back(memory_of_set_like(find(facts, args[place]), sorted));
  });
  if (sources.empty()) return {};
  return {.bytes = combine(sources), .holds = Growth::Holds::kNow};
}

}  // namespace

Growth growth_of(const CommandSpec& spec, Args args, size_t encoded_bytes,
                 const GrowthFacts& facts) {
  Growth growth;
  const WrappedCommand call = unwrap(spec, args);
  if (call.spec == nullptr) return growth;
  if (call.spec->growth != nullptr) [[unlikely]] {
    growth = call.spec->growth(facts, call.args);
    growth.need = Growth::Need::kLittle;
    if (growth.holds == Growth::Holds::kNow) growth.moves = true;
  }
  if (call.spec->flags & kDenyOom) growth.need = Growth::Need::kMemory;
  // FLUSHALL takes all values from their keys, and their memory is freed only later.
  if (growth.need == Growth::Need::kNothing) return {.moves = call.spec->keys.empty()};
  growth.bytes += rounded(encoded_bytes, args.size()) + kEntryBytes * args.size();
  return growth;
}

namespace growth {

Growth of_arguments(const GrowthFacts&, Args) {
  return {};
}

// If a string must grow, its memory is doubled, or grows to what it needs if that is more.
Growth of_writing(const GrowthFacts& facts, std::string_view key, size_t end) {
  const size_t held = memory_of(find(facts, key));
  const size_t needed = rounded(end + key.size() + kEntryBytes);
  return {.bytes = needed <= held ? 0 : std::max(needed, 2 * held) - held,
          .holds = Growth::Holds::kUnlessMoved};
}

Growth of_longest(const GrowthFacts& facts, Args keys) {
  size_t present = 0;
  for (const std::string_view key : keys) present = std::max(present, memory_of(find(facts, key)));
  return {.bytes = rounded(present), .holds = Growth::Holds::kNow};
}

Growth of_append(const GrowthFacts& facts, Args args) {
  const data::Entry* entry = find(facts, args[1]);
  const bool string = entry != nullptr && data::Keyspace::type_of(*entry) == data::Type::kString;
  const size_t length = string ? data::Keyspace::string_length(*entry) : 0;
  return of_writing(facts, args[1], length + args[2].size());
}

// A call that will fail needs no memory.
Growth of_setrange(const GrowthFacts& facts, Args args) {
  const std::optional<int64_t> offset = parse_integer(args[2]);
  if (!offset || *offset < 0 || args[3].empty()) return {};
  if (*offset > kStringBytesMax - std::ssize(args[3])) return {};
  return of_writing(facts, args[1], static_cast<size_t>(*offset) + args[3].size());
}

// A call with few bytes can create the largest number, which has 4933 digits.
Growth of_incrbyfloat(const GrowthFacts&, Args) {
  constexpr size_t kDigitsMax = 5 * 1024;
  return {.bytes = kDigitsMax};
}

Growth of_copy(const GrowthFacts& facts, Args args) {
  return {.bytes = memory_of(find(facts, args[1])), .holds = Growth::Holds::kNow};
}

Growth of_union(const GrowthFacts& facts, Args args) {
  return of_new_set(facts, args,
                    [](const auto& all) { return std::reduce(all.begin(), all.end()); });
}

Growth of_intersection(const GrowthFacts& facts, Args args) {
  return of_new_set(facts, args, std::ranges::min);
}

Growth of_part(const GrowthFacts& facts, Args args) {
  return of_new_set(facts, args, [](const auto& all) { return all.front(); });
}

Growth of_moving(const GrowthFacts&, Args) {
  return {.moves = true};
}

// The payload may be compressed, and a container needs more memory than its packed form there.
Growth of_restore(const GrowthFacts&, Args args) {
  const std::string_view payload = args[3];
  const size_t factor = storage::memory_factor_max(payload);
  const size_t packed = factor == 1 ? 0 : payload.size();  // a string's count as arguments
  const size_t value = factor * (storage::unpacked_bytes_max(payload) + packed);
  return {.bytes = rounded(value)};
}

}  // namespace growth
}  // namespace raftkv::server
