#include "server/replica/effects/key_propagator.h"

#include <algorithm>
#include <map>

#include "server/command/stream/ids.h"
#include "storage/data/type/bloom.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/score.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"
#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::server {

namespace {

// A stream's payload for RESTORE in the format of Redis 7.0: without the IDs that XADD IDMP
// remembers.
std::string redis70_dump_payload(const data::ValueRef& value, data::TimeMs unix_epoch) {
  storage::RdbBlock block;
  block.unix_epoch = unix_epoch;
  storage::RdbEncoder encoder(block);
  storage::write_for({.version = storage::rdb::kVersionWritten}, "", value, data::kNoExpiry,
                     encoder);
  block.bytes.erase(1, 1);  // the empty key after the type
  storage::append_footer(block.bytes);
  return std::move(block.bytes);
}

// The header of a Bloom filter as it was before its first item. Unlike BF.RESERVE, it leaves
// nothing to the replica's settings.
std::string empty_bloom_header(const data::Entry* entry) {
  data::Bloom::Header header = data::view_of<data::Bloom>(entry).header();
  header.filters.resize(1);
  header.filters[0].items = 0;
  header.chain.filters = 1;
  header.chain.items = 0;
  return header.serialize();
}

}  // namespace

KeyPropagator::KeyPropagator(const DataContext& context, uint32_t database, std::string_view key,
                             RecordingWriter& out)
    : context_(context), database_(database), key_(key), out_(out) {
  data::Clock clock = context.clock;
  entry_ = context.databases.at(database).find(key, clock);
}

// Sends nothing if there are no words.
void KeyPropagator::send_each(std::string_view command, Words words) {
  if (words.empty()) return;
  words.insert(words.begin(), {command, key_});
  out_.add(database_, words);
}

// A short command, such as SPOP, may change more elements than fit into a log entry of a shard.
void KeyPropagator::send_in_slices(std::string_view command, const Words& words,
                                   size_t words_per_element) {
  constexpr size_t kSliceBytes = size_t{256} << 10;
  constexpr size_t kBytesPerWord = 12;
  Words slice;
  size_t bytes = 0;
  for (const std::string_view word : words) {
    slice.push_back(word);
    bytes += word.size() + kBytesPerWord;
    if (bytes < kSliceBytes || slice.size() % words_per_element != 0) continue;
    send_each(command, std::exchange(slice, {}));
    bytes = 0;
  }
  send_each(command, std::move(slice));
}

// Sends a command of Redis 8.8 inside of a script that ignores errors. All replicas get the same
// bytes, and an older one would discard a whole transaction for a command that it does not know.
void KeyPropagator::send_if_known(ReplicationObstacle obstacle,
                                  std::initializer_list<std::string_view> words) {
  if (out_.is_for_shard()) return send(words);
  out_.add_obstacle(std::move(obstacle));
  Words call = {"EVAL", "redis.pcall(unpack(ARGV))", "1", key_};
  call.insert(call.end(), words);
  out_.add(database_, call);
}

void KeyPropagator::send_ttl() {
  if (entry_ == nullptr) return send({"DEL", key_});
  const data::TimeMs expiry = data::expiry_of(*entry_);
  if (expiry == data::kNoExpiry) return send({"PERSIST", key_});
  send({"PEXPIREAT", key_, unix_text(expiry)});
}

// --- whole values --------------------------------------------------------------------------------

void KeyPropagator::send_value() {
  if (entry_ == nullptr) return send({"DEL", key_});
  if (data::type_of(*entry_) == data::Type::kString) return send_string();
  if (!out_.has_room_for(data::memory_of(*entry_))) return;
  send_container();
  if (data::expiry_of(*entry_) != data::kNoExpiry) send_ttl();
}

void KeyPropagator::send_string() {
  data::IntBuffer buffer;
  const std::string_view value = data::string_of(*entry_, buffer);
  const data::TimeMs expiry = data::expiry_of(*entry_);
  if (expiry == data::kNoExpiry) return send({"SET", key_, value});
  send({"SET", key_, value, "PXAT", unix_text(expiry)});
}

void KeyPropagator::send_container() {
  const data::ValueRef value = data::share(*entry_);
  // A hash with field TTLs is sent as HSET and HPEXPIREAT, because Redis and Valkey have different
  // RESTORE payloads for it.
  if (storage::has_field_ttls(value)) {
    Words fields;
    for (auto at = data::view_of<data::Hash>(entry_).first(); at; at.next()) {
      fields.push_back(at.key());
    }
    send({"DEL", key_});
    return send_fields(fields);
  }
  if (value.type() == data::Type::kStream && !out_.is_for_shard()) {
    using enum storage::Feature;
    const auto features = storage::features_of(value);
    if (features.contains(kBoundaryText))
      return out_.add_obstacle(ReplicationObstacle::unportable_text(key_));
    if (!features.empty()) return send_stream(value, features.contains(kReleasedEntries));
  }
  send({"RESTORE", key_, "0", storage::dump_value(value, context_.databases.unix_epoch()).str(),
        "REPLACE"});
}

