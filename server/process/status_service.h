// The health monitor, and the HTTP port that shows its results. The port runs in the peer loop
// (server/process/loop/peer_loop.h), so that health checks get an answer while the main thread is
// blocked.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "base/error.h"
#include "base/mutex.h"
#include "server/health/monitor.h"
#include "server/http/http_server.h"
#include "server/http/routes.h"
#include "server/process/authentication.h"
#include "server/process/loop/peer_loop.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"

namespace raftkv::server {

class StatusService {
 public:
  // The references must outlive this object.
  StatusService(const Config& config, PeerLoop& peer_loop, const ReplicaSlot& replica,
                const ClusterState& cluster, const Authentication& authentication,
                const ProcessStatus& process);

  // --- main thread, without the consensus lock -----------------------------------------------

  // Call this first. `host` must live until the loop ends. The error is one line for the operator.
  Result<> start(Host& host, const std::string& listen_host);
  void set_tls(const TlsPortConfig& tls_config);
  // Call this twice a second. Records the readiness, from which the standby answers /readyz, and
  // reports the logins that the standby has refused.
  void tick(const Host& host);
  HealthMonitor& monitor() { return *monitor_; }
  const HealthMonitor& monitor() const { return *monitor_; }
  uint16_t port() const { return http_->port(); }  // 0: there is none
  const ListeningSocket& socket() const { return http_->socket(); }

  // --- under the consensus lock --------------------------------------------------------------

  // Main thread, in each turn. Releases `lock` while it computes a response. True if requests are
  // left for the next turn.
  bool answer(std::unique_lock<Mutex>& lock);
  // Standby thread, in each of its turns.
  void answer_as_standby();
  // `done` is called under the lock, too.
  void stop(std::function<void()> done) { http_->stop(std::move(done)); }

 private:
  void report_hang(const SharedCore& core);

  const Config& config_;
  PeerLoop& peer_loop_;
  const ReplicaSlot& replica_;
  const ClusterState& cluster_;
  const Authentication& authentication_;
  const ProcessStatus& process_;

  std::unique_ptr<HealthMonitor> monitor_;
  std::unique_ptr<Routes> routes_;

  // Under the consensus lock.
  bool was_ready_ = false;
  uint32_t shard_label_ = 0;
  FailedLogins failed_logins_;
  NodeReport last_report_;
  uint64_t hang_reported_us_ = 0;
  std::unique_ptr<HttpServer> http_;
};

}  // namespace raftkv::server
