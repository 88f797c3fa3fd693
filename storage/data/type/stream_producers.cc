#include "storage/data/type/stream_producers.h"

#include "storage/data/edit_watcher.h"
#include "storage/data/type/stream_record.h"

namespace raftkv::data {
namespace {

std::string producer_key(StreamRecord kind, std::string_view producer) {
  std::string key = record_key(kind);
  append_text(key, producer);
  return key;
}

std::string key_by_name(std::string_view producer, std::string_view name) {
  return producer_key(StreamRecord::kMessage, producer).append(name);
}

std::string key_by_age(const StreamProducers::Message& message) {
  return id_key(message.id, producer_key(StreamRecord::kProduced, message.producer))
      .append(message.name);
}

StreamProducers::Message message_in(std::string_view key) {
  key.remove_prefix(1);
  const std::string_view producer = take_text(key);
  const StreamId id = take_id(key);
  return {producer, key, id};
}

}  // namespace

std::string StreamProducers::idempotent_id_from_content(std::span<const std::string_view> fields) {
  XXH128_hash_t sum{};
  for (size_t i = 0; i + 1 < fields.size(); i += 2) {
    const uint64_t seed = key_hint_of(Order::kHash, fields[i]);
    const XXH128_hash_t hash =
        XXH3_128bits_withSeed(fields[i + 1].data(), fields[i + 1].size(), seed);
    sum.low64 += hash.low64;
    sum.high64 += hash.high64;
  }
  std::string name;
  append_plain(name, sum);
  return name;
}

StreamProducers::State StreamProducers::state() const {
  const Cursor at = metadata_tree_.find(record_key(StreamRecord::kProducers));
  if (!at) return {};
  std::string_view bytes = at.value();
  return take_plain<State>(bytes);
}

std::optional<StreamId> StreamProducers::find(std::string_view producer,
                                              std::string_view name) const {
  const Cursor at = metadata_tree_.find(key_by_name(producer, name));
  if (!at) return std::nullopt;
  std::string_view bytes = at.value();
  return take_id(bytes);
}

uint64_t StreamProducers::size() const {
  return records_of(metadata_tree_, record_key(StreamRecord::kProduced)).size;
}

uint64_t StreamProducers::count(std::string_view producer) const {
  return records_of(metadata_tree_, producer_key(StreamRecord::kProduced, producer)).size;
}

StreamProducers::Message StreamProducers::at(uint64_t rank) const {
  const uint64_t first = metadata_tree_.find_from(record_key(StreamRecord::kProduced)).rank();
  return message_in(metadata_tree_.at(first + rank).key());
}

// A default state is stored as no record, so that a replica that loads a snapshot has the same
// tree.
void StreamProducers::Editor::set_state(const State& state) {
  if (EditWatcher::current != nullptr && state.duplicates != this->state().duplicates) [[unlikely]]
    EditWatcher::current->duplicate_counted();
  const std::string key = record_key(StreamRecord::kProducers);
  if (state != State{}) {
    std::string value;
    append_plain(value, state);
    metadata_tree_.put({key, value});
  } else if (const Cursor at = metadata_tree_.find(key)) {
    metadata_tree_.erase(at);
  }
}

void StreamProducers::Editor::add(const Message& message) {
  notify_watcher<&EditWatcher::message_added>(message.producer, message.name, message.id);
  if (const auto id = find(message.producer, message.name)) {
    erase({message.producer, message.name, *id});
  } else if (count(message.producer) >= state().messages_max) {
    erase(message_in(
        metadata_tree_.find_from(producer_key(StreamRecord::kProduced, message.producer)).key()));
  }
  metadata_tree_.put({key_by_name(message.producer, message.name), id_key(message.id)});
  metadata_tree_.put({key_by_age(message), ""});
}

void StreamProducers::Editor::erase(const Message& message) {
  for (const std::string& key :
       {key_by_name(message.producer, message.name), key_by_age(message)}) {
    metadata_tree_.erase(metadata_tree_.find(key));
  }
}

void StreamProducers::Editor::clear() {
  notify_watcher<&EditWatcher::on_messages_cleared>();
  for (const StreamRecord kind : {StreamRecord::kMessage, StreamRecord::kProduced}) {
    const RecordSpan records = records_of(metadata_tree_, record_key(kind));
    metadata_tree_.erase(records.first, records.size, lazy_free_);
  }
}

}  // namespace raftkv::data
