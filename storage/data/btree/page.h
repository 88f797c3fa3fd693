// The common header of leaf and inner pages. Pages are reference-counted (by inner pages and trees)
// and copy-on-write: a page with more than one reference never changes. Its copy shares the
// children.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "storage/data/btree/record.h"
#include "storage/data/primitives/references.h"

namespace raftkv::data {

class Relocator;

class Page {
 public:
  explicit Page(Form form, unsigned page_level = 0)
      : count(0),
        level(page_level & 15),
        order_(static_cast<uint32_t>(form.order) & 3),
        value_(static_cast<uint32_t>(form.value) & 3) {}
  Form form() const { return {static_cast<Order>(order_), static_cast<ValueForm>(value_)}; }

  References references;
  uint32_t count : 11;  // records of a leaf page, children of an inner page
  uint32_t level : 4;   // 0: a leaf page

 private:
  uint32_t order_ : 2;
  uint32_t value_ : 2;

 protected:
  // The members below are for leaf pages only. They share the word above, so that a leaf's header
  // takes only 8 bytes: many containers are one small leaf.
  static constexpr size_t kLeafSizeLimit = 1 << 11;
  uint32_t has_footer_ : 1 = 0;
  uint32_t has_outside_ : 1 = 0;  // whether the leaf points to any OutsideRecord
  uint32_t size_ : 11 = 0;        // up to the end of the records
};
static_assert(sizeof(Page) == 8);

// The number of records in this page and all pages below it.
uint64_t records_of(const Page& page);
// Bytes requested from the allocator for these pages, as if none was shared.
size_t memory_of(const Page& page);
// Returns a lower bound for the key hints (record.h) in this non-empty page. It is never below the
// key hint of the record before the page.
uint64_t key_hint_of(const Page& page);

inline Page* add_ref(Page* page) {
  page->references.add();
  return page;
}
// Gives up a reference. The last one frees the page and all pages below it, which may take long:
// see LazyFreeQueue.
void release(Page* page);
struct ReleasePage {
  void operator()(Page* page) const { release(page); }
};
using PageRef = std::unique_ptr<Page, ReleasePage>;
// Copies the page if it has other references, so that `page` may be changed.
void unshare(Page*& page);
// Defragments the leaf with the record at `rank`, and the pages above it that begin with that
// record. Returns the rank at which to continue. Both ranks count from the first record of `page`.
uint64_t defragment(Page*& page, uint64_t rank, Relocator& relocator);

// Unreferenced pages, freed incrementally so that a large delete does not block the event loop.
class LazyFreeQueue {
 public:
  LazyFreeQueue() = default;
  ~LazyFreeQueue();
  LazyFreeQueue(const LazyFreeQueue&) = delete;
  LazyFreeQueue& operator=(const LazyFreeQueue&) = delete;

  // Drops a reference to `page`. If it was the last, frees a leaf at once and queues an inner page.
  // Returns the bytes freed at once.
  size_t take(Page* page);
  bool empty() const { return pages_.empty(); }
  // Frees up to `pages` inner pages with their leaf pages, about 60 each. Returns the bytes of
  // these leaf pages.
  size_t free_some(size_t pages);

 private:
  std::vector<Page*> pages_;  // inner pages that nothing refers to any more
};

}  // namespace raftkv::data
