// KEYS, SCAN, RANDOMKEY and DBSIZE. The order of the keys and the result of RANDOMKEY may differ
// between nodes, which is harmless because these commands do not write.

#include <algorithm>
#include <vector>

#include "server/command/args/args.h"
#include "server/command/args/scan_args.h"
#include "server/command/generic/handlers.h"

namespace raftkv::server::generic {
namespace {

bool passes_scan_filters(const ScanOptions& options, const data::Entry& entry,
                         DataContext& context) {
  const std::string_view key = data::key_of(entry);
  if (!options.matches(key) || !context.is_visible(key)) return false;
  const char* const type = data::type_name(data::type_of(entry));
  if (options.type && !same_word(*options.type, type)) return false;
  return is_live(entry, context.clock);
}

// Returns a random key's entry that has not expired, nearly uniformly; null if there is none.
const data::Entry* random_unexpired_entry(DataContext& context) {
  constexpr int kDraws = 32;
  const data::Entry* entry = nullptr;
  for (int i = 0; i < kDraws; ++i) {
    entry = context.keyspace.random_entry(context.random());
    if (!entry || is_live(*entry, context.clock)) return entry;
  }
  // All draws hit expired keys, of which there may be millions. Instead of visiting them all, take
  // a key that expires later, or else scan a bounded number of keys for one without a TTL.
  if (const data::Entry* later = context.keyspace.expiring_after(context.clock.now)) return later;
  if (context.keyspace.size() == context.keyspace.size_with_expiry()) return nullptr;
  constexpr int kSteps = 200;
  constexpr size_t kStep = 100;
  const data::Entry* found = nullptr;
  uint64_t cursor = context.random();
  for (int i = 0; i < kSteps && !found; ++i) {
    cursor = context.keyspace.scan(cursor, kStep, [&](const data::Entry& visited) {
      if (data::expiry_of(visited) == data::kNoExpiry) found = &visited;
    });
  }
  // There is a live key, but the search has not found it. Redis's replicas return an expired key in
  // this case, too.
  return found ? found : entry;
}

// While slots move, nearly all keys may be hidden. So this walks from a random place to the next
// visible key, and then from the beginning. It gives up rather than stall the node.
const data::Entry* random_visible_entry(DataContext& context) {
  constexpr size_t kVisitedMax = 10'000;
  const data::Entry* found = nullptr;
  size_t visited = 0;
  const auto visit = [&](const data::Entry& entry) {
    ++visited;
    if (!found && context.is_visible(data::key_of(entry)) && is_live(entry, context.clock))
      found = &entry;
  };
  for (uint64_t cursor : {context.random(), uint64_t{0}}) {
    do {
      cursor = context.keyspace.scan(cursor, 1, visit);
    } while (!found && cursor != 0 && visited < kVisitedMax);
  }
  return found;
}

}  // namespace

void keys(DataContext& context) {
  ArgReader in(context.args, 1);
  ScanOptions options;
  options.pattern = read_pattern(in);
  if (in.failed()) return context.reply.error(in.error());
  std::vector<std::string_view> found;
  context.keyspace.for_each([&](const data::Entry& entry) {
    if (passes_scan_filters(options, entry, context)) found.push_back(data::key_of(entry));
  });
  context.reply.array(found.size());
  for (const std::string_view key : found) context.reply.bulk(key);
}

void scan(DataContext& context) {
  const std::optional<uint64_t> cursor = cursor_or_reply(context, context.args[1]);
  if (!cursor) return;
  ArgReader in(context.args, 2);
  const ScanOptions options = read_scan_options(in, ScanTarget::kKeys);
  if (in.failed()) return context.reply.error(in.error());
  const size_t count = std::min<uint64_t>(options.count, context.keyspace.size() + 1);
  std::vector<std::string_view> found;
  const uint64_t next = context.keyspace.scan(*cursor, count, [&](const data::Entry& entry) {
    if (passes_scan_filters(options, entry, context)) found.push_back(data::key_of(entry));
  });
  reply_scanned(context, next, found);
}

void randomkey(DataContext& context) {
  const data::Entry* entry = context.visible_slots != nullptr ? random_visible_entry(context)
                                                              : random_unexpired_entry(context);
  if (!entry) return context.reply.null();
  context.reply.bulk(data::key_of(*entry));
}

// As in Redis, expired keys count until they are deleted. The leader does that soon.
void dbsize(DataContext& context) {
  context.reply.integer(static_cast<int64_t>(context.keyspace.size()));
}

}  // namespace raftkv::server::generic
