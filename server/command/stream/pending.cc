// XPENDING: entries that were delivered and not acknowledged yet.

#include <algorithm>

#include "server/command/stream/group_args.h"
#include "server/command/stream/handlers.h"
#include "server/command/stream/repeats.h"

namespace raftkv::server::stream {
namespace {

struct PendingRange {
  uint64_t min_idle_ms = 0;
  StreamId first;
  StreamId last;
  uint64_t count = 0;
  std::optional<std::string_view> consumer;
};

// Reads XPENDING's extended form.
PendingRange read_pending_range(ArgReader& in) {
  if (in.left() < 3 || in.left() > 6) in.fail(kSyntaxError);
  PendingRange range;
  if (in.option("IDLE")) range.min_idle_ms = std::max<int64_t>(in.integer(), 0);
  const std::string_view first = in.word();
  const std::string_view last = in.word();
  range.count = std::max<int64_t>(in.integer(), 0);  // Redis checks it before the IDs
  range.first = bound_of(in, first, RangeEnd::kFirst);
  range.last = bound_of(in, last, RangeEnd::kLast);
  if (in.more()) range.consumer = in.word();
  return range;
}

void reply_pending_summary(DataContext& context, const StreamGroups& groups, uint64_t group) {
  const uint64_t pending = groups.pending_count(group);
  context.reply.array(4);
  context.reply.integer(static_cast<int64_t>(pending));
  if (pending == 0) {
    context.reply.null();
    context.reply.null();
    return context.reply.null_array();
  }
  reply_id(context, groups.pending(group, {}).id());
  reply_id(context, *groups.last_pending(group));
  std::vector<std::pair<std::string_view, uint64_t>> busy;
  for (const auto& [name, consumer] : groups.consumers(group)) {
    const uint64_t count = groups.pending_count(group, consumer.number);
    if (count != 0) busy.emplace_back(name, count);
  }
  context.reply.array(busy.size());
  for (const auto& [name, count] : busy) {
    context.reply.array(2);
    context.reply.bulk(name);
    context.reply.bulk_integer(static_cast<int64_t>(count));
  }
}

void reply_pending_range(DataContext& context, const StreamGroups& groups, uint64_t group,
                         const PendingRange& range) {
  auto entry = groups.pending(group, range.first);
  if (range.consumer) {
    const auto consumer = groups.find_consumer(group, *range.consumer);
    if (!consumer) return context.reply.array(0);
    entry = groups.pending(group, consumer->number, range.first);
  }
  std::vector<std::pair<StreamId, StreamGroups::Delivery>> found;
  for (; found.size() != range.count && entry && entry.id() <= range.last; entry.next()) {
    const StreamGroups::Delivery delivery = entry.delivery();
    if (!is_idle(context, delivery, range.min_idle_ms)) continue;
    found.emplace_back(entry.id(), delivery);
  }
  const resp::ReplyBuffer::Position before = context.reply.buffer().end();
  RepeatedBytesBudget repeats;
  context.reply.array(found.size());
  for (const auto& [id, delivery] : found) {
    const std::string_view consumer = groups.consumer_name(group, delivery.consumer);
    repeats.add_consumer(consumer);
    if (repeats.too_many()) {
      context.reply.buffer().truncate_to(before);
      return context.reply.error(RepeatedBytesBudget::kError);
    }
    context.reply.array(4);
    reply_id(context, id);
    context.reply.bulk(consumer);
    context.reply.integer(delivery.released() ? -1 : idle_ms(context, delivery.time_ms));
    context.reply.integer(static_cast<int64_t>(delivery.count));
  }
}

}  // namespace

void xpending(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 3);
  const bool summary = !in.more();
  const PendingRange range = summary ? PendingRange() : read_pending_range(in);
  if (in.failed()) return context.reply.error(in.error());
  const auto found = group_or_reply(context, args[1], args[2]);
  if (!found) return;
  const StreamGroups groups = found->stream.groups();
  if (summary) return reply_pending_summary(context, groups, found->group.number);
  reply_pending_range(context, groups, found->group.number, range);
}

}  // namespace raftkv::server::stream
