#include "server/replica/core/shared_core.h"

#include <algorithm>
#include <memory>
#include <tuple>
#include <variant>

#include "server/replica/state/state_machine.h"

namespace raftkv::server {
namespace {

raft::Options core_options(const ReplicaOptions& options, raft::Fitness fitness) {
  raft::Options core = options.raft;
  core.fitness = fitness;
  core.lease_us = options.read_mode == ReadMode::kLease ? options.lease_us : 0;
  core.noop_payload = std::make_shared<const std::string>(
      LeaderNoopPayload{.hash_seed = options.hash_seed,
                        .databases = options.databases,
                        .cluster_version = options.cluster_version_max}
          .encode());
  return core;
}

}  // namespace

// The initial fitness lasts until the first turn; see DatasetLifecycle::fitness().
SharedCore::SharedCore(const ReplicaOptions& options, const raft::RecoveredState& recovered,
                       const raft::LogReader& reader, ReplicaPorts& ports)
    : options_(options),
      ports_(ports),
      dataset_fitness_(recovered.snapshot.index == 0 ? raft::Fitness::kFit : raft::Fitness::kUnfit),
      node_(core_options(options, dataset_fitness_), recovered, reader, ports.now_monotonic_us()) {}

void SharedCore::tick() {
  monotonic_us_ = std::max(monotonic_us_, ports_.now_monotonic_us());
  ticked_us_.store(monotonic_us_, std::memory_order_relaxed);
  node_.set_fitness(fitness());
  node_.tick(monotonic_us_);
  advance_clock();
}

// The process may have been stopped since the last tick, so the clock is read again. The message
// may renew this follower's promise not to elect another leader, and that must not end too early:
// the leader's lease counts on it.
void SharedCore::step(raft::Message message) {
  tick();
  if (auto* side = std::get_if<raft::SideMessage>(&message.body)) {
    return queue_side_message(message.from, std::move(side->bytes));
  }
  const auto [from, term, time_us] = std::tuple(message.from, message.term, message.time_us);
  const uint64_t floor_us = node_.last_time_us();
  node_.step(std::move(message));
  // If the log's suffix was truncated, its times may have held this clock ahead of the leader's. So
  // the clock is set from the leader's next time, as in a new term.
  if (node_.last_time_us() < floor_us) clock_synced_term_ = 0;
  sync_clock(from, term, time_us);
}

void SharedCore::queue_side_message(raft::NodeId from, std::string bytes) {
  if (inbox_.side_message_bytes >= kQueuedSideMessageBytesMax) return;
  inbox_.side_message_bytes += sizeof(ReceivedSideMessage) + bytes.size();
  inbox_.side_messages.push_back(
      {.from = from, .arrived_us = monotonic_us_, .bytes = std::move(bytes)});
}

// Learns the log's time from the leader. As long as this node does not know the time, it accepts
// that of any node. So a node that has just started learns it from the nodes that elect it.
void SharedCore::sync_clock(raft::NodeId from, raft::Term term, uint64_t time_us) {
  if (time_us == 0) return;
  advance_clock();
  if (from == node_.leader() && term == node_.term()) {
    clock_.on_leader_time(time_us, std::exchange(clock_synced_term_, term) != term);
  } else if (!clock_.known()) {
    clock_.on_leader_time(std::max(time_us, node_.last_time_us()), true);
  }
}

void SharedCore::receiving_from(raft::NodeId peer) {
  tick();
  node_.receiving_from(peer);
}

void SharedCore::peer_down(raft::NodeId peer) {
  tick();
  node_.peer_down(peer);
}

bool SharedCore::persisted(raft::DiskWrite write) {
  tick();
  persisted_us_ = monotonic_us_;
  const raft::Index durable = node_.durable_index();
  for (raft::Message& message : write.send_after_sync) send(std::move(message));
  node_.persisted(write.token);
  if (write.compaction) inbox_.recorded_snapshot = write.compaction->snapshot.index;
  return write.compaction || node_.durable_index() == durable || node_.commit_index() > durable ||
         node_.has_ready();
}

void SharedCore::send(raft::Message message) {
  // A leader whose main thread hangs stops sending if its leadership transfer has failed. Then the
  // followers start an election, and it steps down for lack of a quorum. Heartbeats that were
  // queued before it stepped down are dropped, too.
  const auto leads = [&] {
    return node_.is_leader() || std::holds_alternative<raft::Heartbeat>(message.body);
  };
  const auto transfers = [this] {
    return node_.status().transfer_target != 0 && monotonic_us_ < absence_->transfer_deadline_us;
  };
  if (main_thread_hangs() && leads() && !transfers()) return;
  if (clock_.known()) message.time_us = clock_.now_us();
  ports_.send(std::move(message));
}

SharedCore::Inbox SharedCore::visit() {
  if (std::exchange(absence_, std::nullopt)) node_.set_fitness(fitness());
  return std::exchange(inbox_, {});
}

raft::Fitness SharedCore::fitness() const {
  using enum raft::Fitness;
  const bool disk_full = ports_.disk_full();
  if (main_thread_hangs() || (disk_full && ports_.files_lost())) return kUnfit;
  // Short absences of the main thread are frequent under load, and must not delay a failover.
  const bool blocked = away_us() >= options_.raft.election_timeout_us / 2;
  return std::max(dataset_fitness_, disk_full || blocked ? kImpaired : kFit);
}

bool SharedCore::has_ready(bool with_apply) const {
  return !grants_.empty() || !snapshot_requests_.empty() || node_.has_ready(with_apply);
}

raft::Ready SharedCore::take_ready(bool with_apply) {
  raft::Ready ready = node_.take_ready(with_apply);
  for (raft::Message& message : std::exchange(ready.send_now, {})) send(std::move(message));
  if (ready.persist) ports_.persist(*std::exchange(ready.persist, std::nullopt));
  ready.reads.insert(ready.reads.begin(), grants_.begin(), grants_.end());
  grants_.clear();
  if (node_.is_leader() && node_.term() == snapshot_requests_term_) {
    ready.snapshots.insert(ready.snapshots.begin(), snapshot_requests_.begin(),
                           snapshot_requests_.end());
  }
  snapshot_requests_.clear();
  return ready;
}

void SharedCore::standby_turn(uint64_t main_cpu_us) {
  ++inbox_.standby_turns;
  monotonic_us_ = std::max(monotonic_us_, ports_.now_monotonic_us());
  detect_main_thread_hang(main_cpu_us);
  tick();
  while (node_.has_ready(/*with_apply=*/false)) {
    raft::Ready ready = take_ready(/*with_apply=*/false);
    grants_ = std::move(ready.reads);
    snapshot_requests_ = std::move(ready.snapshots);
    snapshot_requests_term_ = node_.term();
  }
}

// For how long the absent main thread has been at one command: a turn may have one of each client.
uint64_t SharedCore::busy_us() const {
  const raft::MonotonicUs progress_us = progress_us_.load(std::memory_order_relaxed);
  return monotonic_us_ - std::max(absence_->since_us, std::min(progress_us, monotonic_us_));
}

bool SharedCore::main_thread_is_stuck() const {
  constexpr uint64_t kPatience = 5;
  if (!absence_) return false;
  return monotonic_us_ - absence_->ran_at_us >= kPatience * options_.main_stall_us ||
         (busy_us() >= kPatience * options_.main_busy_us &&
          !replaying_.load(std::memory_order_relaxed));
}

void SharedCore::detect_main_thread_hang(uint64_t main_cpu_us) {
  const raft::MonotonicUs now = monotonic_us_;
  if (!absence_) absence_ = {.since_us = now, .cpu_us = main_cpu_us, .ran_at_us = now};
  if (std::exchange(absence_->cpu_us, main_cpu_us) != main_cpu_us) absence_->ran_at_us = now;
  if (!absence_->hangs && (now - absence_->ran_at_us >= options_.main_stall_us ||
                           busy_us() >= 2 * options_.main_busy_us)) {
    absence_->hangs = true;
    absence_->transfer_deadline_us = now + options_.raft.election_timeout_us;
    node_.transfer(0);
  }
}

}  // namespace raftkv::server
