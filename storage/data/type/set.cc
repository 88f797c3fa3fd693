#include "storage/data/type/set.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/check.h"
#include "storage/data/edit_watcher.h"
#include "storage/data/entry.h"

namespace raftkv::data {
namespace {

constexpr Form kIntsetForm{Order::kInserted, ValueForm::kNoneWithIntegerKey};
constexpr Form kListpackForm{Order::kInserted, ValueForm::kNone};
constexpr Form kHashtableForm{Order::kHash, ValueForm::kNone};

// The encoding that a set of `size` members needs for another one, if it cannot be an intset.
Set::Encoding encoding_to_add(std::string_view member, uint64_t size) {
  const bool fits = size < Set::kListpackMembersMax && member.size() <= Set::kListpackBytesMax;
  return fits ? Set::Encoding::kListpack : Set::Encoding::kHashtable;
}

}  // namespace

Set::Encoding Set::encoding() const {
  if (!members_.exists() || members_.form() == kIntsetForm) return Encoding::kIntset;
  return members_.form() == kListpackForm ? Encoding::kListpack : Encoding::kHashtable;
}

// Returns the rank of the number among the members of an intset.
uint64_t Set::Editor::rank_of(int64_t number) const {
  uint64_t low = 0;
  uint64_t high = size();
  while (low < high) {
    const uint64_t middle = low + (high - low) / 2;
    const auto member = canonical_integer(at(middle).key());
    RAFTKV_CHECK(member.has_value(), "a member of an intset is not an integer");
    (*member < number ? low : high) = *member < number ? middle + 1 : middle;
  }
  return low;
}

bool Set::Editor::add(std::string_view member) {
  notify_watcher<&EditWatcher::on_element_change>(member);
  if (encoding() == Encoding::kHashtable) return members_.put({member});
  const auto number = encoding() == Encoding::kIntset ? canonical_integer(member) : std::nullopt;
  if (!members_.exists()) members_ = BTree(number ? kIntsetForm : kListpackForm, {member});
  // Members often come in ascending order, as in a union, and then need no search.
  const bool is_last = number && (size() == 0 || canonical_integer(members_.last().key()) < number);
  if (!is_last && has(member)) return false;
  if (number && size() < kIntsetMembersMax) {
    members_.insert(is_last ? size() : rank_of(*number), {member});
    return true;
  }
  convert_to(encoding_to_add(member, size()));
  return members_.put({member});
}

void Set::Editor::convert_to(Encoding wanted) {
  if (wanted <= encoding()) return;
  BTree converted(wanted == Encoding::kListpack ? kListpackForm : kHashtableForm);
  for (Cursor at = first(); at; at.next()) converted.put({at.key()});
  members_ = std::move(converted);
}

bool Set::Editor::erase(std::string_view member) {
  const Cursor at = members_.find(member);
  if (at) erase(at);
  return static_cast<bool>(at);
}

void Set::Editor::erase(const Cursor& at) {
  if (EditWatcher::current != nullptr) [[unlikely]]
    EditWatcher::current->on_element_change(at.key());
  members_.erase(at);
}

Set::Builder::Builder() : members_(kIntsetForm) {}

void Set::Builder::add(std::string_view member) {
  if (encoding_ == Encoding::kIntset && integers_.size() < kIntsetMembersMax) {
    if (const auto number = canonical_integer(member)) return integers_.push_back(*number);
  }
  convert_to(encoding_to_add(member, integers_.size() + members_.size()));
  members_.add({member});
}

void Set::Builder::convert_to(Encoding wanted) {
  if (wanted <= encoding_) return;
  encoding_ = wanted;
  members_.set_form(wanted == Encoding::kListpack ? kListpackForm : kHashtableForm);
  flush_integers();
}

void Set::Builder::flush_integers() {
  std::ranges::sort(integers_);
  for (const int64_t number : integers_) members_.add({std::to_string(number)});
  integers_.clear();
}

bool Set::Builder::finish(Trees& trees) {
  flush_integers();
  return members_.finish(trees[0]);
}

}  // namespace raftkv::data
