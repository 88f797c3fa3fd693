#include "server/replica/read/follower_reads.h"

#include <algorithm>

namespace raftkv::server {
namespace {

// How long a read waits for the leader's reply. This is longer than an election usually takes.
uint64_t patience_us(const raft::Options& options) {
  return 2 * options.election_timeout_us;
}
// When to ask the leader again: the question or the reply may be lost.
uint64_t ask_again_us(const raft::Options& options) {
  return 2 * options.heartbeat_us;
}
// How long a read waits for the entry that settles a deadline.
uint64_t settle_us(const raft::Options& options) {
  return 2 * options.heartbeat_us;
}

uint64_t before(raft::MonotonicUs now, uint64_t us) {
  return now - std::min(now, us);
}

}  // namespace

void FollowerReader::ask_leader() {
  if (queue_.empty()) return;
  if (!state_.lent()) {
    queue_.drop_older(before(consensus_.monotonic_us(), patience_us(consensus_.options().raft)),
                      [this](ReadItem& item) { leadership_.redirect(item.origin, item.slot); });
  }
  if (!queue_.has_ungranted()) return;
  if (queue_.has_unregistered()) {
    queue_.register_groups([this] { return consensus_.node().read_from_leader(); });
  } else if (consensus_.monotonic_us() >=
                 asked_leader_us_ + ask_again_us(consensus_.options().raft) ||
             consensus_.node().term() != asked_leader_in_) {
    // The reply will count for all reads that wait (ReadQueue::grant).
    consensus_.node().read_from_leader();
  } else {
    return;
  }
  asked_leader_us_ = consensus_.monotonic_us();
  asked_leader_in_ = consensus_.node().term();
}

void FollowerReader::retry_postponed() {
  const uint64_t since_us = before(consensus_.monotonic_us(), settle_us(consensus_.options().raft));
  const bool late = queue_.oldest_us() < since_us;
  if (state_.log_time_us() == retried_at_log_us_ && !late) return;
  retried_at_log_us_ = state_.log_time_us();
  queue_.retry_postponed(since_us,
                         [this](ReadItem& item) { leadership_.redirect(item.origin, item.slot); });
}

raft::MonotonicUs FollowerReader::next_deadline() const {
  if (consensus_.leading() || queue_.empty()) return UINT64_MAX;
  const raft::MonotonicUs settle = queue_.oldest_us() + settle_us(consensus_.options().raft) + 1;
  const raft::MonotonicUs give_up = queue_.oldest_us() + patience_us(consensus_.options().raft) + 1;
  const raft::MonotonicUs again = asked_leader_us_ + ask_again_us(consensus_.options().raft);
  if (state_.lent())
    return queue_.has_ungranted() ? std::max(consensus_.monotonic_us() + 1, again) : UINT64_MAX;
  if (queue_.has_ungranted())
    return std::max(consensus_.monotonic_us() + 1, std::min(again, give_up));
  return settle > consensus_.monotonic_us() ? settle : give_up;
}

}  // namespace raftkv::server
