#include "client/transfer/key_writer.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <vector>

#include "storage/data/container.h"
#include "storage/data/type/bloom.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/list.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"
#include "storage/data/type/stream.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::client {
namespace {

// Fills commands such as RPUSH with elements.
class ElementBatcher {
 public:
  ElementBatcher(std::string_view command, std::string_view key, const Emit& emit)
      : words_{std::string(command), std::string(key)}, emit_(emit) {}

  void add(std::initializer_list<std::string_view> element) {
    constexpr size_t kBytesPerWord = 12;
    for (const std::string_view word : element) {
      words_.emplace_back(word);
      bytes_ += word.size() + kBytesPerWord;
    }
    if (bytes_ >= kSliceBytes) finish();
  }
  void finish() {
    if (bytes_ != 0) emit_(std::vector<std::string_view>(words_.begin(), words_.end()));
    words_.resize(2);
    bytes_ = 0;
  }

 private:
  std::vector<std::string> words_;
  size_t bytes_ = 0;
  const Emit& emit_;
};

void emit_string_slices(std::string_view value, std::string_view key, const Emit& emit) {
  emit({{"SET", key, value.substr(0, kSliceBytes)}});
  for (size_t at = kSliceBytes; at < value.size(); at += kSliceBytes) {
    emit({{"APPEND", key, value.substr(at, kSliceBytes)}});
  }
}

// For a value that commands can't build piece by piece. A large payload is built under the key.
void emit_restore(const data::ValueRef& value, std::string_view key, const Emit& emit) {
  const std::string payload = storage::dump_value(value).str();
  if (payload.size() <= kSliceBytes) return emit({{"RESTORE", key, "0", payload}});
  emit_string_slices(payload, key, emit);
  emit({{"RESTORE", key, "0", "", "STAGED"}});
}

void emit_keys_of(data::Cursor at, std::string_view command, std::string_view key,
                  const Emit& emit) {
  ElementBatcher elements(command, key, emit);
  for (; at; at.next()) elements.add({at.key()});
  elements.finish();
}

void emit_bloom(const data::Bloom& bloom, std::string_view key, const Emit& emit) {
  const data::Bloom::Header header = bloom.header();
  emit({{"BF.LOADCHUNK", key, "1", header.serialize()}});
  for (uint64_t offset = 0; offset < header.bytes();) {
    const std::string chunk = bloom.read(offset, std::min(header.bytes_from(offset), kSliceBytes));
    offset += chunk.size();
    if (chunk.find_first_not_of('\0') == std::string::npos) continue;
    emit({{"BF.LOADCHUNK", key, std::to_string(offset + 1), chunk}});
  }
}

void emit_hash(const data::Hash& hash, std::string_view key, const Emit& emit) {
  ElementBatcher fields("HSET", key, emit);
  for (data::Cursor at = hash.first(); at; at.next()) fields.add({at.key(), at.value()});
  fields.finish();
  if (hash.size_with_expiry() == 0) return;
  for (data::Cursor at = hash.first(); at; at.next()) {
    const data::TimeMs expiry = hash.expiry(at.key());
    if (expiry == data::kNoExpiry) continue;
    emit({{"HPEXPIREAT", key, std::to_string(expiry), "FIELDS", "1", at.key()}});
  }
}

void emit_sorted_set(const data::SortedSet& set, std::string_view key, const Emit& emit) {
  ElementBatcher members("ZADD", key, emit);
  for (auto at = set.at(0); at; at.next()) members.add({fmt::to_string(at.score()), at.member()});
  members.finish();
}

std::string stream_id_text(data::StreamId id) {
  return fmt::format("{}-{}", id.ms, id.seq);
}

// Emits a RESTORE of the stream with its groups but no entries, then XADDs and XSETID. Only RESTORE
// can recreate a pending entry whose stream entry was deleted.
void emit_stream(const data::ValueRef& value, std::string_view key, const Emit& emit) {
  const auto stream = data::view_of<data::Stream>(value);
  data::Keyspace scratch(0);
  scratch.set_value(key, value);
  {
    auto groups_only = scratch.edit<data::Stream>(key);
    if (stream.size() != 0) groups_only->erase_oldest(stream.size());
    groups_only->set_head({});
  }
  data::Clock clock;
  const data::ValueRef groups = data::share(*scratch.find(key, clock));
  emit_restore(groups, key, emit);
  for (auto at = stream.at(0); at; at.next()) {
    const std::string id = stream_id_text(at.id());
    std::vector<std::string_view> words = {"XADD", key, id};
    for (auto fields = at.fields(); fields.left() != 0;) {
      const data::Stream::Field field = fields.next();
      words.insert(words.end(), {field.name, field.value});
    }
    emit(words);
  }
  const data::Stream::Head head = stream.head();
  emit({{"XSETID", key, stream_id_text(head.last_id), "ENTRIESADDED",
         std::to_string(head.entries_added), "MAXDELETEDID", stream_id_text(head.max_deleted_id)}});
}

void emit_container_slices(const data::ValueRef& value, std::string_view key, const Emit& emit) {
  using data::view_of;
  emit({{"DEL", key}});
  switch (value.type()) {
    case data::Type::kBloom:
      return emit_bloom(view_of<data::Bloom>(value), key, emit);
    case data::Type::kList:
      return emit_keys_of(view_of<data::List>(value).at(0), "RPUSH", key, emit);
    case data::Type::kSet:
      return emit_keys_of(view_of<data::Set>(value).first(), "SADD", key, emit);
    case data::Type::kHash:
      return emit_hash(view_of<data::Hash>(value), key, emit);
    case data::Type::kZset:
      return emit_sorted_set(view_of<data::SortedSet>(value), key, emit);
    case data::Type::kStream:
      return emit_stream(value, key, emit);
    case data::Type::kJson:  // a name, a string or a path may be too long for one command
    case data::Type::kString:
      return emit_restore(value, key, emit);
  }
}

// For RESTORE, 0 means no TTL.
std::string expiry_argument(const ImportedKey& key) {
  return std::to_string(key.expiry_ms ? std::max<int64_t>(*key.expiry_ms, 1) : 0);
}

}  // namespace

