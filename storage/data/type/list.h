// A Redis list: elements by rank, from the head to the tail.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "storage/data/btree/tree_builder.h"
#include "storage/data/container.h"

namespace raftkv::data {

enum class ListEnd : uint8_t { kHead, kTail };

class List {
 public:
  static constexpr Type kType = Type::kList;
  class Builder;
  class Editor;

  explicit List(std::span<const BTree> trees) : elements_(trees.front()) {}

  uint64_t size() const { return elements_.size(); }
  // Returns a cursor whose key() is the element at `rank`; false beyond the tail.
  Cursor at(uint64_t rank) const { return elements_.at(rank); }
  uint64_t rank_of(ListEnd end) const { return end == ListEnd::kHead ? 0 : size() - 1; }

 private:
  static constexpr Form kForm{Order::kRank, ValueForm::kNone};

  const BTree& elements_;
};

class List::Editor : public List {
 public:
  Editor(std::span<BTree> trees, LazyFreeQueue& lazy_free)
      : List(trees), elements_(trees.front()), lazy_free_(lazy_free) {}

  void push(ListEnd end, std::string_view element) {
    insert(end == ListEnd::kHead ? 0 : size(), element);
  }
  // The element at `rank` and those after it move by one.
  void insert(uint64_t rank, std::string_view element);
  void replace(const Cursor& at, std::string_view element) { elements_.replace(at, {element}); }
  void erase(const Cursor& at) { elements_.erase(at); }
  void erase(uint64_t rank, uint64_t number) { elements_.erase(rank, number, lazy_free_); }

 private:
  BTree& elements_;
  LazyFreeQueue& lazy_free_;
};

class List::Builder {
 public:
  uint64_t size() const { return elements_.size(); }
  // Appends the element at the tail.
  void add(std::string_view element) { elements_.add({element}); }
  Trees finish();

 private:
  TreeBuilder elements_{kForm};
};

}  // namespace raftkv::data
