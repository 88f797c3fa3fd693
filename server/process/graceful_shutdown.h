// Shuts the node down in phases. If the next start would replay a long log, the node first takes a
// snapshot, and still serves meanwhile. Then it transfers leadership, so that the cluster need not
// wait for an election. Then commands are answered with MOVED until the clients have gone to the
// new leader: if a command was never read, its client would not know whether it took effect. Then
// the remaining clients reach a safe point. A node that has replaced Redis then writes Redis's
// files; if that fails, it may serve again. Then the clients get the replies for which they still
// wait, and the peers get the published messages. Last, the connections to the peers are closed.
// Main thread, without the consensus lock.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "server/command/core/node_control.h"
#include "server/health/process_status.h"
#include "server/process/client_ports.h"
#include "server/process/dump_service.h"
#include "server/process/loop/turn_loop.h"
#include "server/process/persistence/final_snapshot_wait.h"
#include "server/process/service_manager.h"
#include "server/replica/replica_views.h"
#include "server/session/save_wait.h"
#include "server/settings/config.h"
#include "server/stats/stats.h"

namespace raftkv::server {

class GracefulShutdown {
 public:
  enum class Phase : uint8_t {
    kServing,
    kSaving,
    kTransferringLeadership,
    kRedirecting,
    kAwaitingSafePoint,
    kWritingRedisFiles,
    kResuming,
    kDraining,
    kAwaitingAcks,
    kClosing
  };

  // The references must outlive this object. `close` is called once, when kClosing begins.
  GracefulShutdown(const Config& config, TurnLoop& turns, const ReplicaSlot& replica,
                   ClientPorts& client_ports, std::optional<DumpService>& dumps,
                   const ServiceManager& service_manager, const Stats& stats,
                   ProcessStatus& process, std::function<void()> close);

  // The shutdown begins in the next turn. Sets ProcessStatus::stopping.
  // With NOSAVE, and at a second request, no snapshot is waited for.
  void request(const ShutdownRequest& request);
  bool requested() const { return process_.stopping; }
  // Call this in each turn after request().
  void advance();
  Phase phase() const { return phase_; }
  // See NodeControl::failed_shutdowns().
  uint64_t failures() const { return failures_; }
  // Changes as long as a snapshot or Redis's files are being written.
  uint64_t progress() const;
  // When advance() must be called even without input, on the monotonic clock; UINT64_MAX: never.
  uint64_t deadline_us() const;

 private:
  void make_irrevocable();
  void begin_saving();
  bool waits_for_snapshot();
  void begin_transfer();
  void wait_for_quiet();
  void begin_final_save();
  void wait_for_redis_files();
  void resume();
  void drain_clients();
  void wait_for_acks();

  const Config& config_;
  TurnLoop& turns_;
  const ReplicaSlot& replica_;
  ClientPorts& client_ports_;
  std::optional<DumpService>& dumps_;
  const ServiceManager& service_manager_;
  const Stats& stats_;
  ProcessStatus& process_;
  const std::function<void()> close_;

  Phase phase_ = Phase::kServing;
  bool may_save_ = false;
  ShutdownRequest::Save dump_ = ShutdownRequest::Save::kAsConfigured;
  bool is_irrevocable_ = false;
  std::vector<uint64_t> waiting_clients_;  // the IDs of those that have sent SHUTDOWN
  uint64_t failures_ = 0;
  std::optional<SaveWait> save_;
  std::optional<FinalSnapshotWait> save_wait_;
  bool transferring_ = false;  // a leadership transfer has begun
  uint64_t transfer_deadline_us_ = 0;
  uint64_t quiet_since_us_ = 0;
  uint64_t commands_at_quiet_start_ = 0;  // Stats::commands_processed at that time
  uint64_t redirect_deadline_us_ = 0;
  uint64_t acks_deadline_us_ = 0;
};

}  // namespace raftkv::server
