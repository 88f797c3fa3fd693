#include "client/proxy/core/link_scheduler.h"

#include <algorithm>

namespace raftkv::client::proxy {

void LinkScheduler::enqueue(uint64_t connection, LinkPriority priority) {
  std::set<uint64_t>& waiting = queues_[static_cast<size_t>(priority)].waiting;
  if (waiting.contains(connection)) return;
  remove(connection);
  waiting.insert(connection);
}

void LinkScheduler::remove(uint64_t connection) {
  for (Queue& queue : queues_) {
    queue.waiting.erase(connection);
    queue.connecting.erase(connection);
  }
}

std::vector<uint64_t> LinkScheduler::take_turn(bool more_may_come) {
  std::vector<uint64_t> chosen;
  size_t quota = kLinksPerTurn;
  for (Queue& queue : queues_) {
    const bool yields = more_may_come || !queue.waiting.empty();
    for (size_t count = 0; count < quota && queue.may_connect(); ++count) {
      chosen.push_back(*queue.waiting.begin());
      queue.connecting.insert(queue.waiting.extract(queue.waiting.begin()));
    }
    if (yields) quota = 1;
  }
  return chosen;
}

bool LinkScheduler::has_work() const {
  return std::ranges::any_of(queues_, &Queue::may_connect);
}

}  // namespace raftkv::client::proxy