// Sends a stream that only Redis 8.8 can hold in full: first what the others can hold of it.
void KeyPropagator::send_stream(const data::ValueRef& value, bool released) {
  const data::TimeMs epoch = context_.databases.unix_epoch();
  if (!released) send({"RESTORE", key_, "0", redis70_dump_payload(value, epoch), "REPLACE"});
  send_if_known(
      released ? ReplicationObstacle::released_entries(key_) : ReplicationObstacle::idempotency(),
      {"RESTORE", key_, "0", storage::dump_value(value, epoch).str(), "REPLACE"});
}

// --- elements ------------------------------------------------------------------------------------

void KeyPropagator::send_elements(const EditedKey& edited, bool trimmed) {
  if (entry_ == nullptr) return send({"DEL", key_});
  const Words elements(edited.elements.begin(), edited.elements.end());
  switch (data::type_of(*entry_)) {
    case data::Type::kBloom:
      if (edited.created) send({"BF.LOADCHUNK", key_, "1", empty_bloom_header(entry_)});
      return send_in_slices("BF.MADD", elements);
    case data::Type::kHash:
      return send_fields(elements);
    case data::Type::kSet:
      return send_members(elements);
    case data::Type::kZset:
      return send_scores(elements);
    case data::Type::kStream:
      send_entries(edited, trimmed);
      return send_groups(edited);
    case data::Type::kJson:
      // Valkey drops the TTL of a document whose root is set.
      if (edited.json_root_set && data::expiry_of(*entry_) != data::kNoExpiry) send_ttl();
      return;
    case data::Type::kString:
    case data::Type::kList:
      return send_value();
  }
}

// Sends the current state of hash fields: HSET, then HPEXPIREAT, because HSET removes a field's
// TTL. HDEL comes last, or the replica might delete the emptied key and lose its TTL.
void KeyPropagator::send_fields(const Words& fields) {
  const auto hash = data::view_of<data::Hash>(entry_);
  Words pairs;
  Words gone;
  std::map<data::TimeMs, Words> expiring;
  for (const std::string_view field : fields) {
    const data::Cursor at = hash.find(field);
    if (!at) {
      gone.push_back(field);
      continue;
    }
    pairs.insert(pairs.end(), {field, at.value()});
    const data::TimeMs expiry = hash.expiry(field);
    if (expiry != data::kNoExpiry) expiring[expiry].push_back(field);
  }
  send_in_slices("HSET", pairs, 2);
  for (auto& [expiry, words] : expiring) {
    out_.add_obstacle(ReplicationObstacle::field_ttls(key_));
    const std::string time = unix_text(expiry);
    const std::string count = std::to_string(words.size());
    words.insert(words.begin(), {time, "FIELDS", count});
    send_each("HPEXPIREAT", std::move(words));
  }
  send_in_slices("HDEL", gone);
}

void KeyPropagator::send_members(const Words& members) {
  const auto set = data::view_of<data::Set>(entry_);
  Words present;
  Words gone;
  for (const std::string_view member : members)
    (set.has(member) ? present : gone).push_back(member);
  send_in_slices("SADD", present);
  send_in_slices("SREM", gone);
}

void KeyPropagator::send_scores(const Words& members) {
  const auto set = data::view_of<data::SortedSet>(entry_);
  std::vector<std::string> scores;
  scores.reserve(members.size());  // `pairs` points into it
  Words pairs;
  Words gone;
  for (const std::string_view member : members) {
    const std::optional<double> score = set.score(member);
    if (!score) {
      gone.push_back(member);
      continue;
    }
    data::ScoreBuffer buffer;
    pairs.insert(pairs.end(), {scores.emplace_back(data::score_text(*score, buffer)), member});
  }
  send_in_slices("ZADD", pairs, 2);
  send_in_slices("ZREM", gone);
}

void KeyPropagator::send_entries(const EditedKey& edited, bool trimmed) {
  const auto entries = data::view_of<data::Stream>(entry_);
  for (const data::StreamId id : edited.added) {
    const std::string text = stream::id_text(id);
    Words words = {text};
    const auto message = std::ranges::find(edited.messages, id, &EditedKey::Message::id);
    if (out_.is_for_shard() && message != edited.messages.end())
      words.insert(words.begin(), {"IDMP", message->producer, message->name});
    if (const data::Stream::Iterator entry = entries.find(id)) {
      for (data::Stream::Fields fields = entry.fields(); fields.left() != 0;) {
        const data::Stream::Field field = fields.next();
        words.insert(words.end(), {field.name, field.value});
      }
    } else {
      words.insert(words.end(), {"", ""});  // a placeholder: XTRIM removes it below
    }
    send_each("XADD", std::move(words));
  }
  send_messages(edited);  // their entries must still exist
  // Unlike XDEL, XTRIM leaves max-deleted-entry-id alone.
  std::vector<std::string> deleted;
  for (const data::StreamId id : edited.erased) {
    const bool among_oldest = entries.size() == 0 || id < entries.first_id();
    if (!trimmed || !among_oldest) deleted.push_back(stream::id_text(id));
  }
  if (trimmed && !deleted.empty() && out_.is_for_shard())
    deleted.insert(deleted.begin(), "TRIMMED");
  send_each("XDEL", Words(deleted.begin(), deleted.end()));
  if (!trimmed) return;
  send({"XTRIM", key_, "MAXLEN", std::to_string(entries.size())});
  if (deleted.empty() || out_.is_for_shard()) return;
  // XDEL has raised the replica's max-deleted-entry-id, so the replica would reject a later XSETID
  // that is valid here. The lowest value that can be set is 0-1.
  const data::Stream::Head head = entries.head();
  send({"XSETID", key_, stream::id_text(head.last_id), "MAXDELETEDID",
        stream::id_text(std::clamp(head.max_deleted_id, data::StreamId{0, 1}, head.last_id))});
}

