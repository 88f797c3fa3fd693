#include "server/replica/effects/watch_table.h"

#include <algorithm>

#include "server/replica/session/session.h"

namespace raftkv::server {

const WatchTable::Watched* WatchTable::add(const PlacedKeyView& key, Session* session) {
  auto it = watchers_.find(key);
  if (it == watchers_.end()) it = watchers_.emplace(PlacedKey(key), std::vector<Session*>()).first;
  if (std::ranges::find(it->second, session) != it->second.end()) return nullptr;
  it->second.push_back(session);
  return &*it;
}

void WatchTable::remove(const Watched& watched, Session* session) {
  const auto it = watchers_.find(watched.first);
  std::erase(it->second, session);
  if (it->second.empty()) watchers_.erase(it);
}

void WatchTable::touch(const PlacedKeyView& key) {
  auto it = watchers_.find(key);
  if (it == watchers_.end()) return;
  for (Session* session : it->second) session->watched_key_changed();
}

void WatchTable::touch_all(const Reach& reach) {
  for (auto& [key, sessions] : watchers_) {
    if (!reach.covers(key.database)) continue;
    for (Session* session : sessions) session->watched_key_changed();
  }
}

}  // namespace raftkv::server
