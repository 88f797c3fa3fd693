#include "tests/sim/changes/stream_shadow.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <bitset>
#include <stdexcept>
#include <tuple>

#include "server/command/admin/changes_command.h"
#include "server/command/config/eviction.h"
#include "storage/data/digest.h"

namespace raftkv::sim {
namespace {

// The leader trims by the size of its own pages, which undos and snapshots have filled differently.
constexpr size_t kPageSlackBytes = 4096;
// The same applies to the leader's whole dataset, which has several streams and hash tables.
constexpr size_t kDatasetSlackBytes = 4 * kPageSlackBytes;

const std::map<std::string_view, uint64_t ChangeTotals::*> kEventCounts = {
    {"start", &ChangeTotals::start_events},     {"end", &ChangeTotals::end_events},
    {"put", &ChangeTotals::put_events},         {"del", &ChangeTotals::del_events},
    {"expired", &ChangeTotals::expired_events}, {"evicted", &ChangeTotals::evicted_events},
    {"flush", &ChangeTotals::flush_events},     {"gap", &ChangeTotals::gap_events}};

}  // namespace

std::optional<std::string> ChangeEvent::field(std::string_view name) const {
  for (size_t i = 0; i < fields.size(); i += 2) {
    if (fields[i] == name) return fields[i + 1];
  }
  return std::nullopt;
}

StreamShadow::Image StreamShadow::Image::of(const data::Entry& entry) {
  Image image{.type = data::type_of(entry), .expiry = data::expiry_of(entry)};
  if (image.type == data::Type::kString) {
    data::IntBuffer buffer;
    image.hash = std::hash<std::string_view>()(data::string_of(entry, buffer));
    image.string_bytes = data::string_length(entry);
    return image;
  }
  data::DigestSum sum(0);  // so that due fields count until they are deleted
  sum.add(entry, 0);
  while (sum.work(UINT64_MAX)) continue;
  image.hash = sum.sum().low;
  return image;
}

// Streams are left out, because they match only while they have no rule.
bool StreamShadow::covers(std::string_view key) const {
  if (!key.starts_with(rule_->prefix) || key.starts_with(StreamPlan::kNamePrefix)) return false;
  const uint16_t slot = key_slot(key);
  return slot >= rule_->slots.first && slot <= rule_->slots.last;
}

bool StreamShadow::wants(ChangeOp op) const {
  return std::bitset<8>(rule_->ops)[std::to_underlying(op)];
}

data::Stream StreamShadow::stream(const State& state) const {
  return data::view_of<data::Stream>(state.keyspace(plan_.database).find_stored(plan_.name));
}

void StreamShadow::require(bool condition, std::string_view what, std::string_view key) const {
  if (condition) return;
  const ChangeEvent last = events_.empty() ? ChangeEvent() : events_.back();
  throw std::runtime_error(fmt::format("{}: {}{}; the last event is {} {}", plan_.name, what, key,
                                       last.id, fmt::join(last.fields, " ")));
}

// --- changes of keys -----------------------------------------------------------------------------

void StreamShadow::after_command(const State& state, server::Args args, uint32_t database) {
  const std::string_view command = args[0];
  if (command == "RAFT.SHARD") check_rule(state);
  if (database != plan_.database && command != "FLUSHALL") return;
  if (command == "RAFT.CHANGES" && args[2] == plan_.name) {
    if (args[1] == "SET") set_rule(state, args);
    if (args[1] == "DEL") expected_marker_ = "end";
  }
  if (!is_active(state)) return;
  client_trimmed_ |= command == "XGROUP";  // which may give a gap for earlier deletions
  if (command == "FLUSHALL" || command == "FLUSHDB") {
    copy_.clear();
    expected_.clear();
    expected_marker_ = "flush";
  } else if (args.size() > 2 && args[1] == plan_.name) {
    if (command == "XADD") add_event(state, args);
    client_trimmed_ |= command == "XDEL" || args[2] == "MINID";  // the leader uses MAXLEN
  } else {
    const server::CommandSpec& spec = *server::CommandTable::instance().resolve(args);
    server::for_each_key(spec, args, [&](std::string_view key) {
      if (covers(key)) compare_key(state, std::string(key), command == server::kEvictCommand);
    });
  }
  bytes_ = stream(state).entries_memory();
}

void StreamShadow::after_expiry(const State& state) {
  if (is_active(state)) compare_all_keys(state);
}

void StreamShadow::set_rule(const State& state, server::Args args) {
  end_item();
  const auto old = std::exchange(rule_, server::parse_change_rule(args, plan_.database).value());
  owner_ = &state;
  check_rule(state);
  const auto selection = [](const ChangeRule& rule) {
    return std::tie(rule.prefix, rule.ops, rule.value_bytes_max, rule.slots);
  };
  if (old && selection(*old) == selection(*rule_)) return;
  expected_marker_ = "start";
  copy_.clear();
  state.keyspace(plan_.database).for_each([this](const data::Entry& entry) {
    if (covers(data::key_of(entry))) copy_.emplace(data::key_of(entry), Image::of(entry));
  });
}

void StreamShadow::compare_key(const State& state, const std::string& key, bool evicts) {
  require(left_ == 0, "the events of an item are interrupted by a write to ", key);
  std::optional<Image> before;
  std::optional<Image> after;
  if (const auto copied = copy_.extract(key)) before = copied.mapped();
  if (const data::Entry* entry = state.keyspace(plan_.database).find_stored(key))
    after = copy_[key] = Image::of(*entry);
  Expected& expected = expected_[key];
  if (before == after) return;
  if (before && (evicts || data::is_due(before->expiry, state.replay_inputs().time_ms()))) {
    const ChangeOp op = evicts ? ChangeOp::kEvicted : ChangeOp::kExpired;
    if (wants(op)) expected.removals.emplace_back(op, *before);
    if (!after) return;
  }
  expected.needs_write = wants(after ? ChangeOp::kPut : ChangeOp::kDel);
}

void StreamShadow::compare_all_keys(const State& state) {
  const data::Keyspace& keyspace = state.keyspace(plan_.database);
  Words changed;
  for (const auto& [key, image] : copy_) {
    const data::Entry* entry = keyspace.find_stored(key);
    if (entry == nullptr || Image::of(*entry) != image) changed.push_back(key);
  }
  keyspace.for_each([&](const data::Entry& entry) {
    const std::string_view key = data::key_of(entry);
    if (covers(key) && !copy_.contains(key)) changed.emplace_back(key);
  });
  for (const std::string& key : changed) compare_key(state, key, false);
}

// --- events --------------------------------------------------------------------------------------

void StreamShadow::add_event(const State& state, server::Args xadd) {
  events_.push_back({std::string(xadd[2]), Words(xadd.begin() + 3, xadd.end())});
  const ChangeEvent& event = events_.back();
  require(event.number() == events_.size(), "the numbers are not consecutive");
  const std::string op = event.field("op").value();
  ++(totals_.*kEventCounts.at(op));
  if (const auto* name = std::ranges::find(kChangeOpNames, op); name != std::end(kChangeOpNames)) {
    check_key_event(state, event, static_cast<ChangeOp>(name - kChangeOpNames));
  } else if (op == "gap") {
    require(!rule_->keep || client_trimmed_, "unacknowledged events were dropped despite KEEP");
  } else {
    require(op == std::exchange(expected_marker_, ""), "an event has no cause");
  }
  if (event.field("left")) check_place_in_item(event);
  if (op == "end") rule_.reset();
}

void StreamShadow::check_key_event(const State& state, const ChangeEvent& event, ChangeOp op) {
  const std::string key = event.field("key").value();
  require(wants(op) && expected_.contains(key), "an event has no cause");
  auto& removals = expected_[key].removals;
  if (op == ChangeOp::kExpired || op == ChangeOp::kEvicted) {
    require(!removals.empty() && removals.front().first == op, "an event has no cause");
    if (op == ChangeOp::kExpired) check_value(state, event, removals.front().second);
    removals.erase(removals.begin());
    return;
  }
  require(removals.empty(), "no event reports the earlier removal of ", key);
  require(copy_.contains(key) == (op == ChangeOp::kPut), "an event has the wrong op");
  if (op == ChangeOp::kPut) check_value(state, event, copy_.at(key));
  expected_.erase(key);
}

void StreamShadow::check_value(const State& state, const ChangeEvent& event,
                               const Image& image) const {
  require(event.field("type") == data::type_name(image.type), "an event has the wrong type");
  // Events have Unix times, which differ from the log's times after a step of the clock.
  const auto expires = event.field("expires");
  require((expires ? std::stoll(*expires) + state.unix_epoch() : data::kNoExpiry) == image.expiry,
          "an event has the wrong expire time");
  if (image.type != data::Type::kString) return;
  const auto value = event.field("value");
  if (event.field("op") == "expired" && !value && may_omit_expired_values(state))
    return require(rule_->value_bytes_max == 0 || event.field("omitted"), "a value is missing");
  const bool fits = rule_->value_bytes_max != 0 && image.string_bytes <= rule_->value_bytes_max;
  require(fits ? value && std::hash<std::string>()(*value) == image.hash : !value,
          "an event has the wrong value");
}

// Above maxmemory, a full stream omits the values of expired keys.
bool StreamShadow::may_omit_expired_values(const State& state) const {
  if (!rule_->keep || bytes_ + kPageSlackBytes <= rule_->bytes_max) return false;
  const size_t used =
      state.databases().live_memory() + state.once().bytes() + state.scripts().bytes();
  return maxmemory_ != 0 && used + kDatasetSlackBytes > maxmemory_;
}

void StreamShadow::check_place_in_item(const ChangeEvent& event) {
  const uint64_t left = std::stoull(event.field("left").value());
  require(left_ == 0 || left == left_ - 1, "`left` does not count down");
  // KEEP lets deletions pass, and also the `put` of a hash whose fields expire.
  const bool bounded =
      !rule_->keep || (event.field("op") == "put" && event.field("type") != "hash");
  // Evictions belong to the item of the write that has caused them.
  const bool evicts = event.field("op") == "evicted";
  entry_has_write_ |= !evicts;
  if (left_ == 0 && bounded && !(evicts && entry_has_write_))
    require(bytes_ <= rule_->bytes_max + kPageSlackBytes, "an item was added beyond MAXBYTES");
  left_ = left;
  if (left == 0) end_item();
}

void StreamShadow::end_item() {
  require(left_ == 0, "the events of an item are incomplete");
  require(expected_marker_.empty(), "an event is missing: ", expected_marker_);
  for (const auto& [key, expected] : expected_)
    require(!expected.needs_write && expected.removals.empty(), "an event is missing for ", key);
  expected_.clear();
}

// --- invariants ----------------------------------------------------------------------------------

void StreamShadow::after_entry(const State& state) {
  if (!state.shard().owns(slot_)) return;
  const auto [head, size, first] = stream(state).extent();
  require(head.last_id.seq == events_.size(), "the stream does not end with its last event");
  newest_deleted_ = size == 0 ? head.last_id.seq : std::max(first.seq - 1, head.max_deleted_id.seq);
  client_trimmed_ = entry_has_write_ = false;
  if (!rule_) return;
  if (owner_ != &state) change_owner(state);
  compare_all_keys(state);
  end_item();
}

// A handoff preserves Unix times, but the two shards' log times differ after a clock reset in one.
void StreamShadow::change_owner(const State& state) {
  ++totals_.moved_rules;
  const auto shift = state.unix_epoch() - std::exchange(owner_, &state)->unix_epoch();
  if (shift == 0) return;
  for (auto& [key, image] : copy_) {
    if (image.expiry != data::kNoExpiry) image.expiry += shift;
    // The digest of a hash includes the expire times of its fields.
    const data::Entry* entry = state.keyspace(plan_.database).find_stored(key);
    if (image.type == data::Type::kHash && entry != nullptr) image.hash = Image::of(*entry).hash;
  }
}

// No shard may serve a key of the rule's range without that rule and its stream.
void StreamShadow::check_rule(const State& state) const {
  const bool has_stream = state.shard().owns(slot_);
  if (rule_) {
    const SlotSet range(rule_->slots);
    require((range & state.shard().record().owned()) == (has_stream ? range : SlotSet()),
            "a shard owns only a part of the rule's range");
  }
  if (!has_stream) return;
  const server::ChangeRules& rules = state.change_rules();
  const size_t index = rules.index_of({plan_.database, plan_.name});
  require(index != rules.size() || !rule_, "the owner lacks the rule");
  require(index == rules.size() || rules.at(index) == rule_, "the owner has an outdated rule");
}

void StreamShadow::check_numbers(const State& state) const {
  const auto [head, size, first] = stream(state).extent();
  if (size == 0 || head.max_deleted_id >= first) return;
  require(first.seq + size - 1 == head.last_id.seq, "the numbers on a node are not consecutive");
}

}  // namespace raftkv::sim
