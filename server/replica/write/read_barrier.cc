#include "server/replica/write/read_barrier.h"

namespace raftkv::server {

namespace {

// The most ReadIndex rounds that are tracked. A dropped round is confirmed along with a later one.
constexpr size_t kRoundsMax = 4096;

}  // namespace

void ReadBarrier::start_round() {
  if (requested_round_ == last_started_round_ && consensus_.monotonic_us() < next_deadline())
    return;
  // A deposed leader must not ask its successor about reads that it has run on its own data.
  const uint64_t number = consensus_.leading() ? consensus_.read() : consensus_.read_from_leader();
  started_us_ = consensus_.monotonic_us();
  started_in_term_ = consensus_.term();
  if (number == 0) return;
  last_started_round_ = requested_round_;
  if (in_flight_.size() == kRoundsMax) in_flight_.pop_front();
  in_flight_.push_back({last_started_round_, number});
}

// A grant also counts for earlier rounds, whose requests or replies may be lost.
void ReadBarrier::on_grant(const raft::ReadGrant& grant) {
  ReadRound round = 0;
  for (; !in_flight_.empty() && in_flight_.front().number <= grant.last; in_flight_.pop_front()) {
    round = in_flight_.front().round;
  }
  if (round == 0) return;
  if (granted_.size() == kRoundsMax) granted_.pop_back();
  granted_.push_back({round, grant.index});
}

void ReadBarrier::on_applied(raft::Index applied) {
  for (; !granted_.empty() && granted_.front().index <= applied; granted_.pop_front()) {
    gates_.confirmed(granted_.front().round);
  }
}

raft::MonotonicUs ReadBarrier::next_deadline() const {
  const bool awaited = consensus_.monotonic_us() < requested_us_ + timeout_us();
  if (in_flight_.empty() || !awaited || consensus_.leading()) return UINT64_MAX;
  if (consensus_.term() != started_in_term_) return 0;
  return started_us_ + 2 * consensus_.options().raft.heartbeat_us;
}

}  // namespace raftkv::server
