#include "server/replica/consensus.h"

#include <algorithm>
#include <memory>
#include <tuple>
#include <variant>

#include "server/replica/state/state_machine.h"

namespace raftkv::server {
namespace {

// A leader must serve clients, so a node can't be elected before its state is loaded.
raft::Options core_options(const ReplicaOptions& options, bool awaits_dataset) {
  raft::Options core = options.raft;
  core.electable = !awaits_dataset;
  core.lease_reads = options.read_mode == ReadMode::kLease;
  core.opening = std::make_shared<const std::string>(
      StateMachine::encode_opening(options.hash_seed, options.databases));
  return core;
}

}  // namespace

Consensus::Consensus(const ReplicaOptions& options, const raft::RecoveredState& recovered,
                     const raft::LogReader& reader, ReplicaPorts& ports)
    : options_(options),
      ports_(ports),
      node_(core_options(options, recovered.snapshot.index != 0), recovered, reader,
            ports.now_monotonic_us()) {}

void Consensus::set_leading_term(raft::Term term) {
  leading_term_ = term;
  clock_.steer_by(0);
  advance_clock();
}

void Consensus::advance_clock() {
  clock_.advance(monotonic_us_, node_.last_time_us());
}

void Consensus::tick_core() {
  monotonic_us_ = std::max(monotonic_us_, ports_.now_monotonic_us());
  node_.tick(monotonic_us_);
}

void Consensus::tick() {
  tick_core();
  advance_clock();
}

void Consensus::step(raft::Message message) {
  // A node that has no room for its own vote cannot take over. If it campaigned, it would only
  // depose the present leader, and no client could read any more.
  if (std::holds_alternative<raft::TimeoutNow>(message.body) && ports_.disk_full()) {
    return send({.from = message.to,
                 .to = message.from,
                 .term = message.term,
                 .body = raft::VoteReply{.pre = true, .granted = false}});
  }
  const auto [from, term, time_us] = std::tuple(message.from, message.term, message.time_us);
  node_.step(std::move(message));
  hear_time(from, term, time_us);
}

// Learns the log's time from the leader. As long as this node does not know the time, it accepts
// that of any node. So a node that has just started learns it from the nodes that elect it.
void Consensus::hear_time(raft::NodeId from, raft::Term term, uint64_t time_us) {
  if (time_us == 0 || (leading() && clock_.known())) return;
  advance_clock();
  if (from == node_.leader() && term == node_.term()) {
    clock_.hear(time_us, std::exchange(heard_time_in_, term) != term);
  } else if (!clock_.known()) {
    clock_.hear(std::max(time_us, node_.last_time_us()), true);
  }
}

void Consensus::send(raft::Message message) {
  if (clock_.known()) message.time_us = log_now_us();
  ports_.send(std::move(message));
}

void Consensus::send_note(raft::NodeId to, std::string bytes) {
  ports_.send({.from = id(),
               .to = to,
               .term = node_.term(),
               .body = raft::SideMessage{.bytes = std::move(bytes)}});
}

// Uses the time of the last entry: batches that wait to be proposed have their times already, and
// the log's time must not go backwards.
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
