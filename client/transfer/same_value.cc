#include "client/transfer/same_value.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "storage/data/container.h"
#include "storage/data/type/bloom.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/json.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"
#include "storage/data/type/stream.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::client {
namespace {

// Walks two sequences side by side.
template <typename It, typename Same>
bool same_sequence(It a, It b, Same same) {
  for (; a && b; a.next(), b.next()) {
    if (!same(a, b)) return false;
  }
  return !a && !b;
}

bool same_string(std::string_view a, std::string_view b) {
  constexpr size_t kCountAt = 8;
  constexpr size_t kRegistersAt = 16;
  if (!a.starts_with("HYLL") || std::min(a.size(), b.size()) < kRegistersAt) return a == b;
  return a.substr(0, kCountAt) == b.substr(0, kCountAt) &&
         a.substr(kRegistersAt) == b.substr(kRegistersAt);
}

// For a type with one tree, whose records depend only on the content.
bool same_records(const data::ValueRef& a, const data::ValueRef& b) {
  return same_sequence(
      a.trees()[0].first(), b.trees()[0].first(),
      [](const auto& x, const auto& y) { return x.key() == y.key() && x.value() == y.value(); });
}

// Leaves out the bits per item. They decide no answer, and their last bit depends on the C library.
bool same_bloom(const data::ValueRef& a, const data::ValueRef& b) {
  const auto content = [](const data::ValueRef& value) {
    const auto bloom = data::view_of<data::Bloom>(value);
    data::Bloom::Header header = bloom.header();
    for (data::Bloom::Filter& filter : header.filters) filter.bits_per_item = 0;
    return header.serialize() + bloom.read(0, header.bytes());
  };
  return content(a) == content(b);
}

bool same_set(const data::Set& a, const data::Set& b) {
  data::Cursor at = a.first();
  while (at && b.has(at.key())) at.next();
  return !at && a.size() == b.size();
}

bool same_hash(const data::Hash& a, const data::Hash& b, int64_t now_ms) {
  for (data::Cursor at = a.first(); at; at.next()) {
    const data::TimeMs expiry = a.expiry(at.key());
    if (data::is_due(expiry, now_ms)) continue;
    const data::Cursor other = b.find(at.key());
    if (!other || other.value() != at.value() || b.expiry(at.key()) != expiry) return false;
  }
  return a.size() - a.count_due(now_ms) == b.size() - b.count_due(now_ms);
}

bool same_entry(const data::Stream::Iterator& a, const data::Stream::Iterator& b) {
  data::Stream::Fields of_a = a.fields();
  data::Stream::Fields of_b = b.fields();
  if (a.id() != b.id() || of_a.left() != of_b.left()) return false;
  while (of_a.left() != 0) {
    const data::Stream::Field one = of_a.next();
    const data::Stream::Field other = of_b.next();
    if (one.name != other.name || one.value != other.value) return false;
  }
  return true;
}

// Compares the entries, and the names and positions of the groups.
bool same_stream(const data::Stream& a, const data::Stream& b) {
  const auto same_group = [](const auto& one, const auto& other) {
    return one.name == other.name && one.info.last_id == other.info.last_id;
  };
  return a.head().last_id == b.head().last_id && same_sequence(a.at(0), b.at(0), same_entry) &&
         std::ranges::equal(a.groups().all(), b.groups().all(), same_group);
}

// Compares what same_stream() leaves out. The numbers of consumers can be compared across streams,
// because they are hashes of the names.
std::optional<Mismatch> mismatch_of_counters(const data::Stream& a, const data::Stream& b,
                                             const Tolerance& tolerance) {
  const auto same_delivery = [](const auto& one, const auto& other) {
    return one.id() == other.id() && one.delivery().consumer == other.delivery().consumer &&
           one.delivery().count == other.delivery().count;
  };
  const auto same_name = [](const auto& one, const auto& other) { return one.name == other.name; };
  const auto same_group = [&](const auto& one, const auto& other) {
    return (tolerance.ignores_stream_counters ||
            one.info.entries_read == other.info.entries_read) &&
           std::ranges::equal(a.groups().consumers(one.info.number),
                              b.groups().consumers(other.info.number), same_name) &&
           same_sequence(a.groups().pending(one.info.number, data::StreamId{}),
                         b.groups().pending(other.info.number, data::StreamId{}), same_delivery);
  };
  if (!tolerance.ignores_stream_counters && (a.head().entries_added != b.head().entries_added ||
                                             a.head().max_deleted_id != b.head().max_deleted_id)) {
    return Mismatch{Mismatch::Kind::kValue, "has different stream counters"};
  }
  if (std::ranges::equal(a.groups().all(), b.groups().all(), same_group)) return std::nullopt;
  return Mismatch{Mismatch::Kind::kGroupState,
                  "has different consumers or counters in its consumer groups"};
}

// True if `a` and `b`, which must have the same type, have equal contents.
bool same_value(const data::ValueRef& a, const data::ValueRef& b, int64_t now_ms) {
  using data::view_of;
  switch (a.type()) {
    case data::Type::kString:
      return same_string(a.string(), b.string());
    case data::Type::kList:
      return same_records(a, b);
    case data::Type::kSet:
      return same_set(view_of<data::Set>(a), view_of<data::Set>(b));
    case data::Type::kHash:
      return same_hash(view_of<data::Hash>(a), view_of<data::Hash>(b), now_ms);
    case data::Type::kZset:
      return same_sequence(view_of<data::SortedSet>(a).at(0), view_of<data::SortedSet>(b).at(0),
                           [](const auto& x, const auto& y) {
                             return x.member() == y.member() && x.score() == y.score();
                           });
    case data::Type::kStream:
      return same_stream(view_of<data::Stream>(a), view_of<data::Stream>(b));
    case data::Type::kJson:  // Redis reorders the members of an object when it deletes one
      return equal(view_of<data::Json>(a).root(), view_of<data::Json>(b).root(),
                   data::json::Numbers::kByValue);
    case data::Type::kBloom:
      return same_bloom(a, b);
  }
  return false;
}

// Returns an empty ValueRef if the key is absent or has expired.
std::expected<data::ValueRef, storage::PayloadError> live_value(const KeyDump& dump,
                                                                int64_t now_ms) {
  if (dump.payload.empty() || (dump.expiry_ms && *dump.expiry_ms <= now_ms))
    return data::ValueRef();
  auto value = storage::restore_value(dump.payload);
  if (!value || value->type() != data::Type::kHash) return value;
  const auto hash = data::view_of<data::Hash>(*value);
  return hash.count_due(now_ms) == hash.size() ? data::ValueRef() : *value;
}

}  // namespace

