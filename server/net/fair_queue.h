// Shares the time of one thread among clients, by fair queueing (Demers, Keshav and Shenker, 1989):
// a client's place in the queue depends on how long it was last served. So a client with cheap
// commands passes any number of clients with expensive ones, and none waits for ever.
#pragma once

#include <cstdint>
#include <map>

namespace raftkv::server {

template <typename Client>
class FairQueue {
 public:
  // Valid until that client is removed.
  using Position = typename std::multimap<double, Client*>::const_iterator;

  // `cost_ms`: the time that the client took when it was last served.
  Position push(Client& client, uint64_t cost_ms) {
    return clients_.emplace(virtual_ms_ + static_cast<double>(cost_ms), &client);
  }
  // The queue must not be empty.
  Client& pop() { return *clients_.extract(clients_.begin()).mapped(); }
  // Records the time that was spent on clients from pop().
  void record_service(uint64_t ms) {
    virtual_ms_ += static_cast<double>(ms) / static_cast<double>(clients_.size() + 1);
  }
  void remove(Position position) { clients_.erase(position); }
  bool empty() const { return clients_.empty(); }

 private:
  std::multimap<double, Client*> clients_;  // by the virtual time at which they are due
  double virtual_ms_ = 0;  // the time that each client would have got in equal shares
};

}  // namespace raftkv::server
