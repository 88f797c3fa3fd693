// A position in a B+ tree, with its path from the root. Valid until the tree changes; shared pages
// are immutable.
#pragma once

#include <array>
#include <cstdint>

#include "storage/data/btree/leaf_page.h"

namespace raftkv::data {

class Cursor {
 public:
  // Enough, because an inner page has 25 children or more on average, except for the root.
  static constexpr unsigned kLevelsMax = 12;

  // Whether the cursor is at a record. Once it has moved past the last or first one, it stays
  // false.
  explicit operator bool() const { return leaf_ != nullptr; }
  Record record() const { return leaf_->record(position_); }
  std::string_view key() const { return record().key; }
  std::string_view value() const { return record().value; }
  void next() {
    position_.begin += leaf_->length(position_.index);
    if (++position_.index == leaf_->count) step_page(1);
  }
  void previous() {
    if (position_.index == 0) {
      step_page(-1);
    } else {
      position_ = leaf_->previous(position_);
    }
  }
  uint64_t rank() const;  // the number of records before this one

 private:
  friend class BTree;

  explicit Cursor(const Page* root) : root_(root) {}

  // The go_to functions may stop after the last record of a leaf, as a position for an insert.
  void go_to(uint64_t rank);
  void go_to_leaf_of(const Probe& probe);  // where the key is, or else where it would be
  bool go_to_key(const Probe& probe);      // to the key or the next one; true if the key is there
  bool scan_for_key(const Page* page, const Probe& probe);
  // Moves on to the next record if the cursor is after the last one of its page.
  void settle() {
    if (position_.index == leaf_->count) step_page(1);
  }
  void step_page(int direction);
  const Page* child_of(const Page& page) const;

  const Page* root_;
  const LeafPage* leaf_ = nullptr;
  LeafPage::Position position_;             // of the record in its page
  std::array<uint8_t, kLevelsMax> path_{};  // which child was taken, by the level of its parent
};

}  // namespace raftkv::data
