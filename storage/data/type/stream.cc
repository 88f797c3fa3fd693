#include "storage/data/type/stream.h"

#include "base/check.h"
#include "storage/data/edit_watcher.h"
#include "storage/data/type/packing.h"
#include "storage/data/type/stream_record.h"

namespace raftkv::data {

static_assert(std::has_unique_object_representations_v<Stream::Head>);

// --- reading -----------------------------------------------------------------------------------

Stream::Fields::Fields(std::string_view packed, std::string_view names)
    : packed_(packed), names_(names), left_(take_number(packed_)), shared_(take_number(packed_)) {}

Stream::Field Stream::Fields::next() {
  --left_;
  const bool shared = shared_ != 0;
  shared_ -= shared ? 1 : 0;
  const std::string_view name = take_text(shared ? names_ : packed_);
  return {name, take_text(packed_)};
}

StreamId Stream::Iterator::id() const {
  std::string_view key = at_.key();
  return take_id(key);
}

Stream::Head Stream::head() const {
  const Cursor at = metadata_tree_.find(record_key(StreamRecord::kHead));
  if (!at) return {};
  std::string_view bytes = at.value();
  return take_plain<Head>(bytes);
}

std::string_view Stream::names() const {
  const Cursor at = metadata_tree_.find(record_key(StreamRecord::kNames));
  return at ? at.value() : std::string_view();
}

Stream::Iterator Stream::find(StreamId id) const {
  return {entries_.find(id_key(id)), names()};
}

uint64_t Stream::count_before(StreamId id) const {
  const Cursor next = entries_.find_from(id_key(id));
  return next ? next.rank() : size();
}

uint64_t Stream::count_after(StreamId id) const {
  const auto next = id_after(id);
  return next ? size() - count_before(*next) : 0;
}

bool Stream::Extent::is_fragmented_from(StreamId id) const {
  const StreamId deleted = head.max_deleted_id;
  return size != 0 && deleted != StreamId{} && id <= deleted;
}

int64_t Stream::Extent::entries_added_at(StreamId id) const {
  const auto added = static_cast<int64_t>(head.entries_added);
  if (added == 0 || (size == 0 && id <= head.last_id)) return added;
  if (id != StreamId{} && id < head.max_deleted_id) return -1;
  if (id == head.last_id) return added;
  if (id > head.last_id || id > first_id || is_fragmented_from(first_id)) return -1;
  return static_cast<int64_t>(head.entries_added - size + (id == first_id ? 1 : 0));
}

// --- writing -----------------------------------------------------------------------------------

bool NewEntry::fits(size_t names, std::string_view next) {
  return names + next.size() <= Stream::kNamesBytesMax;
}

void NewEntry::add(const Stream::Field& field) {
  constexpr size_t kTypicalBodyBytes = 200;  // spares most entries several reallocations
  if (fields_ == 0) body_.reserve(kTypicalBodyBytes);
  if (defines_shared_names_) {
    if (shared_ == fields_ && fits(new_shared_names_.size(), field.name)) {
      append_text(new_shared_names_, field.name);
      ++shared_;
    }
  } else if (shared_ == fields_ && matched_name_bytes_ < names_.size()) {
    std::string_view rest = names_.substr(matched_name_bytes_);
    if (take_text(rest) == field.name) {
      matched_name_bytes_ = names_.size() - rest.size();
      ++shared_;
    }
  }
  if (shared_ <= fields_) append_text(body_, field.name);
  append_text(body_, field.value);
  ++fields_;
}

void NewEntry::add_value(std::string_view value) {
  std::string_view rest = names_.substr(matched_name_bytes_);
  take_text(rest);
  matched_name_bytes_ = names_.size() - rest.size();
  append_text(body_, value);
  ++shared_;
  ++fields_;
}

std::string NewEntry::packed() const {
  std::string packed;
  packed.reserve(body_.size() + 4);
  append_number(packed, fields_);
  append_number(packed, shared_);
  return packed.append(body_);
}

Stream::Editor::Editor(std::span<BTree> trees, LazyFreeQueue& lazy_free)
    : Stream(trees), entries_(trees[0]), metadata_tree_(trees[1]), lazy_free_(lazy_free) {
  if (entries_.exists()) return;
  entries_ = BTree(kStreamForm);
  metadata_tree_ = BTree(kStreamForm);
  set_head({});
}

void Stream::Editor::set_head(const Head& head) {
  std::string value;
  append_plain(value, head);
  metadata_tree_.put({record_key(StreamRecord::kHead), value});
}

void Stream::Editor::add(StreamId id, const NewEntry& entry) {
  const std::string key = id_key(id);
  RAFTKV_CHECK(size() == 0 || entries_.last().key() < key,
               "a new stream entry's ID is not above the last ID");
  notify_watcher<&EditWatcher::entry_added>(id);
  if (size() == 0) metadata_tree_.put({record_key(StreamRecord::kNames), entry.names()});
  entries_.put({key, entry.packed()});
}

bool Stream::Editor::erase(StreamId id) {
  const Cursor at = entries_.find(id_key(id));
  if (!at) return false;
  notify_watcher<&EditWatcher::entry_erased>(id);
  entries_.erase(at);
  forget_names_if_empty();
  return true;
}

void Stream::Editor::erase_oldest(uint64_t count) {
  entries_.erase(0, count, lazy_free_);
  forget_names_if_empty();
}

void Stream::Editor::forget_names_if_empty() {
  if (size() != 0) return;
  if (const Cursor names = metadata_tree_.find(record_key(StreamRecord::kNames)))
    metadata_tree_.erase(names);
}

// --- loading -----------------------------------------------------------------------------------

Stream::Builder::Builder() : entries_(kStreamForm) {}

NewEntry Stream::Builder::new_entry(std::string_view names) {
  if (size() == 0) {
    std::string_view rest = names;
    size_t kept = 0;
    while (!rest.empty() && NewEntry::fits(kept, take_text(rest)))
      kept = names.size() - rest.size();
    names_ = names.substr(0, kept);
  }
  return NewEntry(names_);
}

bool Stream::Builder::add(StreamId id, const NewEntry& entry) {
  if (size() != 0 && id <= last_id_) return false;
  last_id_ = id;
  entries_.add({id_key(id), entry.packed()});
  return true;
}

Trees Stream::Builder::finish() {
  Trees trees;
  LazyFreeQueue lazy_free;
  const Editor creates_empty_stream(trees, lazy_free);
  RAFTKV_CHECK(entries_.finish(trees[0]), "a stream has two entries with the same ID");
  if (size() != 0) trees[1].put({record_key(StreamRecord::kNames), names_});
  return trees;
}

}  // namespace raftkv::data
