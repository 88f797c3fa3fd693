#include "storage/data/type/stream_groups.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "storage/data/edit_watcher.h"
#include "storage/data/type/stream_record.h"

namespace raftkv::data {
namespace {

using Kind = StreamRecord;

// Returns the number of a group or consumer: its name's hash, made odd so it is never kReleased.
uint64_t number_of(std::string_view name) {
  return key_hint_of(Order::kHash, name) | 1;
}

// What the record of a group has before the name.
struct GroupState {
  StreamId last_id;
  int64_t entries_read;
};

// What the record of a consumer has before the name.
struct ConsumerState {
  int64_t seen_ms;
  int64_t active_ms;
};

// Calls visit(key, value) for the records whose keys begin with `prefix`.
template <typename Visit>
void for_each(const BTree& pages, std::string_view prefix, Visit visit) {
  for (Cursor at = pages.find_from(prefix); at && at.key().starts_with(prefix); at.next()) {
    visit(at.key(), at.value());
  }
}

template <typename T>
std::vector<StreamGroups::NamedInfo<T>> by_name(std::vector<StreamGroups::NamedInfo<T>> all) {
  std::ranges::sort(all, {}, [](const auto& named) { return named.name; });
  return all;
}

uint64_t trailing_number_of(std::string_view key) {
  std::string_view number = key.substr(key.size() - sizeof(uint64_t));
  return take_plain<uint64_t>(number);
}

StreamGroups::Group group_in(uint64_t number, std::string_view& value) {
  const auto state = take_plain<GroupState>(value);
  return {number, state.last_id, state.entries_read};
}

StreamGroups::Consumer consumer_in(uint64_t number, std::string_view& value) {
  const auto state = take_plain<ConsumerState>(value);
  return {number, state.seen_ms, state.active_ms};
}

void put_consumer(BTree& rest, uint64_t group, const StreamGroups::Consumer& consumer,
                  std::string_view name) {
  std::string value;
  append_plain(value, ConsumerState{consumer.seen_ms, consumer.active_ms});
  rest.put({record_key(Kind::kConsumer, group, consumer.number), value.append(name)});
}

StreamGroups::Delivery delivery_in(std::string_view value) {
  StreamGroups::Delivery delivery;
  delivery.consumer = take_plain<uint64_t>(value);
  delivery.time_ms = static_cast<int64_t>(take_ordered(value));
  delivery.count = take_ordered(value);
  return delivery;
}

std::string key_by_time(uint64_t group, StreamId id, const StreamGroups::Delivery& delivery) {
  std::string key = record_key(Kind::kByTime, group);
  append_ordered(key, delivery.released() ? 0 : 1);
  append_ordered(key, static_cast<uint64_t>(std::max<int64_t>(delivery.time_ms, 0)));
  return id_key(id, std::move(key));
}

// Removes a pending entry from the two secondary indexes: by delivery time and by consumer.
void unlink(BTree& rest, uint64_t group, StreamId id, const StreamGroups::Delivery& delivery) {
  rest.erase(rest.find(key_by_time(group, id, delivery)));
  rest.erase(rest.find(id_key(id, record_key(Kind::kOwned, group, delivery.consumer))));
}

}  // namespace

// --- pending entries, one after the other ------------------------------------------------------

StreamGroups::Pending::Pending(const BTree& rest, uint64_t group, std::string prefix, StreamId from)
    : metadata_tree_(&rest),
      group_(group),
      prefix_(std::move(prefix)),
      at_(rest.find_from(id_key(from, prefix_))) {
  stop_after_prefix();
}

void StreamGroups::Pending::stop_after_prefix() {
  if (at_ && !at_.key().starts_with(prefix_)) at_ = metadata_tree_->at(metadata_tree_->size());
}

StreamId StreamGroups::Pending::id() const {
  std::string_view key = at_.key().substr(prefix_.size());
  if (prefix_.front() == static_cast<char>(Kind::kByTime)) {
    take_ordered(key);
    take_ordered(key);
  }
  return take_id(key);
}

StreamGroups::Delivery StreamGroups::Pending::delivery() const {
  // The indexes by time and by consumer store no value: look the delivery up by its ID.
  const std::string_view value = at_.value();
  return value.empty() ? *StreamGroups(*metadata_tree_).delivery(group_, id()) : delivery_in(value);
}

void StreamGroups::Pending::next() {
  at_.next();
  stop_after_prefix();
}

// --- reading -----------------------------------------------------------------------------------

std::optional<StreamGroups::Group> StreamGroups::find(std::string_view name) const {
  const uint64_t number = number_of(name);
  const Cursor at = metadata_tree_.find(record_key(Kind::kGroup, number));
  if (!at) return std::nullopt;
  std::string_view value = at.value();
  const Group group = group_in(number, value);
  return value == name ? std::optional(group) : std::nullopt;
}

std::optional<StreamGroups::Consumer> StreamGroups::find_consumer(uint64_t group,
                                                                  std::string_view name) const {
  const uint64_t number = number_of(name);
  const Cursor at = metadata_tree_.find(record_key(Kind::kConsumer, group, number));
  if (!at) return std::nullopt;
  std::string_view value = at.value();
  const Consumer consumer = consumer_in(number, value);
  return value == name ? std::optional(consumer) : std::nullopt;
}

bool StreamGroups::is_collision_free(std::string_view name) const {
  return !metadata_tree_.find(record_key(Kind::kGroup, number_of(name))) || find(name);
}

bool StreamGroups::is_collision_free(uint64_t group, std::string_view consumer) const {
  return !metadata_tree_.find(record_key(Kind::kConsumer, group, number_of(consumer))) ||
         find_consumer(group, consumer);
}

uint64_t StreamGroups::size() const {
  return records_of(metadata_tree_, record_key(Kind::kGroup)).size;
}

uint64_t StreamGroups::consumer_count(uint64_t group) const {
  return records_of(metadata_tree_, record_key(Kind::kConsumer, group)).size;
}

std::vector<StreamGroups::NamedInfo<StreamGroups::Group>> StreamGroups::all() const {
  std::vector<NamedInfo<Group>> groups;
  for_each(metadata_tree_, record_key(Kind::kGroup),
           [&](std::string_view key, std::string_view value) {
             const Group group = group_in(trailing_number_of(key), value);
             groups.push_back({value, group});
           });
  return by_name(std::move(groups));
}

std::vector<StreamGroups::NamedInfo<StreamGroups::Consumer>> StreamGroups::consumers(
    uint64_t group) const {
  std::vector<NamedInfo<Consumer>> consumers;
  for_each(metadata_tree_, record_key(Kind::kConsumer, group),
           [&](std::string_view key, std::string_view value) {
             const Consumer consumer = consumer_in(trailing_number_of(key), value);
             consumers.push_back({value, consumer});
           });
  return by_name(std::move(consumers));
}

std::string_view StreamGroups::name_of(uint64_t group) const {
  const Cursor at = metadata_tree_.find(record_key(Kind::kGroup, group));
  RAFTKV_CHECK(static_cast<bool>(at), "no consumer group has this number");
  return at.value().substr(sizeof(GroupState));
}

std::string_view StreamGroups::consumer_name(uint64_t group, uint64_t consumer) const {
  if (consumer == kReleased) return "";
  const Cursor at = metadata_tree_.find(record_key(Kind::kConsumer, group, consumer));
  RAFTKV_CHECK(static_cast<bool>(at), "a pending entry has no consumer");
  return at.value().substr(sizeof(ConsumerState));
}

std::optional<StreamGroups::Delivery> StreamGroups::delivery(uint64_t group, StreamId id) const {
  const Cursor at = metadata_tree_.find(id_key(id, record_key(Kind::kPending, group)));
  return at ? std::optional(delivery_in(at.value())) : std::nullopt;
}

uint64_t StreamGroups::pending_count(uint64_t group) const {
  return records_of(metadata_tree_, record_key(Kind::kPending, group)).size;
}

uint64_t StreamGroups::pending_count(uint64_t group, uint64_t consumer) const {
  return records_of(metadata_tree_, record_key(Kind::kOwned, group, consumer)).size;
}

StreamGroups::Pending StreamGroups::pending(uint64_t group, StreamId from) const {
  return {metadata_tree_, group, record_key(Kind::kPending, group), from};
}

StreamGroups::Pending StreamGroups::pending(uint64_t group, uint64_t consumer,
                                            StreamId from) const {
  return {metadata_tree_, group, record_key(Kind::kOwned, group, consumer), from};
}

StreamGroups::Pending StreamGroups::pending_by_time(uint64_t group) const {
  return {metadata_tree_, group, record_key(Kind::kByTime, group), {}};
}

std::optional<StreamId> StreamGroups::last_pending(uint64_t group) const {
  const std::string prefix = record_key(Kind::kPending, group);
  const RecordSpan records = records_of(metadata_tree_, prefix);
  if (records.size == 0) return std::nullopt;
  std::string_view key =
      metadata_tree_.at(records.first + records.size - 1).key().substr(prefix.size());
  return take_id(key);
}

// --- writing -----------------------------------------------------------------------------------

uint64_t StreamGroups::Editor::create(std::string_view name, StreamId last_id,
                                      int64_t entries_read) {
  const uint64_t number = number_of(name);
  notify_watcher<&EditWatcher::group_added>(number);
  std::string value;
  append_plain(value, GroupState{last_id, entries_read});
  metadata_tree_.put({record_key(Kind::kGroup, number), value.append(name)});
  return number;
}

void StreamGroups::Editor::set(const Group& group) {
  notify_watcher<&EditWatcher::on_group_position_change>(group.number);
  const Cursor at = metadata_tree_.find(record_key(Kind::kGroup, group.number));
  std::string value;
  append_plain(value, GroupState{group.last_id, group.entries_read});
  value.append(at.value().substr(sizeof(GroupState)));
  metadata_tree_.put({record_key(Kind::kGroup, group.number), value});
}

void StreamGroups::Editor::erase_all(std::string_view prefix) {
  const RecordSpan records = records_of(metadata_tree_, prefix);
  metadata_tree_.erase(records.first, records.size, lazy_free_);
}

void StreamGroups::Editor::destroy(uint64_t group) {
  for (const Kind kind :
       {Kind::kGroup, Kind::kConsumer, Kind::kPending, Kind::kOwned, Kind::kByTime}) {
    erase_all(record_key(kind, group));
  }
}

uint64_t StreamGroups::Editor::touch_consumer(uint64_t group, std::string_view name,
                                              int64_t now_ms) {
  const std::optional<Consumer> known = find_consumer(group, name);
  notify_watcher<&EditWatcher::consumer_seen>(group, name, !known);
  Consumer consumer = known.value_or(Consumer{.number = number_of(name)});
  consumer.seen_ms = now_ms;
  put_consumer(metadata_tree_, group, consumer, name);
  return consumer.number;
}

void StreamGroups::Editor::set_active(uint64_t group, uint64_t consumer, int64_t active_ms) {
  const Cursor at = metadata_tree_.find(record_key(Kind::kConsumer, group, consumer));
  std::string_view value = at.value();
  Consumer changed = consumer_in(consumer, value);
  changed.active_ms = active_ms;
  put_consumer(metadata_tree_, group, changed, value);
}

uint64_t StreamGroups::Editor::erase_consumer(uint64_t group, uint64_t consumer) {
  uint64_t lost = 0;
  for (Pending at = pending(group, consumer, {}); at; at = pending(group, consumer, {}), ++lost) {
    acknowledge(group, at.id());
  }
  metadata_tree_.erase(metadata_tree_.find(record_key(Kind::kConsumer, group, consumer)));
  return lost;
}

void StreamGroups::Editor::deliver(uint64_t group, StreamId id, const Delivery& delivery) {
  notify_watcher<&EditWatcher::on_pending_entry_change>(group, id);
  if (const auto before = this->delivery(group, id)) unlink(metadata_tree_, group, id, *before);
  std::string value;
  append_plain(value, delivery.consumer);
  append_ordered(value, static_cast<uint64_t>(delivery.time_ms));
  append_ordered(value, delivery.count);
  metadata_tree_.put({id_key(id, record_key(Kind::kPending, group)), value});
  metadata_tree_.put({id_key(id, record_key(Kind::kOwned, group, delivery.consumer)), ""});
  metadata_tree_.put({key_by_time(group, id, delivery), ""});
}

bool StreamGroups::Editor::acknowledge(uint64_t group, StreamId id) {
  const Cursor at = metadata_tree_.find(id_key(id, record_key(Kind::kPending, group)));
  if (!at) return false;
  notify_watcher<&EditWatcher::on_pending_entry_change>(group, id);
  const Delivery delivery = delivery_in(at.value());
  metadata_tree_.erase(at);
  unlink(metadata_tree_, group, id, delivery);
  return true;
}

}  // namespace raftkv::data
