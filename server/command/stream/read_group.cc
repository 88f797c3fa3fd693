// XREADGROUP: a consumer takes new entries, or reads again what is pending for it.

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "server/command/stream/group_args.h"
#include "server/command/stream/handlers.h"
#include "server/command/stream/read_call.h"
#include "server/command/stream/repeats.h"

namespace raftkv::server::stream {
namespace {

// What an XREADGROUP call reads from one of the streams that it names.
struct StreamReadPlan {
  std::string_view key;
  std::optional<StreamId> pending_after;  // reads pending entries after this ID; nothing: new ones
  uint64_t new_entries = 0;
  uint64_t pending_max = UINT64_MAX;   // the pending entries that MAXCOUNT and MAXSIZE allow
  std::vector<StreamId> claimed = {};  // taken by CLAIM; returned before the new entries
};

// XREADGROUP takes no more new entries once their field names total this size; the next call gets
// the rest. A stream stores the names once, but the reply, built on every replica, repeats them.
constexpr uint64_t kNameBytesMax = uint64_t{128} << 20;

// Returns how many of `wanted` new entries fit within kNameBytesMax, at least one. Adds the size of
// their field names to `name_bytes`.
uint64_t new_entries_within_budget(const Stream& stream, uint64_t wanted, uint64_t& name_bytes) {
  const uint64_t of_entry = std::max<uint64_t>(stream.names().size(), 1);
  const uint64_t fitting = (kNameBytesMax - std::min(name_bytes, kNameBytesMax)) / of_entry;
  const uint64_t count = std::clamp<uint64_t>(fitting, 1, wanted);
  name_bytes += count * of_entry;
  return count;
}

// Empty after an error reply.
std::optional<FoundGroup> read_group_or_reply(DataContext& context, std::string_view key,
                                              std::string_view name) {
  const data::Entry* entry = lookup_read(context, key);
  if (!type_or_reply(context, entry, Stream::kType)) return std::nullopt;
  auto found = find_group(entry, name);
  if (!found) {
    context.reply.error(fmt::format(
        "NOGROUP No such key '{}' or consumer group '{}' in XREADGROUP with GROUP option", key,
        name));
  }
  return found;
}

// The entries that are pending for the consumer after this ID, as many as the call asks for, and
// for as long as fits(id) holds.
std::vector<StreamId> pending_ids(const ReadCall& call, const StreamGroups& groups, uint64_t group,
                                  uint64_t consumer, StreamId after, const auto& fits) {
  std::vector<StreamId> ids;
  const auto first = data::id_after(after);
  if (!first) return ids;
  for (auto entry = groups.pending(group, consumer, *first); entry; entry.next()) {
    if ((call.count != 0 && ids.size() == call.count) || !fits(entry.id())) break;
    ids.push_back(entry.id());
  }
  return ids;
}

// The pending entries that CLAIM takes, those that have waited longest first.
std::vector<StreamId> idle_ids(const DataContext& context, const ReadCall& call,
                               const FoundGroup& found, ReadBudget& budget) {
  std::vector<StreamId> ids;
  if (!call.claim_idle_ms) return ids;
  for (auto entry = found.stream.groups().pending_by_time(found.group.number);
       skip_deleted(found.stream, entry) && is_idle(context, entry.delivery(), *call.claim_idle_ms);
       entry.next()) {
    if (budget.is_limited() && !budget.take(found.stream.find(entry.id()))) break;
    ids.push_back(entry.id());
    if (ids.size() == call.count) break;
  }
  return ids;
}

// Returns how many of the consumer's pending entries after this ID satisfy fits(entry) in a row.
size_t count_pending(const ReadCall& call, const FoundGroup& found, StreamId after,
                     const auto& fits) {
  const StreamGroups groups = found.stream.groups();
  const auto consumer = groups.find_consumer(found.group.number, call.consumer);
  if (!consumer) return 0;
  const auto id_fits = [&](StreamId id) { return fits(found.stream.find(id)); };
  return pending_ids(call, groups, found.group.number, consumer->number, after, id_fits).size();
}

// For a call that names a stream again to read its pending entries: adds to `repeats` the entries
// that this may return, including the `taken` new ones that the call makes pending before.
void count_repeats(const ReadCall& call, const FoundGroup& found, StreamId after, uint64_t taken,
                   RepeatedBytesBudget& repeats) {
  const Stream& stream = found.stream;
  repeats.add_entries(stream, stream.size() - stream.count_after(found.group.last_id), taken);
  count_pending(call, found, after, [&](const Stream::Iterator& entry) {
    repeats.add_entry(entry);
    return !repeats.too_many();
  });
}

// Plans what XREADGROUP returns from each stream, without changing data. A stream read with ">" is
// left out if it has nothing to deliver. Nothing after an error reply.
std::optional<std::vector<StreamReadPlan>> read_plans_or_reply(DataContext& context,
                                                               const ReadCall& call) {
  std::vector<StreamReadPlan> parts;
  std::map<std::string_view, uint64_t> taken_of;  // per key: new entries planned so far
  uint64_t name_bytes = 0;
  RepeatedBytesBudget repeats;
  ReadBudget budget = call.budget;
  for (size_t i = 0; i < call.keys.size(); ++i) {
    const auto found = read_group_or_reply(context, call.keys[i], call.group);
    if (!found || !consumer_name_or_reply(context, *found, call.consumer)) return std::nullopt;
    StreamReadPlan part{call.keys[i], std::nullopt};
    if (call.ids[i] == "$" || call.ids[i] == "+") {
      context.reply.error(fmt::format(
          "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the "
          "history of this consumer by specifying a proper ID, or use the > ID to get new "
          "messages. The {0} ID would just return an empty result set.",
          call.ids[i]));
      return std::nullopt;
    }
    const bool named_before = taken_of.contains(part.key);
    uint64_t& taken = taken_of[part.key];
    if (call.ids[i] == ">") {
      part.claimed = idle_ids(context, call, *found, budget);
      uint64_t wanted = found->stream.count_after(found->group.last_id) - taken;
      const uint64_t rank = found->stream.size() - wanted;
      if (call.count != 0) wanted = std::min(wanted, call.count - part.claimed.size());
      wanted = budget.take(found->stream, rank, wanted);
      if (wanted == 0 && part.claimed.empty()) continue;
      if (wanted != 0)
        part.new_entries = new_entries_within_budget(found->stream, wanted, name_bytes);
      taken += part.new_entries;
    } else {
      part.pending_after = id_or_reply(context, call.ids[i]);
      if (!part.pending_after) return std::nullopt;
      if (budget.is_limited()) {
        const auto fits = [&](const Stream::Iterator& entry) { return budget.take(entry); };
        part.pending_max = count_pending(call, *found, *part.pending_after, fits);
        // An empty list would tell the consumer that nothing is pending.
        if (part.pending_max == 0 && budget.is_spent()) continue;
      }
      if (named_before) count_repeats(call, *found, *part.pending_after, taken, repeats);
    }
    if (repeats.too_many()) {
      context.reply.error(RepeatedBytesBudget::kError);
      return std::nullopt;
    }
    parts.push_back(std::move(part));
  }
  return parts;
}

// Updates the group after it has read one more entry.
void advance_last_delivered(const Stream::Extent& stream, StreamGroups::Group& group, StreamId id) {
  // Incrementing entries_read is right only if no entry after group.last_id was trimmed or deleted.
  if (group.entries_read != -1 && group.last_id >= stream.first_id &&
      !stream.is_fragmented_from(group.last_id)) {
    // XGROUP's ENTRIESREAD can set entries_read to INT64_MAX. It then wraps around, as in Redis.
    group.entries_read = static_cast<int64_t>(static_cast<uint64_t>(group.entries_read) + 1);
  } else if (stream.head.entries_added != 0) {
    group.entries_read = stream.entries_added_at(id);
  }
  group.last_id = id;
}

void claim_idle(DataContext& context, const ReadCall& call, const StreamReadPlan& part) {
  if (part.claimed.empty()) return;
  auto stream = context.keyspace.edit<Stream>(part.key);
  StreamGroups::Editor groups = stream->groups();
  const uint64_t group = groups.find(call.group)->number;
  const uint64_t consumer = groups.find_consumer(group, call.consumer)->number;
  const data::TimeMs now = context.clock.now;
  groups.set_active(group, consumer, now);
  for (const StreamId id : part.claimed) {
    const StreamGroups::Delivery before = *groups.delivery(group, id);
    // An entry released by XNACK reports its idle time as if delivered at Unix time 0, as in Redis.
    const int64_t idle =
        before.released() ? context.to_unix(now) : idle_ms(context, before.time_ms);
    reply_entry(context, stream->find(id), idle, before.count);
    groups.deliver(group, id, {consumer, now, one_more_delivery(before.count)});
  }
}

void read_new(DataContext& context, const ReadCall& call, const StreamReadPlan& part) {
  if (part.new_entries == 0) return;
  auto stream = context.keyspace.edit<Stream>(part.key);
  // The group is looked up again: an earlier part of the call may have read from the same stream.
  StreamGroups::Group group = *stream->groups().find(call.group);
  const uint64_t count = part.new_entries;
  const uint64_t rank = stream->size() - stream->count_after(group.last_id);
  std::vector<StreamId> ids;
  ids.reserve(count);
  const Stream::Extent extent = stream->extent();
  Stream::Iterator entry = stream->at(rank);
  for (uint64_t i = 0; i < count; ++i, entry.next()) {
    call.claim_idle_ms ? reply_entry(context, entry, 0, 0) : reply_entry(context, entry);
    ids.push_back(entry.id());
    advance_last_delivered(extent, group, ids.back());
  }
  StreamGroups::Editor groups = stream->groups();
  groups.set(group);
  if (call.no_ack) return;
  const uint64_t consumer = groups.find_consumer(group.number, call.consumer)->number;
  groups.set_active(group.number, consumer, context.clock.now);
  for (const StreamId id : ids) groups.deliver(group.number, id, {consumer, context.clock.now, 1});
}

void read_pending(DataContext& context, const ReadCall& call, const StreamReadPlan& part) {
  auto stream = context.keyspace.edit<Stream>(part.key);
  StreamGroups::Editor groups = stream->groups();
  const uint64_t group = groups.find(call.group)->number;
  const uint64_t consumer = groups.find_consumer(group, call.consumer)->number;
  uint64_t count = 0;
  const std::vector<StreamId> ids =
      pending_ids(call, groups, group, consumer, *part.pending_after,
                  [&](StreamId) { return ++count <= part.pending_max; });
  context.reply.array(ids.size());
  for (const StreamId id : ids) {
    if (const Stream::Iterator entry = stream->find(id)) {
      reply_entry(context, entry);
      const uint64_t deliveries = groups.delivery(group, id)->count;
      groups.deliver(group, id, {consumer, context.clock.now, one_more_delivery(deliveries)});
    } else {
      context.reply.array(2);  // the entry is pending but deleted from the stream
      reply_id(context, id);
      context.reply.null_array();
    }
  }
}

}  // namespace

void xreadgroup(DataContext& context) {
  const auto call = parse_read_call(context.args);
  if (!call) return context.reply.error(call.error().text);
  if (call->budget.is_limited() && !context.require_version(3)) return;
  const auto parts = read_plans_or_reply(context, *call);
  if (!parts) return;
  // Update the consumer's seen-time even if it gets no entries: one that polls is alive.
  for (const std::string_view key : call->keys) {
    auto stream = context.keyspace.edit<Stream>(key);
    StreamGroups::Editor groups = stream->groups();
    touch_consumer(context, groups, groups.find(call->group)->number, key, call->consumer);
  }
  if (parts->empty()) return context.reply.null_array();
  reply_streams_header(context, parts->size());
  for (const StreamReadPlan& part : *parts) {
    reply_stream_key_header(context, part.key);
    if (part.pending_after) {
      read_pending(context, *call, part);
    } else {
      context.reply.array(part.claimed.size() + part.new_entries);
      claim_idle(context, *call, part);
      read_new(context, *call, part);
    }
  }
}

}  // namespace raftkv::server::stream