void KeyPropagator::send_messages(const EditedKey& edited) {
  const auto producers = data::view_of<data::Stream>(entry_).producers();
  if (edited.messages_cleared) {
    const auto state = producers.state();
    send_if_known(ReplicationObstacle::idempotency(),
                  {"XCFGSET", key_, "IDMP-DURATION", std::to_string(state.duration_s),
                   "IDMP-MAXSIZE", std::to_string(state.messages_max)});
  }
  if (out_.is_for_shard()) {  // it gets the messages with their entries
    if (edited.duplicate_counted)
      send({"XCFGSET", key_, "IDMP-DUPLICATES", std::to_string(producers.state().duplicates)});
    return;
  }
  for (const auto& [producer, name, id] : edited.messages) {
    send_if_known(ReplicationObstacle::idempotency(),
                  {"XIDMPRECORD", key_, producer, name, stream::id_text(id)});
  }
}

void KeyPropagator::send_groups(const EditedKey& edited) {
  const data::StreamGroups groups = data::view_of<data::Stream>(entry_).groups();
  for (const uint64_t number : edited.groups) {
    const std::string_view name = groups.name_of(number);
    const data::StreamGroups::Group group = *groups.find(name);
    send({"XGROUP", "CREATE", key_, name, stream::id_text(group.last_id), "MKSTREAM", "ENTRIESREAD",
          std::to_string(group.entries_read)});
  }
  for (const auto& [group, name, added] : edited.consumers) {
    if (added) send({"XGROUP", "CREATECONSUMER", key_, groups.name_of(group), name});
  }
  for (const auto& [group, id] : edited.pending) send_delivery(group, id);
  for (const EditedKey::Consumer& consumer : edited.consumers) {
    if (out_.is_for_shard()) send_consumer_times(consumer);
  }
  for (const uint64_t number : edited.moved) {
    const std::string_view name = groups.name_of(number);
    const data::StreamGroups::Group group = *groups.find(name);
    send({"XGROUP", "SETID", key_, name, stream::id_text(group.last_id), "ENTRIESREAD",
          std::to_string(std::max<int64_t>(group.entries_read, -1))});
  }
}

void KeyPropagator::send_delivery(uint64_t group, data::StreamId id) {
  const data::StreamGroups groups = data::view_of<data::Stream>(entry_).groups();
  const std::string_view name = groups.name_of(group);
  const std::string text = stream::id_text(id);
  const auto delivery = groups.delivery(group, id);
  if (!delivery) return send({"XACK", key_, name, text});
  const std::string count = std::to_string(delivery->count);
  const std::string time = unix_text(delivery->time_ms);
  if (!delivery->released()) {
    Words words = {name,         groups.consumer_name(group, delivery->consumer),
                   "0",          text,
                   "TIME",       time,
                   "RETRYCOUNT", count,
                   "FORCE",      "JUSTID"};
    // With this option the time may be ahead of the shard's clock.
    if (out_.is_for_shard()) words.insert(words.end(), {"SEEN", time});
    send_each("XCLAIM", std::move(words));
  } else if (out_.is_for_shard()) {
    send({"XNACK", key_, name, "FAIL", "IDS", "1", text, "RETRYCOUNT", count, "FORCE", "TIME",
          time});
  } else {
    send_if_known(ReplicationObstacle::released_entries(key_),
                  {"XNACK", key_, name, "FAIL", "IDS", "1", text, "RETRYCOUNT", count, "FORCE"});
  }
}

// No entry has the ID 0-0, so this claims nothing.
void KeyPropagator::send_consumer_times(const EditedKey::Consumer& consumer) {
  const data::StreamGroups groups = data::view_of<data::Stream>(entry_).groups();
  const auto times = *groups.find_consumer(consumer.group, consumer.name);
  const std::string seen = unix_text(times.seen_ms);
  const bool was_active = times.active_ms != data::StreamGroups::Consumer::kNever;
  const std::string active = was_active ? unix_text(times.active_ms) : "";
  Words words = {groups.name_of(consumer.group), consumer.name, "0", "0-0", "SEEN", seen};
  if (was_active) words.insert(words.end(), {"ACTIVE", active});
  send_each("XCLAIM", std::move(words));
}

}  // namespace raftkv::server