bool emit_whole_key(const ImportedKey& key, bool replace, size_t bytes_max, const Emit& emit) {
  const std::string expiry = expiry_argument(key);
  if (key.container == nullptr) {
    if (key.string.size() > bytes_max) return false;
    std::array<std::string_view, 6> set = {"SET", key.name, key.string, "PXAT", expiry};
    size_t count = key.expiry_ms ? 5 : 3;
    if (!replace) set.at(count++) = "NX";
    emit(Words(set).first(count));
    return true;
  }
  const storage::ValueDump dump = storage::dump_value(*key.container);
  if (dump.head.size() > bytes_max) return false;
  const std::string payload = dump.str();
  const std::string_view restore[] = {"RESTORE", key.name, expiry, payload, "ABSTTL", "REPLACE"};
  emit(Words(restore).first(replace ? 6 : 5));
  return true;
}

void emit_key_in_slices(const ImportedKey& key, const Emit& emit, size_t element_bytes_max) {
  if (key.container == nullptr) {
    emit_string_slices(key.string, key.name, emit);
  } else {
    bool fits = true;
    emit_container_slices(*key.container, key.name, [&](Words command) {
      size_t bytes = 0;
      for (const std::string_view word : command) bytes += word.size();
      // A command has up to a slice of other elements, too.
      fits &= bytes <= kSliceBytes || bytes - kSliceBytes <= element_bytes_max;
      if (fits) emit(command);
    });
    if (!fits) {
      emit({{"DEL", key.name}});
      emit_restore(*key.container, key.name, emit);
    }
  }
  if (key.expiry_ms) emit({{"PEXPIREAT", key.name, expiry_argument(key)}});
}

}  // namespace raftkv::client
