#include "storage/data/keyspace/expiry_index.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"

namespace raftkv::data {

ExpiryIndex::Item ExpiryIndex::checked_item(TimeMs expiry, Entry* entry, uint64_t hash) {
  RAFTKV_CHECK(reinterpret_cast<uintptr_t>(entry) >> Item::kAddressBits == 0,
               "an entry's address is too wide for the expiry index");
  return {expiry, entry, hash};
}

void ExpiryIndex::add(TimeMs expiry, Entry* entry, uint64_t hash) {
  if (expiry == kNoExpiry) return;
  RAFTKV_CHECK(set_.insert(checked_item(expiry, entry, hash)).second,
               "an entry is already in the expiry index");
  sum_ += expiry;
}

void ExpiryIndex::add_deferred(TimeMs expiry, Entry* entry, uint64_t hash) {
  constexpr size_t kRunItems = 32'768;  // are sorted within the processor's cache
  if (expiry == kNoExpiry) return;
  if (unsorted_ == nullptr) unsorted_ = std::make_unique<Items>(set_.get_allocator());
  unsorted_->push_back(checked_item(expiry, entry, hash));
  if (unsorted_->size() == kRunItems) end_run();
}

void ExpiryIndex::end_run() {
  std::vector<Item> items(unsorted_->begin(), unsorted_->end());  // sorts faster than a deque
  std::sort(items.begin(), items.end(), Before());
  unsorted_->assign(items.begin() + 1, items.end());
  runs_.push_back({items.front(), std::move(unsorted_)});
  std::push_heap(runs_.begin(), runs_.end());
}

void ExpiryIndex::merge_deferred(size_t count) {
  if (unsorted_ != nullptr) end_run();
  for (; count != 0 && !runs_.empty(); --count) {
    std::pop_heap(runs_.begin(), runs_.end());
    SortedRun& run = runs_.back();
    set_.insert(set_.end(), run.first);
    sum_ += run.first.expiry;
    if (run.rest->empty()) {
      runs_.pop_back();
      continue;
    }
    run.first = run.rest->front();
    run.rest->pop_front();
    std::push_heap(runs_.begin(), runs_.end());
  }
}

void ExpiryIndex::remove(TimeMs expiry, Entry* entry, uint64_t hash) {
  if (expiry == kNoExpiry) return;
  // An entry that expires is the first. To search it would compare the keys of its neighbours.
  if (first() == entry) {
    set_.erase(set_.begin());
  } else {
    const Item item(expiry, entry, hash);
    RAFTKV_CHECK(set_.erase(item) == 1 || parked_.erase(item) == 1,
                 "an entry with a TTL is missing from the expiry index");
  }
  sum_ -= expiry;
}

void ExpiryIndex::park(TimeMs expiry, Entry* entry, uint64_t hash) {
  const Item item(expiry, entry, hash);
  RAFTKV_CHECK(set_.erase(item) == 1, "the entry to park is not indexed, or is already parked");
  parked_.insert(item);
}

std::span<Entry*> ExpiryIndex::due(TimeMs time, std::span<Entry*> entries) const {
  size_t count = 0;
  for (const Item& item : set_) {
    if (count == entries.size() || !is_due(item.expiry, time)) break;
    entries[count++] = item.entry();
  }
  return entries.first(count);
}

void ExpiryIndex::sample(size_t count, size_t window, uint64_t random,
                         const std::function<void(const Entry&)>& visit) const {
  window = std::min<size_t>(window, set_.size());
  const size_t stride = std::max<size_t>(window / count, 1);
  auto item = set_.begin();
  for (size_t rank = 0, next = random % stride; next < window; rank = next, next += stride) {
    std::advance(item, next - rank);
    visit(*item->entry());
  }
}

TimeMs ExpiryIndex::average_ttl(TimeMs now) const {
  if (size() == 0) return 0;
  const auto average = static_cast<TimeMs>(sum_ / static_cast<__int128>(size()));
  return std::max<TimeMs>(average - now, 0);
}

void ExpiryIndex::drain(size_t count) {
  auto& items = set_.empty() ? parked_ : set_;
  const auto end = std::next(items.begin(), static_cast<ptrdiff_t>(std::min(count, items.size())));
  items.erase(items.begin(), end);
}

}  // namespace raftkv::data
