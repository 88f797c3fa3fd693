// The commands that read Bloom filters.

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "server/command/args/container_args.h"
#include "server/command/bloom/handlers.h"
#include "storage/data/type/bloom.h"

namespace raftkv::server::bloom {
namespace {

using data::Bloom;

// As in RedisBloom, a key of another type is no error here: it has no items.
void reply_memberships(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  const bool is_filter = entry != nullptr && data::type_of(*entry) == Bloom::kType;
  for (const std::string_view item : context.args.subspan(2)) {
    context.reply.boolean(is_filter && data::view_of<Bloom>(entry).may_contain(Bloom::Item(item)));
  }
}

std::optional<Bloom> existing_or_reply(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!type_or_reply(context, entry, Bloom::kType)) return std::nullopt;
  if (entry != nullptr) return data::view_of<Bloom>(entry);
  context.reply.error(kNotFound);
  return std::nullopt;
}

struct InfoField {
  std::string_view option;
  std::string_view title;
  std::optional<uint64_t> value;
};

std::array<InfoField, 5> info_fields(const Bloom::Header& header) {
  // The size is the one that RedisBloom reports. MEMORY USAGE has ours.
  constexpr uint64_t kChainBytes = 32;
  constexpr uint64_t kFilterBytes = 64;
  const Bloom::Chain& chain = header.chain;
  uint64_t capacity = 0;
  for (const Bloom::Filter& filter : header.filters) capacity += filter.capacity;
  return {{{"CAPACITY", "Capacity", capacity},
           {"SIZE", "Size", kChainBytes + kFilterBytes * chain.filters + header.bytes()},
           {"FILTERS", "Number of filters", uint64_t{chain.filters}},
           {"ITEMS", "Number of items inserted", uint64_t{chain.items}},
           {"EXPANSION", "Expansion rate",
            chain.scales() ? std::optional(uint64_t{chain.expansion}) : std::nullopt}}};
}

void reply_info_value(resp::ReplyWriter& reply, const InfoField& field) {
  if (!field.value) return reply.null();
  reply.integer(static_cast<int64_t>(*field.value));
}

void reply_info_map(resp::ReplyWriter& reply, std::span<const InfoField> fields) {
  reply.map(fields.size());
  for (const InfoField& field : fields) {
    reply.simple(field.title);
    reply_info_value(reply, field);
  }
}

}  // namespace

void exists(DataContext& context) {
  reply_memberships(context);
}

void mexists(DataContext& context) {
  context.reply.array(context.args.size() - 2);
  reply_memberships(context);
}

void card(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!type_or_reply(context, entry, Bloom::kType)) return;
  const uint64_t items = entry == nullptr ? 0 : data::view_of<Bloom>(entry).chain().items;
  context.reply.integer(static_cast<int64_t>(items));
}

void info(DataContext& context) {
  const Args args = context.args;
  resp::ReplyWriter& reply = context.reply;
  if (args.size() > 3) return reply.error(wrong_number_of_arguments("bf.info"));
  const auto bloom = existing_or_reply(context);
  if (!bloom) return;
  const auto fields = info_fields(bloom->header());
  if (args.size() == 2) return reply_info_map(reply, fields);
  const auto* const field = std::ranges::find_if(
      fields, [&](const InfoField& one) { return same_word(args[2], one.option); });
  if (field == fields.end()) return reply.error("Invalid information value");
  if (reply.protocol() == resp::Protocol::kResp3) return reply_info_map(reply, {field, 1});
  reply.array(1);
  reply_info_value(reply, *field);
}

void debug(DataContext& context) {
  const auto bloom = existing_or_reply(context);
  if (!bloom) return;
  const auto [chain, filters] = bloom->header();
  context.reply.array(1 + filters.size());
  context.reply.bulk(fmt::format("size:{}", uint64_t{chain.items}));
  for (const Bloom::Filter& filter : filters) {
    // The casts make copies: fmt can't refer to a packed field.
    context.reply.bulk(
        fmt::format("bytes:{} bits:{} hashes:{} hashwidth:64 capacity:{} size:{} ratio:{:g}",
                    uint64_t{filter.bytes}, uint64_t{filter.bits}, uint32_t{filter.hashes},
                    uint64_t{filter.capacity}, uint64_t{filter.items}, double{filter.error}));
  }
}

// The iterator 0 gives the header. Any other is an offset in the bitmaps, counted from 1.
void scandump(DataContext& context) {
  constexpr uint64_t kChunkBytesMax = uint64_t{16} << 20;
  const auto bloom = existing_or_reply(context);
  if (!bloom) return;
  const std::optional<int64_t> iterator = parse_integer(context.args[2]);
  if (!iterator) return context.reply.error("Second argument must be numeric");
  const auto reply_chunk = [&context](int64_t next, std::string_view bytes) {
    context.reply.array(2);
    context.reply.integer(next);
    context.reply.bulk(bytes);
  };
  const Bloom::Header header = bloom->header();
  if (iterator == 0) return reply_chunk(1, header.serialize());
  const uint64_t offset = static_cast<uint64_t>(*iterator) - 1;  // beyond the end if negative
  const uint64_t size = std::min(header.bytes_from(offset), kChunkBytesMax);
  if (size == 0) return reply_chunk(0, "");
  reply_chunk(*iterator + static_cast<int64_t>(size), bloom->read(offset, size));
}

}  // namespace raftkv::server::bloom
