// An inner node of the B+ tree: pointers to its children, with the number of records below each. So
// a lookup by rank reads no records.
#pragma once

#include <cstddef>
#include <cstdint>

#include "storage/data/btree/page.h"

namespace raftkv::data {

class InnerPage : public Page {
 public:
  static constexpr unsigned kChildrenMax = 64;

  struct Child {
    Page* page;
    uint64_t records : 48;
    uint64_t leaf_size : 16;  // LeafPage::size(); 0 for an inner page
    uint64_t key_hint;        // key_hint_of(*page)
  };

  static InnerPage* create(unsigned level, Form form, unsigned children);
  // Returns a new page with `count` children of `from`, from `first` on. Both pages share them.
  static InnerPage* copy(const InnerPage& from, unsigned first, unsigned count);
  static InnerPage* join(const InnerPage& left, const InnerPage& right);
  static void destroy(InnerPage* page);  // does not release the children

  // --- changes. The page must have one reference. The returned page replaces it.
  // The page takes over the caller's reference to `child`.
  static InnerPage* insert(InnerPage* page, unsigned at, Page* child);
  // Removes children. The caller takes over the references to them.
  void remove(unsigned first, unsigned number);
  // Call this after changing the child at `at`, which used `old_memory` bytes before.
  void child_changed(unsigned at, size_t old_memory);

  Child* children() { return reinterpret_cast<Child*>(this + 1); }
  const Child* children() const { return reinterpret_cast<const Child*>(this + 1); }
  uint64_t records() const { return records_; }
  size_t memory() const { return memory_; }
  size_t own_memory() const { return capacity_; }

 private:
  InnerPage(unsigned page_level, Form form, size_t size)
      : Page(form, page_level), memory_(size), capacity_(size) {}
  static constexpr size_t size_for(unsigned children);
  void add(const Child& child);

  uint64_t records_ = 0;  // in all pages below
  size_t memory_;         // of this page and all below
  size_t capacity_;       // bytes of the allocation
};

inline InnerPage& as_inner(Page& page) {
  return static_cast<InnerPage&>(page);
}
inline const InnerPage& as_inner(const Page& page) {
  return static_cast<const InnerPage&>(page);
}

}  // namespace raftkv::data
