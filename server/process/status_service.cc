#include "server/process/status_service.h"

#include <glog/logging.h>

#include <algorithm>

#include "server/http/metrics.h"
#include "server/net/sockets.h"
#include "server/process/loop/system_clocks.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {
namespace {

// The standby thread answers HTTP requests once the main thread has been blocked for this long.
// Until then they wait for the main thread, whose responses are complete.
constexpr uint64_t kHttpWaitUs = 500'000;

}  // namespace

StatusService::StatusService(const Config& config, PeerLoop& peer_loop, const ReplicaSlot& replica,
                             const ClusterState& cluster, const Authentication& authentication,
                             const ProcessStatus& process)
    : config_(config),
      peer_loop_(peer_loop),
      replica_(replica),
      cluster_(cluster),
      authentication_(authentication),
      process_(process) {}

// If the default port can't be used, and the operator has not asked for it, the node runs without
// HTTP.
Result<> StatusService::start(Host& host, const std::string& listen_host) {
  http_ = std::make_unique<HttpServer>(peer_loop_.get());
  std::string where;
  if (config_.http_port != 0) {
    const auto bound = http_->start({.host = listen_host,
                                     .port = config_.http_port,
                                     .purpose = "HTTP",
                                     .flag = "--http_listen"});
    if (!bound && config_.http_required) return bound;
    if (!bound) LOG(WARNING) << bound.error() << ". Continuing without HTTP";
    if (bound) where = format_host_port(config_.http_host, config_.http_port);
  }
  monitor_ = std::make_unique<HealthMonitor>(
      host, process_, where, [this](uint64_t to, std::string message) {
        replica_->consensus().send_side_message(to, std::move(message));
      });
  routes_ = std::make_unique<Routes>(host, process_, *monitor_);
  return {};
}

void StatusService::set_tls(const TlsPortConfig& tls_config) {
  const std::lock_guard lock(peer_loop_.lock());
  http_->set_tls(tls_config);
}

void StatusService::tick(const Host& host) {
  const bool ready =
      std::ranges::all_of(ready_checks(host, process_, *monitor_), &ReadyCheck::passed);
  const uint32_t shard = shard_label(host.dataset.shard());
  std::unique_lock lock(peer_loop_.lock());
  was_ready_ = ready;
  shard_label_ = shard;
  last_report_ = monitor_->own();
  const FailedLogins failed = std::exchange(failed_logins_, {});
  lock.unlock();
  if (failed.count == 0) return;
  acl::Access& access = replica_->access();
  access.audit().login_failed(failed.last_address,
                              access.users().in_force().find(failed.last_user).get(),
                              monotonic_clock_us(), failed.count);
}

bool StatusService::answer(std::unique_lock<Mutex>& lock) {
  return http_->answer([&](const HttpRequest& request) {
    lock.unlock();
    HttpResponse response = routes_->answer(request);
    lock.lock();
    return response;
  });
}

// The main thread sends no reports now, and the others would take this node for slow or cut off.
void StatusService::report_hang(const SharedCore& core) {
  constexpr uint64_t kReportIntervalUs = 500'000;
  if (core.monotonic_us() < hang_reported_us_ + kReportIntervalUs) return;
  hang_reported_us_ = core.monotonic_us();
  ReplicaPorts& ports = replica_->consensus().ports();
  const raft::Node& node = core.node();
  last_report_.hangs_for_us = core.away_us();
  last_report_.wall_us = wall_clock_us();
  last_report_.leader = node.leader();
  last_report_.followers.clear();
  for (const auto& [id, context] : node.membership().membership.contexts) {
    if (id == replica_->consensus().id()) continue;
    ports.send({.from = replica_->consensus().id(),
                .to = id,
                .term = node.term(),
                .body = raft::SideMessage{.bytes = encode_node_report(last_report_)}});
  }
}

void StatusService::answer_as_standby() {
  SharedCore& core = replica_->consensus().shared();
  if (core.main_thread_hangs()) report_hang(core);
  const BusyStatus busy{.away_us = core.away_us(),
                        .hangs = core.main_thread_hangs(),
                        .stuck = core.main_thread_is_stuck(),
                        .was_ready = was_ready_,
                        .shard = shard_label_,
                        .access = {.accounts = authentication_.standby_accounts(),
                                   .protected_mode = config_.clients.protected_mode,
                                   .failed_logins = &failed_logins_}};
  if (busy.away_us < kHttpWaitUs) return;
  http_->answer([&](const HttpRequest& request) {
    return answer_while_busy(cluster_, core.node().status(), busy, request);
  });
}

}  // namespace raftkv::server
