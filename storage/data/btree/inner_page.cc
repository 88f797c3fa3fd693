#include "storage/data/btree/inner_page.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <new>

#include "storage/data/btree/leaf_page.h"
#include "storage/data/primitives/allocate.h"

namespace raftkv::data {

namespace {

size_t leaf_size_of(const Page& page) {
  return page.level == 0 ? as_leaf(page).size() : 0;
}

}  // namespace

constexpr size_t InnerPage::size_for(unsigned children) {
  return sizeof(InnerPage) + children * sizeof(Child);
}

InnerPage* InnerPage::create(unsigned level, Form form, unsigned children) {
  const size_t size = good_size(size_for(children));
  return new (allocate(size)) InnerPage(level, form, size);
}

void InnerPage::add(const Child& child) {
  children()[count++] = child;
  records_ += child.records;
  memory_ += memory_of(*add_ref(child.page));
}

InnerPage* InnerPage::copy(const InnerPage& from, unsigned first, unsigned count) {
  InnerPage* page = create(from.level, from.form(), count);
  for (unsigned i = first; i < first + count; ++i) page->add(from.children()[i]);
  return page;
}

InnerPage* InnerPage::join(const InnerPage& left, const InnerPage& right) {
  InnerPage* page = create(left.level, left.form(), left.count + right.count);
  for (unsigned i = 0; i < left.count; ++i) page->add(left.children()[i]);
  for (unsigned i = 0; i < right.count; ++i) page->add(right.children()[i]);
  return page;
}

void InnerPage::destroy(InnerPage* page) {
  deallocate(page, page->capacity_);
}

InnerPage* InnerPage::insert(InnerPage* page, unsigned at, Page* child) {
  if (page->capacity_ < size_for(page->count + 1u)) {
    const size_t size = good_size(size_for(page->count + page->count / 2 + 1));
    page = static_cast<InnerPage*>(reallocate(page, page->capacity_, size));
    page->memory_ += size - page->capacity_;
    page->capacity_ = size;
  }
  Child* slot = page->children() + at;
  std::memmove(slot + 1, slot, (page->count - at) * sizeof(Child));
  *slot = {child, records_of(*child), leaf_size_of(*child), key_hint_of(*child)};
  ++page->count;
  page->records_ += slot->records;
  page->memory_ += memory_of(*child);
  return page;
}

void InnerPage::remove(unsigned first, unsigned number) {
  Child* slot = children() + first;
  for (unsigned i = 0; i < number; ++i) {
    records_ -= slot[i].records;
    memory_ -= memory_of(*slot[i].page);
  }
  std::memmove(slot, slot + number, (count - first - number) * sizeof(Child));
  count -= number;
}

void InnerPage::child_changed(unsigned at, size_t old_memory) {
  Child& child = children()[at];
  const uint64_t records = records_of(*child.page);
  records_ += records - child.records;
  child.records = records;
  child.leaf_size = leaf_size_of(*child.page);
  memory_ += memory_of(*child.page) - old_memory;
}

}  // namespace raftkv::data
