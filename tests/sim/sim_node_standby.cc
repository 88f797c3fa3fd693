// Absences of a node's main thread, and the turns of its standby thread.
#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "tests/sim/sim_node.h"

namespace raftkv::sim {

namespace {

constexpr uint64_t kPatienceUs = 10'000;
constexpr uint64_t kShortAbsenceUs = 50'000;
constexpr uint64_t kLongAbsenceUs = 3'000'000;

}  // namespace

// The main thread has taken the turn's input, and runs a long command or is blocked.
void SimNode::go_away() {
  Random& random = world_.random();
  const bool is_long = std::exchange(away_next_, false) || random.chance(0.2);
  const bool hangs = next_hang_us_ != 0;
  const uint64_t us = hangs ? std::exchange(next_hang_us_, 0)
                            : random.below(is_long ? kLongAbsenceUs : kShortAbsenceUs);
  away_ = {.blocked = hangs || random.chance(0.5),
           .standby_from_us = world_.now_us() + kPatienceUs};
  trace_.say("node {}: the main thread is {} for {} us", id_, away_->blocked ? "blocked" : "busy",
             us);
  turn_scheduled_ = true;
  schedule_standby(0);
  world_.after(us, [this, life = life_] {
    if (life != life_ || !up()) return;
    away_.reset();
    turn_scheduled_ = false;
    end_turn(/*had_input=*/true);
    schedule_turn();
  });
}

void SimNode::schedule_standby(uint64_t after_us) {
  const uint64_t at = std::max(away_->standby_from_us, world_.now_us() + after_us);
  if (away_->standby_at_us != 0 && away_->standby_at_us <= at) return;
  away_->standby_at_us = at;
  world_.after(at - world_.now_us(), [this, at, life = life_] {
    if (life != life_ || !away_ || away_->standby_at_us != at) return;
    away_->standby_at_us = 0;
    if (paused_) return;
    standby_turn(inputs_.size());
    const raft::MonotonicUs now = now_monotonic_us();
    const raft::MonotonicUs due = std::max(core().node().next_deadline(), now);
    schedule_standby(std::min(due - now, profile_.options.raft.heartbeat_us) + 10);
  });
}

// Takes at most `count` of the inputs that need no main thread.
void SimNode::standby_turn(size_t count) {
  for (Input& input : std::exchange(inputs_, {})) {
    if (input.for_core && count != 0) {
      --count;
      input.for_core(core());
    } else {
      inputs_.push_back(std::move(input));
    }
  }
  if (!away_ || !away_->blocked) main_cpu_us_ = world_.now_us();
  const auto reads = std::exchange(disk_.reads, {});
  core().standby_turn(main_cpu_us_);
  disk_.reads = reads;
  if (away_) {
    const server::ReplicaOptions& options = profile_.options;
    const uint64_t bound_us = away_->blocked ? options.main_stall_us : 2 * options.main_busy_us;
    if (away_->overdue_at == 0 && core().away_us() >= bound_us)
      away_->overdue_at = now_monotonic_us();
  }
  if (after_standby) after_standby(*this);
}

// The standby may get the lock before each use of the core by the main thread.
Mutex& SimNode::consensus_lock() const {
  if (interleaves_ && world_.random().chance(0.25)) {
    const_cast<SimNode*>(this)->standby_turn(world_.random().below(inputs_.size() + 1));
  }
  return ReplicaPorts::consensus_lock();
}

// After a bound of the absence, a leader has one election timeout to hand over.
void SimNode::check_sent_while_away(const raft::Message& message) {
  if (!away_ || away_->overdue_at == 0) return;
  if (!std::holds_alternative<raft::Heartbeat>(message.body)) return;
  if (now_monotonic_us() > away_->overdue_at + profile_.options.raft.election_timeout_us) {
    throw std::runtime_error(fmt::format("node {} still leads, but its main thread hangs", id_));
  }
}

}  // namespace raftkv::sim
