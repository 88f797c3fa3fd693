// The work of one turn: of the main thread after each poll (server/node/turn_loop.h), and of the
// standby thread while the main thread is blocked (server/node/standby.h). The public functions are
// for the main thread, without the consensus lock.
#pragma once

#include <cstdint>
#include <optional>

#include "server/health/event_watch.h"
#include "server/health/process_status.h"
#include "server/node/peer_loop.h"
#include "server/node/standby.h"
#include "server/node/turn_loop.h"
#include "server/process/authentication.h"
#include "server/process/client_ports.h"
#include "server/process/graceful_shutdown.h"
#include "server/process/node_persistence.h"
#include "server/process/node_storage.h"
#include "server/process/peer_network.h"
#include "server/process/status_service.h"
#include "server/session/shared_change.h"

namespace raftkv::server {

class TurnRunner {
 public:
  // The references must outlive this object.
  TurnRunner(const Config& config, PeerLoop& peer_loop, const ReplicaSlot& replica,
             const NodeStorage& storage, NodePersistence& persistence, PeerNetwork& peers,
             ClientPorts& client_ports, Authentication& authentication, StatusService& status,
             GracefulShutdown& shutdown, EventWatch& watch, ProcessStatus& process);

  // Runs one turn of the main thread.
  TurnLoop::NextTurn run();
  void start_standby();
  // Joins the thread.
  void stop_standby() { standby_.reset(); }
  // In between, turns execute the changes that other shards forward. That needs the replica.
  void start_forwarded_changes(Host& host) { forwarded_.emplace(*replica_, host); }
  void stop_forwarded_changes() { forwarded_.reset(); }

 private:
  // Main thread, without the lock.
  void poll_peers();
  bool end_replica_turns();
  void flush_peers();
  TurnLoop::NextTurn finish_peer_turn();
  void record_turn(uint64_t began_us);

  // Under the lock.
  uint64_t standby_turn(uint64_t main_cpu_us);
  uint64_t consensus_deadline();

  const Config& config_;
  PeerLoop& peer_loop_;
  const ReplicaSlot& replica_;
  const NodeStorage& storage_;
  NodePersistence& persistence_;
  PeerNetwork& peers_;
  ClientPorts& client_ports_;
  Authentication& authentication_;
  StatusService& status_;
  GracefulShutdown& shutdown_;
  EventWatch& watch_;
  ProcessStatus& process_;

  std::optional<ForwardedChanges> forwarded_;
  bool always_standby_ = false;
  std::optional<Standby> standby_;
};

}  // namespace raftkv::server
