// Decides which connections open their links next. After a failover they all need one, and a TLS
// handshake takes about a millisecond of the proxy's only thread. If thousands of links advanced
// together, none would be ready before the last. Loop thread only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <unordered_map>
#include <vector>

namespace raftkv::client::proxy {

// The most urgent first.
enum class LinkPriority : uint8_t {
  kRequest,     // the client is waiting for a reply
  kSubscriber,  // the leader's grace period is running
  kOther,       // a blocked command, a watch or tracking
};

class LinkScheduler {
 public:
  // This many links are opened in one iteration of the event loop. The next iteration continues
  // their handshakes, so a slow proxy has few links in progress and still answers its clients.
  static constexpr size_t kLinksPerTurn = 8;
  // For each priority. Bounds the queue at the leader, if the leader is the slower side.
  static constexpr size_t kConnectingMax = 64;

  LinkScheduler() = default;
  LinkScheduler(const LinkScheduler&) = delete;
  LinkScheduler& operator=(const LinkScheduler&) = delete;

  // Queues the connection, or changes its priority.
  void enqueue(uint64_t connection, LinkPriority priority);
  // Call this when the connection's link is established, or no longer needed.
  void remove(uint64_t connection);
  // Returns the connections that must open their links now. Each priority gets at least one, so
  // that none starves. `more_may_come`: some connections have yet to learn of a new leader.
  std::vector<uint64_t> take_turn(bool more_may_come);
  bool has_work() const;

 private:
  struct Queue {
    bool may_connect() const { return !waiting.empty() && connecting.size() < kConnectingMax; }

    std::list<uint64_t> waiting;  // in the order of arrival
    std::list<uint64_t> connecting;
  };
  struct Place {
    std::list<uint64_t>* list;
    std::list<uint64_t>::iterator position;
  };

  std::array<Queue, static_cast<size_t>(LinkPriority::kOther) + 1> queues_;
  std::unordered_map<uint64_t, Place> places_;  // by connection
};

}  // namespace raftkv::client::proxy
