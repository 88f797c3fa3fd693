// Clients that wait for elements of keys (BLPOP and its relatives), in the order in which they
// came. A client that waits costs nothing until a command writes to its keys or its time is up.
//
// A pop takes a round trip through the log. So a client of a list or sorted set keeps its place in
// the line after it was woken, until its command ends. Each client before it has a right to one
// element, and later clients do not try to take these.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/command/table/command.h"
#include "server/replica/placed_key.h"
#include "storage/data/type.h"

namespace raftkv::server {

class Session;

class KeyWaits {
 public:
  // A new place in the order. A client that must wait again keeps its place.
  uint64_t next_order() { return ++last_order_; }

  // A session sleeps until a key of this type has an element for it. `deadline_us` is on the
  // monotonic clock; UINT64_MAX: none.
  void add(Session* session, uint64_t order, uint64_t deadline_us, data::Type type,
           std::vector<PlacedKey> keys);
  // A new client pops at once. Until that is applied, others must not count on its element. Returns
  // its order, for remove().
  uint64_t claim(data::Type type, std::vector<PlacedKey> keys);
  // Removes a session, even if it was woken already. Wakes the next client, which may take its
  // element.
  void remove(uint64_t order);
  // Whether one of so many elements is left for this client by the clients that came earlier.
  bool has_turn(uint64_t order, const PlacedKeyView& key, data::Type type, uint64_t elements) const;
  // Whether no client that came earlier has waited for this key.
  bool only_claims_before(uint64_t order, const PlacedKeyView& key, data::Type type) const;

  // The key has so many elements now. Wakes clients until as many are awake, the longest waiting
  // first.
  void touch(const PlacedKeyView& key, uint64_t elements, data::Type type = data::Type::kStream);
  // The same for clients that wait for a consumer group of this stream. Their key is name_of(key,
  // group).
  void touch_groups(const PlacedKeyView& key,
                    const std::function<uint64_t(std::string_view group)>& elements);
  static std::string name_of(std::string_view key, std::string_view group);
  void wake_due(uint64_t now_us);
  // Wakes the clients that wait for keys in these databases.
  void wake_all(const Reach& reach);
  // The sessions that were woken since the last call, in the order in which they came.
  std::vector<Session*> take_woken();

  // These count only clients that sleep.
  bool empty() const { return deadlines_.empty(); }
  size_t size() const { return deadlines_.size(); }
  uint64_t next_deadline() const {
    return deadlines_.empty() ? UINT64_MAX : deadlines_.begin()->first;
  }

 private:
  struct Wait {
    Session* session;
    uint64_t deadline_us;
    data::Type type;
    std::vector<PlacedKey> keys;
  };
  // The orders of the clients of one key.
  struct Line {
    std::set<uint64_t> asleep;
    std::set<uint64_t> awake;
  };
  using Lines = std::map<PlacedKey, Line, PlacedKeyLess>;

  void wake(uint64_t order);
  void leave_lines(uint64_t order, const Wait& wait);
  const Line* find(const PlacedKeyView& key, data::Type type) const;

  uint64_t last_order_ = 0;
  std::map<uint64_t, Wait> waits_;  // by order
  std::map<data::Type, Lines> lines_;
  std::set<std::pair<uint64_t, uint64_t>> deadlines_;  // of clients that sleep, with the order
  std::map<uint64_t, Session*> woken_;
};

}  // namespace raftkv::server
