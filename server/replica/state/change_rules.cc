#include "server/replica/state/change_rules.h"

#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/printable_key.h"
#include "server/command/admin/changes_command.h"
#include "server/command/core/local_text.h"
#include "server/command/stream/ids.h"

namespace raftkv::server {

namespace {

const data::Entry* find_change_stream(const ChangeRule& rule, const data::Databases& databases) {
  const data::Entry* entry = databases.at(rule.database).find_stored(rule.stream);
  return entry != nullptr && data::type_of(*entry) == data::Type::kStream ? entry : nullptr;
}

// The memory that a trim to the newest `count` entries would leave. It trims a copy-on-write copy,
// which takes logarithmic time.
size_t memory_of_newest(const data::Entry& stream, uint64_t count) {
  data::LazyFreeQueue garbage;
  data::Trees trees = data::share(stream).take_trees();
  data::Stream::Editor copy(trees, garbage);
  copy.erase_oldest(copy.size() - count);
  return copy.entries_memory();
}

void measure_slowest_group(const data::Stream& events, data::TimeMs now,
                           ChangeStreamStatus& status) {
  const data::StreamGroups groups = events.groups();
  const auto group = groups.find(status.slowest_group).value();
  status.undelivered = events.count_after(group.last_id);
  status.pending = groups.pending_count(group.number);
  const auto oldest = groups.pending(group.number, events.first_id());
  if (!oldest) return;
  const data::StreamGroups::Delivery delivery = oldest.delivery();
  status.oldest_pending = {
      .id = stream::id_text(oldest.id()),
      .consumer = printable_key(groups.consumer_name(group.number, delivery.consumer)),
      .idle_ms = static_cast<uint64_t>(now - std::clamp<data::TimeMs>(delivery.time_ms, 0, now))};
}

ChangeStreamStatus measure_stream(const ChangeRule& rule, const data::Databases& databases,
                                  data::TimeMs now) {
  const data::Entry* entry = find_change_stream(rule, databases);
  const auto stream = data::view_of<data::Stream>(entry);
  ChangeStreamStatus status{.rule = rule,
                            .bytes = stream.entries_memory(),
                            .events = stream.size(),
                            .last_number = stream.head().last_id.seq,
                            .groups = stream.groups().size()};
  for (const auto& [name, group] : stream.groups().all()) {
    status.has_unread_gap |= precedes_trimmed_events(stream, group);
    const uint64_t backlog = stream.size() - count_acknowledged(stream, group);
    if (backlog <= status.backlog) continue;
    status.backlog = backlog;
    status.slowest_group = name;
  }
  if (entry == nullptr || status.backlog == 0) return status;
  status.backlog_bytes = memory_of_newest(*entry, status.backlog);
  measure_slowest_group(stream, now, status);
  return status;
}

}  // namespace

data::Stream stream_of(const ChangeRule& rule, const data::Databases& databases) {
  return data::view_of<data::Stream>(find_change_stream(rule, databases));
}

bool is_blocked(const ChangeRule& rule, const data::Databases& databases) {
  if (!rule.keep) return false;
  const data::Stream stream = stream_of(rule, databases);
  const auto needs_oldest = [&stream](const auto& group) {
    return count_acknowledged(stream, group.info) == 0;
  };
  return stream.entries_memory() > rule.bytes_max &&
         std::ranges::any_of(stream.groups().all(), needs_oldest);
}

uint64_t count_acknowledged(const data::Stream& stream, const data::StreamGroups::Group& group) {
  const uint64_t delivered = stream.size() - stream.count_after(group.last_id);
  const auto pending = stream.groups().pending(group.number, stream.first_id());
  return pending ? std::min(delivered, stream.count_before(pending.id())) : delivered;
}

uint64_t last_trimmed_number(const data::Stream& stream) {
  if (stream.size() == 0) return stream.head().last_id.seq;
  return std::max<uint64_t>(stream.first_id().seq, 1) - 1;
}

bool precedes_trimmed_events(const data::Stream& stream, const data::StreamGroups::Group& group) {
  const data::StreamId oldest = stream.size() == 0 ? stream.head().last_id : stream.first_id();
  // Events that a flush has deleted do not count, because the flush has also deleted the groups.
  const bool was_trimmed = stream.head().entries_added != stream.size();
  return was_trimmed && group.last_id < oldest && group.last_id.seq < last_trimmed_number(stream);
}

size_t ChangeRules::index_of(const DatabaseKeyView& stream) const {
  const auto at = std::ranges::lower_bound(records_, stream, {}, &Record::key);
  if (at == records_.end() || at->key() != stream) return size();
  return static_cast<size_t>(at - records_.begin());
}

std::vector<ChangeRule> ChangeRules::within(const SlotSet& slots) const {
  std::vector<ChangeRule> rules;
  for (const Record& record : records_) {
    if (record.rule.lies_within(slots)) rules.push_back(record.rule);
  }
  return rules;
}

std::vector<ChangeStreamStatus> ChangeRules::status(const SlotSet& slots,
                                                    const data::Databases& databases,
                                                    data::TimeMs now) const {
  const auto unix_ms = static_cast<uint64_t>(DataContext::shift_time(now, -databases.unix_epoch()));
  std::vector<ChangeStreamStatus> all;
  for (const auto& [rule, drops] : records_) {
    if (!slots.contains(rule.slots.first)) continue;
    ChangeStreamStatus& status = all.emplace_back(measure_stream(rule, databases, now));
    status.dropped = drops.events;
    status.has_unread_gap &= drops.events != 0;
    if (drops.events != 0)
      status.dropped_age_s = (unix_ms - std::min(unix_ms, drops.last_unix_ms)) / 1000;
  }
  return all;
}

void ChangeRules::run(StateOperation operation, DataContext& context) {
  data::UndoLog& undo = context.databases.undo();
  if (operation == StateOperation::kSetChangeRule) {
    const auto rule = parse_change_rule(context.args, context.database);
    RAFTKV_CHECK(rule, "the log holds a rule that this version does not know; upgrade this node");
    set({&*rule, 1}, undo);
    return context.reply.ok();
  }
  const size_t index = index_of({context.database, context.args[kChangeStreamAt]});
  if (index == size()) return context.reply.integer(0);
  if (operation == StateOperation::kCountDroppedEvents) {
    count_drops(index, context);
  } else {
    std::vector<Record> next = records_;
    next.erase(next.begin() + static_cast<ptrdiff_t>(index));
    change(std::move(next), undo);
  }
  context.reply.integer(1);
}

void ChangeRules::count_drops(size_t index, DataContext& context) {
  Drops& drops = records_[index].drops;
  if (data::UndoLog& undo = context.databases.undo(); undo.needs_record())
    undo.add([this, index, drops] { records_[index].drops = drops; }, sizeof drops);
  drops.events += static_cast<uint64_t>(parse_integer(context.args.back()).value_or(0));
  drops.last_unix_ms = static_cast<uint64_t>(context.to_unix(context.clock.now));
}

void ChangeRules::set(std::span<const ChangeRule> rules, data::UndoLog& undo) {
  std::vector<Record> next = records_;
  for (const ChangeRule& rule : rules) {
    const DatabaseKeyView key{rule.database, rule.stream};
    const auto at = std::ranges::lower_bound(next, key, {}, &Record::key);
    if (at != next.end() && at->key() == key) {
      at->rule = rule;
    } else {
      next.insert(at, {rule});
    }
  }
  change(std::move(next), undo);
}

void ChangeRules::keep_only(const SlotSet& slots, data::UndoLog& undo) {
  std::vector<Record> next = records_;
  std::erase_if(next, [&slots](const Record& record) { return !record.rule.lies_within(slots); });
  change(std::move(next), undo);
}

void ChangeRules::change(std::vector<Record> records, data::UndoLog& undo) {
  if (records == records_) return;
  const size_t bytes = size() * sizeof(Record) + encode().size();
  std::swap(records, records_);
  if (undo.needs_record())
    undo.add([this, before = std::move(records)] { records_ = before; }, bytes);
}

std::string ChangeRules::encode() const {
  std::string bytes;
  for (const auto& [rule, drops] : records_) {
    rule.encode(bytes);
    put_varint(bytes, drops.events);
    put_varint(bytes, drops.last_unix_ms);
  }
  return bytes;
}

Result<ChangeRules> ChangeRules::decode(std::string_view bytes) {
  ChangeRules rules;
  WireReader in(bytes);
  while (!in.rest().empty()) {
    Record record{ChangeRule::decode(in), {in.varint("a count"), in.varint("a time")}};
    if (record.rule.database >= data::Databases::kMax) in.fail("invalid ", "database number");
    if (!rules.empty() && record.key() <= rules.records_.back().key())
      in.fail("invalid ", "order of rules");
    rules.records_.push_back(std::move(record));
  }
  if (in.failed()) return std::unexpected(in.error());
  return rules;
}

data::Keyspace::Digest ChangeRules::digest() const {
  if (empty()) return {};
  const std::string bytes = encode();
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  return {hash.low64, hash.high64};
}

}  // namespace raftkv::server
