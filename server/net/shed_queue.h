// Load shedding: chooses the connection to close when a port has too many unauthenticated ones.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/check.h"

namespace raftkv::server {

// A client that has not logged in, whether this node serves it or proxies it. All strangers share
// the limits of one ClientListener.
class Stranger {
 public:
  // The most that is read from a stranger in one turn.
  static constexpr size_t kReadBytes = size_t{4} << 10;

  virtual ~Stranger() = default;
  virtual const std::string& address() const = 0;
  // Its part of ClientMemory::before_login.
  virtual size_t bytes_before_login() const = 0;
  // Closes the connection, and frees its slot and its memory at once. `reply` may be empty, and is
  // sent only if that is possible without waiting.
  virtual void shed(std::string_view reply) = 0;
};

// The next to close is the oldest connection of the source (see source_of()) with the most
// connections. So whoever opens too many loses their own. An attacker with as many addresses as
// there are slots would have to open connections faster than others finish with theirs.
// Each operation takes logarithmic time. The queue does not own the connections.
template <typename Connection>
class ShedQueue {
 public:
  // Adds the connection as the youngest. If it is in the queue already, it becomes the youngest.
  void push(Connection& connection, uint64_t source) {
    remove(connection);
    const Position position{.source = source, .number = ++pushed_};
    positions_.emplace(&connection, position);
    change(source, [&](ByAge& connections) { connections.emplace(position.number, &connection); });
  }
  // Does nothing if the connection is not in the queue.
  void remove(Connection& connection) {
    const auto found = positions_.extract(&connection);
    if (found.empty()) return;
    const Position position = found.mapped();
    change(position.source, [&](ByAge& connections) { connections.erase(position.number); });
  }

  size_t size() const { return positions_.size(); }
  bool empty() const { return positions_.empty(); }
  // Pointers to all connections, in no particular order.
  auto all() const { return std::views::keys(positions_); }
  // The next connection to close. The queue must not be empty.
  Connection& next() const {
    RAFTKV_CHECK(!empty(), "there is no connection to shed");
    return *sources_.at(ranks_.begin()->source).begin()->second;
  }

  // Removes next(), and returns it.
  Connection& pop() {
    Connection& connection = next();
    remove(connection);
    return connection;
  }

 private:
  using ByAge = std::map<uint64_t, Connection*>;  // by Position::number
  struct Position {
    uint64_t source;
    uint64_t number;
  };
  struct Rank {
    size_t connections;
    uint64_t oldest;
    uint64_t source;

    bool operator<(const Rank& other) const {
      return connections != other.connections ? connections > other.connections
                                              : oldest < other.oldest;
    }
  };

  template <typename Edit>
  void change(uint64_t source, Edit edit) {
    ByAge& connections = sources_[source];
    const auto rank = [&] { return Rank{connections.size(), connections.begin()->first, source}; };
    if (!connections.empty()) ranks_.erase(rank());
    edit(connections);
    if (connections.empty()) {
      sources_.erase(source);
    } else {
      ranks_.insert(rank());
    }
  }

  std::unordered_map<Connection*, Position> positions_;
  std::map<uint64_t, ByAge> sources_;  // not hashed, because an attacker chooses the keys
  std::set<Rank> ranks_;
  uint64_t pushed_ = 0;
};

}  // namespace raftkv::server
