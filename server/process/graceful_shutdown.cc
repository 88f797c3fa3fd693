#include "server/process/graceful_shutdown.h"

#include <algorithm>
#include <utility>

#include "server/node/system_clocks.h"

namespace raftkv::server {
namespace {

// Clients that have sent nothing for this time know that this node does not lead any more.
constexpr uint64_t kQuietUs = 50'000;
// How long a node that stops waits for the other members to acknowledge its published messages.
constexpr uint64_t kLastAcksUs = 1'000'000;

}  // namespace

GracefulShutdown::GracefulShutdown(const Config& config, TurnLoop& turns,
                                   const ReplicaSlot& replica, ClientPorts& client_ports,
                                   const ServiceManager& service_manager, const Stats& stats,
                                   ProcessStatus& facts, std::function<void()> close)
    : config_(config),
      turns_(turns),
      replica_(replica),
      client_ports_(client_ports),
      service_manager_(service_manager),
      stats_(stats),
      facts_(facts),
      close_(std::move(close)) {}

void GracefulShutdown::request() {
  if (std::exchange(facts_.stopping, true)) return;
  service_manager_.stopping();
  turns_.hurry();
}

uint64_t GracefulShutdown::deadline_us() const {
  if (phase_ == Phase::kRedirecting) return quiet_since_us_ + kQuietUs;
  if (phase_ == Phase::kAwaitingAcks) return acks_deadline_us_;
  return UINT64_MAX;
}

void GracefulShutdown::advance() {
  if (phase_ == Phase::kServing) {
    phase_ = Phase::kHandingOver;
    replica_->executor().scripts().kill();  // it may never end
    if (auto& sentinel = client_ports_.sentinel()) sentinel->stop();
    handover_deadline_us_ = monotonic_clock_us() + 2 * config_.replica.raft.election_timeout_us;
    handing_over_ = replica_->leadership().transfer(0);
  }
  if (phase_ == Phase::kRedirecting) return wait_for_quiet();
  if (phase_ == Phase::kAwaitingAcks) return wait_for_acks();
  if (phase_ != Phase::kHandingOver) return;
  const bool leads = replica_->node().status().role == raft::Role::kLeader;
  if (handing_over_ && leads && replica_->leadership().transferring() &&
      monotonic_clock_us() < handover_deadline_us_) {
    return;
  }
  phase_ = Phase::kRedirecting;
  quiet_since_us_ = monotonic_clock_us();
  quiet_commands_ = stats_.commands_processed;
  redirect_deadline_us_ = quiet_since_us_ + config_.shutdown_grace_ms * 1000;
  return wait_for_quiet();
}

void GracefulShutdown::wait_for_quiet() {
  const uint64_t now = monotonic_clock_us();
  if (std::exchange(quiet_commands_, stats_.commands_processed) != stats_.commands_processed) {
    quiet_since_us_ = now;
  }
  if (handing_over_ && now < std::min(quiet_since_us_ + kQuietUs, redirect_deadline_us_)) return;
  phase_ = Phase::kDraining;
  drain_clients();
}

void GracefulShutdown::drain_clients() {
  client_ports_.stop([this] {
    phase_ = Phase::kAwaitingAcks;
    acks_deadline_us_ = monotonic_clock_us() + kLastAcksUs;
    turns_.hurry();
    wait_for_acks();
  });
}

void GracefulShutdown::wait_for_acks() {
  if (replica_->pub_sub().awaits_acks() && monotonic_clock_us() < acks_deadline_us_) return;
  phase_ = Phase::kClosing;
  close_();
}

}  // namespace raftkv::server
