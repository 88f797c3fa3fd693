#include "storage/data/btree/btree.h"

#include "base/check.h"
#include "base/memory_ceiling.h"
#include "storage/data/btree/change.h"
#include "storage/data/btree/inner_page.h"
#include "storage/data/btree/journal.h"

namespace raftkv::data {

BTree::BTree(Form form, const Record& first)
    : root_(LeafPage::create(form, LeafPage::size_with(first, form))) {}

BTree::~BTree() {
  if (root_ != nullptr) release(root_);
}

BTree& BTree::operator=(BTree&& other) noexcept {
  if (Journal* journal = Journal::of(*this)) journal->share_trees();
  swap(*this, other);
  return *this;
}

BTree BTree::share() const {
  return root_ == nullptr ? BTree() : BTree(add_ref(root_));
}

void BTree::free_lazily(LazyFreeQueue& lazy_free) {
  if (root_ != nullptr) lazy_free.take(std::exchange(root_, nullptr));
}

// --- lookup -----------------------------------------------------------------------------------

Cursor BTree::at(uint64_t rank) const {
  MemoryCeiling::time_check_point();
  Cursor cursor(root_);
  if (rank < size()) cursor.go_to(rank);
  return cursor;
}

Cursor BTree::find(std::string_view key) const {
  MemoryCeiling::time_check_point();
  Cursor cursor(root_);
  if (root_ == nullptr) return cursor;
  const Order order = form().order;
  RAFTKV_CHECK(order != Order::kRank, "a tree that is ordered by rank was accessed by key");
  const Probe probe(order, key);
  if (order == Order::kHash) {
    // With kHash, the position that a missing key would have does not matter.
    cursor.go_to_leaf_of(probe);
    cursor.position_ = cursor.leaf_->find(probe);
    if (cursor.position_.index == cursor.leaf_->count) cursor.leaf_ = nullptr;
  } else if (!cursor.go_to_key(probe)) {
    cursor.leaf_ = nullptr;
  }
  return cursor;
}

Cursor BTree::find_from(std::string_view key) const {
  MemoryCeiling::time_check_point();
  Cursor cursor(root_);
  if (size() == 0) return cursor;
  RAFTKV_CHECK(form().order == Order::kHash || form().order == Order::kBytes,
               "an ordered lookup was made in a tree that is not ordered by key");
  cursor.go_to_key(Probe(form().order, key));
  cursor.settle();
  return cursor;
}

uint64_t BTree::scan(uint64_t cursor, uint64_t count,
                     const std::function<void(const Record&)>& visit) const {
  Cursor at(root_);
  if (size() == 0) return 0;
  if (form().order == Order::kInserted) {
    for (at = first(); at; at.next()) visit(at.record());
    return 0;
  }
  RAFTKV_CHECK(form().order == Order::kHash,
               "a hash cursor was used on a tree that is not ordered by hash");
  // Clients keep a cursor in a double, a signed integer or a Lua string of 14 digits, because
  // Redis's cursors are small. So a cursor has only the upper 31 bits of a hash.
  constexpr int kDroppedBits = 64 - 31;
  at.go_to_key(Probe("", cursor << kDroppedBits));  // no key comes before the empty one
  at.settle();
  // Stop only where the cursor value changes: a scan can't resume among keys that share one.
  for (uint64_t before = cursor; at; at.next()) {
    const Record record = at.record();
    const uint64_t own = key_hint_of(Order::kHash, record.key) >> kDroppedBits;
    if (count == 0 && own != before) return own;
    visit(record);
    count -= count == 0 ? 0 : 1;
    before = own;
  }
  return 0;
}

// --- changes -----------------------------------------------------------------------------------

bool BTree::put(const Record& record) {
  MemoryCeiling::time_check_point();
  const Order order = form().order;
  RAFTKV_CHECK(order != Order::kRank, "a tree that is ordered by rank was accessed by key");
  const Probe probe(order, record.key);
  Cursor at(root_);
  const bool found = at.go_to_key(probe);
  if (found && !form().has_values()) return false;  // there is nothing to replace
  apply(at, record, probe, found);
  return !found;
}

void BTree::insert(uint64_t rank, const Record& record) {
  const Order order = form().order;
  RAFTKV_CHECK(order == Order::kRank || order == Order::kInserted,
               "a record was inserted by rank into a tree that is ordered by key");
  RAFTKV_CHECK(rank <= size(), "a record was inserted beyond the end of the tree");
  Cursor at(root_);
  at.go_to(rank);
  apply(at, record, Probe(order, record.key), false);
}

void BTree::replace(const Cursor& at, const Record& record) {
  apply(at, record, Probe(form().order, record.key), true);
}

void BTree::apply(const Cursor& at, const Record& record, const Probe& probe, bool replaces) {
  RAFTKV_CHECK(at.root_ == root_ && at.leaf_ != nullptr,
               "a tree cursor is invalid, or was used after a change");
  const MemoryCeiling::UninterruptibleScope uninterruptible(record.key.size() +
                                                            record.value.size());
  if (Journal* journal = Journal::of(*this)) {
    replaces ? journal->replacing(*this, at) : journal->inserting(*this, at, record.key);
  }
  const Form form = root_->form();
  Page* right = change_page(root_, {record, probe, at.path_, at.position_, replaces});
  if (right == nullptr) return collapse_root();
  RAFTKV_CHECK(root_->level + 1u < Cursor::kLevelsMax, "a tree exceeds its maximum height");
  InnerPage* root = InnerPage::create(root_->level + 1u, form, 2);
  root = InnerPage::insert(root, 0, root_);
  root_ = InnerPage::insert(root, 1, right);
}

void BTree::erase(const Cursor& at) {
  RAFTKV_CHECK(at.root_ == root_ && at.leaf_ != nullptr,
               "a tree cursor is invalid, or was used after a change");
  LazyFreeQueue lazy_free;
  erase(at, 1, lazy_free);
}

void BTree::erase(uint64_t rank, uint64_t number, LazyFreeQueue& lazy_free) {
  RAFTKV_CHECK(rank <= size() && number <= size() - rank,
               "the range to erase extends beyond the end of the tree");
  if (number != 0) erase(at(rank), number, lazy_free);
}

void BTree::erase(const Cursor& first, uint64_t number, LazyFreeQueue& lazy_free) {
  const MemoryCeiling::UninterruptibleScope uninterruptible(0);
  if (Journal* journal = Journal::of(*this)) journal->erasing(*this, first, number);
  if (number == size()) {
    BTree none(form());
    std::swap(root_, none.root_);
    return none.free_lazily(lazy_free);
  }
  erase_records(root_, first.rank(), number, lazy_free);
  collapse_root();
}

void BTree::order_by_hash() {
  RAFTKV_CHECK(form().order == Order::kInserted,
               "a tree that is not in insertion order was reordered");
  BTree ordered(Form{Order::kHash, form().value});
  for (Cursor at = first(); at; at.next()) ordered.put(at.record());
  *this = std::move(ordered);
}

// Replaces the root by its child for as long as it has only one.
void BTree::collapse_root() {
  while (root_->level != 0 && root_->count == 1) {
    Page* only = add_ref(as_inner(*root_).children()[0].page);
    release(std::exchange(root_, only));
  }
}

}  // namespace raftkv::data
