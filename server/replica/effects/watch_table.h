// Which connections watch which keys (WATCH). A watched key counts as changed as soon as the leader
// *proposes* a write to it. So a transaction may fail without need, but it never runs after a
// change.
#pragma once

#include <unordered_map>
#include <utility>
#include <vector>

#include "server/command/table/command.h"
#include "server/replica/placed_key.h"

namespace raftkv::server {

class Session;

class WatchTable {
 public:
  // A key and the sessions that watch it. Its address does not change while there are any.
  using Watched = std::pair<const PlacedKey, std::vector<Session*>>;

  bool empty() const { return watchers_.empty(); }
  // Null if the session watches the key already.
  const Watched* add(const PlacedKeyView& key, Session* session);
  void remove(const Watched& watched, Session* session);
  // Tells all sessions that watch `key` that it has changed.
  void touch(const PlacedKeyView& key);
  // Tells all sessions that watch a key in these databases that it has changed.
  void touch_all(const Reach& reach);

 private:
  std::unordered_map<PlacedKey, std::vector<Session*>, PlacedKeyHash, PlacedKeyEqual> watchers_;
};

}  // namespace raftkv::server