std::optional<Mismatch> mismatch_of(const KeyDump& theirs, const KeyDump& ours, int64_t now_ms,
                                    const Tolerance& tolerance) {
  using Kind = Mismatch::Kind;
  const auto differs = [](std::string text) { return Mismatch{Kind::kValue, std::move(text)}; };
  const auto there = live_value(theirs, now_ms);
  const auto here = live_value(ours, now_ms);
  if (!here) return differs("could not be read from RaftKV: " + here.error().text);
  if (!there) {
    return Mismatch{*here ? Kind::kValue : Kind::kUnsupported,
                    "has a value that RaftKV cannot store: " + there.error().text};
  }
  if (!*there) return *here ? std::optional(differs("exists only in RaftKV")) : std::nullopt;
  if (!*here) return differs("is missing in RaftKV");
  if (there->type() != here->type()) return differs("has a different type");
  if (!same_value(*there, *here, now_ms)) return differs("has a different value");
  if (theirs.expiry_ms.has_value() != ours.expiry_ms.has_value()) {
    return differs(ours.expiry_ms ? "has a TTL in RaftKV but not on the source"
                                  : "has a TTL on the source but not in RaftKV");
  }
  const int64_t later = ours.expiry_ms.value_or(0) - theirs.expiry_ms.value_or(0);
  if (std::abs(later) > tolerance.expiry_slack_ms) {
    return Mismatch{later > 0 ? Kind::kLateTtl : Kind::kValue,
                    fmt::format("expires {} ms {} in RaftKV", std::abs(later),
                                later > 0 ? "later" : "earlier")};
  }
  if (there->type() != data::Type::kStream) return std::nullopt;
  return mismatch_of_counters(data::view_of<data::Stream>(*there),
                              data::view_of<data::Stream>(*here), tolerance);
}

}  // namespace raftkv::client
