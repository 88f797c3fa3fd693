// Client-side caching: which clients cache which keys, and their invalidation messages.
//
// A node remembers what its own clients have read from it, and notifies them when it applies a
// change.
// So this state is not replicated, and a client that reads from a follower gets its messages from
// that follower. Keys with the same name in different databases count as one key, as in Redis. Main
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
#include "server/command/core/client_state.h"
#include "server/command/core/command.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {

// The sizes of this node's tables for CLIENT TRACKING, for INFO.
struct TrackingStats {
  size_t clients = 0;
  size_t keys = 0;
  size_t items = 0;  // pairs of a key and a client that caches it
  size_t prefixes = 0;
};

namespace acl {
class User;
}

struct TrackingOptions {
  bool broadcast = false;  // BCAST: notified of all keys with its prefixes, read or not
  bool opt_in = false;     // OPTIN: it caches only what it reads after CLIENT CACHING YES
  bool opt_out = false;    // OPTOUT: it caches all but what it reads after CLIENT CACHING NO
  bool no_loop = false;    // NOLOOP: it is not notified of its own changes
  uint64_t redirect = 0;   // REDIRECT: the client that gets the messages instead, 0: none
  // BCAST: returns the client's present user, null if that is deleted. The client learns only of
  // the keys that this user may read. Empty: of all keys.
  std::function<const acl::User*()> user{};
};

// A client with tracking on.
struct Tracker {
  uint64_t id = 0;
  Subscriber* client = nullptr;
  TrackingOptions options;
  std::set<std::string, std::less<>> prefixes;  // BCAST; all keys have the prefix ""
  size_t prefix_bytes = 0;
  bool redirect_broken = false;
};

class Tracking {
 public:
  static constexpr uint64_t kDefaultKeysMax = 1'000'000;

  // Turns tracking on for the client. If it is on already, the options are replaced, and the
  // prefixes added to the existing ones. `redirect`: the client that the options name, or null. The
  // result is valid until stop().
  const Tracker* start(uint64_t id, Subscriber& client, const TrackingOptions& options,
                       Subscriber* redirect, const std::vector<std::string_view>& prefixes);
  void stop(uint64_t id);
  // Call it for each connection that closes: it may track, and others may redirect to it.
  void on_disconnect(uint64_t id);

  // Records that the client has read the key, and may cache it.
  void remember(const Tracker& tracker, std::string_view key);
  // Invalidates `key` at the clients that cache it; BCAST clients are told by the next broadcast().
  // `by`: the id of this node's client that has changed the key, or 0.
  void changed(std::string_view key, uint64_t by);
  // Invalidates all keys at all clients.
  void all_changed();
  // Notifies BCAST clients of the keys changed since the last call.
  void broadcast();
  // Calls broadcast(), and allows about `ns` for the broadcasts and flushes of the next turn. A
  // turn that needs more skips the rest of them, and invalidates all keys at its end instead.
  void end_turn(uint64_t ns);

  // Limits the number of tracked keys; beyond it, the oldest are invalidated. 0: no limit.
  void set_keys_max(uint64_t keys);
  uint64_t keys_max() const { return keys_max_; }

  bool active() const { return !trackers_.empty(); }
  TrackingStats stats() const {
    return {trackers_.size(), keys_.size(), key_client_pairs_, prefixes_.size()};
  }

 private:
  // A key and the clients that cache it, sorted by id. Some may have disconnected.
  struct TrackedKey {
    std::string key;
    std::vector<uint64_t> clients;
  };
  using Keys = std::list<TrackedKey>;  // the oldest first
  struct Prefix {
    std::set<uint64_t> clients;
    std::map<std::string, uint64_t, std::less<>> changed;  // keys, and who changed each last
    size_t bytes = 0;  // with its first client; each client is charged for it
  };

  // Charges the time for so many messages or keys. False if the time of this turn is used up.
  bool spend(size_t count);
  void remove_prefixes(const Tracker& tracker);
  void record_for_prefixes(std::string_view key, uint64_t by);
  void broadcast(const Prefix& prefix);
  static std::string encode_readable(const Prefix& prefix, const acl::User& user, uint64_t author);
  void forget(Keys::iterator at, uint64_t by);
  void enforce_limit();
  // Sends an invalidation message to the client or its REDIRECT target. `keys`: an encoded array,
  // or null for all keys.
  void send(Tracker& tracker, PushMessage* keys);

  std::map<uint64_t, Tracker> trackers_;  // by id
  std::map<uint64_t, Subscriber*> redirects_;
  Keys keys_oldest_first_;
  std::unordered_map<std::string_view, Keys::iterator> keys_;
  size_t key_client_pairs_ = 0;
  size_t bytes_ = 0;
  uint64_t keys_max_ = kDefaultKeysMax;
  std::map<std::string, Prefix, std::less<>> prefixes_;
  PrefixTree prefix_tree_;  // has the names of prefixes_
  std::set<std::string, std::less<>> changed_prefixes_;
  size_t changed_bytes_ = 0;  // of the keys that wait for broadcast()
  uint64_t ns_left_ = UINT64_MAX;
};

}  // namespace raftkv::server
