#include "server/process/graceful_shutdown.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "server/process/loop/system_clocks.h"

namespace raftkv::server {
namespace {

// After this long without a command, all clients are assumed to have moved to the new leader.
constexpr uint64_t kQuietUs = 50'000;
// How long a node that stops waits for the other members to acknowledge its published messages.
constexpr uint64_t kPublishAckTimeoutUs = 1'000'000;
// How much longer than two election timeouts a leadership transfer may take on slow disks.
constexpr uint64_t kSlowTransferUs = 4'000'000;

}  // namespace

GracefulShutdown::GracefulShutdown(const Config& config, TurnLoop& turns,
                                   const ReplicaSlot& replica, ClientPorts& client_ports,
                                   std::optional<DumpService>& dumps,
                                   const ServiceManager& service_manager, const Stats& stats,
                                   ProcessStatus& process, std::function<void()> close)
    : config_(config),
      turns_(turns),
      replica_(replica),
      client_ports_(client_ports),
      dumps_(dumps),
      service_manager_(service_manager),
      stats_(stats),
      process_(process),
      close_(std::move(close)) {}

void GracefulShutdown::request(const ShutdownRequest& request) {
  using enum ShutdownRequest::Save;
  const bool first = !std::exchange(process_.stopping, true);
  may_save_ = first && request.save != kNever;
  if (first || request.save == kAlways) dump_ = request.save;
  if (request.client != 0) waiting_clients_.push_back(request.client);
  if (request.force) make_irrevocable();
  if (phase_ <= Phase::kSaving) turns_.request_turn();
}

// systemd kills a service that has announced its stop, but keeps running.
void GracefulShutdown::make_irrevocable() {
  if (!std::exchange(is_irrevocable_, true)) service_manager_.stopping();
}

uint64_t GracefulShutdown::deadline_us() const {
  if (phase_ == Phase::kRedirecting) return quiet_since_us_ + kQuietUs;
  if (phase_ == Phase::kAwaitingAcks) return acks_deadline_us_;
  return UINT64_MAX;
}

void GracefulShutdown::begin_saving() {
  phase_ = Phase::kSaving;
  DatasetLifecycle& dataset = replica_->dataset();
  if (!may_save_ || dataset.loading() || dataset.snapshots().is_suspended() ||
      replica_->executor().scripts().running() != nullptr ||
      !dataset.snapshots().replay_is_long(replica_->state())) {
    return;
  }
  auto save = SaveWait::begin(*replica_);
  if (!save) return;
  LOG(INFO) << "taking a snapshot to avoid a long log replay at the next startup; send the signal "
               "again to skip the snapshot";
  save_.emplace(*std::move(save));
  save_wait_.emplace(monotonic_clock_us(), /*extensible=*/service_manager_.present());
  replica_->leadership().transfer(0);  // the snapshot would delay a leader's clients
  turns_.request_turn();
}

bool GracefulShutdown::waits_for_snapshot() {
  const SnapshotManager& snapshots = replica_->dataset().snapshots();
  // A snapshot that was already in progress may be enough, although it lacks the last writes.
  if (!save_ || !may_save_ || !snapshots.replay_is_long(replica_->state()) ||
      save_->over(*replica_))
    return false;
  const SnapshotStatus& status = snapshots.status();
  const bool waits = save_wait_->is_worthwhile(
      {status.keys_done, status.keys_total, snapshots.bytes_written()}, monotonic_clock_us());
  LOG_IF(INFO, !waits) << "not waiting for the snapshot, because it would take too long";
  return waits;
}

uint64_t GracefulShutdown::progress() const {
  return replica_->dataset().snapshots().bytes_written() + (dumps_ ? dumps_->bytes_written() : 0);
}

void GracefulShutdown::begin_transfer() {
  phase_ = Phase::kTransferringLeadership;
  replica_->executor().stop_script(kStoppingError);
  if (auto& sentinel = client_ports_.sentinel()) sentinel->set_stopping(true);
  transfer_deadline_us_ = monotonic_clock_us() + 2 * config_.replica.raft.election_timeout_us +
                          kSlowTransferUs + config_.clients.safe_point_timeout_ms * 1000;
  transferring_ = replica_->leadership().transfer(0);
}

void GracefulShutdown::advance() {
  replica_->dataset().lift_snapshot_limit(true);
  if (phase_ == Phase::kServing) begin_saving();
  if (phase_ == Phase::kSaving) {
    if (waits_for_snapshot()) return;
    begin_transfer();
  }
  if (phase_ == Phase::kRedirecting) return wait_for_quiet();
  if (phase_ == Phase::kAwaitingSafePoint && client_ports_.at_safe_point())
    return begin_final_save();
  if (phase_ == Phase::kAwaitingAcks) return wait_for_acks();
  if (phase_ == Phase::kWritingRedisFiles) return wait_for_redis_files();
  if (phase_ == Phase::kResuming && !dumps_->is_stopping()) return resume();
  if (phase_ != Phase::kTransferringLeadership) return;
  // Another script may have begun while the transfer was waiting for the clients.
  if (replica_->leadership().transfer_holds_writes())
    replica_->executor().stop_script(kStoppingError);
  const bool leads = replica_->consensus().status().role == raft::Role::kLeader;
  if (transferring_ && leads && replica_->leadership().transferring() &&
      monotonic_clock_us() < transfer_deadline_us_) {
    return;
  }
  phase_ = Phase::kRedirecting;
  quiet_since_us_ = monotonic_clock_us();
  commands_at_quiet_start_ = stats_.commands_processed;
  redirect_deadline_us_ = quiet_since_us_ + config_.shutdown_grace_ms * 1000;
  return wait_for_quiet();
}

void GracefulShutdown::wait_for_quiet() {
  const uint64_t now = monotonic_clock_us();
  if (std::exchange(commands_at_quiet_start_, stats_.commands_processed) !=
      stats_.commands_processed) {
    quiet_since_us_ = now;
  }
  if (transferring_ && now < std::min(quiet_since_us_ + kQuietUs, redirect_deadline_us_)) return;
  if (!replica_->is_leader()) return begin_final_save();
  // No other node has taken over, so clients are still writing here.
  phase_ = Phase::kAwaitingSafePoint;
  client_ports_.hold_for_shutdown();
}

void GracefulShutdown::begin_final_save() {
  if (!dumps_) return drain_clients();
  phase_ = Phase::kWritingRedisFiles;
  if (dumps_->begin_shutdown(dump_)) {
    // Not every connection is held: a sidecar proxy's is not, nor one whose command waits.
    replica_->pause().hold_for_shutdown(true);
    replica_->executor().stop_script(kStoppingError);
  }
  wait_for_redis_files();
}

void GracefulShutdown::wait_for_redis_files() {
  const std::optional<Result<>> outcome = dumps_->shutdown_outcome();
  if (!outcome) return;
  if (*outcome || is_irrevocable_) return drain_clients();
  phase_ = Phase::kResuming;
  dumps_->cancel_shutdown();
}

void GracefulShutdown::resume() {
  phase_ = Phase::kServing;
  turns_.request_turn();
  if (is_irrevocable_) return;  // a signal has arrived meanwhile, so the shutdown begins again
  LOG(WARNING) << "SHUTDOWN failed, so this node keeps serving. To exit without current files for "
                  "Redis, use SHUTDOWN FORCE";
  ++failures_;
  process_.stopping = false;
  waiting_clients_.clear();
  save_.reset();
  if (auto& sentinel = client_ports_.sentinel()) sentinel->set_stopping(false);
  replica_->pause().hold_for_shutdown(false);
  client_ports_.release_held();
}

void GracefulShutdown::drain_clients() {
  phase_ = Phase::kDraining;
  replica_->sidecar_links().stop();
  make_irrevocable();
  client_ports_.stop(waiting_clients_, [this] {
    phase_ = Phase::kAwaitingAcks;
    acks_deadline_us_ = monotonic_clock_us() + kPublishAckTimeoutUs;
    turns_.request_turn();
    wait_for_acks();
  });
}

void GracefulShutdown::wait_for_acks() {
  if (replica_->pub_sub().awaits_acks() && monotonic_clock_us() < acks_deadline_us_) return;
  phase_ = Phase::kClosing;
  close_();
}

}  // namespace raftkv::server
