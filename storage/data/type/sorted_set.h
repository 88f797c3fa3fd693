// A Redis sorted set: members ordered by score, then by name.
//
// A small set is one tree in that order, as in Redis. After a set has had more or longer members
// once, it has two trees forever: from members to scores, and from scores to members.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "storage/data/btree/packed_number.h"
#include "storage/data/btree/tree_builder.h"
#include "storage/data/container.h"
#include "storage/data/type/score.h"

namespace raftkv::data {

class SortedSet {
 public:
  static constexpr Type kType = Type::kZset;
  // Redis's defaults for zset-max-listpack-entries and zset-max-listpack-value.
  static constexpr uint64_t kSmallMembersMax = 128;
  static constexpr size_t kSmallBytesMax = 64;
  class Builder;
  class Editor;

  // A position among the members, ordered by score and name. Valid until the set changes.
  class Iterator {
   public:
    explicit operator bool() const { return static_cast<bool>(at_); }
    std::string_view member() const;
    double score() const;
    void next() { at_.next(); }
    void previous() { at_.previous(); }

   private:
    friend class SortedSet;
    Iterator(Cursor at, bool small) : at_(at), small_(small) {}

    Cursor at_;
    bool small_;
  };

  explicit SortedSet(std::span<const BTree> trees)
      : members_(trees[0]), order_(trees.size() > 1 ? trees[1] : kNoTree) {}

  uint64_t size() const { return members_.size(); }
  std::optional<double> score(std::string_view member) const;
  // The number of members before this one.
  std::optional<uint64_t> rank(std::string_view member) const;
  Iterator at(uint64_t rank) const;
  // How many members have a lower rank_key(), or the same one and a lower name than `member`.
  uint64_t count_before(uint64_t rank_key, std::string_view member) const;
  // As BTree::scan(), with visit(member, score).
  template <typename Visit>
  uint64_t scan(uint64_t cursor, uint64_t count, Visit visit) const {
    return members_.scan(cursor, count, [&](const Record& record) {
      visit(record.key, PackedNumber::read(record.value));
    });
  }
  bool is_small() const { return !members_.exists() || members_.form().order == Order::kInserted; }

 private:
  static const BTree kNoTree;

  const BTree& members_;
  const BTree& order_;
};

class SortedSet::Editor : public SortedSet {
 public:
  Editor(std::span<BTree> trees, LazyFreeQueue& lazy_free)
      : SortedSet(trees), members_(trees[0]), order_(trees[1]), lazy_free_(lazy_free) {}

  // Adds the member, or changes its score. `score` must not be NaN.
  void set(std::string_view member, double score);
  // True if the member was there.
  bool erase(std::string_view member);
  void erase(uint64_t rank, uint64_t number);
  // Converts for good to the two-tree form ("skiplist"), as if the set had had too many members.
  void make_large();

 private:
  void put(std::string_view member, double score);
  void erase_from_order(std::string_view member, double score);

  BTree& members_;
  BTree& order_;
  LazyFreeQueue& lazy_free_;
};

class SortedSet::Builder {
 public:
  Builder();

  // `score` must not be NaN.
  void add(std::string_view member, double score);
  void make_large();
  // False if a member was added twice.
  [[nodiscard]] bool finish(Trees& trees);

 private:
  struct SmallMember {
    double score;
    uint32_t begin;  // in small_names_
    uint32_t size;
  };

  bool is_small() const { return members_.form().order == Order::kInserted; }
  void flush_small();
  void put(std::string_view member, double score);

  std::vector<SmallMember> small_;  // the members of a small set, which are yet to be sorted
  std::string small_names_;
  TreeBuilder members_;
  TreeBuilder order_;
};

}  // namespace raftkv::data
