// The entries of a stream, each with fields and values, in the order of their IDs. Also the
// consumer groups that read them (stream_groups.h).
//
// Most entries of a stream have the same field names, or begin with the same ones. So the names of
// the first entry are stored only once, and each entry stores just the names that differ. All
// replicas must have the same stored names. So these are deleted with the last entry, and snapshots
// contain them.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "storage/data/btree/tree_builder.h"
#include "storage/data/container.h"
#include "storage/data/primitives/stream_id.h"
#include "storage/data/type/stream_groups.h"
#include "storage/data/type/stream_producers.h"

namespace raftkv::data {

class Stream {
 public:
  static constexpr Type kType = Type::kStream;
  // The largest entry, counting kFieldBytes more for each name and value. A larger one would not
  // fit into a string of an RDB file.
  static constexpr size_t kEntryBytesMax = size_t{500} << 20;
  static constexpr size_t kFieldBytes = 12;
  // The largest size of the names that are stored once. Entries store further names themselves.
  // Replies, DUMP and snapshots repeat these names, so a high limit would let a small stream
  // produce gigabytes.
  static constexpr size_t kNamesBytesMax = 256;
  class Builder;
  class Editor;

  struct Head {
    StreamId last_id;         // the highest ID ever used, even if that entry is gone
    StreamId max_deleted_id;  // the highest ID deleted individually (XDEL), not by trimming
    uint64_t entries_added = 0;
  };

  struct Field {
    std::string_view name;
    std::string_view value;
  };
  // What is needed to compute how many entries had been added before a certain one.
  struct Extent {
    Head head;
    uint64_t size;
    StreamId first_id;  // 0-0 if there is no entry

    // How many entries had been added when `id` was the last ID. -1 if that is not known, because
    // entries were deleted, or because `id` is neither the first nor the last one.
    int64_t entries_added_at(StreamId id) const;
    // True if an entry at or after `id` was deleted individually (XDEL). False for an empty stream.
    bool is_fragmented_from(StreamId id) const;
  };
  // The fields of an entry, one after the other.
  class Fields {
   public:
    uint64_t left() const { return left_; }
    Field next();

   private:
    friend class Stream;
    Fields(std::string_view packed, std::string_view names);

    std::string_view packed_;
    std::string_view names_;
    uint64_t left_;
    uint64_t shared_;  // how many of the remaining fields have their names in names_
  };

  // A position among the entries. Valid until the stream changes.
  class Iterator {
   public:
    explicit operator bool() const { return static_cast<bool>(at_); }
    StreamId id() const;
    Fields fields() const { return {at_.value(), names_}; }
    void next() { at_.next(); }
    void previous() { at_.previous(); }

   private:
    friend class Stream;
    Iterator(Cursor at, std::string_view names) : at_(at), names_(names) {}

    Cursor at_;
    std::string_view names_;
  };

  explicit Stream(std::span<const BTree> trees) : entries_(trees[0]), metadata_tree_(trees[1]) {}

  uint64_t size() const { return entries_.size(); }
  // The bytes that the entries take, without the groups. May differ between replicas.
  size_t entries_memory() const { return entries_.memory(); }
  Head head() const;
  StreamId first_id() const { return size() == 0 ? StreamId{} : at(0).id(); }
  Iterator at(uint64_t rank) const { return {entries_.at(rank), names()}; }
  Iterator find(StreamId id) const;
  // How many entries have a lower ID.
  uint64_t count_before(StreamId id) const;
  // How many entries have a higher ID.
  uint64_t count_after(StreamId id) const;
  Extent extent() const { return {head(), size(), first_id()}; }
  // The field names that are stored once, one text after the other (packing.h).
  std::string_view names() const;
  StreamGroups groups() const { return StreamGroups(metadata_tree_); }
  StreamProducers producers() const { return StreamProducers(metadata_tree_); }

 private:
  const BTree& entries_;
  const BTree& metadata_tree_;
};

// The fields of a new entry, given one after the other. The stream must not change before the entry
// is added.
class NewEntry {
 public:
  explicit NewEntry(const Stream& stream)
      : names_(stream.names()), defines_shared_names_(stream.size() == 0) {}

  void add(const Stream::Field& field);
  // Like add(), for a field whose name is the next of the names that are stored once.
  void add_value(std::string_view value);

 private:
  friend class Stream::Builder;
  friend class Stream::Editor;
  explicit NewEntry(std::string_view shared_names) : names_(shared_names) {}
  std::string packed() const;
  std::string_view names() const { return defines_shared_names_ ? new_shared_names_ : names_; }
  static bool fits(size_t names, std::string_view next);

  std::string_view names_;  // the stream's shared field names
  bool defines_shared_names_ =
      false;  // the first entry: new_shared_names_ collects the names to share
  std::string new_shared_names_;
  size_t matched_name_bytes_ = 0;  // how many bytes of names_ agree with the fields so far
  uint64_t shared_ = 0;            // how many leading fields use the shared names
  uint64_t fields_ = 0;
  std::string body_;
};

class Stream::Editor : public Stream {
 public:
  Editor(std::span<BTree> trees, LazyFreeQueue& lazy_free);

  // Appends an entry, whose ID must exceed all in the stream. Does not update Head: see set_head().
  void add(StreamId id, const NewEntry& entry);
  // True if there was such an entry.
  bool erase(StreamId id);
  void erase_oldest(uint64_t count);
  void set_head(const Head& head);
  StreamGroups::Editor groups() { return {metadata_tree_, lazy_free_}; }
  StreamProducers::Editor producers() { return {metadata_tree_, lazy_free_}; }

 private:
  void forget_names_if_empty();

  BTree& entries_;
  BTree& metadata_tree_;
  LazyFreeQueue& lazy_free_;
};

// Builds the entries of a stream. An Editor then adds the head and the groups.
class Stream::Builder {
 public:
  Builder();

  uint64_t size() const { return entries_.size(); }
  std::string_view names() const { return names_; }
  // Begins the next entry. If it is the first one, `names` become the stream's shared field names,
  // as far as they fit.
  NewEntry new_entry(std::string_view names);
  // False if `id` does not exceed all IDs so far.
  [[nodiscard]] bool add(StreamId id, const NewEntry& entry);
  Trees finish();

 private:
  TreeBuilder entries_;
  std::string names_;
  StreamId last_id_;
};

}  // namespace raftkv::data
