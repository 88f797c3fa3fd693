// The changes that one command makes to a document. They are collected and checked first, and then
// applied together. So each refers to the document as it was, and a refused command changes
// nothing.
#pragma once

#include <cstdint>
#include <forward_list>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "storage/data/json/value.h"

namespace raftkv::data::json {

// A value, with the way to it from the root of its document.
struct Node {
  Value value;
  const Node* parent = nullptr;
  uint32_t index = 0;  // among its siblings
  uint32_t depth = 0;  // the number of containers around it

  Node child(const Value& child_value, uint32_t child_index) const {
    return {child_value, this, child_index, depth + 1};
  }
};

// Refers to no page, so it fits each document with the same content. New values are canonical text
// that must outlive the patch and must not be in the document.
class Patch {
 public:
  static constexpr uint32_t kEnd = UINT32_MAX;

  // What happens to one value: the first of `erased`, `replacement` and the rest that is set.
  struct Change {
    std::string name;
    uint32_t rank = 0;
    uint32_t old_bytes = 0;

    bool erased = false;
    std::string_view replacement;
    // Of a container. Indexes are those before the patch.
    std::map<uint32_t, Change> children;
    uint32_t keep_begin = 0;
    uint32_t keep_end = kEnd;
    uint32_t insert_at = kEnd;
    std::vector<Value> inserted;

    bool keeps(uint32_t index) const { return index >= keep_begin && index < keep_end; }
    bool trims() const { return keep_begin != 0 || keep_end != kEnd; }
  };

  // A change that is repeated for a node counts once, and one within a value that is erased or
  // replaced is dropped. An array may get only one of insert(), trim() and erase() of elements.
  void replace(const Node& node, std::string_view text) { change_of(node).replacement = text; }
  void erase(const Node& node) { change_of(node).erased = true; }
  // `index`: that of an element, or kEnd.
  void insert(const Node& array, uint32_t index, std::span<const Value> elements);
  // Keeps the elements from `begin` to before `end`, of which there must be some.
  void trim(const Node& array, uint32_t begin, uint32_t end);
  // The object must not have these names.
  void add_members(const Node& object, std::span<const Value> members);
  // Keeps a text for as long as the patch exists.
  std::string_view keep(std::string text) { return texts_.emplace_front(std::move(text)); }

  bool empty() const { return empty_; }
  const Change& root() const { return root_; }
  // How many values are erased or replaced.
  uint64_t count() const;
  // Whether the document stays within kTextBytesMax.
  bool fits() const;

 private:
  Change& change_of(const Node& node);

  Change root_;
  bool empty_ = true;
  std::forward_list<std::string> texts_;
};

}  // namespace raftkv::data::json
