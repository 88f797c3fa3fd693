#include "storage/data/type/sorted_set.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "storage/data/edit_watcher.h"

namespace raftkv::data {
namespace {

constexpr Form kSmallSortedSet{Order::kInserted, ValueForm::kNumber};
constexpr Form kByMember{Order::kHash, ValueForm::kNumber};
constexpr Form kByScore{Order::kBytes, ValueForm::kNone};

// The key in the tree by score: the rank key, the highest byte first, and then the member.
std::string order_key(uint64_t rank_key, std::string_view member) {
  const uint64_t big_endian = __builtin_bswap64(rank_key);
  std::string key(kScoreBytes, '\0');
  std::memcpy(key.data(), &big_endian, sizeof(big_endian));
  return key.append(member);
}

}  // namespace

constinit const BTree SortedSet::kNoTree;

std::string_view SortedSet::Iterator::member() const {
  return small_ ? at_.key() : at_.key().substr(kScoreBytes);
}

double SortedSet::Iterator::score() const {
  if (small_) return PackedNumber::read(at_.value());
  uint64_t big_endian = 0;
  std::memcpy(&big_endian, at_.key().data(), sizeof(big_endian));
  return score_of(__builtin_bswap64(big_endian));
}

std::optional<double> SortedSet::score(std::string_view member) const {
  const Cursor at = members_.find(member);
  return at ? std::optional(PackedNumber::read(at.value())) : std::nullopt;
}

std::optional<uint64_t> SortedSet::rank(std::string_view member) const {
  const Cursor at = members_.find(member);
  if (!at) return std::nullopt;
  return is_small() ? at.rank() : count_before(rank_key(PackedNumber::read(at.value())), member);
}

SortedSet::Iterator SortedSet::at(uint64_t rank) const {
  return {(is_small() ? members_ : order_).at(rank), is_small()};
}

uint64_t SortedSet::count_before(uint64_t wanted, std::string_view member) const {
  if (!is_small()) {
    const Cursor next = order_.find_from(order_key(wanted, member));
    return next ? next.rank() : size();
  }
  uint64_t low = 0;
  uint64_t high = size();
  while (low < high) {
    // The last one is tried first, because members often come in ascending order.
    const uint64_t middle = high == size() ? high - 1 : low + (high - low) / 2;
    const Iterator it = at(middle);
    const uint64_t key = rank_key(it.score());
    if (key < wanted || (key == wanted && it.member() < member)) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

void SortedSet::Editor::put(std::string_view member, double score) {
  const PackedNumber value(score);
  const uint64_t key = rank_key(score);
  if (is_small()) {
    members_.insert(count_before(key, member), {member, value.view()});
  } else {
    members_.put({member, value.view()});
    order_.put({order_key(key, member)});
  }
}

void SortedSet::Editor::set(std::string_view member, double score) {
  RAFTKV_CHECK(!std::isnan(score), "a score is NaN");
  notify_watcher<&EditWatcher::on_element_change>(member);
  score += 0.0;  // turns -0 into 0
  if (!members_.exists()) members_ = BTree(kSmallSortedSet, {member, PackedNumber(score).view()});
  if (const auto old = this->score(member)) {
    if (*old == score) return;
    erase_from_order(member, *old);
  }
  const bool grown = size() == kSmallMembersMax || member.size() > kSmallBytesMax;
  if (is_small() && grown) make_large();
  put(member, score);
}

void SortedSet::Editor::make_large() {
  if (!members_.exists()) members_ = BTree(kSmallSortedSet);
  if (!is_small()) return;
  BTree by_member(kByMember);
  BTree by_score(kByScore);
  for (Iterator it = at(0); it; it.next()) {
    by_member.put({it.member(), PackedNumber(it.score()).view()});
    by_score.put({order_key(rank_key(it.score()), it.member())});
  }
  members_ = std::move(by_member);
  order_ = std::move(by_score);
}

// Removes the member from the tree by score. In a small set this deletes the member.
void SortedSet::Editor::erase_from_order(std::string_view member, double score) {
  BTree& order = is_small() ? members_ : order_;
  const Cursor it =
      is_small() ? order.find(member) : order.find(order_key(rank_key(score), member));
  RAFTKV_CHECK(static_cast<bool>(it), "a member is missing from the tree of scores");
  order.erase(it);
}

bool SortedSet::Editor::erase(std::string_view member) {
  const auto old = score(member);
  if (!old) return false;
  notify_watcher<&EditWatcher::on_element_change>(member);
  erase_from_order(member, *old);
  if (!is_small()) members_.erase(members_.find(member));
  return true;
}

void SortedSet::Editor::erase(uint64_t rank, uint64_t number) {
  if (EditWatcher::current != nullptr) [[unlikely]] {
    Iterator it = at(rank);
    for (uint64_t i = 0; i < number; ++i, it.next()) {
      EditWatcher::current->on_element_change(it.member());
    }
  }
  if (is_small()) return members_.erase(rank, number, lazy_free_);
  if (number == size()) {
    // Both trees at once, instead of millions of members one by one.
    members_.erase(0, number, lazy_free_);
    return order_.erase(0, number, lazy_free_);
  }
  Iterator it = at(rank);
  for (uint64_t i = 0; i < number; ++i, it.next()) {
    members_.erase(members_.find(it.member()));
  }
  order_.erase(rank, number, lazy_free_);
}

SortedSet::Builder::Builder() : members_(kSmallSortedSet), order_(kByScore) {
  small_.reserve(kSmallMembersMax);
  small_names_.reserve(kSmallMembersMax * kSmallBytesMax);
}

void SortedSet::Builder::add(std::string_view member, double score) {
  RAFTKV_CHECK(!std::isnan(score), "a score is NaN");
  if (small_.size() == kSmallMembersMax || member.size() > kSmallBytesMax) make_large();
  if (!is_small()) return put(member, score);
  small_.push_back(
      {score, static_cast<uint32_t>(small_names_.size()), static_cast<uint32_t>(member.size())});
  small_names_ += member;
}

void SortedSet::Builder::put(std::string_view member, double score) {
  members_.add({member, PackedNumber(score).view()});
  if (!is_small()) order_.add({order_key(rank_key(score), member)});
}

void SortedSet::Builder::make_large() {
  if (!is_small()) return;
  members_.set_form(kByMember);
  flush_small();
}

void SortedSet::Builder::flush_small() {
  const auto name = [this](const SmallMember& member) {
    return std::string_view(small_names_).substr(member.begin, member.size);
  };
  const auto before = [&](const SmallMember& a, const SmallMember& b) {
    return a.score != b.score ? a.score < b.score : name(a) < name(b);
  };
  if (is_small() && !std::ranges::is_sorted(small_, before)) std::ranges::sort(small_, before);
  for (const SmallMember& member : small_) put(name(member), member.score);
  small_.clear();
}

bool SortedSet::Builder::finish(Trees& trees) {
  flush_small();
  return members_.finish(trees[0]) && order_.finish(trees[1]);
}

}  // namespace raftkv::data
