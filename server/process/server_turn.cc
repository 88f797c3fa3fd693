// The work of one turn: of the main thread after each poll (server/process/loop/turn_loop.h), and
// of the standby thread while the main thread is blocked (server/process/loop/standby.h).
#include <glog/logging.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

#include "server/process/loop/system_clocks.h"
#include "server/process/restart_process.h"
#include "server/process/server.h"

namespace raftkv::server {
namespace {

// Sending replies may let waiting commands run, which need another turn. This is the number of
// consecutive turns before the sockets are polled again.
constexpr int kConsecutiveTurnsMax = 4;
// For tests of the threads: if this variable is set, the standby takes over at once, and the main
// thread leaves it some time for that in each turn.
constexpr char kAlwaysStandby[] = "RAFTKV_TEST_ALWAYS_STANDBY";
constexpr std::chrono::microseconds kForcedStandbySleep{200};

}  // namespace

TurnLoop::NextTurn Server::run_turn() {
  const uint64_t began_us =
      replica_->consensus().in_turn() ? replica_->monotonic_us() : monotonic_clock_us();
  poll_peers();
  bool more = end_replica_turns();
  announce_readiness();
  if (persistence_.flushes().advance(peers_.shard_id())) more = true;
  if (auto& dumps = persistence_.dumps()) dumps->advance();
  if (shutdown_.requested()) shutdown_.advance();
  const TurnLoop::NextTurn peers = finish_peer_turn();
  record_turn(began_us);
  if (replica_->dataset().may_be_discarded() && !shutdown_.requested()) {
    restart_after_error("its data diverged from the other nodes: " + storage_.differences().last);
  }
  const uint64_t deadline_us = std::min({replica_->next_deadline(), peers.deadline_us,
                                         shutdown_.deadline_us(), client_ports_.deadline_us()});
  return {.more = more || peers.more || client_ports_.has_pending_work(),
          .deadline_us = deadline_us};
}

void Server::announce_readiness() {
  if (shutdown_.requested()) return;
  const bool serves = replica_->executor().is_ready_leader();
  if (serves) client_ports_.announce_ready();
  if (service_manager_.is_ready()) return;
  // `systemctl start` must not wait for other nodes, which may be started next, nor for an
  // operator.
  const bool needs_help = !replica_->consensus().is_sole_voter() ||
                          (!replica_->dataset().is_rebuilding() &&
                           (replica_->dataset().loading() || storage_.disk_full()));
  if (serves || needs_help) service_manager_.ready();
}

void Server::poll_peers() {
  // Only in tests: the sleep forces the interleaving of the two threads that is otherwise rare.
  if (always_standby_) std::this_thread::sleep_for(kForcedStandbySleep);
  peer_loop_.run_if_due(monotonic_clock_us());
  replica_->visit_core();
}

// Ends the replica's turn and sends its output: to peers first, because commits wait for those
// messages, and then to clients. True if there is more to do at once.
bool Server::end_replica_turns() {
  for (int i = 0; i < kConsecutiveTurnsMax; ++i) {
    client_ports_.listener().resume();
    authentication_.prepare_turn();
    bool more = replica_->end_turn();
    more |= declared_settings_.apply();
    authentication_.apply_user_changes();
    more |= forwarded_->advance();
    client_ports_.propagate_leader_change();
    client_ports_.seek_safe_points();
    flush_peers();
    client_ports_.listener().flush();
    const bool relay_is_behind = client_ports_.listener().has_delayed_subscribers();
    // Publishers that have waited resume in the next turn.
    more |= replica_->pub_sub().set_relay_is_behind(relay_is_behind) && !relay_is_behind;
    // Commands that waited may have run while replies were sent.
    if (!replica_->consensus().in_turn()) return more;
  }
  return true;
}

void Server::flush_peers() {
  const std::lock_guard lock(peer_loop_.lock());
  client_ports_.publish_to_peer_loop();
  peers_.transport().flush();
}

TurnLoop::NextTurn Server::finish_peer_turn() {
  std::unique_lock lock(peer_loop_.lock());
  const bool more = status_.answer(lock);
  const uint64_t deadline_us = consensus_deadline();
  if (standby_) standby_->on_main_turn(deadline_us);
  return {.more = more, .deadline_us = deadline_us};
}

void Server::record_turn(uint64_t began_us) {
  const uint64_t now_us = monotonic_clock_us();
  process_.turns.add(now_us - began_us);
  watch_.on_turn(now_us - began_us, now_us);
  replica_->state().timing().record_event(kLoopEvent, now_us - began_us);
  const Consensus& consensus = replica_->consensus();
  if (watch_.leader_changed(consensus.term(), consensus.leader())) {
    watch_.on_leadership(consensus.status(), now_us);
  }
}

void Server::start_standby() {
  always_standby_ = std::getenv(kAlwaysStandby) != nullptr;
  Standby::Options options{.wait_us_max = config_.replica.raft.heartbeat_us,
                           .now_us = monotonic_clock_us,
                           .turn = std::bind_front(&Server::standby_turn, this)};
  if (always_standby_) options.takeover_delay_us = 0;
  standby_.emplace(peer_loop_, std::move(options));
}

uint64_t Server::standby_turn(uint64_t main_cpu_us) {
  SharedCore& core = replica_->consensus().shared();
  const bool hung_before = core.main_thread_hangs();
  core.standby_turn(main_cpu_us);
  if (core.main_thread_hangs() && !hung_before) {
    LOG(WARNING) << "the main thread has not served clients for " << core.away_us() / 1000
                 << " ms; this node will not act as leader until the thread responds again (see "
                    "--main_thread_stall_ms, --main_thread_busy_ms)";
  }
  status_.answer_as_standby();
  peers_.transport().flush();
  return consensus_deadline();
}

uint64_t Server::consensus_deadline() {
  consensus_lock_.assert_held();
  return std::min(replica_->consensus().shared().node().next_deadline(),
                  peer_loop_.renew_deadline(monotonic_clock_us()));
}

}  // namespace raftkv::server
