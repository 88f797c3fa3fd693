// The sessions in WAIT and WAITAOF. Each waits until this node, or enough followers, have synced
// its last write, or until it times out. A turn looks only at the sessions whose wait is over,
// however many there are.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <tuple>
#include <unordered_map>
#include <utility>
#include <vector>

#include "raft/types.h"

namespace raftkv::server {

class Waiter;

class ReplicationWaits {
 public:
  // Adds a session that waits until `followers` followers have the log up to `index`; 0: until this
  // node has it. `deadline_us` is on the monotonic clock; UINT64_MAX: none. A session can be added
  // only once.
  void add(Waiter* session, size_t followers, raft::Index index, uint64_t deadline_us);
  void remove(Waiter* session);

  bool empty() const { return waits_.empty(); }
  size_t size() const { return waits_.size(); }
  uint64_t next_deadline() const {
    return by_deadline_.empty() ? UINT64_MAX : by_deadline_.begin()->first;
  }

  // Removes and returns the sessions whose wait is over. `own` and `matches`: up to which index
  // this node and each follower have the log, the highest follower first.
  std::vector<Waiter*> take_finished(raft::Index own, const std::vector<raft::Index>& matches,
                                     uint64_t now_us);
  std::vector<Waiter*> take_all();

 private:
  // Sessions are numbered as they come. So the order in which a turn resumes them does not depend
  // on their addresses.
  using Number = uint64_t;
  struct Wait {
    Waiter* session = nullptr;
    size_t followers = 0;
    raft::Index index = 0;
    uint64_t deadline_us = 0;
  };

  Waiter* take(Number number);

  std::unordered_map<Number, Wait> waits_;
  std::unordered_map<Waiter*, Number> ticket_by_session_;
  std::set<std::tuple<size_t, raft::Index, Number>> by_followers_and_index_;
  std::set<std::pair<uint64_t, Number>> by_deadline_;
  Number last_ticket_ = 0;
};

}  // namespace raftkv::server
