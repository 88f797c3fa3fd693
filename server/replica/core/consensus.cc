#include "server/replica/core/consensus.h"

#include <algorithm>
#include <memory>
#include <mutex>

namespace raftkv::server {

Consensus::Consensus(const ReplicaOptions& options, const raft::RecoveredState& recovered,
                     const raft::LogReader& reader, ReplicaPorts& ports)
    : options_(options),
      ports_(ports),
      shared_(options, recovered, reader, ports),
      node_(shared_, ports, leading_term_) {}

void Consensus::set_leading_term(raft::Term term) {
  leading_term_ = term;
  steer_clock_by(0);
}

void Consensus::copy_clocks() {
  monotonic_us_ = std::max(monotonic_us_, shared_.monotonic_us());
  clock_ = shared_.clock();
  clock_.advance(monotonic_us_, shared_.node().last_time_us());
}

void Consensus::tick() {
  node_.with_core([this](SharedCore& core) {
    core.tick();
    copy_clocks();
  });
}

void Consensus::read_clock() {
  monotonic_us_ = std::max(monotonic_us_, ports_.now_monotonic_us());
  clock_.advance(monotonic_us_, node_.last_time_us());
  shared_.record_progress(monotonic_us_);
}

SharedCore::Inbox Consensus::visit() {
  in_turn_ = true;
  return node_.with_core([this](SharedCore& core) {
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
               .term = node_.term(),
               .body = raft::SideMessage{.bytes = std::move(bytes)}});
}

// Gives the entry the time of the last log entry, not the current time: write batches that are
// proposed later have their times already, and the log's time must not go backwards.
raft::Index Consensus::propose(const InternalEntry& entry) {
  auto payload = std::make_shared<const std::string>(encode_internal_entry(entry));
  return node_.propose(std::move(payload), node_.last_time_us(), raft::EntryKind::kInternal)
      .value_or(0);
}

size_t Consensus::replicas_with(raft::Index index) const {
  size_t count = 0;
  for (const raft::PeerStatus& peer : node_.status().peers) {
    if (peer.match >= index) ++count;
  }
  return count;
}

}  // namespace raftkv::server
