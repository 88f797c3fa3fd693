#include "server/replica/write/returning_clients.h"

#include <algorithm>

namespace raftkv::server {
namespace {

// The time that a wait allows for each reply, and again for each request that has followed.
constexpr uint64_t kUsPerMessage = 30;
constexpr uint64_t kExtensionFactorMax = 3;

// A sample counts for at most twice the average, so that one stall does not decide.
uint64_t moving_average(uint64_t average, uint64_t sample) {
  constexpr uint64_t kWeight = 8;
  if (average < kWeight) return sample;
  return (average * (kWeight - 1) + std::min(sample, 2 * average)) / kWeight;
}

}  // namespace

uint64_t ReturningClients::window_us() const {
  return std::min(delay_us_max_, 2 * commit_us_);
}

bool ReturningClients::record_write(BatchNumber previous, bool was_prompt, uint64_t now) {
  const Commit& commit = recent_commits_[previous % recent_commits_.size()];
  if (previous == 0 || commit.batch != previous) return false;
  const bool is_awaited = commit.at_us >= wait_began_us_ && now < expected_until_us_;
  if (!is_awaited && now >= commit.at_us + window_us()) return false;
  if (was_prompt && expected_clients_ != 0) {
    --expected_clients_;
    ns_per_return_ = (now - wait_began_us_) * 1000 / ++returned_clients_;
    if (now < expected_until_us_) update_deadline();
  }
  return true;
}

// A commit does not restart a wait that has begun. So a stream of commits can't starve a batch.
void ReturningClients::record_commit(BatchNumber batch, size_t prompt_clients, uint64_t now) {
  recent_commits_[batch % recent_commits_.size()] = {.batch = batch, .at_us = now};
  if (now >= expected_until_us()) {
    expected_clients_ = returned_clients_ = 0;
    wait_began_us_ = now;
  }
  expected_clients_ += prompt_clients;
  update_deadline();
}

// Waiting for longer than two commits would cost more than a second batch does.
void ReturningClients::update_deadline() {
  const uint64_t messages = expected_clients_ + 2 * returned_clients_;
  const uint64_t longest_us = std::min(kExtensionFactorMax * delay_us_max_, 2 * commit_us_);
  expected_until_us_ =
      wait_began_us_ + std::clamp(messages * kUsPerMessage, window_us(), longest_us);
}

void ReturningClients::record_latency(uint64_t commit_us, uint64_t sync_us) {
  commit_us_ = moving_average(commit_us_, commit_us);
  sync_us_ = moving_average(sync_us_, sync_us);
}

// Holds a batch back only if a commit plus the clients' return is faster than two syncs. Between
// distant nodes a commit takes much longer than a sync, so batches overlap there.
uint64_t ReturningClients::merge_timeout_us(size_t writers) const {
  const uint64_t return_us = writers * ns_per_return_ / 1000;
  return return_us < window_us() && commit_us_ + return_us < 2 * sync_us_ ? 2 * commit_us_ : 0;
}

}  // namespace raftkv::server
