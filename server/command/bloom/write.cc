// The commands that create Bloom filters and add items.

#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/bloom/handlers.h"
#include "server/command/bloom/options.h"

namespace raftkv::server::bloom {
namespace {

using data::Bloom;

constexpr char kBadData[] = "ERR received bad data";

enum class Outcome : uint8_t { kKnown, kAdded, kFull, kCannotGrow };

// The key must be absent.
void create(DataContext& context, const Bloom::Header& header) {
  context.notify(EventClass::kNew, "new", context.args[1]);
  auto bloom = context.keyspace.edit<Bloom>(context.args[1]);
  bloom->create(header.chain);
  for (const Bloom::Filter& filter : header.filters) bloom->append_filter(filter);
}

bool create_or_reply(DataContext& context, const Options& options) {
  const auto header = first_header(options);
  if (!header) {
    context.reply.error(header.error().text);
    return false;
  }
  create(context, *header);
  return true;
}

Outcome add_item(Bloom::Editor& bloom, const Bloom::Item& item) {
  if (bloom.may_contain(item)) return Outcome::kKnown;
  if (const Bloom::Filter last = bloom.last_filter(); last.items == last.capacity) {
    if (!bloom.chain().scales()) return Outcome::kFull;
    const auto next = next_filter(bloom.header());
    if (!next) return Outcome::kCannotGrow;
    bloom.append_filter(*next);
  }
  bloom.add(item);
  return Outcome::kAdded;
}

// Ends at the first item that finds a filter full which does not scale. Empty after an error reply.
std::vector<Outcome> add_items_or_reply(DataContext& context, const Options& options, Args items) {
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, Bloom::kType)) return {};
  if (entry == nullptr && !options.creates) {
    context.reply.error(kNotFound);
    return {};
  }
  if (entry == nullptr && !create_or_reply(context, options)) return {};
  std::vector<Outcome> outcomes;
  outcomes.reserve(items.size());
  {
    auto bloom = context.keyspace.edit<Bloom>(key);
    for (const std::string_view item : items) {
      if (outcomes.emplace_back(add_item(*bloom, Bloom::Item(item))) == Outcome::kFull) break;
    }
  }
  if (std::ranges::count(outcomes, Outcome::kAdded) != 0)
    context.notify(EventClass::kModule, "bf.add", key);
  return outcomes;
}

void reply_outcome(resp::ReplyWriter& reply, Outcome outcome) {
  if (outcome == Outcome::kFull) return reply.error("ERR non scaling filter is full");
  if (outcome == Outcome::kCannotGrow) return reply.error("ERR problem inserting into filter");
  reply.boolean(outcome == Outcome::kAdded);
}

void add_several(DataContext& context, const Options& options, Args items) {
  const std::vector<Outcome> outcomes = add_items_or_reply(context, options, items);
  if (outcomes.empty()) return;
  // The source of a migration has these items, because it has no such limit. An error for the whole
  // call undoes the batch, so that the key is reported.
  if (context.clock.imported && std::ranges::count(outcomes, Outcome::kCannotGrow) != 0)
    return reply_outcome(context.reply, Outcome::kCannotGrow);
  context.reply.array(outcomes.size());
  for (const Outcome outcome : outcomes) reply_outcome(context.reply, outcome);
}

const char* error_of(Bloom::Problem problem) {
  switch (problem) {
    case Bloom::Problem::kOldFormat:
      return "ERR filters created by RedisBloom versions before 2.2 are not supported; "
             "add the items to a new filter";
    case Bloom::Problem::kTooLarge:
      return kTooLarge;
    case Bloom::Problem::kDamaged:
      break;
  }
  return kBadData;
}

// These two return the error, or null.
const char* load_header(DataContext& context, std::string_view bytes) {
  const auto header = Bloom::Header::parse(bytes);
  if (!header) return error_of(header.error());
  create(context, *header);
  return nullptr;
}

// `iterator` is the one that BF.SCANDUMP has returned with the chunk: its end, counted from 1.
const char* load_bits(DataContext& context, const Bloom& bloom, int64_t iterator,
                      std::string_view chunk) {
  if (iterator <= 0 || iterator < std::ssize(chunk)) return kBadData;
  const uint64_t offset = static_cast<uint64_t>(iterator) - chunk.size() - 1;  // may wrap around
  const uint64_t room = bloom.header().bytes_from(offset);
  if (room == 0) return "ERR invalid offset - no link found";
  if (chunk.size() > room) return "ERR invalid chunk - Too big for current filter";
  context.keyspace.edit<Bloom>(context.args[1])->write(offset, chunk);
  return nullptr;
}

}  // namespace

void reserve(DataContext& context) {
  ArgReader in(context.args, 2);
  const Options options = read_reserve(in);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, context.args[1]);
  if (!type_or_reply(context, entry, Bloom::kType)) return;
  if (entry != nullptr) return context.reply.error("ERR item exists");
  if (!create_or_reply(context, options)) return;
  context.notify(EventClass::kModule, "bf.reserve", context.args[1]);
  context.reply.ok();
}

void add(DataContext& context) {
  for (const Outcome outcome : add_items_or_reply(context, {}, context.args.subspan(2))) {
    reply_outcome(context.reply, outcome);
  }
}

void madd(DataContext& context) {
  add_several(context, {}, context.args.subspan(2));
}

void insert(DataContext& context) {
  ArgReader in(context.args, 2);
  const Options options = read_insert(in);
  if (in.failed()) return context.reply.error(in.error());
  add_several(context, options, in.rest());
}

void loadchunk(DataContext& context) {
  const Args args = context.args;
  const std::optional<int64_t> iterator = parse_integer(args[2]);
  if (!iterator) return context.reply.error("ERR Second argument must be numeric");
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, Bloom::kType)) return;
  if (entry == nullptr && iterator != 1) return context.reply.error(kNotFound);
  const char* error = entry == nullptr
                          ? load_header(context, args[3])
                          : load_bits(context, data::view_of<Bloom>(entry), *iterator, args[3]);
  if (error != nullptr) return context.reply.error(error);
  context.notify(EventClass::kModule, "bf.loadchunk", args[1]);
  context.reply.ok();
}

}  // namespace raftkv::server::bloom
