// XINFO: describes streams, groups and consumers.

#include <algorithm>

#include "server/command/core/subcommand_text.h"
#include "server/command/stream/group_args.h"
#include "server/command/stream/handlers.h"
#include "server/command/stream/producers.h"
#include "server/command/stream/repeats.h"

namespace raftkv::server::stream {
namespace {

void reply_number(DataContext& context, const char* name, uint64_t number) {
  context.reply.bulk(name);
  context.reply.integer(static_cast<int64_t>(number));
}

void reply_id_field(DataContext& context, const char* name, StreamId id) {
  context.reply.bulk(name);
  stream::reply_id(context, id);
}

void reply_entries_read(DataContext& context, const StreamGroups::Group& group) {
  context.reply.bulk("entries-read");
  if (group.entries_read == -1) return context.reply.null();
  context.reply.integer(group.entries_read);
}

// How many entries the group has not read yet, if that is known.
std::optional<int64_t> lag_of(const Stream& stream, const StreamGroups::Group& group) {
  const Stream::Extent extent = stream.extent();
  const uint64_t added = extent.head.entries_added;
  if (added == 0 || extent.size == 0) return 0;
  // If the group is behind the first entry and XDEL has left no gaps, the lag is the whole stream.
  // entries_read can't tell this: it misses entries trimmed before the group read them.
  if (group.last_id < extent.first_id && !extent.is_fragmented_from(extent.first_id)) {
    return static_cast<int64_t>(extent.size);
  }
  const bool known = group.entries_read != -1 && !extent.is_fragmented_from(group.last_id);
  const int64_t read = known ? group.entries_read : extent.entries_added_at(group.last_id);
  if (read == -1) return std::nullopt;
  return static_cast<int64_t>(added - static_cast<uint64_t>(read));
}

void reply_lag(DataContext& context, const Stream& stream, const StreamGroups::Group& group) {
  context.reply.bulk("lag");
  const auto lag = lag_of(stream, group);
  if (!lag) return context.reply.null();
  context.reply.integer(*lag);
}

void reply_producers(DataContext& context, const data::StreamProducers& producers) {
  const data::StreamProducers::State state = producers.state();
  const LiveIdmpCounts live = count_live_messages(context, producers);
  reply_number(context, "idmp-duration", state.duration_s);
  reply_number(context, "idmp-maxsize", state.messages_max);
  reply_number(context, "pids-tracked", live.producers);
  reply_number(context, "iids-tracked", live.messages);
  reply_number(context, "iids-added", state.added);
  reply_number(context, "iids-duplicates", state.duplicates);
}

// Begins the map of XINFO STREAM, to which the caller adds `more` fields.
void reply_stream_info_header(DataContext& context, const Stream& stream, size_t more) {
  // Redis keeps a stream in a radix tree. We don't, and report the size of a tree with full nodes.
  constexpr uint64_t kEntriesOfNode = 100;
  const uint64_t nodes = (stream.size() + kEntriesOfNode - 1) / kEntriesOfNode;
  const Stream::Head head = stream.head();
  context.reply.map(13 + more);
  reply_number(context, "length", stream.size());
  reply_number(context, "radix-tree-keys", nodes);
  reply_number(context, "radix-tree-nodes", nodes + 1);
  reply_id_field(context, "last-generated-id", head.last_id);
  reply_id_field(context, "max-deleted-entry-id", head.max_deleted_id);
  reply_number(context, "entries-added", head.entries_added);
  reply_id_field(context, "recorded-first-entry-id", stream.first_id());
  reply_producers(context, stream.producers());
}

void reply_summary(DataContext& context, const Stream& stream) {
  reply_stream_info_header(context, stream, 3);
  reply_number(context, "groups", stream.groups().size());
  for (const bool first : {true, false}) {
    context.reply.bulk(first ? "first-entry" : "last-entry");
    if (stream.size() == 0) {
      context.reply.null();
    } else {
      reply_entry(context, stream.at(first ? 0 : stream.size() - 1));
    }
  }
}

uint64_t limit_by_count_option(uint64_t count, uint64_t all) {
  return count == 0 ? all : std::min(count, all);
}

void reply_consumer_in_full(DataContext& context, const StreamGroups& groups, uint64_t group,
                            std::string_view name, const StreamGroups::Consumer& consumer,
                            uint64_t count) {
  const uint64_t pending = groups.pending_count(group, consumer.number);
  const bool was_active = consumer.active_ms != StreamGroups::Consumer::kNever;
  context.reply.map(5);
  context.reply.bulk("name");
  context.reply.bulk(name);
  reply_number(context, "seen-time", static_cast<uint64_t>(context.to_unix(consumer.seen_ms)));
  context.reply.bulk("active-time");
  context.reply.integer(was_active ? context.to_unix(consumer.active_ms) : -1);
  reply_number(context, "pel-count", pending);
  context.reply.bulk("pending");
  uint64_t left = limit_by_count_option(count, pending);
  context.reply.array(left);
  for (auto entry = groups.pending(group, consumer.number, {}); left != 0; entry.next(), --left) {
    const StreamGroups::Delivery delivery = entry.delivery();
    context.reply.array(3);
    stream::reply_id(context, entry.id());
    context.reply.integer(context.to_unix(delivery.time_ms));
    context.reply.integer(static_cast<int64_t>(delivery.count));
  }
}

// Replies with one group for XINFO STREAM FULL. Stops midway once repeats.too_many(); the caller
// must then discard the partial reply.
void reply_group_in_full(DataContext& context, const Stream& stream, std::string_view name,
                         const StreamGroups::Group& group, uint64_t count,
                         RepeatedBytesBudget& repeats) {
  const StreamGroups groups = stream.groups();
  const uint64_t pending = groups.pending_count(group.number);
  context.reply.map(8);
  context.reply.bulk("name");
  context.reply.bulk(name);
  reply_id_field(context, "last-delivered-id", group.last_id);
  reply_entries_read(context, group);
  reply_lag(context, stream, group);
  reply_number(context, "pel-count", pending);
  reply_number(context, "nacked-count",
               groups.pending_count(group.number, StreamGroups::kReleased));
  context.reply.bulk("pending");
  uint64_t left = limit_by_count_option(count, pending);
  context.reply.array(left);
  for (auto entry = groups.pending(group.number, {}); left != 0; entry.next(), --left) {
    const StreamGroups::Delivery delivery = entry.delivery();
    const std::string_view consumer = groups.consumer_name(group.number, delivery.consumer);
    repeats.add_consumer(consumer);
    if (repeats.too_many()) return;
    context.reply.array(4);
    stream::reply_id(context, entry.id());
    context.reply.bulk(consumer);
    context.reply.integer(delivery.released() ? 0 : context.to_unix(delivery.time_ms));
    context.reply.integer(static_cast<int64_t>(delivery.count));
  }
  const auto consumers = groups.consumers(group.number);
  context.reply.bulk("consumers");
  context.reply.array(consumers.size());
  for (const auto& [consumer_name, consumer] : consumers) {
    reply_consumer_in_full(context, groups, group.number, consumer_name, consumer, count);
  }
}

void reply_in_full(DataContext& context, const Stream& stream, uint64_t count) {
  const resp::ReplyBuffer::Position before = context.reply.buffer().end();
  reply_stream_info_header(context, stream, 2);
  context.reply.bulk("entries");
  reply_entries(context, stream, 0, limit_by_count_option(count, stream.size()));
  const auto groups = stream.groups().all();
  context.reply.bulk("groups");
  context.reply.array(groups.size());
  RepeatedBytesBudget repeats;
  for (const auto& [name, group] : groups) {
    reply_group_in_full(context, stream, name, group, count, repeats);
    if (repeats.too_many()) {
      context.reply.buffer().truncate_to(before);
      return context.reply.error(RepeatedBytesBudget::kError);
    }
  }
}

}  // namespace

void xinfo_stream(DataContext& context) {
  const Args args = context.args;
  const data::Entry* entry = lookup_read(context, args[2]);
  if (entry == nullptr) return context.reply.error(kNoSuchKey);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  const auto stream = data::view_of<Stream>(entry);
  ArgReader in(args, 3);
  if (!in.more()) return reply_summary(context, stream);
  if (!in.option("FULL")) in.fail(unknown_arguments(args));
  const int64_t count = in.left() == 2 && in.option("COUNT") ? in.integer() : -1;
  if (in.more()) in.fail(unknown_arguments(args));
  if (in.failed()) return context.reply.error(in.error());
  constexpr int64_t kDefaultCount = 10;
  reply_in_full(context, stream, static_cast<uint64_t>(count < 0 ? kDefaultCount : count));
}

void xinfo_groups(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[2]);
  if (entry == nullptr) return context.reply.error(kNoSuchKey);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  const auto stream = data::view_of<Stream>(entry);
  const auto groups = stream.groups().all();
  context.reply.array(groups.size());
  for (const auto& [name, group] : groups) {
    context.reply.map(6);
    context.reply.bulk("name");
    context.reply.bulk(name);
    reply_number(context, "consumers", stream.groups().consumer_count(group.number));
    reply_number(context, "pending", stream.groups().pending_count(group.number));
    reply_id_field(context, "last-delivered-id", group.last_id);
    reply_entries_read(context, group);
    reply_lag(context, stream, group);
  }
}

void xinfo_consumers(DataContext& context) {
  const Args args = context.args;
  const data::Entry* entry = lookup_read(context, args[2]);
  if (entry == nullptr) return context.reply.error(kNoSuchKey);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  const auto found = find_group(entry, args[3]);
  if (!found) return context.reply.error(no_group_for_key(args[2], args[3]));
  const StreamGroups groups = found->stream.groups();
  const auto consumers = groups.consumers(found->group.number);
  context.reply.array(consumers.size());
  for (const auto& [name, consumer] : consumers) {
    const bool was_active = consumer.active_ms != StreamGroups::Consumer::kNever;
    context.reply.map(4);
    context.reply.bulk("name");
    context.reply.bulk(name);
    reply_number(context, "pending", groups.pending_count(found->group.number, consumer.number));
    reply_number(context, "idle", static_cast<uint64_t>(idle_ms(context, consumer.seen_ms)));
    context.reply.bulk("inactive");
    context.reply.integer(was_active ? idle_ms(context, consumer.active_ms) : -1);
  }
}

}  // namespace raftkv::server::stream
