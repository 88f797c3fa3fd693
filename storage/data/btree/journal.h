// What an edit has changed in the trees of a container, so that it can be undone.
//
// A journal keeps the old records. Holding the trees instead would be simpler, but then each write
// would copy a path of pages, which takes several times as long as the write itself. So the journal
// holds the trees only for a long range, for a change of form, or if the notes grow too large.
// After that it needs no more notes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "storage/data/btree/btree.h"

namespace raftkv::data {

// The way back to the trees as they were.
class OldRecords {
 public:
  bool empty() const { return notes_.empty() && !held_; }
  // `trees` must have the content that the edit has left.
  void restore(Trees& trees);
  void throw_away(LazyFreeQueue& lazy_free);

 private:
  friend class Journal;

  // Comes after the key and the value of its record.
  struct Note {
    enum class Kind : uint8_t { kInserted, kReplaced, kErased };
    uint64_t rank;  // only if the order of the tree does not follow from the keys
    uint16_t key_bytes;
    uint16_t value_bytes;
    uint8_t tree;
    Kind kind;
  };
  static void undo(const Note& note, const Record& record, BTree& tree);

  std::string notes_;
  std::optional<Trees> held_;  // as they were after the last note
};

// While a journal exists, it sees all changes that its thread makes to `trees`.
class Journal {
 public:
  explicit Journal(Trees& trees);
  ~Journal();
  Journal(const Journal&) = delete;
  Journal& operator=(const Journal&) = delete;

  // About how much memory the old records keep alive.
  size_t bytes() const;
  OldRecords take() { return std::move(old_); }

  // --- for Pages, which calls these right before a change, within a MemoryCeiling::NoStop
  // Null if no journal needs to know about changes of this tree.
  static Journal* of(const BTree& tree) { return newest_ == nullptr ? nullptr : search(tree); }
  void inserting(const BTree& tree, const Cursor& at, std::string_view key);
  void replacing(const BTree& tree, const Cursor& at);
  void erasing(const BTree& tree, const Cursor& first, uint64_t number);
  void hold_trees();

 private:
  using Note = OldRecords::Note;
  static constexpr size_t kNotesBytesMax = UINT16_MAX;
  static constexpr uint64_t kRangeRecordsMax = 64;

  static Journal* search(const BTree& tree);
  // False if the notes have no room for it. Then the trees are held.
  bool note(Note::Kind kind, const BTree& tree, const Cursor& at, const Record& record);

  static constinit inline thread_local Journal* newest_ = nullptr;

  Trees& trees_;
  Journal* older_;
  OldRecords old_;
  uint64_t allocated_at_hold_ = 0;
};

}  // namespace raftkv::data
