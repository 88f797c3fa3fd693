// One key with its value and expiry, in one allocation:
//
//   header 8 | expiry 8, if it has ever had one | key | room for the value
//
// The room is the inline space for the value. Depending on the store, it has the 8 bytes of an
// integer, the bytes of a short string, a pointer to the buffer of a long one, or pointers to the
// pages of a container. The key never moves when the store of the value changes. So no memory is
// allocated when a new value fits into the room.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <span>
#include <string_view>

#include "storage/data/keyspace.h"

namespace raftkv::data {

// The integer that `text` stands for, if `text` is in canonical form: no sign but a minus, no
// leading zero, no "-0", within 64 bits.
std::optional<int64_t> canonical_integer(std::string_view text);

// The layout of an entry, and its parts that do not depend on the value.
class EntryHeader {
 public:
  static constexpr size_t kKeyLengthMax = (size_t{1} << 30) - 1;
  static constexpr size_t kRoomMax = 511;

  std::string_view key() const { return {at(key_offset()), key_length()}; }
  TimeMs expiry() const {
    if (!has_expiry_slot_) return kNoExpiry;
    TimeMs expiry;
    std::memcpy(&expiry, at(sizeof(EntryHeader)), sizeof(expiry));
    return expiry;
  }
  void set_expiry(TimeMs expiry);  // kNoExpiry, or the entry must have an expiry slot
  // Each kind of snapshot scan has a mark bit, which tells it to skip the entry (snapshot_scan.h).
  static constexpr unsigned kMarkBits = 2;
  unsigned marks() const { return marks_; }
  // After a store to a bit field, the next load of the whole word waits for all earlier stores,
  // with their cache misses. So the path of SET avoids such stores, or makes them last.
  void set_marks(unsigned marks) {
    if (marks != marks_) marks_ = marks & ((1 << kMarkBits) - 1);
  }
  // When or how often the key was accessed (access_meter.h). Not replicated.
  uint32_t access() const { return access_; }
  void set_access(uint32_t access) const { access_ = access & ((1u << kAccessBits) - 1); }

  // The bytes reserved for the value within the entry's own allocation.
  size_t room() const { return room_; }
  bool has_expiry_slot() const { return has_expiry_slot_ != 0; }
  // True if a value that needs `room` can be set here without wasting much more than it needs.
  bool room_is_suitable(size_t room) const { return room <= room_ && room_ <= 2 * room + 32; }
  size_t own_memory() const { return value_offset() + room_; }  // without buffer and pages

  EntryHeader(const EntryHeader&) = delete;
  EntryHeader& operator=(const EntryHeader&) = delete;

 protected:
  // The allocation must be large enough for expiry, key and `room`. Zeroes the value's bit fields.
  EntryHeader(std::string_view key, size_t room, bool with_expiry);

  static bool is_long(size_t key_length) { return key_length >> kShortKeyBits != 0; }
  // The length of a long key is stored after the expiry.
  size_t long_length_offset() const {
    return sizeof(EntryHeader) + (has_expiry_slot_ ? sizeof(TimeMs) : 0);
  }
  size_t key_offset() const { return long_length_offset() + (long_key_ ? sizeof(uint64_t) : 0); }
  size_t key_length() const {
    if (!long_key_) [[likely]]
      return key_length_;
    uint64_t length;
    std::memcpy(&length, at(long_length_offset()), sizeof(length));
    return length;
  }
  size_t value_offset() const { return key_offset() + key_length(); }
  size_t pointer_offset() const { return (value_offset() + 7) & ~size_t{7}; }
  const char* at(size_t offset) const { return reinterpret_cast<const char*>(this) + offset; }
  char* at(size_t offset) { return reinterpret_cast<char*>(this) + offset; }

  static constexpr unsigned kShortKeyBits = 8;
  static constexpr unsigned kAccessBits = 27;

  // One word. type_, store_, grown_in_place_ and embedded_length_ are for Entry.
  uint64_t type_ : 4;
  uint64_t store_ : 2;
  uint64_t grown_in_place_ : 1;   // by APPEND or SETRANGE: "raw", however short it is
  uint64_t has_expiry_slot_ : 1;  // there is a slot for an expiry; it may be kNoExpiry
  uint64_t long_key_ : 1;         // its length is stored before the key, and not here
  uint64_t key_length_ : kShortKeyBits;
  uint64_t embedded_length_ : 9;
  uint64_t room_ : 9;
  uint64_t marks_ : kMarkBits;
  mutable uint64_t access_ : kAccessBits;
};

// A key with its value, which is stored as an integer, as an embedded string, in a StringBuffer or
// in B+ trees.
class Entry : public EntryHeader {
 public:
  enum class Store : uint8_t { kInteger, kEmbedded, kBuffer, kPages };

  // Strings up to this length are in the entry. A string's length alone determines its store.
  static constexpr size_t kEmbeddedMax = 384;
  // The encoding of strings up to this length is "embstr", as in Redis.
  static constexpr size_t kEmbstrMax = 44;

