#include "storage/data/json/value.h"

#include <algorithm>
#include <charconv>
#include <cstring>
#include <limits>
#include <vector>

#include "base/memory_ceiling.h"
#include "storage/data/json/text.h"

namespace raftkv::data::json {
namespace {

// These read the end of a record, so its name does not matter.
Extent content_of_header(std::string_view header) {
  Extent content;
  std::memcpy(&content, &header.back() - sizeof content, sizeof content);
  return content;
}

uint32_t records_of_value(std::string_view first_record) {
  return first_record.back() != '\0' ? 1 : 1 + content_of_header(first_record).records;
}

}  // namespace

void append_header(std::string& out, char bracket, const Extent& content) {
  static_assert(std::has_unique_object_representations_v<Extent>);
  out += bracket;
  out.append(reinterpret_cast<const char*>(&content), sizeof content);
  out += '\0';  // no text ends with it
}

// --- Value ---------------------------------------------------------------------------------------

Value::Value(const BTree& tree, uint32_t rank, bool is_member, std::string_view record)
    : text_(record), tree_(&tree), rank_(rank) {
  if (is_member) name_ = take_name(text_);
}

Kind Value::kind() const {
  if (is_number())
    return text_.find_first_of(".e") == std::string_view::npos ? Kind::kInteger : Kind::kDouble;
  if (is_string()) return Kind::kString;
  if (is_container()) return is_array() ? Kind::kArray : Kind::kObject;
  return text_[0] == 'n' ? Kind::kNull : Kind::kBoolean;
}

Extent Value::content() const {
  return content_of_header(text_);
}

size_t Value::text_bytes() const {
  // Two brackets, and no comma after the last child.
  return is_packed() ? text_.size() : 1 + std::max<size_t>(content().bytes, 1);
}

Extent Value::extent() const {
  const size_t name_bytes = name_.empty() ? 0 : name_.size() + 1;
  return {.children = 1,
          .records = records_of_value(text_),
          .bytes = static_cast<uint32_t>(name_bytes + text_bytes() + 1)};
}

void Value::append_text(std::string& out) const {
  if (is_packed()) {
    out += text_;
    return;
  }
  MemoryCeiling::time_check_point();  // `out` may be reserved
  out += text_[0];
  for (Children at(*this); at; at.next()) at->append_as_child(out);
  out += is_array() ? ']' : '}';
}

std::string Value::text() const {
  std::string text;
  text.reserve(text_bytes());
  append_text(text);
  return text;
}

void Value::append_as_child(std::string& out) const {
  if (out.back() != '[' && out.back() != '{') out += ',';
  if (!name_.empty()) {
    out += name_;
    out += ':';
  }
  append_text(out);
}

std::optional<int64_t> Value::integer() const {
  int64_t integer = 0;
  const auto [end, error] = std::from_chars(text_.begin(), text_.end(), integer);
  if (error != std::errc() || end != text_.end()) return std::nullopt;
  return integer;
}

double Value::number() const {
  double number = 0;
  std::from_chars(text_.begin(), text_.end(), number);
  return number;
}

uint32_t Value::size() const {
  if (!is_packed()) return content().children;
  Children at(*this);
  while (at) at.next();
  return at.index();
}

std::optional<Value> Value::element(uint32_t index) const {
  Children at(*this);
  at.skip(index);
  return at ? std::optional(*at) : std::nullopt;
}

// --- Children ------------------------------------------------------------------------------------

Children::Children(const Value& parent) : are_members_(parent.is_object()) {
  if (!parent.is_container()) return;
  if (parent.is_packed()) {
    rest_ = parent.text_;
    read_packed();
  } else if (content_ = parent.content(); content_.children != 0) {
    tree_ = parent.tree_;
    rank_ = parent.rank_ + 1;
    cursor_ = tree_->at(rank_);
    read_record();
  }
}

void Children::read_packed() {
  if (rest_.size() <= 2) {  // only brackets are left
    child_ = Value();
    return;
  }
  rest_.remove_prefix(1);
  if (are_members_) child_.name_ = take_name(rest_);
  child_.text_ = rest_.substr(0, length_of_value(rest_));
  rest_.remove_prefix(child_.text_.size());
}

void Children::read_record() {
  child_ =
      index_ == content_.children ? Value() : Value(*tree_, rank_, are_members_, cursor_->key());
}

// Moves the cursor over so many children, which have so many records.
void Children::advance(uint32_t children, uint32_t records) {
  index_ += children;
  rank_ += records;
  constexpr uint32_t kStepsMax = 16;  // they cost as much as a search from the root
  if (records > kStepsMax) {
    cursor_ = tree_->at(rank_);
  } else {
    for (; records != 0; --records) cursor_->next();
  }
}

// Steps over siblings without taking their records apart.
template <typename Stops>
void Children::advance_until(Stops stops) {
  while (index_ != content_.children) {
    const std::string_view record = cursor_->key();
    if (stops(record)) break;
    advance(1, records_of_value(record));
  }
  read_record();
}

void Children::next() {
  if (tree_ == nullptr) {
    ++index_;
    return read_packed();
  }
  advance(1, records_of_value(child_.text_));
  read_record();
}

void Children::skip(uint64_t children) {
  if (tree_ == nullptr) {
    for (; *this && children != 0; --children) next();
    return;
  }
  const auto count =
      static_cast<uint32_t>(std::min<uint64_t>(children, content_.children - index_));
  const uint32_t target = index_ + count;
  if (content_.children == content_.records) advance(count, count);
  advance_until([&](std::string_view) { return index_ == target; });
}

void Children::find(std::string_view name) {
  if (tree_ == nullptr) {
    while (*this && child_.name_ != name) next();
    return;
  }
  // Most names differ in their length or their last byte.
  const size_t last = name.size() - 2;
  advance_until([&](std::string_view record) {
    return record.size() > name.size() && record[last] == name[last] && record.starts_with(name);
  });
}

// --- comparisons ---------------------------------------------------------------------------------

namespace {

// A long double holds each double and each integer of 64 bits.
long double exact_number(const Value& value) {
  static_assert(std::numeric_limits<long double>::digits >= 64);
  if (const auto integer = value.integer()) return *integer;
  if (value.kind() == Kind::kDouble) return value.number();
  uint64_t large = 0;
  std::from_chars(value.packed_text().begin(), value.packed_text().end(), large);
  return large;
}

// The elements in their order, or the members in that of their names.
std::vector<Value> comparable_children(const Value& container) {
  std::vector<Value> children;
  for (Children at(container); at; at.next()) children.push_back(*at);
  if (container.is_object()) std::ranges::sort(children, {}, &Value::name);
  return children;
}

}  // namespace

int compare_numbers(const Value& a, const Value& b) {
  const long double first = exact_number(a);
  const long double second = exact_number(b);
  return first < second ? -1 : first > second ? 1 : 0;
}

bool equal(const Value& a, const Value& b, Numbers numbers) {
  MemoryCeiling::time_check_point();
  if (a.is_number() && b.is_number())
    return (numbers == Numbers::kByValue || a.kind() == b.kind()) && compare_numbers(a, b) == 0;
  if (a.kind() != b.kind()) return false;
  if (!a.is_container()) return a.packed_text() == b.packed_text();
  return std::ranges::equal(comparable_children(a), comparable_children(b),
                            [&](const Value& first, const Value& second) {
                              return first.name() == second.name() && equal(first, second, numbers);
                            });
}

}  // namespace raftkv::data::json
