#include "server/replica/observers/watch_table.h"

#include <algorithm>
#include <utility>

#include "server/command/pubsub/registered_bytes.h"

namespace raftkv::server {

void WatchTable::changed(const DatabaseKeyView& key) {
  const auto at = keys_.find(key);
  if (at == keys_.end()) return;
  for (const Watcher& watcher : at->second) watcher.watches->set_broken();
}

void WatchTable::expired(const DatabaseKeyView& key) {
  const auto at = keys_.find(key);
  if (at == keys_.end()) return;
  for (const Watcher& watcher : at->second) {
    if (watcher.existed) watcher.watches->set_broken();
  }
}

void WatchTable::replaced(const AffectedDatabases& databases, const Exists& exists) {
  for (const auto& [key, watchers] : keys_) {
    if (!databases.covers(key.database)) continue;
    // After SWAPDB, looks in both databases, because a transaction may have swapped them back.
    const bool exists_now =
        databases.all ? exists(key)
                      : exists({databases.first, key.key}) || exists({databases.second, key.key});
    for (const Watcher& watcher : watchers) {
      if (watcher.existed || exists_now) watcher.watches->set_broken();
    }
  }
}

void WatchTable::break_all() {
  if (std::exchange(all_broken_, true)) return;
  for (const auto& [key, watchers] : keys_) {
    for (const Watcher& watcher : watchers) watcher.watches->set_broken();
  }
}

void Watches::add(const DatabaseKeyView& key, bool exists) {
  table_.all_broken_ = false;
  auto at = table_.keys_.find(key);
  if (at == table_.keys_.end()) at = table_.keys_.try_emplace(DatabaseKey(key)).first;
  auto& watchers = at->second;
  if (std::ranges::find(watchers, this, &WatchTable::Watcher::watches) != watchers.end()) return;
  watchers.push_back({this, exists});
  keys_.push_back({&*at, exists});
  if (keys_.size() == 1) ++table_.client_count_;
  bytes_ += registered_bytes(key.key);
}

void Watches::clear() {
  if (!keys_.empty()) --table_.client_count_;
  for (const Key& key : std::exchange(keys_, {})) {
    std::erase_if(key.entry->second, [this](const auto& one) { return one.watches == this; });
    if (key.entry->second.empty()) table_.keys_.erase(table_.keys_.find(key.entry->first));
  }
  bytes_ = 0;
  broken_ = false;
}

bool Watches::any_key_gone(const WatchTable::Exists& exists) const {
  return std::ranges::any_of(
      keys_, [&](const Key& key) { return key.existed && !exists(key.entry->first); });
}

}  // namespace raftkv::server
