// Record-level undo information for one edit of a container's trees.
//
// A journal keeps the old records. Sharing the trees (copy-on-write) would be simpler, but then
// each write would copy a path of pages, which takes several times as long as the write itself. So
// the journal shares the trees only for a long range, for a change of form, or if its entries grow
// too large. After that it needs no more entries.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "storage/data/btree/btree.h"

namespace raftkv::data {

// What is needed to roll the edit back.
class OldRecords {
 public:
  bool empty() const { return entries_.empty() && !shared_; }
  // Rolls the edit back. `trees` must be as they were right after the edit.
  void restore(Trees& trees);
  void free_lazily(LazyFreeQueue& lazy_free);

 private:
  friend class Journal;

  // Describes one change. In `entries_` it follows the key and the value of the affected record.
  struct UndoEntry {
    enum class Kind : uint8_t { kInserted, kReplaced, kErased };
    uint64_t rank;  // only if the order of the tree does not follow from the keys
    uint16_t key_bytes;
    uint16_t value_bytes;
    uint8_t tree;
    Kind kind;
  };
  static void undo(const UndoEntry& entry, const Record& record, BTree& tree);

  std::string entries_;
  std::optional<Trees> shared_;  // the trees after the last undo entry, copy-on-write
};

// While a journal exists, it records all changes that its thread makes to `trees`.
class Journal {
 public:
  explicit Journal(Trees& trees);
  ~Journal();
  Journal(const Journal&) = delete;
  Journal& operator=(const Journal&) = delete;

  // About how much memory the old records keep alive.
  size_t bytes() const;
  OldRecords take() { return std::move(old_); }

  // --- for BTree, which calls these right before a change, within a
  // MemoryCeiling::UninterruptibleScope Null if no journal needs to know about changes of this
  // tree.
  static Journal* of(const BTree& tree) { return newest_ == nullptr ? nullptr : search(tree); }
  void inserting(const BTree& tree, const Cursor& at, std::string_view key);
  void replacing(const BTree& tree, const Cursor& at);
  void erasing(const BTree& tree, const Cursor& first, uint64_t number);
  void share_trees();

 private:
  using UndoEntry = OldRecords::UndoEntry;
  static constexpr size_t kEntriesBytesMax = UINT16_MAX;
  static constexpr uint64_t kRangeRecordsMax = 64;

  static Journal* search(const BTree& tree);
  // Appends an undo entry. False if the journal is full: then the trees are shared instead.
  bool log_change(UndoEntry::Kind kind, const BTree& tree, const Cursor& at, const Record& record);

  static constinit inline thread_local Journal* newest_ = nullptr;

  Trees& trees_;
  Journal* older_;
  OldRecords old_;
  uint64_t allocated_at_share_ = 0;
};

}  // namespace raftkv::data