  // Creates an entry with an empty string and at least `room` bytes (at most kRoomMax) for its
  // value. `with_expiry`: reserves a slot for an expiry, which is kNoExpiry at first. To be
  // freed with destroy().
  static Entry* create(std::string_view key, size_t room, bool with_expiry);
  // Creates an entry under `key` that takes over the value and expiry of `old`. After that, `old`
  // must be destroyed; only its key and expiry may still be read.
  static Entry* create_from(Entry& old, std::string_view key, size_t room, bool with_expiry);
  // Like create_from(), but `old` keeps its value. A long value is shared, copy-on-write.
  static Entry* create_copy(const Entry& old, std::string_view key);
  // Copies `old` with the same key, layout and value (shared if large), but no snapshot scan marks.
  static Entry* clone(const Entry& old);
  static void destroy(Entry* entry);

  // --- room: how many bytes a value needs in the entry itself ----------------------------------
  static constexpr size_t kIntegerRoom = sizeof(int64_t);
  static size_t room_for_string(size_t key_length, size_t length);
  static size_t room_for_container(size_t key_length, Type type, std::span<const BTree> trees);
  size_t room_needed() const {
    return room_needed_with_key_length(key_length());
  }  // by the current value
  size_t room_needed_with_key_length(size_t key_length) const;  // with another key

  // --- properties ------------------------------------------------------------------------------
  Type type() const { return static_cast<Type>(type_); }
  size_t memory() const;  // bytes requested from the allocator, for all parts
  const char* encoding() const;
  ValueRef share() const;

  // --- the value as a container. For the trees of its type that do not exist there may be no room,
  // and no slot in trees(). A string has none.
  std::span<BTree> trees() {
    return {reinterpret_cast<BTree*>(at(pointer_offset())), tree_count()};
  }
  std::span<const BTree> trees() const {
    return {reinterpret_cast<const BTree*>(at(pointer_offset())), tree_count()};
  }
  // Replaces the value; the room must be enough.
  void set_container(Type type, Trees trees);
  // Exchanges the content of a container with `trees`. The room must be enough.
  void swap_trees(Trees& trees) {
    const std::span<BTree> own = this->trees();
    std::swap_ranges(own.begin(), own.end(), trees.begin());
  }
  // Sets the value to an empty string. Pages of a container go to `lazy_free`.
  void free_value_lazily(LazyFreeQueue& lazy_free);

  // Moves the buffer of a long string, if the entry has one, out of a sparse slab.
  void defragment_string(Relocator& relocator) {
    if (store() == Store::kBuffer) set_buffer(StringBuffer::defragment(buffer(), relocator));
  }

  // --- the value as a string -------------------------------------------------------------------
  std::string_view string(IntBuffer& buffer) const;
  size_t string_length() const;
  std::optional<int64_t> integer() const;

  // These replace the value. room() must be enough for the new one.
  void set_integer(int64_t value);
  void set_string(std::string_view bytes);
  // Turns an integer into its decimal text, so that write_range() can change it. room() must be
  // enough.
  void make_text();
  // True if write_range() up to `end` copies the whole string first.
  bool copies_string(size_t end) const {
    return store() == Store::kBuffer && !buffer()->has_room_for(end);
  }
  // Returns the buffer capacity that write_range() up to `end` needs if it has to copy the string.
  size_t capacity_for(size_t end) const;
  // Writes into the string (not an integer), zero-filling a gap. The room must be enough for the
  // new length.
  void write_range(size_t offset, std::string_view bytes);
  // Undoes a write_range() into a long string, which had these `bytes` and this `length` before.
  void restore_range(size_t offset, std::string_view bytes, size_t length);

  ~Entry() = delete;

 private:
  Entry(std::string_view key, size_t room, bool with_expiry);

  Store store() const { return static_cast<Store>(store_); }
  void set_store(Store store) { store_ = static_cast<uint64_t>(store) & 3; }
  // Pointers are aligned, so that leak checkers find them. The size of everything before the key is
  // a multiple of 8, so only the length of the key determines the padding.
  static size_t padding_after(size_t key_length) { return -key_length & 7; }
  size_t tree_count() const {
    if (store() != Store::kPages) return 0;
    const TypeTraits& traits = traits_of(type());
    if (traits.trees == traits.small_trees) return traits.trees;
    const size_t slots = (value_offset() + room_ - pointer_offset()) / sizeof(BTree);
    return std::min<size_t>(slots, traits.trees);
  }

  StringBuffer* buffer() const;
  void set_buffer(StringBuffer* buffer);
  void release_value();
};
static_assert(sizeof(EntryHeader) == 8 && sizeof(Entry) == 8);
static_assert(Entry::kEmbeddedMax <= Entry::kRoomMax && Entry::kRoomMax < (1 << 9));

}  // namespace raftkv::data
