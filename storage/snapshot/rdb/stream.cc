// Streams: nodes of entries (stream_node.h), the stream's metadata, and the groups. Redis 5,
// 7.0, 7.2, 8.6 and 8.8 each have a format of their own, which adds to the one before.
//
// We write the format of 7.0, which lacks the time when a consumer was last active. Those times
// follow the value as AUX fields, in the order of the consumers, unless each equals the time when
// its consumer was last seen. Redis and Valkey ignore these fields in a file and in a DUMP payload.
//
// A stream that has used XADD IDMP or has released entries is written in the format of 8.6 or 8.8.
// An older server then refuses it, which is better than a loss of pending entries.

#include "storage/data/type/stream.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "storage/data/type/packing.h"
#include "storage/snapshot/format/listpack.h"
#include "storage/snapshot/format/stream_node.h"
#include "storage/snapshot/rdb/codec.h"

namespace raftkv::storage {
namespace {

using data::Stream;
using data::StreamGroups;
using data::StreamId;
using data::StreamProducers;

constexpr uint8_t kTypeStreamV1 = 15;
constexpr uint8_t kTypeStreamWithCounts = 19;
constexpr uint8_t kTypeStreamWithActiveTimes = 21;
constexpr uint8_t kTypeStreamWithProducers =
    26;  // the IDs by which XADD IDMP notices a repeated entry
constexpr uint8_t kTypeStreamWithReleased =
    27;  // pending entries that XNACK has taken from their consumer
constexpr uint8_t kStreamCodes[] = {kTypeStreamV1, kTypeStreamWithCounts,
                                    kTypeStreamWithActiveTimes, kTypeStreamWithProducers,
                                    kTypeStreamWithReleased};

constexpr size_t kTimesPerAuxFieldMax = 1024;
constexpr size_t kTimeBytes = 8;
constexpr uint64_t kNeverInFile = ~uint64_t{0};

bool has_released_entries(const data::ValueRef& value) {
  const StreamGroups groups = data::view_of<Stream>(value).groups();
  return std::ranges::any_of(groups.all(), [&groups](const auto& group) {
    return static_cast<bool>(groups.pending(group.info.number, StreamGroups::kReleased, {}));
  });
}

bool has_boundary_text(const data::ValueRef& value) {
  for (Stream::Iterator entry = data::view_of<Stream>(value).at(0); entry; entry.next()) {
    for (Stream::Fields fields = entry.fields(); fields.left() != 0;) {
      const auto field = fields.next();
      if (!is_portable(field.name) || !is_portable(field.value)) return true;
    }
  }
  return false;
}

uint8_t stream_code(const data::ValueRef& value) {
  if (has_released_entries(value)) return kTypeStreamWithReleased;
  return data::view_of<Stream>(value).producers().used() ? kTypeStreamWithProducers
                                                         : kTypeStreamWithCounts;
}

// --- writing -----------------------------------------------------------------------------------

// Writes a stream ID as 16 big-endian bytes, which sort like the IDs.
void write_bytes(StreamId id, RdbEncoder& out) {
  for (const uint64_t number : {id.ms, id.seq}) out.little_endian(__builtin_bswap64(number), 8);
}

void write_lengths(StreamId id, RdbEncoder& out) {
  out.length(id.ms);
  out.length(id.seq);
}

std::string packed_field_names(Stream::Fields fields) {
  std::string names;
  while (fields.left() != 0) data::append_text(names, fields.next().name);
  return names;
}

// Calls visit(id, listpack) for the nodes that Redis would make of the entries.
template <typename Visit>
void for_each_node(const Stream& stream, Visit visit) {
  std::string names(stream.names());
  for (Stream::Iterator entry = stream.at(0); entry;) {
    const StreamId id = entry.id();
    StreamNodeWriter node(id, names);
    do {
      node.add(entry);
      entry.next();
    } while (entry && !node.is_full_for(entry));
    visit(id, node.finish());
    if (entry) names = packed_field_names(entry.fields());
  }
}

void write_active_time(int64_t time_ms, RdbEncoder& out) {
  if (time_ms == StreamGroups::Consumer::kNever) return out.little_endian(kNeverInFile, kTimeBytes);
  out.time(time_ms);
}

void write_ids(StreamGroups::Pending entry, uint64_t count, RdbEncoder& out) {
  out.length(count);
  for (; count != 0; --count, entry.next()) {
    write_bytes(entry.id(), out);
    out.pause();
  }
}

void write_consumers(const StreamGroups& groups, uint64_t group, uint8_t code, RdbEncoder& out) {
  const auto consumers = groups.consumers(group);
  out.length(consumers.size());
  for (const auto& [name, consumer] : consumers) {
    out.string(name);
    out.time(consumer.seen_ms);
    if (code >= kTypeStreamWithActiveTimes) write_active_time(consumer.active_ms, out);
    write_ids(groups.pending(group, consumer.number, {}),
              groups.pending_count(group, consumer.number), out);
  }
  if (code < kTypeStreamWithReleased) return;
  write_ids(groups.pending_by_time(group), groups.pending_count(group, StreamGroups::kReleased),
            out);
}

void write_groups(const StreamGroups& groups, uint8_t code, RdbEncoder& out) {
  const auto all = groups.all();
  out.length(all.size());
  for (const auto& [name, group] : all) {
    out.string(name);
    write_lengths(group.last_id, out);
    if (code != kTypeStreamV1) out.length(static_cast<uint64_t>(group.entries_read));
    out.length(groups.pending_count(group.number));
    for (auto entry = groups.pending(group.number, {}); entry; entry.next()) {
      const StreamGroups::Delivery delivery = entry.delivery();
      write_bytes(entry.id(), out);
      out.time(delivery.time_ms);
      out.length(delivery.count);
      out.pause();
    }
    write_consumers(groups, group.number, code, out);
  }
}

void write_active_times(const StreamGroups& groups, RdbEncoder& out) {
  std::vector<int64_t> times;
  bool needed = false;
  for (const auto& group : groups.all()) {
    for (const auto& [name, consumer] : groups.consumers(group.info.number)) {
      times.push_back(consumer.active_ms);
      needed |= consumer.active_ms != consumer.seen_ms;
    }
  }
  for (size_t i = 0; needed && i < times.size(); ++i) {
    if (i % kTimesPerAuxFieldMax == 0) {
      out.pause();
      for (const char byte : kActiveTimesField) out.little_endian(static_cast<uint8_t>(byte), 1);
      out.length(std::min(times.size() - i, kTimesPerAuxFieldMax) * kTimeBytes);
    }
    write_active_time(times[i], out);
  }
}

void write_producers(const StreamProducers& producers, RdbEncoder& out) {
  const StreamProducers::State state = producers.state();
  std::vector<uint64_t> counts;
  for (uint64_t rank = 0; rank < producers.size(); rank += counts.back()) {
    counts.push_back(producers.count(producers.at(rank).producer));
  }
  out.length(state.duration_s);
  out.length(state.messages_max);
  out.length(counts.size());
  uint64_t rank = 0;
  for (const uint64_t count : counts) {
    out.string(producers.at(rank).producer);
    out.length(count);
    for (const uint64_t end = rank + count; rank < end; ++rank) {
      const StreamProducers::Message message = producers.at(rank);
      out.string(message.name);
      write_lengths(message.id, out);
      out.pause();
    }
  }
  out.length(state.added);
  out.length(state.duplicates);
}

void encode_stream_as(uint8_t code, bool short_backlens, const data::ValueRef& value,
                      RdbEncoder& out) {
  const auto stream = data::view_of<Stream>(value);
  uint64_t nodes = 0;
  for_each_node(stream, [&](StreamId, const std::string&) { ++nodes; });
  out.length(nodes);
  for_each_node(stream, [&](StreamId id, const std::string& listpack) {
    out.length(sizeof(id));
    write_bytes(id, out);
    const auto shortened = short_backlens ? with_short_backlens(listpack) : std::nullopt;
    out.string(shortened ? *shortened : listpack);
    out.pause();
  });
  const Stream::Head head = stream.head();
  out.length(stream.size());
  write_lengths(head.last_id, out);
  if (code == kTypeStreamV1) return write_groups(stream.groups(), code, out);
  write_lengths(stream.first_id(), out);
  write_lengths(head.max_deleted_id, out);
  out.length(head.entries_added);
  write_groups(stream.groups(), code, out);
  if (code == kTypeStreamWithCounts) return write_active_times(stream.groups(), out);
  write_producers(stream.producers(), out);
}

void encode_stream(const data::ValueRef& value, RdbEncoder& out) {
  encode_stream_as(stream_code(value), /*short_backlens=*/false, value, out);
}

// --- reading -----------------------------------------------------------------------------------

bool read_bytes(RdbInput& in, StreamId& id) {
  if (!in.integer(id.ms, 8, "a stream ID") || !in.integer(id.seq, 8, "a stream ID")) return false;
  id = {__builtin_bswap64(id.ms), __builtin_bswap64(id.seq)};
  return true;
}

bool read_lengths(RdbInput& in, StreamId& id) {
  return in.length(id.ms, "a stream ID") && in.length(id.seq, "a stream ID");
}

bool read_nodes(RdbInput& in, Stream::Builder& stream) {
  uint64_t nodes = 0;
  std::string memory;
  std::string_view listpack;
  if (!in.length(nodes, "the number of stream nodes")) return false;
  for (; nodes != 0; --nodes) {
    uint64_t size = 0;
    StreamId id;
    if (!in.length(size, "the size of a stream ID")) return false;
    if (size != sizeof(id)) return in.fail(in.offset(), "invalid stream ID size");
    if (!read_bytes(in, id) || !in.string(listpack, memory, "a stream node")) return false;
    StreamNodeReader node(id, listpack);
    if (!node.read_head() || !node.read_entries(stream))
      return in.fail(in.offset(), "invalid stream entries");
  }
  return true;
}

bool read_head(ValueInput& input, Stream::Editor& stream) {
  RdbInput& in = input.bytes;
  uint64_t entries = 0;
  Stream::Head head;
  if (!in.length(entries, "the number of entries") || !read_lengths(in, head.last_id)) return false;
  // Some Redis files state too many entries, and Redis loads them. So use the number actually read,
  // and refuse a mismatch only in RaftKV's own files.
  if (entries != stream.size() && input.exact) {
    return input.refuse("stream length does not match the number of entries");
  }
  entries = head.entries_added = stream.size();
  if (input.code != kTypeStreamV1) {
    StreamId first_id;  // not needed: the entries tell it
    if (!read_lengths(in, first_id) || !read_lengths(in, head.max_deleted_id) ||
        !in.length(head.entries_added, "the entries-added counter")) {
      return false;
    }
  }
  if (entries != 0 && stream.at(entries - 1).id() > head.last_id) {
    return input.refuse("stream entry ID is greater than the stream's last ID");
  }
  stream.set_head(head);
  return true;
}

struct PendingEntry {
  StreamId id;
  StreamGroups::Delivery delivery;
  bool taken = false;  // by a consumer, or released
};

bool read_pending(ValueInput& input, std::vector<PendingEntry>& pending) {
  RdbInput& in = input.bytes;
  uint64_t left = 0;
  if (!in.length(left, "the number of pending entries")) return false;
  for (; left != 0; --left) {
    PendingEntry entry;
    uint64_t time_ms = 0;
    if (!read_bytes(in, entry.id) || !in.integer(time_ms, 8, "a delivery time") ||
        !in.length(entry.delivery.count, "a delivery count")) {
      return false;
    }
    entry.delivery.time_ms = input.time(time_ms);
    if (!pending.empty() && pending.back().id >= entry.id) {
      return input.refuse("pending entries are out of order");
    }
    pending.push_back(entry);
  }
  return true;
}

// Reads a list of IDs, which are among the pending entries of the group, and calls visit(entry).
template <typename Visit>
bool read_pending_ids(ValueInput& input, std::vector<PendingEntry>& pending, Visit visit) {
  uint64_t left = 0;
  if (!input.bytes.length(left, "a consumer's pending entry count")) return false;
  for (; left != 0; --left) {
    StreamId id;
    if (!read_bytes(input.bytes, id)) return false;
    const auto at = std::ranges::lower_bound(pending, id, {}, &PendingEntry::id);
    if (at == pending.end() || at->id != id || at->taken) {
      return input.refuse("consumer has a pending entry that its group did not assign to it");
    }
    at->taken = true;
    visit(*at);
  }
  return true;
}

int64_t active_time(const ValueInput& input, uint64_t unix_ms) {
  return unix_ms == kNeverInFile ? StreamGroups::Consumer::kNever : input.time(unix_ms);
}

bool read_consumers(ValueInput& input, uint64_t group, StreamGroups::Editor& groups) {
  RdbInput& in = input.bytes;
  std::vector<PendingEntry> pending;
  std::string memory;
  std::string_view text;
  uint64_t left = 0;
  if (!read_pending(input, pending) || !in.length(left, "the number of consumers")) return false;
  for (; left != 0; --left) {
    uint64_t seen_ms = 0;
    if (!in.string(text, memory, "a consumer")) return false;
    const std::string name(text);
    if (!in.integer(seen_ms, 8, "a consumer timestamp")) return false;
    uint64_t active_ms = seen_ms;
    if (input.code >= kTypeStreamWithActiveTimes &&
        !in.integer(active_ms, 8, "a consumer timestamp")) {
      return false;
    }
    if (groups.find_consumer(group, name) || !groups.is_collision_free(group, name)) {
      return input.refuse("duplicate consumer");
    }
    const uint64_t consumer = groups.touch_consumer(group, name, input.time(seen_ms));
    groups.set_active(group, consumer, active_time(input, active_ms));
    const auto deliver = [&](PendingEntry& entry) {
      entry.delivery.consumer = consumer;
      groups.deliver(group, entry.id, entry.delivery);
    };
    if (!read_pending_ids(input, pending, deliver)) return false;
  }
  const auto release = [&](PendingEntry& entry) {
    groups.deliver(group, entry.id, entry.delivery);
  };
  if (input.code >= kTypeStreamWithReleased && !read_pending_ids(input, pending, release))
    return false;
  return std::ranges::all_of(pending, &PendingEntry::taken) ||
         input.refuse("pending entry has no consumer");
}

bool read_groups(ValueInput& input, Stream::Editor& stream) {
  RdbInput& in = input.bytes;
  StreamGroups::Editor groups = stream.groups();
  std::string memory;
  std::string_view text;
  uint64_t left = 0;
  if (!in.length(left, "the number of consumer groups")) return false;
  for (; left != 0; --left) {
    if (!in.string(text, memory, "a consumer group")) return false;
    const std::string name(text);
    if (groups.find(name) || !groups.is_collision_free(name)) {
      return input.refuse("duplicate consumer group");
    }
    StreamId last_id;
    uint64_t entries_read = 0;
    if (!read_lengths(in, last_id)) return false;
    if (input.code == kTypeStreamV1) {
      entries_read = static_cast<uint64_t>(stream.extent().entries_added_at(last_id));
    } else if (!in.length(entries_read, "the entries-read counter")) {
      return false;
    }
    const uint64_t group = groups.create(name, last_id, static_cast<int64_t>(entries_read));
    if (!read_consumers(input, group, groups)) return false;
  }
  return true;
}

bool read_active_times(ValueInput& input, StreamGroups::Editor groups) {
  constexpr const char* kWhat = "the consumer active-time list";
  RdbInput& in = input.bytes;
  if (!in.skip_if(kActiveTimesField)) return !in.failed();
  std::vector<std::pair<uint64_t, uint64_t>> consumers;  // the numbers of group and consumer
  for (const auto& group : groups.all()) {
    for (const auto& consumer : groups.consumers(group.info.number)) {
      consumers.emplace_back(group.info.number, consumer.info.number);
    }
  }
  size_t done = 0;
  do {
    uint64_t bytes = 0;
    if (!in.length(bytes, kWhat)) return false;
    for (uint64_t unix_ms = 0; bytes >= kTimeBytes && done < consumers.size();
         bytes -= kTimeBytes) {
      if (!in.integer(unix_ms, kTimeBytes, kWhat)) return false;
      const auto [group, consumer] = consumers[done++];
      groups.set_active(group, consumer, active_time(input, unix_ms));
    }
    if (bytes != 0)
      return input.refuse("the list of active times has more entries than there are consumers");
  } while (in.skip_if(kActiveTimesField));
  return done == consumers.size() ? !in.failed() : input.refuse("consumer has no active time");
}

// Reads one producer's messages. Adding one takes time linear in the producer's name. Duplicates
// and excess messages are refused, or a crafted payload could take much time and little memory.
bool read_messages(ValueInput& input, StreamProducers::Editor& producers) {
  RdbInput& in = input.bytes;
  std::string memory;
  std::string_view text;
  uint64_t left = 0;
  if (!in.string(text, memory, "a producer")) return false;
  const std::string producer(text);
  if (!in.length(left, "a producer's message count")) return false;
  if (left > producers.state().messages_max || producers.count(producer) != 0) {
    return input.refuse("stream producer is a duplicate or has too many messages");
  }
  for (; left != 0; --left) {
    StreamId id;
    if (!in.string(text, memory, "a producer message")) return false;
    const std::string name(text);
    if (!read_lengths(in, id)) return false;
    if (producers.find(producer, name)) return input.refuse("duplicate producer message");
    producers.add({producer, name, id});
  }
  return true;
}

bool read_producers(ValueInput& input, StreamProducers::Editor producers) {
  constexpr const char* kWhat = "stream producer state";
  RdbInput& in = input.bytes;
  StreamProducers::State state;
  uint64_t left = 0;
  if (!in.length(state.duration_s, kWhat) || !in.length(state.messages_max, kWhat) ||
      !in.length(left, kWhat)) {
    return false;
  }
  if (state.duration_s == 0 || state.duration_s > StreamProducers::kDurationMaxS ||
      state.messages_max == 0 || state.messages_max > StreamProducers::kMessagesMax) {
    return input.refuse("stream producer setting is out of range");
  }
  producers.set_state(state);
  for (; left != 0; --left) {
    if (!read_messages(input, producers)) return false;
  }
  if (!in.length(state.added, kWhat) || !in.length(state.duplicates, kWhat)) return false;
  producers.set_state(state);
  return true;
}

bool decode_stream(ValueInput& input, data::ValueRef& value) {
  Stream::Builder entries;
  if (!read_nodes(input.bytes, entries)) return false;
  data::Trees trees = entries.finish();
  data::LazyFreeQueue lazy_free;
  Stream::Editor stream(trees, lazy_free);
  if (!read_head(input, stream) || !read_groups(input, stream)) return false;
  if (input.code >= kTypeStreamWithProducers && !read_producers(input, stream.producers()))
    return false;
  if (!read_active_times(input, stream.groups())) return false;
  value = data::ValueRef(Stream::kType, std::move(trees));
  return true;
}

}  // namespace

std::set<Feature> stream_features(const data::ValueRef& value) {
  std::set<Feature> features;
  if (data::view_of<Stream>(value).producers().used()) features.insert(Feature::kIdempotency);
  if (has_released_entries(value)) features.insert(Feature::kReleasedEntries);
  if (has_boundary_text(value)) features.insert(Feature::kBoundaryText);
  return features;
}

void write_stream_for(RdbTarget target, std::string_view key, const data::ValueRef& value,
                      data::TimeMs expiry_ms, RdbEncoder& out) {
  uint8_t code = stream_code(value);
  if (code != kTypeStreamWithReleased && target.version != 0 &&
      !target.supports(Feature::kIdempotency))
    code = target.version < rdb::kVersionWritten ? kTypeStreamV1 : kTypeStreamWithCounts;
  out.begin_entry(key, code, expiry_ms);
  encode_stream_as(code, target.has_short_backlens, value, out);
}

const TypeCodec kStreamCodec = {.type = Stream::kType,
                                .codes = kStreamCodes,
                                .code = stream_code,
                                .encode = encode_stream,
                                .decode = decode_stream};

}  // namespace raftkv::storage
