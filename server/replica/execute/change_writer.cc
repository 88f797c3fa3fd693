#include "server/replica/execute/change_writer.h"

#include <absl/container/inlined_vector.h>
#include <fmt/compile.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/printable_key.h"
#include "base/text/reply_markers.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/json.h"

namespace raftkv::server {
namespace {

// Only an event with the fields of a hash needs the heap.
using EventWords = absl::InlinedVector<std::string_view, 18>;

// A trim drops this fraction of the events, so that trims and their `gap` events are rare.
constexpr uint64_t kTrimDivisor = 16;

void add_event_field(EventWords& words, std::string_view name, std::string_view value) {
  words.push_back(name);
  words.push_back(value);
}

std::string_view digits_of(const fmt::format_int& number) {
  return {number.data(), number.size()};
}

bool add_hash_fields(const data::Hash& hash, data::TimeMs time, size_t limit, EventWords& words,
                     std::string& names) {
  constexpr std::string_view kFieldPrefix = "f:";
  // Expired fields count until they are deleted, so that the limit also bounds this loop.
  size_t bytes = 0;
  for (data::Cursor at = hash.first(); at; at.next()) {
    bytes += at.key().size() + at.value().size();
    if (bytes > limit) return false;
  }
  names.reserve(bytes + hash.size() * kFieldPrefix.size());  // `words` points into it
  data::Clock clock = data::Clock::at(time);
  data::LiveHash(hash, clock).for_each([&](const data::Record& field) {
    const size_t begin = names.size();
    names.append(kFieldPrefix).append(field.key);
    add_event_field(words, std::string_view(names).substr(begin), field.value);
  });
  return true;
}

// False if the value is too large, or of a type that events omit. `words` may point into `text`.
bool add_event_value(const KeyChange& change, data::TimeMs now, size_t limit, EventWords& words,
                     std::string& text) {
  if (change.type == data::Type::kHash) {
    const data::TimeMs last_seen = change.op == ChangeOp::kExpired ? change.expiry - 1 : now;
    return add_hash_fields(data::view_of<data::Hash>(change.value), last_seen, limit, words, text);
  }
  if (change.type == data::Type::kJson) {
    const data::json::Value root = data::view_of<data::Json>(change.value).root();
    if (root.text_bytes() > limit) return false;
    root.append_text(text);
    add_event_field(words, "value", text);
    return true;
  }
  if (change.type != data::Type::kString || change.value.string().size() > limit) return false;
  add_event_field(words, "value", change.value.string());
  return true;
}

}  // namespace

// Each trim looks at all groups, and may append an event with the name of each.
std::string validate_change_groups(const data::Stream& stream) {
  constexpr size_t kGroupsMax = 64;
  constexpr size_t kNameBytesMax = 256;
  if (stream.groups().size() > kGroupsMax) {
    return fmt::format(
        "ERR a change stream can have at most {} consumer groups; remove unused groups with XGROUP "
        "DESTROY, or read with XREAD",
        kGroupsMax);
  }
  const auto fits = [](const auto& group) { return group.name.size() <= kNameBytesMax; };
  if (std::ranges::all_of(stream.groups().all(), fits)) return "";
  return fmt::format("ERR the consumer group names of a change stream must not exceed {} bytes",
                     kNameBytesMax);
}

ChangeWriter::ChangeWriter(Item& item, StateMachine& state, const ChangeRule& rule)
    : item_(item), state_(state), rule_(rule), last_id_(stream().head().last_id) {}

// The stream is trimmed before the item's events are added, so an item never drops its own.
void ChangeWriter::write(const StreamChanges& changes, bool of_client) {
  check_groups(changes);
  if (item_.stopped()) return;
  if ((rule_.keep || changes.writes || !changes.keys.empty()) && !changes.follows_own_events)
    trim();
  const bool blocked = rule_.keep && !item_.stopped() && is_full();
  if (blocked && of_client &&
      (changes.writes || (!changes.keys.empty() && item_.change_streams_overflow()))) {
    return item_.stop(fmt::format(
        "{} {} is full; its consumer groups must acknowledge older events "
        "first. No changes were made. Run 'raftkv-cli changes list' to find the slowest group",
        kChangeStreamFullMarker, printable_key(rule_.stream)));
  }
  size_t left = changes.keys.size();
  if (changes.flushes) {
    last_id_ = changes.last_id_before_flush;
    append({"op", "flush", "left", std::to_string(left)});
  }
  // A blocked stream gets a `put` when a field expires. Its value would repeat for each field.
  // The value of an expired key would repeat for each rule, so it needs free memory.
  for (const KeyChange& change : changes.keys) {
    const bool omits_value = blocked && (change.op == ChangeOp::kPut || item_.exceeds_maxmemory());
    if (!item_.stopped()) append_change(change, --left, omits_value);
  }
}

void ChangeWriter::write_marker(std::string_view op) {
  append({"op", op});
}

void ChangeWriter::check_groups(const StreamChanges& changes) {
  const std::string error = changes.creates_group ? validate_change_groups(stream()) : "";
  if (!error.empty()) return item_.stop(error);
  // Replacing the gap instead would keep a reader busy that deletes whatever it has read.
  const auto exists = [this](data::StreamId id) { return static_cast<bool>(stream().find(id)); };
  if (!std::ranges::all_of(changes.unread_gaps, exists)) {
    return item_.stop(
        "ERR cannot delete a 'gap' event that its consumer group has not read; use XACKDEL with "
        "ACKED, or XTRIM. No changes were made");
  }
  if (changes.gaps.empty()) return;
  for (const auto& [group, through] : changes.gaps) {
    if (!item_.stopped() && stream().groups().find(group)) append_gap(group, through);
  }
  trim();
  // KEEP must not refuse the commands that relieve a stream, so maxmemory bounds these events.
  item_.raise_memory_class(MemoryClass::kLimited);
}

void ChangeWriter::trim() {
  if (item_.stopped() || !is_full()) return;
  const uint64_t size = stream().size();
  std::vector<std::pair<std::string, uint64_t>> acknowledged;
  uint64_t acknowledged_by_all = size;
  for (const auto& [name, group] : stream().groups().all()) {
    acknowledged.emplace_back(name, count_acknowledged(stream(), group));
    acknowledged_by_all = std::min(acknowledged_by_all, acknowledged.back().second);
  }
  const uint64_t droppable = rule_.keep ? acknowledged_by_all : size;
  uint64_t dropped = 0;
  uint64_t through = 0;
  while (dropped < droppable && !item_.stopped() && is_full()) {
    const uint64_t count = std::min((size - dropped) / kTrimDivisor + 1, droppable - dropped);
    through = stream().at(count - 1).id().seq;
    dropped += count;
    // Without DELREF, the pending list of a reader that never acknowledges would grow forever.
    run({"XTRIM", rule_.stream, "MAXLEN", std::to_string(size - dropped), "DELREF"});
  }
  if (dropped <= acknowledged_by_all) return;
  run({"RAFT.CHANGES", "DROPPED", rule_.stream, std::to_string(dropped - acknowledged_by_all)});
  for (const auto& [group, count] : acknowledged) {
    if (count < dropped) append_gap(group, through);
  }
}

void ChangeWriter::append_gap(std::string_view group, uint64_t through) {
  append({"op", "gap", "group", group, "through", std::to_string(through)});
}

void ChangeWriter::append_change(const KeyChange& change, size_t left, bool omits_value) {
  const fmt::format_int left_text(left);
  const fmt::format_int expires(DataContext::shift_time(change.expiry, -state_.unix_epoch()));
  EventWords words;
  add_event_field(words, "op", kChangeOpNames[static_cast<size_t>(change.op)]);
  add_event_field(words, "key", change.key.substr(0, kEventKeyBytesMax));
  add_event_field(words, "left", digits_of(left_text));
  if (change.key.size() > kEventKeyBytesMax) add_event_field(words, "cut", "1");
  if (change.type) add_event_field(words, "type", data::type_name(*change.type));
  if (change.expiry != data::kNoExpiry) add_event_field(words, "expires", digits_of(expires));
  std::string text;
  const bool has_value = change.op == ChangeOp::kPut || change.op == ChangeOp::kExpired;
  if (has_value && rule_.value_bytes_max != 0 &&
      (omits_value ||
       !add_event_value(change, item_.clock().now, rule_.value_bytes_max, words, text))) {
    add_event_field(words, "omitted", "1");
  }
  append(words);
}

void ChangeWriter::append(Args fields) {
  static const CommandSpec& xadd = *CommandTable::instance().find("xadd");
  // If the source is lost during a slot move, the key may hold a partial copy of another type.
  if (last_id_ == data::StreamId()) {
    const data::Entry* entry = state_.keyspace(rule_.database).find_stored(rule_.stream);
    if (entry != nullptr && data::type_of(*entry) != data::Type::kStream)
      run({"DEL", rule_.stream});
  }
  const int64_t unix_ms = DataContext::shift_time(item_.clock().now, -state_.unix_epoch());
  last_id_ = {std::max(last_id_.ms, static_cast<uint64_t>(unix_ms)), last_id_.seq + 1};
  char id[2 * sizeof(data::IntBuffer)];
  const char* const end = fmt::format_to(+id, FMT_COMPILE("{}-{}"), last_id_.ms, last_id_.seq);
  EventWords words{"XADD", rule_.stream, std::string_view(id, end)};
  words.insert(words.end(), fields.begin(), fields.end());
  item_.run_on_change_stream(rule_, xadd, words);
}

void ChangeWriter::run(std::initializer_list<std::string_view> words) {
  item_.run_on_change_stream(rule_, *CommandTable::instance().resolve(words), words);
}

}  // namespace raftkv::server
