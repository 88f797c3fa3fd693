#include "storage/data/btree/change.h"

#include <algorithm>
#include <utility>

#include "storage/data/btree/inner_page.h"
#include "storage/data/btree/leaf_page.h"

namespace raftkv::data {
namespace {

// --- splitting ---------------------------------------------------------------------------------

// Moves the records from index `at` on into a page of their own.
Page* split_leaf(Page*& page, unsigned at) {
  LeafPage& left = as_leaf(*page);
  const unsigned moved = left.count - at;
  LeafPage* right = LeafPage::copy(left, at, moved);
  page = LeafPage::erase(&left, at, moved);
  return right;
}

// Splits an inner page in half and returns the right part. At either end of the tree it splits off
// only one child, so that sequential inserts leave full pages.
Page* split_inner(Page*& page, LevelEdges edges, unsigned changed) {
  InnerPage& left = as_inner(*page);
  unsigned at = left.count / 2u;
  if (edges.last && changed + 2u >= left.count) at = left.count - 1u;
  if (edges.first && changed == 0) at = 1;
  const unsigned moved = left.count - at;
  InnerPage* right = InnerPage::copy(left, at, moved);
  left.remove(at, moved);
  for (unsigned i = 0; i < moved; ++i) release(right->children()[i].page);
  return right;
}

// --- joining -----------------------------------------------------------------------------------

// Neighbours are merged only up to 3/4 of a page, so that the next insert does not split them.
constexpr size_t kJoinedSizeMax = LeafPage::kSizeMax / 4 * 3;
constexpr unsigned kJoinedChildrenMax = InnerPage::kChildrenMax / 4 * 3;

bool is_small(const Page& page) {
  return page.level == 0 ? as_leaf(page).size() <= kJoinedSizeMax / 2
                         : page.count <= kJoinedChildrenMax / 2;
}

bool fit_in_one_page(const Page& a, const Page& b) {
  return a.level == 0 ? as_leaf(a).size() + as_leaf(b).size() <= kJoinedSizeMax
                      : size_t{a.count} + b.count <= kJoinedChildrenMax;
}

Page* join(const Page& left, const Page& right) {
  if (left.level == 0) return LeafPage::join(as_leaf(left), as_leaf(right));
  return InnerPage::join(as_inner(left), as_inner(right));
}

void join_children(InnerPage& page, unsigned left) {
  Page* const first = page.children()[left].page;
  Page* const second = page.children()[left + 1].page;
  Page* joined = join(*first, *second);
  page.remove(left, 2);
  InnerPage::insert(&page, left, joined);  // is not reallocated: there was room for two
  release(first);
  release(second);
}

// Merges child `at` with a neighbour, if the child is small and both fit into one page.
void join_if_small(InnerPage& page, unsigned at) {
  const InnerPage::Child* const children = page.children();
  if (at >= page.count || !is_small(*children[at].page)) return;
  if (at + 1u < page.count && fit_in_one_page(*children[at].page, *children[at + 1].page)) {
    join_children(page, at);
  } else if (at > 0 && fit_in_one_page(*children[at - 1].page, *children[at].page)) {
    join_children(page, at - 1);
  }
}

// --- putting -----------------------------------------------------------------------------------

Page* single_record(const Change& change, Form form) {
  LeafPage* page = LeafPage::create(form, LeafPage::kSizeMax / 4);
  return LeafPage::insert(page, page->first(), change.record, change.probe.tag());
}

Page* change_leaf(Page*& page, const Change& change, LevelEdges edges) {
  LeafPage* leaf = &as_leaf(*page);
  const LeafPage::Position at = change.position;
  if (change.replaces) {
    page = leaf = LeafPage::replace(leaf, at, change.record);
  } else {
    const bool full = leaf->count != 0 && leaf->size_with(change.record) > LeafPage::kSizeMax;
    // At either end of the tree, start a new leaf instead of splitting the full one, so that
    // sequential inserts leave full pages.
    if (full && edges.last && at.index == leaf->count) return single_record(change, leaf->form());
    if (full && edges.first && at.index == 0) {
      return std::exchange(page, single_record(change, leaf->form()));
    }
    page = leaf = LeafPage::insert(leaf, at, change.record, change.probe.tag());
  }
  if (leaf->size() <= LeafPage::kSizeMax || leaf->count == 1) return nullptr;
  return split_leaf(page, leaf->middle());
}

Page* change_inner(Page*& page, const Change& change, LevelEdges edges) {
  InnerPage* inner = &as_inner(*page);
  const unsigned at = change.path[inner->level];
  InnerPage::Child& child = inner->children()[at];
  const size_t old_memory = memory_of(*child.page);
  Page* right = change_page(child.page, change,
                            {edges.first && at == 0, edges.last && at + 1u == inner->count});
  inner->child_changed(at, old_memory);
  if (right == nullptr) {
    child.key_hint = std::min(child.key_hint, change.probe.key_hint);
    join_if_small(*inner, at);
    return nullptr;
  }
  child.key_hint = key_hint_of(*child.page);
  page = inner = InnerPage::insert(inner, at + 1, right);
  return inner->count > InnerPage::kChildrenMax ? split_inner(page, edges, at) : nullptr;
}

}  // namespace

Page* change_page(Page*& page, const Change& change, LevelEdges edges) {
  unshare(page);
  return page->level == 0 ? change_leaf(page, change, edges) : change_inner(page, change, edges);
}

// --- erasing -----------------------------------------------------------------------------------

void erase_records(Page*& page, uint64_t rank, uint64_t number, LazyFreeQueue& lazy_free) {
  unshare(page);
  if (page->level == 0) {
    page = LeafPage::erase(&as_leaf(*page), static_cast<unsigned>(rank),
                           static_cast<unsigned>(number));
    return;
  }
  InnerPage& inner = as_inner(*page);
  unsigned at = 0;
  while (rank >= inner.children()[at].records) rank -= inner.children()[at++].records;
  const unsigned first = at;
  while (number != 0) {
    InnerPage::Child& child = inner.children()[at];
    const uint64_t here = std::min(number, child.records - rank);
    if (here == child.records) {
      Page* gone = child.page;
      inner.remove(at, 1);
      lazy_free.take(gone);
    } else {
      const size_t old_memory = memory_of(*child.page);
      erase_records(child.page, rank, here, lazy_free);
      inner.child_changed(at, old_memory);
      ++at;
    }
    number -= here;
    rank = 0;
  }
  // At most two pages have lost only some of their records: those before and after the gap.
  join_if_small(inner, first + 1);
  join_if_small(inner, first);
}

}  // namespace raftkv::data
