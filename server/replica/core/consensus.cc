#include "server/replica/core/consensus.h"

#include <algorithm>
#include <memory>
#include <mutex>

namespace raftkv::server {

Consensus::Consensus(const ReplicaOptions& options, const raft::RecoveredState& recovered,
                     const raft::LogReader& reader, ReplicaPorts& ports)
    : options_(options), ports_(ports), shared_(options, recovered, reader, ports) {
  copy_status();
}

void Consensus::set_leading_term(raft::Term term) {
  leading_term_ = term;
  steer_clock_by(0);
}

void Consensus::copy_clocks() {
  monotonic_us_ = std::max(monotonic_us_, shared_.monotonic_us());
  clock_ = shared_.clock();
  clock_.advance(monotonic_us_, shared_.node().last_time_us());
}

// Before the core's deadline, a tick can only end the wait for a successor, and age the followers'
// last replies. If another thread has changed the core since this turn began, another turn follows.
void Consensus::tick() {
  if (!in_turn_) return tick_and_copy();
  const std::lock_guard lock(ports_.consensus_lock());
  shared_.tick();
  copy_clocks();
  if (monotonic_us_ >= next_deadline_ || awaits_successor()) copy_status();
}

void Consensus::tick_and_copy() {
  with_core([this](SharedCore& core) {
    core.tick();
    copy_clocks();
  });
}

void Consensus::read_clock() {
  monotonic_us_ = std::max(monotonic_us_, ports_.now_monotonic_us());
  clock_.advance(monotonic_us_, last_time_us());
  shared_.record_progress(monotonic_us_);
}

SharedCore::Inbox Consensus::visit() {
  in_turn_ = true;
  return with_core([this](SharedCore& core) {
    core.tick();
    copy_clocks();
    return core.visit();
  });
}

// Applies `change` to the LogClock in SharedCore. That clock is first advanced to the main thread's
// time, so that the change does not apply to time that has already passed.
void Consensus::change_clock(const std::function<void(LogClock&)>& change) {
  const std::lock_guard lock(ports_.consensus_lock());
  shared_.clock().advance(monotonic_us_, shared_.node().last_time_us());
  change(shared_.clock());
  copy_clocks();
}

void Consensus::steer_clock_by(int64_t us) {
  change_clock([us](LogClock& clock) { clock.steer_by(us); });
}

void Consensus::start_clock_at(uint64_t time_us) {
  change_clock([time_us](LogClock& clock) { clock.start_at(time_us); });
}

void Consensus::send_side_message(raft::NodeId to, std::string bytes) {
  const std::lock_guard lock(ports_.consensus_lock());
  ports_.send({.from = id(),
               .to = to,
               .term = term(),
               .body = raft::SideMessage{.bytes = std::move(bytes)}});
}

// Gives the entry the time of the last log entry, not the current time: write batches that are
// proposed later have their times already, and the log's time must not go backwards.
raft::Index Consensus::propose(const InternalEntry& entry) {
  auto payload = std::make_shared<const std::string>(encode_internal_entry(entry));
  return propose(std::move(payload), last_time_us(), raft::EntryKind::kInternal).value_or(0);
}

std::optional<uint64_t> Consensus::silent_us(raft::NodeId follower) const {
  const auto peer = std::ranges::find(status_.peers, follower, &raft::PeerStatus::id);
  return peer == status_.peers.end() ? std::nullopt : std::optional(peer->silent_us);
}

size_t Consensus::replicas_with(raft::Index index) const {
  size_t count = 0;
  for (const raft::PeerStatus& peer : status_.peers) {
    if (peer.match >= index) ++count;
  }
  return count;
}

void Consensus::copy_status() {
  const raft::Node& node = shared_.node();
  // A leader replaces no entry of its log, so within its term the index identifies the membership.
  const bool same_members = is_leader() && node.term() == term() && node.is_leader() &&
                            node.membership().index == membership_.index;
  if (!same_members && node.membership() != membership_) membership_ = node.membership();
  node.copy_status(status_);
  may_have_ready_ = true;
  membership_settled_ = node.membership_settled();
  last_time_us_ = node.last_time_us();
  next_deadline_ = node.next_deadline();
  persisted_us_ = shared_.persisted_us();
}

bool Consensus::has_ready(bool with_apply) {
  if (!may_have_ready_) return false;
  const std::lock_guard lock(ports_.consensus_lock());
  const bool ready = shared_.has_ready(with_apply);
  may_have_ready_ = ready || !with_apply;
  return ready;
}

raft::SnapshotMeta Consensus::snapshot_meta(raft::Index index) const {
  const std::lock_guard lock(ports_.consensus_lock());
  return shared_.node().snapshot_meta(index);
}

std::optional<raft::Term> Consensus::term_at(raft::Index index) const {
  const std::lock_guard lock(ports_.consensus_lock());
  return shared_.node().term_at(index);
}

bool Consensus::wants_snapshot(const raft::SnapshotMeta& meta) const {
  const std::lock_guard lock(ports_.consensus_lock());
  return shared_.node().wants_snapshot(meta);
}

std::expected<raft::Index, raft::ProposeError> Consensus::propose(raft::Payload payload,
                                                                  uint64_t time_us,
                                                                  raft::EntryKind kind) {
  return with_core([&](SharedCore& core) {
    return leads() ? core.node().propose(std::move(payload), time_us, kind)
                   : std::unexpected(raft::ProposeError::kNotLeader);
  });
}

std::expected<raft::Index, raft::ChangeError> Consensus::change_members(
    const std::vector<raft::MemberChange>& changes) {
  return with_core([&](SharedCore& core) {
    return leads() ? core.node().change_members(changes)
                   : std::unexpected(raft::ChangeError::kNotLeader);
  });
}

uint64_t Consensus::read_as_leader() {
  if (shared_.node().lease_valid()) shared_.tick();
  return leads() ? shared_.node().read() : 0;
}

uint64_t Consensus::read() {
  return with_core([&](SharedCore&) { return read_as_leader(); });
}

uint64_t Consensus::read_from_leader() {
  return with_core([&](SharedCore& core) {
    return core.node().is_leader() ? read_as_leader() : core.node().read_from_leader();
  });
}

raft::Ready Consensus::take_ready(bool with_apply) {
  return with_core([&](SharedCore& core) { return core.take_ready(with_apply); });
}

bool Consensus::transfer(raft::NodeId target) {
  return with_core([&](SharedCore& core) { return core.node().transfer(target); });
}

void Consensus::set_dataset_fitness(raft::Fitness fitness) {
  with_core([&](SharedCore& core) { core.set_dataset_fitness(fitness); });
}

void Consensus::compact(raft::Index index, raft::Index first_index) {
  with_core([&](SharedCore& core) { core.node().compact(index, first_index); });
}

bool Consensus::restore(const raft::SnapshotMeta& meta) {
  return with_core([&](SharedCore& core) { return core.node().restore(meta); });
}

void Consensus::snapshot_sent(raft::NodeId to, raft::Index index) {
  with_core([&](SharedCore& core) { core.node().snapshot_sent(to, index); });
}

}  // namespace raftkv::server
