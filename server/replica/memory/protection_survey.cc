#include "server/replica/memory/protection_survey.h"

#include <utility>

namespace raftkv::server {

bool ProtectionSurvey::advance(raft::MonotonicUs now_us) {
  constexpr uint64_t kIntervalUs = 100'000;
  constexpr size_t kSliceNs = 1'000'000;
  const EvictionSettings& settings = state_.settings().eviction;
  const bool is_volatile = settings.policy.keys == EvictionPolicy::Keys::kVolatile;
  if (std::exchange(is_volatile_, is_volatile) != is_volatile || lists_ != settings.lists)
    restart();
  if ((lists_.empty() && !is_volatile) || now_us < next_slice_us_) return false;
  if (last_pass_index_ == state_.applied_index()) return false;  // nothing has changed
  if (pass_index_ == 0) pass_index_ = state_.applied_index();
  size_t spent_ns = 0;
  const auto all = [](uint32_t) { return true; };
  const auto visit = [&](uint32_t database, const data::Entry& entry) {
    spent_ns += examine(database, entry);
  };
  bool is_complete = false;
  while (!is_complete && spent_ns < kSliceNs)
    is_complete = sweep_.step(state_.databases(), all, visit);
  // Long names can make a slice overrun.
  next_slice_us_ = now_us + kIntervalUs * std::max<size_t>(spent_ns / kSliceNs, 1);
  if (!is_complete) return false;
  last_pass_index_ = std::exchange(pass_index_, 0);
  last_bytes_ = std::exchange(bytes_, 0);
  unmatched_text_.clear();
  for (const EvictionList::Item* item : unmatched_)
    unmatched_text_.append(unmatched_text_.empty() ? "" : " ").append(item->text);
  return std::exchange(saw_evictable_key_, false);
}

void ProtectionSurvey::restart() {
  lists_ = state_.settings().eviction.lists;
  unmatched_.clear();
  unmatched_text_.clear();
  for (const EvictionList* list : {lists_.evict_only.get(), lists_.no_evict.get()}) {
    if (list == nullptr) continue;
    for (const EvictionList::Item& item : list->items) unmatched_.push_back(&item);
  }
  sweep_ = {};
  pass_index_ = last_pass_index_ = 0;
  bytes_ = last_bytes_ = 0;
}

size_t ProtectionSurvey::examine(uint32_t database, const data::Entry& entry) {
  const std::string_view key = data::key_of(entry);
  std::erase_if(unmatched_, [&](const auto* item) { return item->matches(database, key); });
  const bool awaits_cleanup = state_.shard().hides(key) && !state_.shard().imports(key);
  if (!awaits_cleanup && state_.settings().eviction.protects(database, entry)) {
    bytes_ += data::memory_of(entry);
  } else {
    saw_evictable_key_ = true;
  }
  return lists_.cost_ns(key);
}

}  // namespace raftkv::server
