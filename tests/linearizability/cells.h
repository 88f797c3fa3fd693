// Interns the values that keys can have. Equal values get the same CellId, so that states are
// compared and hashed as integers.
#pragma once

// Debian 12's Abseil uses uintptr_t without including this header.
#include <cstdint>

#include <absl/container/flat_hash_map.h>

#include <compare>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::linearizability {

using CellId = uint32_t;
constexpr CellId kAbsent = 0;  // the key does not exist; also stands for an empty list or set
constexpr CellId kNoCell = UINT32_MAX;

// An element of a sorted set. Elements compare as Redis orders them.
struct ScoredMember {
  double score = 0;
  std::string_view member;

  friend auto operator<=>(const ScoredMember&, const ScoredMember&) = default;
};

// Not thread-safe. Only truncate_cells() removes values.
class CellTable {
 public:
  CellTable();
  CellTable(const CellTable&) = delete;
  CellTable& operator=(const CellTable&) = delete;

  CellId string(std::string_view bytes);
  CellId list(std::span<const CellId> elements);  // each element is a string; empty: kAbsent
  CellId set(std::vector<CellId> elements);       // in any order, also with repeats
  CellId with_score(ScoredMember element);
  // Interns a sorted set of with_score() elements. They are not sorted here, so a ZRANGE reply in a
  // wrong order equals no valid state.
  CellId sorted_set(std::span<const CellId> elements);

  [[nodiscard]] bool is_string(CellId cell) const { return kind_of(cell) == kString; }
  [[nodiscard]] bool is_list(CellId cell) const { return kind_of(cell) == kList; }
  [[nodiscard]] bool is_set(CellId cell) const { return kind_of(cell) == kSet; }
  [[nodiscard]] bool is_sorted_set(CellId cell) const { return kind_of(cell) == kSortedSet; }
  [[nodiscard]] ScoredMember scored(CellId cell) const;             // of a cell from with_score()
  [[nodiscard]] std::string_view bytes(CellId cell) const;          // of a string
  [[nodiscard]] std::vector<CellId> elements(CellId cell) const;    // of a container or kAbsent
  [[nodiscard]] size_t element_count(CellId cell) const;            // of a container or kAbsent
  [[nodiscard]] std::optional<int64_t> integer(CellId cell) const;  // nothing if INCR refuses it
  [[nodiscard]] CellId with_integer(int64_t number) { return string(std::to_string(number)); }

  // A measure of length, which grows when something is appended.
  [[nodiscard]] size_t content_bytes(CellId cell) const { return contents_[cell].size(); }
  // True if `beginning` is a prefix of `cell`, or equal to it.
  [[nodiscard]] bool begins_with(CellId cell, CellId beginning) const {
    return contents_[cell].starts_with(contents_[beginning]);
  }

  // Formats a value: 'text', (nil), [a, b], {a, b} or {a=1}, truncated to about `limit` bytes.
  [[nodiscard]] std::string display(CellId cell, size_t limit = 60) const;

  [[nodiscard]] size_t size() const { return contents_.size(); }
  [[nodiscard]] size_t memory_bytes() const { return memory_bytes_; }
  // Removes the cells with number `size` and above, after a search that has added them.
  void truncate_cells(size_t size);

 private:
  enum Kind : char {
    kNothing = 0,
    kString = 's',
    kList = 'l',
    kSet = 't',
    kSortedSet = 'z',
    kScored = 'e'
  };

  [[nodiscard]] Kind kind_of(CellId cell) const {
    return contents_[cell].empty() ? kNothing : static_cast<Kind>(contents_[cell][0]);
  }
  CellId intern(std::string_view content);
  CellId container(Kind kind, std::span<const CellId> elements);
  [[nodiscard]] std::string element_text(CellId cell, size_t limit) const;

  // One byte for the kind, then the bytes of a string, or a score and its member, or four bytes for
  // each element's number.
  std::deque<std::string> contents_;
  absl::flat_hash_map<std::string_view, CellId> ids_;
  std::string scratch_;
  size_t memory_bytes_ = 0;
};

}  // namespace raftkv::linearizability
