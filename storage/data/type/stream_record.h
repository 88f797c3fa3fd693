// The keys of a stream's records in its two trees, for the files stream*.cc.
#pragma once

#include <string>
#include <string_view>

#include "storage/data/btree/btree.h"
#include "storage/data/primitives/stream_id.h"
#include "storage/data/type/packing.h"

namespace raftkv::data {

inline constexpr Form kStreamForm{Order::kBytes, ValueForm::kAny};

// The kinds of records in the second tree. The kind is the first byte of a record's key.
enum class StreamRecord : char {
  kHead,       // Stream::Head
  kNames,      // Stream::names()
  kGroup,      // group -> last ID, entries read, name
  kConsumer,   // group, consumer -> when it was seen, name
  kPending,    // group, ID -> consumer, time, count
  kOwned,      // group, consumer, ID
  kByTime,     // group, whether it has a consumer, time of the delivery, ID
  kProducers,  // StreamProducers::State
  kMessage,    // producer, message -> ID
  kProduced,   // producer, ID, message
};

inline std::string record_key(StreamRecord kind) {
  return std::string(1, static_cast<char>(kind));
}
inline std::string record_key(StreamRecord kind, uint64_t group) {
  std::string key = record_key(kind);
  append_plain(key, group);
  return key;
}
inline std::string record_key(StreamRecord kind, uint64_t group, uint64_t consumer) {
  std::string key = record_key(kind, group);
  append_plain(key, consumer);
  return key;
}

struct RecordSpan {
  uint64_t first;
  uint64_t size;
};

// Returns the range of the records whose keys begin with `prefix`.
inline RecordSpan records_of(const BTree& pages, std::string_view prefix) {
  const auto rank = [&](std::string_view key) {
    const Cursor at = pages.find_from(key);
    return at ? at.rank() : pages.size();
  };
  // The next prefix of the same length. There is one, because the first byte is a low number.
  std::string next(prefix);
  while (next.back() == static_cast<char>(0xff)) next.pop_back();
  ++next.back();
  const uint64_t first = rank(prefix);
  return {first, rank(next) - first};
}

// Appends `id` to `prefix` in a form that sorts like the IDs, and usually takes 8 bytes, not 16.
inline std::string id_key(StreamId id, std::string prefix = {}) {
  append_ordered(prefix, id.ms);
  append_ordered(prefix, id.seq);
  return prefix;
}
inline StreamId take_id(std::string_view& bytes) {
  const uint64_t ms = take_ordered(bytes);
  return {ms, take_ordered(bytes)};
}

}  // namespace raftkv::data
