// XPENDING: entries that were delivered and not acknowledged yet.

#include <algorithm>

#include "server/command/args/number_args.h"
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

// Parses XPENDING's extended form, validating in Redis's order. Nothing after an error reply.
std::optional<PendingRange> pending_range_or_reply(DataContext& context) {
  Args words = context.args.subspan(3);
  PendingRange range;
  if (same_word(words[0], "IDLE")) {
    const auto idle = integer_or_reply(context, words[1]);
    if (!idle) return std::nullopt;
    if (words.size() < 5) {
      context.reply.error(kSyntaxError);
      return std::nullopt;
    }
    range.min_idle_ms = static_cast<uint64_t>(std::max<int64_t>(*idle, 0));
    words = words.subspan(2);
  }
  const auto count = integer_or_reply(context, words[2]);
  if (!count) return std::nullopt;
  range.count = static_cast<uint64_t>(std::max<int64_t>(*count, 0));
  const auto first = bound_or_reply(context, words[0], RangeEnd::kFirst);
  if (!first) return std::nullopt;
  const auto last = bound_or_reply(context, words[1], RangeEnd::kLast);
  if (!last) return std::nullopt;
  range.first = *first;
  range.last = *last;
  if (words.size() > 3) range.consumer = words[3];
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
  const bool summary = args.size() == 3;
  if (!summary && (args.size() < 6 || args.size() > 9)) return context.reply.error(kSyntaxError);
  std::optional<PendingRange> range;
  if (!summary) {
    range = pending_range_or_reply(context);
    if (!range) return;
  }
  const auto found = group_or_reply(context, args[1], args[2]);
  if (!found) return;
  const StreamGroups groups = found->stream.groups();
  if (summary) return reply_pending_summary(context, groups, found->group.number);
  reply_pending_range(context, groups, found->group.number, *range);
}

}  // namespace raftkv::server::stream
