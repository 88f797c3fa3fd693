// What leaf pages and inner pages have in common. The references count who points to a page: inner
// pages and trees. A page with more than one reference never changes. To change it, copy it first;
// the copy refers to the same pages below.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "storage/data/btree/record.h"
#include "storage/data/references.h"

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
// The guide of the page's first record, or a lower one that is not below the guide of the record
// before.
uint64_t guide_of(const Page& page);

inline Page* share(Page* page) {
  page->references.add();
  return page;
}
// Gives up a reference. The last one frees the page and all pages below it, which may take long:
// see Trash.
void release(Page* page);
// Copies the page if it has other references, so that `page` may be changed.
void make_own(Page*& page);

// Pages without references, to be freed little by little.
class LazyFreeQueue {
 public:
  LazyFreeQueue() = default;
  ~LazyFreeQueue();
  LazyFreeQueue(const LazyFreeQueue&) = delete;
  LazyFreeQueue& operator=(const LazyFreeQueue&) = delete;

  // Gives up a reference. Takes almost no time. Returns the bytes that were freed at once.
  size_t take(Page* page);
  bool empty() const { return pages_.empty(); }
  // Frees up to so many inner pages with their leaf pages, about 60 each. Returns the bytes of
  // these leaf pages.
  size_t free_some(size_t pages);

 private:
  std::vector<Page*> pages_;  // inner ones, without a reference
};

}  // namespace raftkv::data
