// The content of a container: a B+ tree of packed pages. Hashes, lists, sets, sorted sets and
// streams are views over it (storage/data/type/).
//
//   - Finding a record by key or by rank, and the rank of a key, takes O(log n).
//   - share() returns an immutable copy-on-write view, in O(1). A write to shared pages
//     copies only the few pages that it changes.
//   - What can be seen depends only on the records and their order. How the records are spread over
//     pages depends on history, and may differ between replicas.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "storage/data/btree/cursor.h"
#include "storage/data/btree/record.h"
#include "storage/data/primitives/type.h"

namespace raftkv::data {

// Keys and values in arguments must not point into these pages. What a method finds is valid until
// the next change. Each change begins with a checkpoint of the memory ceiling, and is made as a
// whole or not at all. Each lookup, and each step of a cursor to another page, checks its deadline.
class BTree {
 public:
  // A null tree, with no root page and no Form: assign another BTree before changing it.
  BTree() = default;
  // Empty, with room for this record.
  explicit BTree(Form form, const Record& first = {});
  // Frees all pages, which takes long if there are many: see free_lazily().
  ~BTree();
  BTree(BTree&& other) noexcept : root_(std::exchange(other.root_, nullptr)) {}
  BTree& operator=(BTree&& other) noexcept;
  // Exchanges two trees. Unlike assignment, this is not recorded for undo by a Journal.
  friend void swap(BTree& a, BTree& b) noexcept { std::swap(a.root_, b.root_); }

  // Returns a copy-on-write copy, in O(1). Changes of this object do not affect it. Any thread may
  // read and free it.
  BTree share() const;
  // Hands the pages to `lazy_free`, which frees them incrementally.
  void free_lazily(LazyFreeQueue& lazy_free);

  bool exists() const { return root_ != nullptr; }
  Form form() const { return root_->form(); }
  uint64_t size() const { return root_ == nullptr ? 0 : records_of(*root_); }
  // Bytes requested from the allocator, as if no page was shared.
  size_t memory() const { return root_ == nullptr ? 0 : memory_of(*root_); }

  // --- lookup. A cursor is false if there is no such record.
  Cursor at(uint64_t rank) const;
  Cursor first() const { return at(0); }
  Cursor last() const { return at(size() - 1); }
  // Finds the record with this key. Not allowed with Order::kRank (lists), which has no keys.
  Cursor find(std::string_view key) const;
  // The first record with this key or a later one. Only with kHash and kBytes.
  Cursor find_from(std::string_view key) const;
  // Visits about `count` records and returns the next cursor, 0 at the end. As with Redis's SCAN, a
  // whole iteration visits each record at least once that exists all the time. With kInserted, one
  // call visits all records, since there are few. Else the order must be kHash, and a cursor is the
  // upper part of the hash to continue from. It is below 2^31.
  uint64_t scan(uint64_t cursor, uint64_t count,
                const std::function<void(const Record&)>& visit) const;

  // --- changes
  // Stores the record under its key, and replaces the one with this key, if any. With kInserted, a
  // new record comes last. True if the key is new. Not with kRank.
  bool put(const Record& record);
  // Inserts the record at `rank`, which may be size(). Only with kRank, or with kInserted and a
  // new key.
  void insert(uint64_t rank, const Record& record);
  // Replaces the record at the cursor. The key must be the same, unless the order is kRank.
  void replace(const Cursor& at, const Record& record);
  void erase(const Cursor& at);
  void erase(uint64_t rank, uint64_t number, LazyFreeQueue& lazy_free);
  // Changes the order from kInserted to kHash: a small container has become a large one.
  void order_by_hash();

  // Moves the pages around the record at `rank` out of sparse slabs, and returns the rank at which
  // to continue: size() or more at the end. No record changes, but memory() may.
  uint64_t defragment(uint64_t rank, Relocator& relocator) {
    if (root_ == nullptr || (rank != 0 && rank >= size())) return rank;
    return data::defragment(root_, rank, relocator);
  }

  // Returns the violated invariants as text, empty if there are none. For tests.
  std::string check_invariants() const;

 private:
  friend class TreeBuilder;

  explicit BTree(Page* root) : root_(root) {}
  void apply(const Cursor& at, const Record& record, const Probe& probe, bool replaces);
  void erase(const Cursor& first, uint64_t number, LazyFreeQueue& lazy_free);
  void collapse_root();

  Page* root_ = nullptr;
};
static_assert(sizeof(BTree) == sizeof(void*));

// The B+ trees of a container; traits_of(type).trees of them are used.
using Trees = std::array<BTree, kTreesMax>;

}  // namespace raftkv::data
