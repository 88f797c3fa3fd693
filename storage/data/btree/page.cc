#include "storage/data/btree/page.h"

#include <utility>

#include "base/memory_ceiling.h"
#include "storage/data/btree/inner_page.h"
#include "storage/data/btree/leaf_page.h"

namespace raftkv::data {

uint64_t records_of(const Page& page) {
  return page.level == 0 ? page.count : as_inner(page).records();
}

size_t memory_of(const Page& page) {
  return page.level == 0 ? as_leaf(page).memory() : as_inner(page).memory();
}

uint64_t key_hint_of(const Page& page) {
  if (page.level != 0) return as_inner(page).children()[0].key_hint;
  return key_hint_of(page.form().order, as_leaf(page).record(as_leaf(page).first()).key);
}

void release(Page* page) {
  if (!page->references.drop()) return;
  if (page->level == 0) return LeafPage::destroy(&as_leaf(*page));
  InnerPage& inner = as_inner(*page);
  for (unsigned i = 0; i < inner.count; ++i) release(inner.children()[i].page);
  InnerPage::destroy(&inner);
}

void unshare(Page*& page) {
  if (page->references.unique()) return;
  Page* copy = page->level == 0 ? static_cast<Page*>(LeafPage::copy(as_leaf(*page), 0, page->count))
                                : InnerPage::copy(as_inner(*page), 0, page->count);
  release(std::exchange(page, copy));
}

uint64_t defragment(Page*& page, uint64_t rank, Relocator& relocator) {
  if (page->level == 0) {
    page = LeafPage::defragment(&as_leaf(*page), relocator);
    return page->count;
  }
  if (!page->references.unique() && !relocator.copies_shared()) return records_of(*page);
  unshare(page);
  const size_t bytes = as_inner(*page).own_memory();
  if (rank == 0 && relocator.should_move(page, bytes))
    page = relocator.move(&as_inner(*page), bytes);
  InnerPage& inner = as_inner(*page);
  unsigned at = 0;
  uint64_t before = 0;
  while (before + inner.children()[at].records <= rank) before += inner.children()[at++].records;
  Page*& child = inner.children()[at].page;
  const size_t old_memory = memory_of(*child);
  const uint64_t next = defragment(child, rank - before, relocator);
  inner.child_changed(at, old_memory);
  return before + next;
}

// --- lazy free ---------------------------------------------------------------------------------

LazyFreeQueue::~LazyFreeQueue() {
  while (!empty()) free_some(1);
}

size_t LazyFreeQueue::take(Page* page) {
  if (!page->references.drop()) return 0;
  if (page->level != 0) {
    const MemoryCeiling::UninterruptibleScope uninterruptible;
    pages_.push_back(page);
    return 0;
  }
  const size_t bytes = memory_of(*page);
  LeafPage::destroy(&as_leaf(*page));
  return bytes;
}

size_t LazyFreeQueue::free_some(size_t pages) {
  size_t bytes = 0;
  for (; pages != 0 && !empty(); --pages) {
    InnerPage& page = as_inner(*pages_.back());
    pages_.pop_back();
    for (unsigned i = 0; i < page.count; ++i) bytes += take(page.children()[i].page);
    InnerPage::destroy(&page);
  }
  return bytes;
}

}  // namespace raftkv::data
