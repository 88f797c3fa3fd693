// Reads JSON values, in canonical text or in the records of a document.
//
// A document is its canonical text, cut into the records of one BTree. A scalar is one record, and
// so is a container of up to kPackedBytesMax. A larger container is a header, followed by the
// records of its children. The record of a member begins with its name:
//
//   {"id":7,"tags":["a","b"],"log":[1,2, ... ]}
//
//   { Extent 0  |  "id":7  |  "tags":["a","b"]  |  "log":[ Extent 0  |  1  |  2  | ...
//
// So the records depend only on the content, as the digest requires.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "storage/data/btree/btree.h"

namespace raftkv::data::json {

// A change rewrites this much text at most, and a lookup scans it. With less, more arrays would
// have elements of several records, which can't be indexed directly.
inline constexpr size_t kPackedBytesMax = 1024;

enum class Kind : uint8_t { kNull, kBoolean, kInteger, kDouble, kString, kArray, kObject };

// The size of some children of a container. As a difference, it wraps around.
struct Extent {
  uint32_t children = 0;
  uint32_t records = 0;
  uint32_t bytes = 0;  // of their text, with the name and one comma for each

  Extent operator-() const { return {0 - children, 0 - records, 0 - bytes}; }
  Extent& operator+=(const Extent& other) {
    children += other.children;
    records += other.records;
    bytes += other.bytes;
    return *this;
  }
};

// Appends a header without its name.
void append_header(std::string& out, char bracket, const Extent& content);

// A view: valid as long as its text, or until its document changes.
class Value {
 public:
  Value() = default;
  // `text` may have any length. `name` has quotes.
  explicit Value(std::string_view text, std::string_view name = {}) : name_(name), text_(text) {}
  // The value whose first record is at `rank`.
  Value(const BTree& tree, uint32_t rank, bool is_member)
      : Value(tree, rank, is_member, tree.at(rank).key()) {}

  Kind kind() const;
  bool is_array() const { return text_[0] == '['; }
  bool is_object() const { return text_[0] == '{'; }
  bool is_string() const { return text_[0] == '"'; }
  bool is_number() const { return text_[0] == '-' || (text_[0] >= '0' && text_[0] <= '9'); }
  bool is_container() const { return is_array() || is_object(); }
  // With quotes; empty unless this is a member of an object.
  std::string_view name() const { return name_; }

  // Whether the text is in one piece, as that of each scalar is.
  bool is_packed() const { return text_.back() != '\0'; }
  std::string_view packed_text() const { return text_; }
  size_t text_bytes() const;
  void append_text(std::string& out) const;
  std::string text() const;
  // Appends the name and the text to an open container, after a comma if it needs one.
  void append_as_child(std::string& out) const;

  // Nothing unless this is an integer that fits.
  std::optional<int64_t> integer() const;
  double number() const;

  // --- of containers
  uint32_t size() const;
  std::optional<Value> element(uint32_t index) const;
  // Whether element() needs no search among the siblings.
  bool is_indexed() const { return !is_packed() && content().children == content().records; }

  // --- of the values that begin a record
  uint32_t rank() const { return rank_; }
  Extent extent() const;
  // Of all children. Not for a packed value.
  Extent content() const;

 private:
  friend class Children;
  Value(const BTree& tree, uint32_t rank, bool is_member, std::string_view record);

  std::string_view name_;
  std::string_view text_;  // or the header
  const BTree* tree_ = nullptr;
  uint32_t rank_ = 0;
};

// Iterates over the elements or members of a value. A scalar has none.
class Children {
 public:
  explicit Children(const Value& parent);

  explicit operator bool() const { return !child_.text_.empty(); }
  const Value& operator*() const { return child_; }
  const Value* operator->() const { return &child_; }
  uint32_t index() const { return index_; }

  // Of a packed parent: the text after this child, with the closing bracket.
  std::string_view rest() const { return rest_; }

  void next();
  void skip(uint64_t children);
  // Advances to the member with this quoted name, or to the end.
  void find(std::string_view name);

 private:
  void read_packed();
  void read_record();
  void advance(uint32_t children, uint32_t records);
  template <typename Stops>
  void advance_until(Stops stops);

  Value child_;
  uint32_t index_ = 0;
  bool are_members_;
  std::string_view rest_;  // of a packed parent: from the bracket or comma before the next child
  // Of a parent with a header.
  const BTree* tree_ = nullptr;
  Extent content_;
  std::optional<Cursor> cursor_;
  uint32_t rank_ = 0;  // of the cursor
};

// Compares two numbers exactly: negative if `a` is less.
int compare_numbers(const Value& a, const Value& b);

enum class Numbers : uint8_t { kByValue, kByKindAndValue };  // whether 1 equals 1.0
// The order of members does not matter.
bool equal(const Value& a, const Value& b, Numbers numbers);

}  // namespace raftkv::data::json
