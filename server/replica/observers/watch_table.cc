#include "server/replica/observers/watch_table.h"

#include <algorithm>
#include <utility>

#include "base/memory_ceiling.h"

namespace raftkv::server {

void WatchTable::changed(const DatabaseKeyView& key) {
  const auto at = keys_.find(key);
  if (at == keys_.end()) return;
  for (const Watcher& watcher : at->second.watchers) watcher.watches->set_broken();
}

void WatchTable::expired(const DatabaseKeyView& key) {
  const auto at = keys_.find(key);
  if (at == keys_.end()) return;
  for (const Watcher& watcher : at->second.watchers) {
    if (watcher.existed) watcher.watches->set_broken();
  }
}

void WatchTable::replaced(const AffectedDatabases& databases, const Exists& exists) {
  for (const auto& [key, watched] : keys_) {
    if (!databases.covers(key.database)) continue;
    // After SWAPDB, looks in both databases, because a transaction may have swapped them back.
    const bool exists_now =
        databases.all ? exists(key)
                      : exists({databases.first, key.key}) || exists({databases.second, key.key});
    for (const Watcher& watcher : watched.watchers) {
      if (watcher.existed || exists_now) watcher.watches->set_broken();
    }
  }
}

void WatchTable::break_all() {
  if (std::exchange(all_broken_, true)) return;
  for (const auto& [key, watched] : keys_) {
    for (const Watcher& watcher : watched.watchers) watcher.watches->set_broken();
  }
}

void Watches::add(const DatabaseKeyView& key, bool exists) {
  const MemoryCeiling::UninterruptibleScope uninterruptible(key.key.size());
  const HeapMeter meter;
  table_.all_broken_ = false;
  auto at = table_.keys_.find(key);
  const size_t shared_bytes = at == table_.keys_.end() ? 0 : at->second.bytes;
  if (at == table_.keys_.end()) {
    at = table_.keys_.try_emplace(DatabaseKey(key)).first;
    at->second.bytes = meter.growth();
  }
  auto& watchers = at->second.watchers;
  if (std::ranges::contains(watchers, this, &WatchTable::Watcher::watches)) return;
  watchers.push_back({this, exists});
  keys_.push_back({&*at, exists});
  if (keys_.size() == 1) ++table_.client_count_;
  bytes_ += meter.growth() + shared_bytes;
}

void Watches::clear() {
  if (!keys_.empty()) --table_.client_count_;
  for (const Key& key : std::exchange(keys_, {})) {
    auto& watchers = key.entry->second.watchers;
    std::erase_if(watchers, [this](const auto& one) { return one.watches == this; });
    if (watchers.empty()) table_.keys_.erase(table_.keys_.find(key.entry->first));
  }
  bytes_ = 0;
  broken_ = false;
}

bool Watches::any_key_gone(const WatchTable::Exists& exists) const {
  return std::ranges::any_of(
      keys_, [&](const Key& key) { return key.existed && !exists(key.entry->first); });
}

}  // namespace raftkv::server
