// The application's connections: joins each ProxiedConnection to its two sockets, and limits their
// number and memory. Loop thread only.
#pragma once

#include <map>

#include "base/sweep.h"
#include "client/proxy/core/link_scheduler.h"
#include "client/proxy/leader_finder.h"
#include "client/proxy/session_keeper.h"

namespace raftkv::client::proxy {

class ClientPool {
 public:
  ClientPool(Environment& environment, const LeaderFinder& finder, SessionKeeper& keeper,
             Descriptor listener);

  // Call this after each iteration of the event loop, and every few milliseconds.
  void tick();
  // True if tick() has more to do immediately.
  bool has_work() const { return sweep_.has_work() || links_.has_work(); }
  // Stops accepting, and ends each connection at a safe point.
  void drain();
  // Ends all connections now.
  void abort();

  // True unless the leader is known to have resumed all subscribers.
  bool awaits_resumption() const;
  size_t size() const { return clients_.size(); }
  size_t memory() const { return memory_; }
  uint64_t accepted() const { return last_id_; }
  uint64_t rejected() const { return rejected_; }
  uint64_t evicted() const { return evicted_; }

 private:
  struct Client {
    Client(ProxyContext& context, uint64_t its_id) : id(its_id), connection(context, id) {}

    const uint64_t id;
    ProxiedConnection connection;
    std::unique_ptr<Socket> socket;
    std::unique_ptr<Socket> link;
    size_t memory = 0;         // as last counted
    uint64_t close_at_ms = 0;  // set once the last reply is sent
    bool scheduled = false;    // links_ has it
    bool resuming = false;     // resuming_ counts it
  };

  void accept();
  void on_ready(Client& client, Socket& socket, ByteQueue& input);
  // These may destroy the client.
  void serve(Client& client);
  void remove(Client& client);
  void open_link(Client& client);
  void serve_link(Client& client);
  bool may_close(Client& client) const;
  void acknowledge(Client& client);
  void enforce_memory_limit();

  Environment& environment_;
  const LeaderFinder& finder_;
  SessionKeeper& keeper_;
  const size_t client_bytes_;
  const size_t clients_max_;
  std::optional<Socket> listener_;
  std::map<uint64_t, Client> clients_;
  LinkScheduler links_;
  Sweep<uint64_t> sweep_;
  uint64_t sweep_at_ms_ = 0;
  Route route_;                 // as tick() last saw it
  bool spreads_route_ = false;  // some clients have yet to see that route
  size_t resuming_ = 0;         // subscribers that await their resumption
  size_t memory_ = 0;
  uint64_t last_id_ = 0;
  uint64_t rejected_ = 0;
  uint64_t evicted_ = 0;
};

}  // namespace raftkv::client::proxy
