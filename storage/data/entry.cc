#include "storage/data/entry.h"

#include <algorithm>
#include <charconv>
#include <cstring>
#include <memory>
#include <new>
#include <utility>

#include "base/check.h"
#include "base/parse_number.h"
#include "base/slab_pool.h"
#include "storage/data/primitives/allocate.h"
#include "storage/data/string_buffer.h"

namespace raftkv::data {
namespace {

void copy_bytes(char* to, std::string_view from) {
  if (!from.empty()) std::memcpy(to, from.data(), from.size());
}

// Like good_size(), with the classes of SlabPool. It does not depend on whether the program has the
// pools, so all builds count the same memory for a key.
size_t good_entry_size(size_t bytes) {
  return bytes > 16 && bytes <= SlabPool::kPieceBytesMax ? (bytes + 7) & ~size_t{7}
                                                         : good_size(bytes);
}

// True if Redis would keep this list in one listpack. Lists have one representation here, so OBJECT
// ENCODING is derived from their content.
bool fits_one_listpack(const BTree& list) {
  constexpr size_t kListpackBytesMax = 8192;
  constexpr size_t kElementOverhead = 2;
  size_t bytes = 7;
  for (Cursor at = list.first(); at && bytes <= kListpackBytesMax; at.next()) {
    bytes += at.key().size() + kElementOverhead;
  }
  return bytes <= kListpackBytesMax;
}

}  // namespace

std::optional<int64_t> canonical_integer(std::string_view text) {
  constexpr size_t kDigitsMax = 20;  // "-9223372036854775808"
  if (text.empty() || text.size() > kDigitsMax) return std::nullopt;
  if (text == "0") return 0;
  const char first_digit = text[0] == '-' && text.size() > 1 ? text[1] : text[0];
  if (first_digit < '1' || first_digit > '9') return std::nullopt;
  int64_t value = 0;
  if (!parse_number(text, value)) return std::nullopt;
  return value;
}

// --- creation and destruction ------------------------------------------------------------------

EntryHeader::EntryHeader(std::string_view key, size_t room, bool with_expiry)
    : type_(0),
      store_(0),
      grown_in_place_(0),
      has_expiry_slot_(with_expiry ? 1 : 0),
      long_key_(is_long(key.size()) ? 1 : 0),
      key_length_(key.size() & ((1 << kShortKeyBits) - 1)),
      embedded_length_(0),
      room_(room & kRoomMax),
      marks_(0),
      access_(0) {
  if (with_expiry) set_expiry(kNoExpiry);
  if (long_key_) {
    const uint64_t length = key.size();
    std::memcpy(at(long_length_offset()), &length, sizeof(length));
  }
  copy_bytes(at(key_offset()), key);
}

Entry::Entry(std::string_view key, size_t room, bool with_expiry)
    : EntryHeader(key, room, with_expiry) {
  type_ = static_cast<uint64_t>(Type::kString) & 15;
  set_store(Store::kEmbedded);
}

Entry* Entry::create(std::string_view key, size_t room, bool with_expiry) {
  RAFTKV_CHECK(key.size() <= kKeyLengthMax, "a key exceeds the maximum length");
  RAFTKV_CHECK(room <= kRoomMax, "a value is too long to be embedded in its entry");
  const size_t fixed = sizeof(Entry) + (with_expiry ? sizeof(TimeMs) : 0) +
                       (is_long(key.size()) ? sizeof(uint64_t) : 0) + key.size();
  const size_t fitting_room = std::min(good_entry_size(fixed + room) - fixed, kRoomMax);
  return new (allocate(fixed + fitting_room)) Entry(key, fitting_room, with_expiry);
}

Entry* Entry::create_from(Entry& old, std::string_view key, size_t room, bool with_expiry) {
  RAFTKV_CHECK(with_expiry || old.expiry() == kNoExpiry, "copying an entry would drop its expiry");
  Entry* entry = create(key, room, with_expiry);
  if (with_expiry) entry->set_expiry(old.expiry());
  switch (old.store()) {
    case Store::kInteger:
      entry->set_integer(*old.integer());
      break;
    case Store::kEmbedded: {
      IntBuffer unused;
      entry->set_string(old.string(unused));
      break;
    }
    case Store::kBuffer:
      entry->set_buffer(old.buffer());
      old.set_store(Store::kEmbedded);
      old.embedded_length_ = 0;
      break;
    case Store::kPages: {
      Trees trees;
      old.swap_trees(trees);
      entry->set_container(old.type(), std::move(trees));
      break;
    }
  }
  entry->grown_in_place_ = old.grown_in_place_;
  entry->set_access(old.access());
  return entry;
}

Entry* Entry::create_copy(const Entry& old, std::string_view key) {
  const bool with_expiry = old.expiry() != kNoExpiry;
  Entry* entry = create(key, old.room_needed_with_key_length(key.size()), with_expiry);
  entry->set_expiry(old.expiry());
  if (const auto integer = old.integer()) {
    entry->set_integer(*integer);
  } else if (old.store() == Store::kBuffer) {
    entry->set_buffer(old.buffer()->share());
  } else if (old.store() == Store::kPages) {
    entry->set_container(old.type(), old.share().take_trees());
  } else {
    IntBuffer unused;
    entry->set_string(old.string(unused));
  }
  entry->grown_in_place_ = old.grown_in_place_;
  entry->set_access(old.access());
  return entry;
}

Entry* Entry::clone(const Entry& old) {
  void* memory = std::memcpy(allocate(old.own_memory()), &old, old.own_memory());
  auto* entry = static_cast<Entry*>(memory);
  entry->set_marks(0);
  if (old.store() == Store::kBuffer) old.buffer()->share();
  for (size_t i = 0; i < old.tree_count(); ++i) {
    std::construct_at(&entry->trees()[i], old.trees()[i].share());
  }
  return entry;
}

void Entry::destroy(Entry* entry) {
  const size_t bytes = entry->own_memory();
  entry->release_value();
  deallocate(entry, bytes);
}

void Entry::release_value() {
  if (store() == Store::kBuffer) StringBuffer::release(buffer());
  std::ranges::destroy(trees());
  type_ = static_cast<uint64_t>(Type::kString) & 15;
  set_store(Store::kEmbedded);
  embedded_length_ = 0;
}

// --- room and properties -----------------------------------------------------------------------

size_t Entry::room_for_string(size_t key_length, size_t length) {
  if (length <= kEmbeddedMax) return length;
  return padding_after(key_length) + sizeof(StringBuffer*);
}

size_t Entry::room_for_container(size_t key_length, Type type, std::span<const BTree> trees) {
  size_t slots = traits_of(type).small_trees;
  for (size_t i = slots; i < trees.size(); ++i) slots = trees[i].exists() ? i + 1 : slots;
  return padding_after(key_length) + slots * sizeof(BTree);
}

size_t Entry::room_needed_with_key_length(size_t key_length) const {
  if (store() == Store::kPages) return room_for_container(key_length, type(), trees());
  return store() == Store::kInteger ? kIntegerRoom : room_for_string(key_length, string_length());
}

void EntryHeader::set_expiry(TimeMs expiry) {
  if (!has_expiry_slot_) {
    RAFTKV_CHECK(expiry == kNoExpiry, "an expiry was set on an entry that has no slot for it");
    return;
  }
  std::memcpy(at(sizeof(EntryHeader)), &expiry, sizeof(expiry));
}

size_t Entry::memory() const {
  size_t bytes = own_memory();
  if (store() == Store::kBuffer) return bytes + buffer()->memory();
  if (store() != Store::kPages) return bytes;
  for (const BTree& tree : trees()) bytes += tree.memory();
  return bytes;
}

const char* Entry::encoding() const {
  if (store() == Store::kPages) {
    const BTree& tree = trees().front();
    if (!tree.exists()) return traits_of(type()).encoding;
    if (tree.form().value == ValueForm::kNoneWithIntegerKey) return "intset";
    const bool small =
        type() == Type::kList ? fits_one_listpack(tree) : tree.form().order == Order::kInserted;
    return small ? traits_of(type()).small_encoding : traits_of(type()).encoding;
  }
  if (store() == Store::kInteger) return "int";
  return grown_in_place_ || string_length() > kEmbstrMax ? "raw" : "embstr";
}

ValueRef Entry::share() const {
  if (store() == Store::kBuffer) return ValueRef(buffer()->share());
  if (store() == Store::kPages) {
    Trees copies;
    std::ranges::transform(trees(), copies.begin(), &BTree::share);
    return {type(), std::move(copies)};
  }
  IntBuffer text;
  return ValueRef(string(text));
}

// --- containers --------------------------------------------------------------------------------

void Entry::set_container(Type type, Trees trees) {
  RAFTKV_CHECK(room_for_container(key_length(), type, trees) <= room_,
               "a container's page pointers exceed the entry's capacity");
  release_value();
  type_ = static_cast<uint64_t>(type) & 15;
  set_store(Store::kPages);
  grown_in_place_ = 0;
  const std::span<BTree> own = this->trees();
  std::uninitialized_move_n(trees.begin(), own.size(), own.begin());
}

void Entry::free_value_lazily(LazyFreeQueue& lazy_free) {
  for (BTree& tree : trees()) tree.free_lazily(lazy_free);
  release_value();
}

// --- strings -----------------------------------------------------------------------------------

StringBuffer* Entry::buffer() const {
  StringBuffer* buffer;
  std::memcpy(&buffer, at(pointer_offset()), sizeof(buffer));
  return buffer;
}

void Entry::set_buffer(StringBuffer* buffer) {
  RAFTKV_CHECK(pointer_offset() + sizeof(buffer) <= value_offset() + room_,
               "a buffer pointer exceeds the entry's capacity");
  std::memcpy(at(pointer_offset()), &buffer, sizeof(buffer));
  set_store(Store::kBuffer);
}

std::string_view Entry::string(IntBuffer& text) const {
  switch (store()) {
    case Store::kInteger: {
      const auto end = std::to_chars(text, text + sizeof(text), *integer()).ptr;
      return {text, static_cast<size_t>(end - text)};
    }
    case Store::kEmbedded:
      return {at(value_offset()), embedded_length_};
    case Store::kBuffer:
      return buffer()->view();
    case Store::kPages:
      break;
  }
  RAFTKV_CHECK(false, "a value of another type was read as a string");
  return {};
}

size_t Entry::string_length() const {
  IntBuffer unused;
  return string(unused).size();
}

std::optional<int64_t> Entry::integer() const {
  if (store() != Store::kInteger) return std::nullopt;
  int64_t value;
  std::memcpy(&value, at(value_offset()), sizeof(value));
  return value;
}

void Entry::set_integer(int64_t value) {
  RAFTKV_CHECK(room_ >= kIntegerRoom, "an integer exceeds the entry's capacity");
  release_value();
  set_store(Store::kInteger);
  grown_in_place_ = 0;
  std::memcpy(at(value_offset()), &value, sizeof(value));
}

void Entry::set_string(std::string_view bytes) {
  // Avoids stores to bit fields that do not change; see set_marks().
  if (grown_in_place_) grown_in_place_ = 0;
  if (store() == Store::kEmbedded && type() == Type::kString && bytes.size() == embedded_length_) {
    return copy_bytes(at(value_offset()), bytes);
  }
  if (bytes.size() <= kEmbeddedMax) {
    RAFTKV_CHECK(bytes.size() <= room_, "an embedded string exceeds the entry's capacity");
    release_value();
    copy_bytes(at(value_offset()), bytes);
    embedded_length_ = bytes.size() & kRoomMax;
    return;
  }
  if (store() == Store::kBuffer) {
    StringBuffer* old = buffer();
    if (bytes.size() <= old->capacity() && old->capacity() <= 2 * bytes.size() && !old->shared()) {
      copy_bytes(old->data(), bytes);
      old->set_length(bytes.size());
      return;
    }
  }
  release_value();
  set_buffer(StringBuffer::create(bytes, bytes.size()));
}

void Entry::make_text() {
  if (store() != Store::kInteger) return;
  IntBuffer buffer;
  const std::string_view text = string(buffer);
  RAFTKV_CHECK(text.size() <= room_, "an embedded string exceeds the entry's capacity");
  set_store(Store::kEmbedded);
  copy_bytes(at(value_offset()), text);
  embedded_length_ = text.size() & kRoomMax;
}

size_t Entry::capacity_for(size_t end) const {
  return store() == Store::kBuffer ? buffer()->capacity_for(end) : end;
}

void Entry::write_range(size_t offset, std::string_view bytes) {
  RAFTKV_CHECK(store() != Store::kInteger,
               "an integer was modified as text without being converted");
  const size_t old_length = string_length();
  const size_t new_length = std::max(old_length, offset + bytes.size());
  RAFTKV_CHECK(offset + bytes.size() >= offset, "the end of a string range overflows");
  char* data = nullptr;
  if (new_length <= kEmbeddedMax) {
    RAFTKV_CHECK(new_length <= room_, "an embedded string exceeds the entry's capacity");
    data = at(value_offset());
    embedded_length_ = new_length & kRoomMax;
  } else {
    StringBuffer* own = store() == Store::kEmbedded
                            ? StringBuffer::create({at(value_offset()), old_length},
                                                   std::max(new_length, 2 * old_length))
                            : StringBuffer::writable(buffer(), new_length);
    own->set_length(new_length);
    set_buffer(own);
    data = own->data();
  }
  if (offset > old_length) std::memset(data + old_length, 0, offset - old_length);
  copy_bytes(data + offset, bytes);
  grown_in_place_ = 1;
}

void Entry::restore_range(size_t offset, std::string_view bytes, size_t length) {
  RAFTKV_CHECK(store() == Store::kBuffer && length > kEmbeddedMax,
               "a string has no separate buffer, or would be too short for one");
  if (bytes.empty() && length == string_length()) return;
  write_range(offset, bytes);  // also if there are no bytes: the buffer must not be shared
  buffer()->set_length(length);
}

}  // namespace raftkv::data
