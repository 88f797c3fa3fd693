// Commands that read entries without a group.

#include <algorithm>
#include <set>

#include "server/command/args/container_args.h"
#include "server/command/stream/handlers.h"
#include "server/command/stream/ids.h"
#include "server/command/stream/read_call.h"
#include "server/command/stream/repeats.h"

namespace raftkv::server::stream {
namespace {

void range(DataContext& context, bool backward) {
  const Args args = context.args;
  ArgReader in(args, 4);
  const StreamId first = bound_of(in, args[backward ? 3 : 2], RangeEnd::kFirst);
  const StreamId last = bound_of(in, args[backward ? 2 : 3], RangeEnd::kLast);
  uint64_t count = UINT64_MAX;
  while (in.option("COUNT", 1)) count = std::max<int64_t>(in.integer(), 0);
  in.expect_end();
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_read(context, args[1]);
  if (entry == nullptr) return context.reply.array(0);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  if (count == 0) return context.reply.null_array();
  const auto stream = data::view_of<Stream>(entry);
  // The ranks of the entries in the range. `end` is not included.
  const uint64_t begin = stream.count_before(first);
  const uint64_t end = std::max(begin, stream.size() - stream.count_after(last));
  const uint64_t found = std::min(count, end - begin);
  if (!backward) return reply_entries(context, stream, begin, found);
  context.reply.array(found);
  Stream::Iterator cursor = stream.at(end - 1);
  for (uint64_t i = 0; i < found; ++i, cursor.previous()) reply_entry(context, cursor);
}

// The ID after which to read. Empty after an error reply.
std::optional<StreamId> start_or_reply(DataContext& context, const data::Entry* entry,
                                       std::string_view text) {
  if (text == "$") return data::view_of<Stream>(entry).head().last_id;
  if (text == "+") {
    const auto stream = data::view_of<Stream>(entry);
    return stream.size() < 2 ? StreamId{} : stream.at(stream.size() - 2).id();
  }
  if (text == ">") {
    context.reply.error(
        "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
        "<consumer> option.");
    return std::nullopt;
  }
  return id_or_reply(context, text);
}

}  // namespace

void xlen(DataContext& context) {
  const auto stream = container_or_reply<Stream>(context, context.args[1]);
  if (stream) context.reply.integer(static_cast<int64_t>(stream->size()));
}

void xrange(DataContext& context) {
  range(context, false);
}
void xrevrange(DataContext& context) {
  range(context, true);
}

void xread(DataContext& context) {
  const auto call = parse_read_call(context.args);
  if (!call) return context.reply.error(call.error().text);
  struct Found {
    std::string_view key;
    Stream stream;
    uint64_t rank;
    uint64_t count;
  };
  std::vector<Found> found;
  std::set<std::string_view> keys;
  RepeatedBytesBudget repeats;
  ReadBudget budget = call->budget;
  for (size_t i = 0; i < call->keys.size(); ++i) {
    const data::Entry* entry = lookup_read(context, call->keys[i]);
    if (!type_or_reply(context, entry, Stream::kType)) return;
    const auto start = start_or_reply(context, entry, call->ids[i]);
    if (!start) return;
    const auto stream = data::view_of<Stream>(entry);
    const uint64_t newer = stream.count_after(*start);
    const uint64_t rank = stream.size() - newer;
    const uint64_t count =
        budget.take(stream, rank, call->count == 0 ? newer : std::min(call->count, newer));
    if (count == 0) continue;
    found.push_back({call->keys[i], stream, rank, count});
    if (!keys.insert(call->keys[i]).second) repeats.add_entries(stream, rank, count);
  }
  if (repeats.too_many()) return context.reply.error(RepeatedBytesBudget::kError);
  if (found.empty()) return context.reply.null_array();
  reply_streams_header(context, found.size());
  for (const Found& part : found) {
    reply_stream_key_header(context, part.key);
    reply_entries(context, part.stream, part.rank, part.count);
  }
}

}  // namespace raftkv::server::stream
