// Commands that add elements, count them, and merge sketches.

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <vector>

#include "server/command/hyperloglog/handlers.h"
#include "server/command/hyperloglog/sketch_args.h"

namespace raftkv::server::hyperloglog {
namespace {

// Merges the sketches of these keys. A key that is named several times is merged only once. Returns
// whether any sketch is dense, or nothing after an error reply.
std::optional<bool> merge_or_reply(DataContext& context, Args keys, Registers& registers) {
  for (const std::string_view key : keys) {
    if (!sketch_or_reply(context, lookup_read(context, key))) return std::nullopt;
  }
  std::vector<std::string_view> names(keys.begin(), keys.end());
  std::ranges::sort(names);
  const auto repeated = std::ranges::unique(names);
  names.erase(repeated.begin(), repeated.end());
  bool any_dense = false;
  for (const std::string_view name : names) {
    const auto bytes = sketch_or_reply(context, context.keyspace.find(name, context.clock));
    if (bytes->empty()) continue;
    if (!merge(*bytes, registers)) {
      context.reply.error(kDamaged);
      return std::nullopt;
    }
    any_dense = any_dense || is_dense(*bytes);
  }
  return any_dense;
}

std::optional<Sketch> read_or_create(std::string_view bytes) {
  return bytes.empty() ? std::optional<Sketch>(std::in_place) : Sketch::read(bytes);
}

// The count of one sketch; nothing if it is damaged. Recent counts are kept by the hash of the
// sketch's bytes, so they need no invalidation, and are no part of the replicated state.
std::optional<uint64_t> count_of(std::string_view bytes, uint64_t hash_seed) {
  if (const auto count = cached_count(bytes)) return count;
  struct Recent {
    XXH128_hash_t hash;
    uint64_t count;
  };
  thread_local std::array<Recent, 1024> recent{};
  const XXH128_hash_t hash = XXH3_128bits_withSeed(bytes.data(), bytes.size(), hash_seed);
  Recent& slot = recent[hash.low64 % recent.size()];
  if (!XXH128_isEqual(slot.hash, hash)) {
    Registers registers{};
    if (!merge(bytes, registers)) return std::nullopt;
    slot = {hash, estimate(registers)};
  }
  return slot.count;
}

}  // namespace

std::optional<std::string_view> sketch_or_reply(DataContext& context, const data::Entry* entry) {
  if (entry == nullptr) return "";
  if (!string_or_reply(context, entry)) return std::nullopt;
  data::IntBuffer buffer;
  const std::string_view bytes = data::string_of(*entry, buffer);
  // The view cannot point into the local `buffer`: a value stored as an integer is no sketch.
  if (is_sketch(bytes)) return bytes;
  context.reply.error("WRONGTYPE Key is not a valid HyperLogLog string value.");
  return std::nullopt;
}

void store(DataContext& context, std::string_view key, const data::Entry* entry,
           const Sketch& sketch) {
  const data::TimeMs expiry = entry != nullptr ? data::expiry_of(*entry) : data::kNoExpiry;
  context.keyspace.set_string(key, sketch.bytes(), expiry);
  context.keyspace.write_range(key, 0, "");  // makes the encoding "raw", as in Redis
}

void pfadd(DataContext& context) {
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  const auto bytes = sketch_or_reply(context, entry);
  if (!bytes) return;
  // Most calls change nothing, and then the sketch need not be decoded. With many elements that is
  // faster than a search of the runs for each.
  constexpr size_t kSearchesMax = 4;
  const Args elements = context.args.subspan(2);
  const auto is_known = [&](std::string_view one) {
    return covers(*bytes, register_update_of(one));
  };
  if (entry != nullptr && !elements.empty() && elements.size() <= kSearchesMax &&
      std::ranges::all_of(elements, is_known)) {
    return context.reply.integer(0);
  }
  std::optional<Sketch> sketch = read_or_create(*bytes);
  if (!sketch) return context.reply.error(kDamaged);
  bool changed = entry == nullptr;
  for (const std::string_view element : elements) {
    changed = sketch->raise(register_update_of(element)) || changed;
  }
  if (changed) {
    notify_value_set(context, EventClass::kString, "pfadd", key, entry);
    sketch->invalidate_count();
    store(context, key, entry, *sketch);
  }
  context.reply.integer(changed ? 1 : 0);
}

// Unlike Redis, this does not store the count in the value: a read must not change data.
void pfcount(DataContext& context) {
  const Args keys = context.args.subspan(1);
  if (keys.size() == 1) {
    const auto bytes = sketch_or_reply(context, lookup_read(context, keys[0]));
    if (!bytes) return;
    if (bytes->empty()) return context.reply.integer(0);
    const auto count = count_of(*bytes, context.keyspace.hash_seed());
    return count ? context.reply.integer(static_cast<int64_t>(*count))
                 : context.reply.error(kDamaged);
  }
  Registers registers{};
  if (!merge_or_reply(context, keys, registers)) return;
  context.reply.integer(static_cast<int64_t>(estimate(registers)));
}

void pfmerge(DataContext& context) {
  Registers registers{};
  const auto any_dense = merge_or_reply(context, context.args.subspan(1), registers);
  if (!any_dense) return;
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  const auto bytes = sketch_or_reply(context, entry);
  // The sketch is not damaged: merge_or_reply() has checked it, too.
  std::optional<Sketch> sketch = read_or_create(*bytes);
  if (*any_dense) sketch->make_dense();
  sketch->raise_to(registers);
  sketch->invalidate_count();
  notify_value_set(context, EventClass::kString, "pfadd", key, entry);
  store(context, key, entry, *sketch);
  context.reply.ok();
}

}  // namespace raftkv::server::hyperloglog
