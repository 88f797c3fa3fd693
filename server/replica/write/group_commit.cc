#include "server/replica/write/group_commit.h"

#include <algorithm>

namespace raftkv::server {
namespace {

// The time that a wait allows for each reply, and again for each request that has followed.
constexpr uint64_t kUsPerMessage = 30;
constexpr uint64_t kExtensionFactorMax = 3;
// A connection pool reuses the connection that was answered last, so about half of its writes look
// prompt even if they arrive at random. Waiting for them would only add latency.
constexpr double kPromptShareMin = 0.75;
constexpr double kPromptShareWrites = 256;  // the span of the moving average

// A sample counts for at most twice the average, so that one stall does not decide.
uint64_t moving_average(uint64_t average, uint64_t sample) {
  constexpr uint64_t kWeight = 8;
  if (average < kWeight) return sample;
  return (average * (kWeight - 1) + std::min(sample, 2 * average)) / kWeight;
}

}  // namespace

uint64_t GroupCommit::window_us() const {
  return std::min(delay_us_max_, 2 * commit_us_);
}

bool GroupCommit::is_prompt(BatchNumber previous, uint64_t now) const {
  const Commit& commit = recent_commits_[previous % recent_commits_.size()];
  if (previous == 0 || commit.batch != previous) return false;
  const bool is_awaited = commit.at_us >= wait_began_us_ && now < expected_until_us_;
  return is_awaited || now < commit.at_us + window_us();
}

bool GroupCommit::record_write(BatchNumber previous, bool was_prompt, uint64_t now) {
  const bool prompt = is_prompt(previous, now);
  prompt_share_ += (static_cast<double>(prompt) - prompt_share_) / kPromptShareWrites;
  if (prompt && was_prompt && expected_clients_ != 0) {
    --expected_clients_;
    ++returned_clients_;
    if (now < expected_until_us_) update_deadline();
  }
  return prompt;
}

bool GroupCommit::is_closed_loop() const {
  return prompt_share_ >= kPromptShareMin;
}

// A commit does not restart a wait that has begun. So a stream of commits can't starve a batch.
void GroupCommit::record_commit(BatchNumber batch, size_t prompt_clients, uint64_t now) {
  recent_commits_[batch % recent_commits_.size()] = {.batch = batch, .at_us = now};
  if (now >= expected_until_us()) {
    expected_clients_ = returned_clients_ = 0;
    wait_began_us_ = now;
  }
  expected_clients_ += prompt_clients;
  update_deadline();
}

// Waiting for longer than two commits would cost more than a second batch does.
void GroupCommit::update_deadline() {
  const uint64_t messages = expected_clients_ + 2 * returned_clients_;
  const uint64_t longest_us = std::min(kExtensionFactorMax * delay_us_max_, 2 * commit_us_);
  expected_until_us_ =
      wait_began_us_ + std::clamp(messages * kUsPerMessage, window_us(), longest_us);
}

void GroupCommit::record_latency(uint64_t commit_us, uint64_t sync_us) {
  commit_us_ = moving_average(commit_us_, commit_us);
  sync_us_ = moving_average(sync_us_, sync_us);
}

uint64_t GroupCommit::commit_deadline_us(uint64_t proposed_us, uint64_t synced_us) const {
  const uint64_t idle_disk_us_max = std::min(delay_us_max_, sync_us_);
  if (idle_disk_us_max == 0 || commit_us_ > sync_us_ + idle_disk_us_max) return 0;
  return (synced_us != 0 ? synced_us : proposed_us + sync_us_) + idle_disk_us_max;
}

}  // namespace raftkv::server
