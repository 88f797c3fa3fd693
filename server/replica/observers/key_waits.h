// Clients that are blocked on keys (BLPOP, XREAD and their relatives). As in Redis, a change marks
// its key as ready, and after the command the clients of ready keys are served in the order in
// which they blocked. A blocked client costs nothing until then. One push can wake any number of
// clients, so those that exceed a turn's time budget are served in later turns. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/command/core/key_events.h"
#include "server/replica/state/database_key.h"
#include "storage/data/primitives/type.h"

namespace raftkv::server {

// A blocked command. When it ends, it removes itself from KeyWaits.
class KeyWaiter {
 public:
  // `key` has changed. Runs the command again if it may find something now. True if it has ended.
  virtual bool serve(const DatabaseKeyView& key) = 0;
  // Called at its deadline. Ends the command, or sets a later deadline.
  virtual void time_out() = 0;
  // Ends the command with MOVED or CLUSTERDOWN, because this node can't serve it any more.
  virtual void redirect() = 0;

 protected:
  ~KeyWaiter() = default;
};

class KeyWaits {
 public:
  // The clients of a key that wait for the same thing.
  struct Queue {
    data::Type type = data::Type::kList;
    // True if serving a client consumes elements, as BLPOP does. Then later clients are not tried
    // once one finds nothing.
    bool competes = true;
    std::optional<std::string> group{};  // of XREADGROUP

    friend auto operator<=>(const Queue&, const Queue&) = default;
  };
  // Identifies a blocked command. Tickets increase, and so give the order of blocking.
  using Ticket = uint64_t;

  static constexpr uint64_t kTurnBudgetUs = 200'000;

  // `clock_us` reads the monotonic clock.
  explicit KeyWaits(std::function<uint64_t()> clock_us) : clock_us_(std::move(clock_us)) {}

  // `deadline_us` is on the monotonic clock; UINT64_MAX: none. If a MemoryCeiling stops this,
  // nothing has changed.
  Ticket add(KeyWaiter& waiter, uint64_t deadline_us, Queue queue, std::vector<DatabaseKey> keys);
  void remove(Ticket ticket);
  // The memory of the entries that add() found in the table, and that this command now keeps there.
  size_t shared_bytes(Ticket ticket) const { return waits_.at(ticket).shared_bytes; }
  void set_deadline(Ticket ticket, uint64_t deadline_us);

  bool empty() const { return waits_.empty(); }
  size_t size() const { return waits_.size(); }
  size_t key_count() const { return keys_.size(); }
  size_t group_key_count() const;  // the keys on which an XREADGROUP waits; O(key_count())
  bool contains(const DatabaseKeyView& key) const { return !empty() && keys_.contains(key); }
  uint64_t next_deadline() const {
    return deadlines_.empty() ? UINT64_MAX : deadlines_.begin()->first;
  }

  void mark_ready(const DatabaseKeyView& key);
  void mark_ready(const AffectedDatabases& databases);
  // Serves the clients of the ready keys, also of those that become ready by that (BLMOVE).
  void serve_ready() {
    if (!ready_.empty() && !serving_ && has_time()) serve_all_ready();
  }
  // Renews the budget. If clients are left from an earlier turn, that needs `may_serve`, and serves
  // them. True if another turn is needed at once.
  bool advance(bool may_serve);
  // Never 0. Changes with each serve_ready() that has work. No stream gets entries within one.
  uint64_t pass() const { return pass_; }
  void time_out_due(uint64_t now_us);
  void redirect_all();
  // Redirects the clients of the keys for which `lost` is true.
  void redirect_if(const std::function<bool(std::string_view key)>& lost);

 private:
  struct Wait {
    KeyWaiter* waiter;
    uint64_t deadline_us;
    Queue queue;
    std::vector<DatabaseKey> keys;
    size_t shared_bytes = 0;
  };
  struct Key {
    std::map<Queue, std::set<Ticket>> queues;
    size_t bytes = 0;  // with its first client
    bool ready = false;
  };

  bool has_time() const { return spent_us_ < kTurnBudgetUs; }
  void serve_all_ready();
  void serve_queue(const DatabaseKey& key, const Queue& queue);

  const std::function<uint64_t()> clock_us_;
  uint64_t spent_us_ = 0;  // on serving clients, since advance()
  Ticket last_ticket_ = 0;
  std::map<Ticket, Wait> waits_;
  std::map<DatabaseKey, Key, DatabaseKeyLess> keys_;
  std::set<std::pair<uint64_t, Ticket>> deadlines_;
  std::deque<DatabaseKey> ready_;
  bool serving_ = false;
  uint64_t pass_ = 1;
  bool all_ready_ = false;  // since the last add() or serve_ready()
};

}  // namespace raftkv::server
