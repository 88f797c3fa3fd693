#include "storage/data/type/set.h"

#include "base/check.h"
#include "storage/data/entry.h"

namespace raftkv::data {
namespace {

constexpr Form kSmallSet{Order::kInserted, ValueForm::kNone};

}  // namespace

// The place of the number among the members of a small set.
uint64_t Set::Editor::rank_of(int64_t number) const {
  uint64_t low = 0;
  uint64_t high = size();
  while (low < high) {
    const uint64_t middle = low + (high - low) / 2;
    const auto member = canonical_integer(at(middle).key());
    RAFTKV_CHECK(member.has_value(), "the members of a small set are integers");
    (*member < number ? low : high) = *member < number ? middle + 1 : middle;
  }
  return low;
}

bool Set::Editor::add(std::string_view member) {
  if (!members_.exists()) members_ = Pages(kSmallSet, {member});
  if (!is_small()) return members_.put({member});
  if (has(member)) return false;
  const auto number = canonical_integer(member);
  if (!number) {
    make_large();
    return members_.put({member});
  }
  members_.insert(rank_of(*number), {member});
  if (size() > kSmallMembersMax) make_large();
  return true;
}

void Set::Editor::make_large() {
  if (!members_.exists()) members_ = Pages(kSmallSet);
  if (is_small()) members_.order_by_hash();
}

bool Set::Editor::erase(std::string_view member) {
  const Cursor at = members_.find(member);
  if (at) members_.erase(at);
  return static_cast<bool>(at);
}

}  // namespace raftkv::data
