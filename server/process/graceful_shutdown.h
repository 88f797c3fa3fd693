// Shuts the node down in phases. First leadership goes to another node, so that the cluster need
// not wait for an election. Then commands are answered with MOVED until the clients have gone to
// the new leader: if a command was never read, its client would not know whether it took effect.
// Then the clients get the replies for which they still wait, and the peers get the published
// messages. Last, the connections to the peers are closed. Main thread, without the consensus lock.
#pragma once

#include <cstdint>
#include <functional>

#include "server/health/process_status.h"
#include "server/node/turn_loop.h"
#include "server/process/client_ports.h"
#include "server/process/service_manager.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"
#include "server/stats/stats.h"

namespace raftkv::server {

class GracefulShutdown {
 public:
  enum class Phase : uint8_t {
    kServing,
    kHandingOver,
    kRedirecting,
    kDraining,
    kAwaitingAcks,
    kClosing
  };

  // The references must outlive this object. `close` is called once, when kClosing begins.
  GracefulShutdown(const Config& config, TurnLoop& turns, const ReplicaSlot& replica,
                   ClientPorts& client_ports, const ServiceManager& service_manager,
                   const Stats& stats, ProcessStatus& facts, std::function<void()> close);

  // The shutdown begins in the next turn. Sets ProcessStatus::stopping.
  void request();
  bool requested() const { return facts_.stopping; }
  // Call this in each turn after request().
  void advance();
  Phase phase() const { return phase_; }
  // When advance() must be called even without input, on the monotonic clock; UINT64_MAX: never.
  uint64_t deadline_us() const;

 private:
  void wait_for_quiet();
  void drain_clients();
  void wait_for_acks();

  const Config& config_;
  TurnLoop& turns_;
  const ReplicaSlot& replica_;
  ClientPorts& client_ports_;
  const ServiceManager& service_manager_;
  const Stats& stats_;
  ProcessStatus& facts_;
  const std::function<void()> close_;

  Phase phase_ = Phase::kServing;
  bool handing_over_ = false;  // a leadership transfer has begun
  uint64_t handover_deadline_us_ = 0;
  uint64_t quiet_since_us_ = 0;
  uint64_t quiet_commands_ = 0;  // Stats::commands_processed at that time
  uint64_t redirect_deadline_us_ = 0;
  uint64_t acks_deadline_us_ = 0;
};

}  // namespace raftkv::server
