#include "storage/snapshot/format/stream_node.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "storage/data/type/packing.h"

namespace raftkv::storage {
namespace {

using data::Stream;
using data::StreamId;

// Redis's defaults for stream-node-max-bytes and stream-node-max-entries.
constexpr size_t kNodeBytesMax = 4096;
constexpr unsigned kNodeEntriesMax = 100;

// Each entry has at least four elements with two bytes each.
constexpr size_t kEntryBytesMin = 8;

constexpr uint64_t kDeleted = 1;
constexpr uint64_t kSameNames = 2;

constexpr uint64_t elements_of_entry(bool same_names, uint64_t fields) {
  return same_names ? 3 + fields : 4 + 2 * fields;
}

uint64_t count_packed_names(std::string_view texts) {
  uint64_t count = 0;
  for (; !texts.empty(); ++count) data::take_text(texts);
  return count;
}

// Returns how many leading names are equal in two lists of length-prefixed names.
uint64_t count_equal_leading_names(std::string_view a, std::string_view b) {
  uint64_t count = 0;
  for (; !a.empty() && !b.empty() && data::take_text(a) == data::take_text(b);) ++count;
  return count;
}

bool has_names(Stream::Fields fields, std::string_view names) {
  while (fields.left() != 0 && !names.empty()) {
    if (data::take_text(names) != fields.next().name) return false;
  }
  return fields.left() == 0 && names.empty();
}

}  // namespace

// --- writing -----------------------------------------------------------------------------------

StreamNodeWriter::StreamNodeWriter(StreamId id, std::string_view names)
    : id_(id), names_(names), name_count_(count_packed_names(names)) {
  append(0);  // the number of entries: finish() fills it in
  append(0);
  append(name_count_);
  while (!names.empty()) elements_.append(data::take_text(names));
  append(0);
}

void StreamNodeWriter::append(uint64_t number) {
  elements_.append_integer(static_cast<int64_t>(number));
}

bool StreamNodeWriter::is_full_for(const Stream::Iterator& entry) const {
  if (entries_ == kNodeEntriesMax) return true;
  size_t bytes = elements_.size();
  for (Stream::Fields fields = entry.fields(); fields.left() != 0;) {
    const Stream::Field field = fields.next();
    bytes += field.name.size() + field.value.size();
  }
  return bytes >= kNodeBytesMax;
}

void StreamNodeWriter::add(const Stream::Iterator& entry) {
  const StreamId id = entry.id();
  Stream::Fields fields = entry.fields();
  const uint64_t count = fields.left();
  const bool same_names = count == name_count_ && has_names(fields, names_);
  append(same_names ? kSameNames : 0);
  append(id.ms - id_.ms);
  append(id.seq - id_.seq);
  if (!same_names) append(count);
  while (fields.left() != 0) {
    const Stream::Field field = fields.next();
    if (!same_names) elements_.append(field.name);
    elements_.append(field.value);
  }
  append(elements_of_entry(same_names, count));
  ++entries_;
}

std::string StreamNodeWriter::finish() {
  std::string listpack = elements_.finish();
  ListpackWriter::set_first(listpack, entries_);
  return listpack;
}

// --- reading -----------------------------------------------------------------------------------

StreamNodeReader::StreamNodeReader(StreamId id, std::string_view listpack)
    : id_(id), bytes_(listpack.size()), elements_(listpack) {}

bool StreamNodeReader::number(uint64_t& value) {
  const std::optional<int64_t> integer = elements_.next_integer();
  value = static_cast<uint64_t>(integer.value_or(0));
  return integer.has_value();
}

bool StreamNodeReader::skip(uint64_t elements) {
  std::string_view element;
  for (; elements != 0; --elements) {
    if (!elements_.next(element)) return false;
  }
  return true;
}

bool StreamNodeReader::read_head() {
  uint64_t deleted = 0;
  uint64_t end = 0;
  if (!number(entries_) || !number(deleted) || !number(name_count_)) return false;
  for (uint64_t left = name_count_; left != 0; --left) {
    std::string_view name;
    if (!elements_.next(name)) return false;
    data::append_text(names_, name);
  }
  return number(end) && end == 0 && entries_ <= bytes_ / kEntryBytesMin;
}

bool StreamNodeReader::read_entries(Stream::Builder& stream) {
  const uint64_t before = stream.size();
  shared_name_count_ = before == 0 ? 0 : count_equal_leading_names(stream.names(), names_);
  while (!elements_.ended_intact()) {
    if (!read_entry(stream) || stream.size() - before > entries_) return false;
  }
  return stream.size() - before == entries_;
}

bool StreamNodeReader::read_entry(Stream::Builder& stream) {
  uint64_t flags = 0;
  StreamId id;
  if (!number(flags) || !number(id.ms) || !number(id.seq)) return false;
  const bool same_names = (flags & kSameNames) != 0;
  uint64_t fields = name_count_;
  if (!same_names && !number(fields)) return false;
  // Not constructed for deleted entries: while the stream is empty, new_entry() takes time
  // linear in the node's field names.
  std::optional<data::NewEntry> entry;
  if ((flags & kDeleted) != 0) {
    if (!skip(same_names ? fields : 2 * fields)) return false;
  } else if (!read_fields(same_names, fields, entry.emplace(stream.new_entry(names_)))) {
    return false;
  }
  uint64_t elements = 0;
  if (!number(elements) || elements != elements_of_entry(same_names, fields)) return false;
  if (!entry) return true;
  id = {id_.ms + id.ms, id_.seq + id.seq};
  if (!stream.add(id, *entry)) return false;
  if (stream.size() == 1) shared_name_count_ = count_equal_leading_names(stream.names(), names_);
  return true;
}

bool StreamNodeReader::read_fields(bool same_names, uint64_t fields, data::NewEntry& entry) {
  std::string_view names = names_;
  std::string name;
  std::string_view text;
  size_t bytes = 0;
  for (uint64_t i = 0; i < fields; ++i) {
    if (!same_names) {
      if (!elements_.next(text)) return false;
      name.assign(text);
    }
    if (!elements_.next(text)) return false;
    const std::string_view field = same_names ? data::take_text(names) : name;
    bytes += field.size() + text.size() + 2 * Stream::kFieldBytes;
    if (bytes > Stream::kEntryBytesMax) return false;
    if (same_names && i < shared_name_count_) {
      // The name is known to be a shared one. add() would compare it again, which is slow for many
      // short entries with long names.
      entry.add_value(text);
    } else {
      entry.add({field, text});
    }
  }
  return true;
}

}  // namespace raftkv::storage
