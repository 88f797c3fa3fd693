// What leaf pages and inner pages have in common. The common header of leaf and inner pages. Pages
// are reference-counted (by inner pages and trees) and copy-on-write: a page with more than one
// reference never changes. Its copy shares the children.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "storage/data/btree/record.h"
#include "storage/data/primitives/references.h"

namespace raftkv::data {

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
  // Only leaf pages use these. They are here because of the memory: many containers consist of one
  // small leaf page, whose header takes only 8 bytes in this way.
  static constexpr size_t kLeafSizeLimit = 1 << 11;
  uint32_t has_footer_ : 1 = 0;
  uint32_t has_outside_ : 1 = 0;  // whether any record is outside
  uint32_t size_ : 11 = 0;        // up to the end of the records
};
static_assert(sizeof(Page) == 8);

// The number of records in this page and all pages below it.
uint64_t records_of(const Page& page);
// Bytes requested from the allocator for these pages, as if none was shared.
size_t memory_of(const Page& page);
// The key hint of the page's first record, or a lower one that is not below the key hint of the
// record before.
uint64_t key_hint_of(const Page& page);

inline Page* add_ref(Page* page) {
  page->references.add();
  return page;
}
// Gives up a reference. The last one frees the page and all pages below it, which may take long:
// see LazyFreeQueue.
void release(Page* page);
// Copies the page if it has other references, so that `page` may be changed.
void unshare(Page*& page);

// Unreferenced pages, freed incrementally so that a large delete does not block the event loop.
class LazyFreeQueue {
 public:
  LazyFreeQueue() = default;
  ~LazyFreeQueue();
  LazyFreeQueue(const LazyFreeQueue&) = delete;
  LazyFreeQueue& operator=(const LazyFreeQueue&) = delete;

  // Gives up a reference. Takes almost no time. Returns the bytes that were freed at once.
  size_t take(Page* page);
  bool empty() const { return pages_.empty(); }
  // Frees up to `pages` inner pages with their leaf pages, about 60 each. Returns the bytes of
  // these leaf pages.
  size_t free_some(size_t pages);

 private:
  std::vector<Page*> pages_;  // inner ones, without a reference
};

}  // namespace raftkv::data
