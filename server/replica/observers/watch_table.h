// Which connections watch which keys (WATCH). Only a leader has watches. Main thread only.
#pragma once

#include <cstddef>
#include <functional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "server/command/core/key_events.h"
#include "server/replica/state/database_key.h"

namespace raftkv::server {

class Watches;

class WatchTable {
 public:
  using Exists = std::function<bool(const DatabaseKeyView&)>;

  bool empty() const { return keys_.empty(); }
  size_t key_count() const { return keys_.size(); }
  size_t client_count() const { return client_count_; }  // of those that watch any key
  bool contains(const DatabaseKeyView& key) const { return !empty() && keys_.contains(key); }

  void changed(const DatabaseKeyView& key);
  // Breaks the watches of an expired key. As in Redis, not those that found it expired at WATCH.
  void expired(const DatabaseKeyView& key);
  // Databases were flushed or swapped. That does not change a key that was absent and still is.
  void replaced(const AffectedDatabases& databases, const Exists& exists);
  void break_all();

 private:
  friend class Watches;

  struct Watcher {
    Watches* watches = nullptr;
    bool existed = false;  // the key was live at WATCH
  };
  struct WatchedKey {
    std::vector<Watcher> watchers;
    size_t bytes = 0;  // without the watchers; each of them is charged for it
  };
  using Keys = std::unordered_map<DatabaseKey, WatchedKey, DatabaseKeyHash, DatabaseKeyEqual>;

  Keys keys_;
  size_t client_count_ = 0;
  bool all_broken_ = false;  // since the last Watches::add()
};

// The keys that one connection watches.
class Watches {
 public:
  explicit Watches(WatchTable& table) : table_(table) {}
  Watches(const Watches&) = delete;
  Watches& operator=(const Watches&) = delete;

  void add(const DatabaseKeyView& key, bool exists);
  // Call this before the object is destroyed.
  void clear();
  size_t size() const { return keys_.size(); }
  size_t memory() const { return bytes_; }
  bool empty() const { return keys_.empty(); }
  // Calls visit(key, existed) in the order of add(), but skips the `first` keys.
  template <typename Visit>
  void for_each_from(size_t first, Visit visit) const {
    for (size_t i = first; i < keys_.size(); ++i) visit(keys_[i].entry->first, keys_[i].existed);
  }

  // True if EXEC must fail.
  bool broken() const { return broken_; }
  void set_broken() { broken_ = true; }
  // True if a key that was live at WATCH is not any more. It may have expired without an event yet.
  bool any_key_gone(const WatchTable::Exists& exists) const;

 private:
  struct Key {
    WatchTable::Keys::value_type* entry = nullptr;
    bool existed = false;
  };

  WatchTable& table_;
  std::vector<Key> keys_;
  size_t bytes_ = 0;
  bool broken_ = false;
};

}  // namespace raftkv::server
