// A Redis set. It has one of Redis's three encodings, and never returns to an earlier one:
//
//   intset     a few integers, ascending
//   listpack   a few short members of any kind, in the order of insertion
//   hashtable  in the order of their hashes
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "storage/data/btree/tree_builder.h"
#include "storage/data/container.h"

namespace raftkv::data {

class Set {
 public:
  static constexpr Type kType = Type::kSet;
  // Redis's defaults for set-max-intset-entries, set-max-listpack-entries and -value.
  static constexpr uint64_t kIntsetMembersMax = 512;
  static constexpr uint64_t kListpackMembersMax = 128;
  static constexpr size_t kListpackBytesMax = 64;
  enum class Encoding : uint8_t { kIntset, kListpack, kHashtable };
  class Builder;
  class Editor;

  explicit Set(std::span<const BTree> trees) : members_(trees.front()) {}

  uint64_t size() const { return members_.size(); }
  bool has(std::string_view member) const { return static_cast<bool>(members_.find(member)); }
  // The key() of these cursors is the member.
  Cursor first() const { return members_.first(); }
  Cursor at(uint64_t rank) const { return members_.at(rank); }
  // As BTree::scan().
  template <typename Visit>
  uint64_t scan(uint64_t cursor, uint64_t count, Visit visit) const {
    return members_.scan(cursor, count, visit);
  }
  Encoding encoding() const;

 private:
  const BTree& members_;
};

class Set::Editor : public Set {
 public:
  Editor(std::span<BTree> trees, LazyFreeQueue&) : Set(trees), members_(trees.front()) {}

  // True if the member is new.
  bool add(std::string_view member);
  // True if the member was there.
  bool erase(std::string_view member);
  void erase(const Cursor& at);
  // Converts to `wanted`, but only in the direction intset, listpack, hashtable.
  void convert_to(Encoding wanted);

 private:
  uint64_t rank_of(int64_t number) const;

  BTree& members_;
};

class Set::Builder {
 public:
  Builder();

  void add(std::string_view member);
  void convert_to(Encoding wanted);
  // False if a member was added twice.
  [[nodiscard]] bool finish(Trees& trees);

 private:
  void flush_integers();

  Encoding encoding_ = Encoding::kIntset;
  std::vector<int64_t> integers_;  // the members of an intset, which are yet to be sorted
  TreeBuilder members_;
};

}  // namespace raftkv::data
