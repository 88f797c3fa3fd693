#include "client/proxy/core/link_scheduler.h"

#include <algorithm>

namespace raftkv::client::proxy {

void LinkScheduler::enqueue(uint64_t connection, LinkPriority priority) {
  std::list<uint64_t>& waiting = queues_[static_cast<size_t>(priority)].waiting;
  if (const auto at = places_.find(connection); at != places_.end() && at->second.list == &waiting)
    return;
  remove(connection);
  places_.emplace(connection, Place{&waiting, waiting.insert(waiting.end(), connection)});
}

void LinkScheduler::remove(uint64_t connection) {
  const auto place = places_.extract(connection);
  if (!place.empty()) place.mapped().list->erase(place.mapped().position);
}

std::vector<uint64_t> LinkScheduler::take_turn(bool more_may_come) {
  std::vector<uint64_t> chosen;
  size_t quota = kLinksPerTurn;
  for (Queue& queue : queues_) {
    const bool yields = more_may_come || !queue.waiting.empty();
    for (size_t count = 0; count < quota && queue.may_connect(); ++count) {
      chosen.push_back(queue.waiting.front());
      queue.connecting.splice(queue.connecting.end(), queue.waiting, queue.waiting.begin());
      places_.at(chosen.back()).list = &queue.connecting;
    }
    if (yields) quota = 1;
  }
  return chosen;
}

bool LinkScheduler::has_work() const {
  return std::ranges::any_of(queues_, &Queue::may_connect);
}

}  // namespace raftkv::client::proxy
