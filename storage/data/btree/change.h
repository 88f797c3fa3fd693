// Inserts into and erases from a B+ tree, from the root downwards. Each page on the way is copied
// if it is shared (unshare()), split if it gets too large, and joined with a neighbour if both are
// small.
#pragma once

#include <array>
#include <cstdint>

#include "storage/data/btree/cursor.h"
#include "storage/data/btree/page.h"

namespace raftkv::data {

struct Change {
  const Record& record;
  const Probe& probe;
  // The child indexes from the root to the leaf: see Cursor.
  const std::array<uint8_t, Cursor::kLevelsMax>& path;
  LeafPage::Position position;
  bool replaces;  // the record there; otherwise the new one is inserted before it
};

// Whether `page` is the first or last one of its level in the tree.
struct LevelEdges {
  bool first = true;
  bool last = true;
};

// Stores the record in the subtree of `page`. If `page` splits, returns its new right sibling, else
// null.
[[nodiscard]] Page* change_page(Page*& page, const Change& change, LevelEdges edges = {});

// Erases records below `page`, but never all of them.
void erase_records(Page*& page, uint64_t rank, uint64_t number, LazyFreeQueue& lazy_free);

}  // namespace raftkv::data
