// Client-side caching: which clients keep which keys, and the messages that tell them to forget a
// key because it has changed.
//
// A node remembers what its own clients have read from it, and tells them when it applies a change.
// So this state is not replicated, and a client that reads from a follower gets its messages from
// that follower. Keys with the same name in different databases count as one key, as in Redis. Loop
// thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/command/connection/prefix_tree.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/command/table/client_state.h"
#include "server/command/table/command.h"

namespace raftkv::server {

// Client-side caching (CLIENT TRACKING) on this node.
struct TrackingStats {
  size_t clients = 0;
  size_t keys = 0;
  size_t items = 0;  // pairs of a key and a client that keeps it
  size_t prefixes = 0;
};

struct TrackingOptions {
  bool broadcast = false;  // BCAST: it is told of all keys with its prefixes, read or not
  bool opt_in = false;     // OPTIN: it keeps only what it reads after CLIENT CACHING YES
  bool opt_out = false;    // OPTOUT: it keeps all but what it reads after CLIENT CACHING NO
  bool no_loop = false;    // NOLOOP: it is not told of its own changes
  uint64_t redirect = 0;   // REDIRECT: the client that gets the messages instead, 0: none
};

// A client that keeps keys.
struct Tracker {
  uint64_t id = 0;
  Listener* client = nullptr;
  TrackingOptions options;
  std::set<std::string, std::less<>> prefixes;  // BCAST; all keys have the prefix ""
  size_t prefix_bytes = 0;
  bool redirect_broken = false;
};

class Tracking {
 public:
  static constexpr uint64_t kUsualKeysMax = 1'000'000;

  // Turns tracking on for the client. If it is on already, the options are replaced, and the
  // prefixes added to the present ones. `redirect`: the client that the options name, or null. The
  // result is valid until stop().
  const Tracker* start(uint64_t id, Listener& client, const TrackingOptions& options,
                       Listener* redirect, const std::vector<std::string_view>& prefixes);
  void stop(uint64_t id);
  // To be called for each connection that ends: it may track, and others may redirect to it.
  void leave(uint64_t id);

  // The client has read the key, and may keep it.
  void remember(const Tracker& tracker, std::string_view key);
  // `by`: the client of this node that has changed the key, 0 if it was none.
  void changed(std::string_view key, uint64_t by);
  // Any key may have changed: tells all clients to forget all keys.
  void all_changed();
  // Tells clients with BCAST which keys have changed since the last call.
  void broadcast();

  // With more keys than this, the node forgets the oldest, and tells their clients to forget them,
  // too. 0: no limit.
  void set_keys_max(uint64_t keys);
  uint64_t keys_max() const { return keys_max_; }

  bool active() const { return !trackers_.empty(); }
  TrackingStats facts() const { return {trackers_.size(), keys_.size(), items_, prefixes_.size()}; }

 private:
  // A key and the clients that keep it, sorted by id. Some may have disconnected.
  struct Kept {
    std::string key;
    std::vector<uint64_t> clients;
  };
  using Keys = std::list<Kept>;  // the oldest first
  struct Prefix {
    std::set<uint64_t> clients;
    std::map<std::string, uint64_t, std::less<>> changed;  // keys, and who changed each last
  };
  using Write = std::function<void(resp::ReplyWriter&)>;

  void remove_prefixes(const Tracker& tracker);
  void note_for_prefixes(std::string_view key, uint64_t by);
  void broadcast(const Prefix& prefix);
  void forget(Keys::iterator at, uint64_t by);
  void keep_limit();
  // `write` writes the keys of the message.
  void send(Tracker& tracker, const Write& write);

  std::map<uint64_t, Tracker> trackers_;  // by id
  std::map<uint64_t, Listener*> redirects_;
  Keys order_;
  std::unordered_map<std::string_view, Keys::iterator> keys_;
  size_t items_ = 0;
  size_t bytes_ = 0;
  uint64_t keys_max_ = kUsualKeysMax;
  std::map<std::string, Prefix, std::less<>> prefixes_;
  PrefixTree prefix_tree_;  // has the names of prefixes_
  std::set<std::string, std::less<>> changed_prefixes_;
};

}  // namespace raftkv::server
