#include "server/replica/execute/sidecar_links.h"

#include <algorithm>
#include <utility>

#include "resp/sidecar_protocol.h"

namespace raftkv::server {

namespace {

constexpr uint64_t kResumptionGraceUsMin = 1'000'000;
// Turns are at most this far apart during the grace period, so a longer gap means a busy thread.
constexpr uint64_t kGraceTickUs = 50'000;
constexpr uint64_t kCheckpointRefreshUs = 1'000'000;
constexpr size_t kRefreshesPerTurn = 64;  // each one costs a system call
// While nothing can be logged, more cutoffs than this are merged into one.
constexpr size_t kPendingCutoffsMax = 65'536;
constexpr LinkId kEverySubscriber{0, 1};

}  // namespace

void SidecarLinks::attach(LinkId id, AttachedLink& link) {
  fence(id);
  links_[id] = &link;
  // No renewal ends the grace period after a stall, so new clients must not prolong it.
  if (!has_stalled_) proxy_progressed(id.first);
}

void SidecarLinks::detach(LinkId id, const AttachedLink& link) {
  const auto at = links_.find(id);
  if (at != links_.end() && at->second == &link) links_.erase(at);
}

void SidecarLinks::fence(LinkId id) {
  const auto link = links_.extract(id);
  if (!link.empty()) link.mapped()->fence();
}

// A checkpoint must stay within the history of the next leader, which may have just restarted.
bool SidecarLinks::refresh_checkpoints(bool last) {
  if (links_.empty() || !executor_.is_ready_leader() || (!last && !executor_.idle())) return false;
  if (refreshed_index_ != state_.applied_index() &&
      (last || history_.message_turnover() != message_turnover_ ||
       consensus_.monotonic_us() >= refresh_at_us_)) {
    refreshed_index_ = state_.applied_index();
    message_turnover_ = history_.message_turnover();
    refresh_at_us_ = consensus_.monotonic_us() + kCheckpointRefreshUs;
    refresh_.request();
  }
  // Writes fill the history of changes many times a second, but that concerns no subscriber.
  if (std::exchange(change_turnover_, history_.change_turnover()) != history_.change_turnover())
    refresh_.request();
  do {
    refresh_.advance(links_, kRefreshesPerTurn,
                     [this](AttachedLink* link) { link->refresh_checkpoint(refreshed_index_); });
  } while (last && refresh_.has_work());
  return refresh_.has_work();
}

void SidecarLinks::stop() {
  refresh_checkpoints(/*last=*/true);
  stopped_ = true;
}

// --- the grace period ----------------------------------------------------------------------------

void SidecarLinks::begin_leading() {
  cutoffs_ = {{LinkId{}, 0}};
  leading_since_us_ = consensus_.monotonic_us();
  ready_since_us_.reset();
  has_stalled_ = false;
}

uint64_t SidecarLinks::grace_us() const {
  return std::max(kResumptionGraceUsMin, 2 * consensus_.options().raft.election_timeout_us);
}

bool SidecarLinks::in_grace_period() const {
  return ready_since_us_ && consensus_.monotonic_us() < grace_until_us_;
}

void SidecarLinks::begin_grace_period() {
  if (ready_since_us_) return;
  ready_since_us_ = discounted_us_ = consensus_.monotonic_us();
  grace_until_us_ = 0;
  awaited_proxies_.clear();
  for (const auto& [key, session] : state_.once().proxies())
    grace_until_us_ = awaited_proxies_[key] = *ready_since_us_ + grace_us();
}

void SidecarLinks::extend_grace_period(raft::MonotonicUs& proxy_until_us,
                                       raft::MonotonicUs until_us) {
  const raft::MonotonicUs limit_us = *ready_since_us_ + resp::sidecar::kGracePeriodMsMax * 1000;
  proxy_until_us = std::max(proxy_until_us, std::min(until_us, limit_us));
  grace_until_us_ = std::max(grace_until_us_, proxy_until_us);
}

// A proxy is not silent while this node keeps its links waiting, as during a long command or
// script.
void SidecarLinks::discount_own_delay() {
  const raft::MonotonicUs before_us = std::exchange(discounted_us_, consensus_.monotonic_us());
  if (!ready_since_us_ || before_us >= grace_until_us_) return;
  const uint64_t step_us = discounted_us_ - before_us;
  const bool was_writable = std::exchange(was_writable_, executor_.may_write());
  const uint64_t delay_us = step_us - (was_writable ? std::min(step_us, 2 * kGraceTickUs) : 0);
  for (auto& [key, until_us] : awaited_proxies_) {
    if (until_us > before_us) extend_grace_period(until_us, until_us + delay_us);
  }
}

void SidecarLinks::proxy_progressed(uint64_t key) {
  discount_own_delay();
  const auto proxy = awaited_proxies_.find(key);
  if (in_grace_period() && proxy != awaited_proxies_.end())
    extend_grace_period(proxy->second, consensus_.monotonic_us() + grace_us());
}

// A proxy that learns of a new term reconnects, and renews only after it has resumed its
// subscribers. It knows nothing of a stall, so its renewals continue while they are still resuming.
void SidecarLinks::proxy_renewed(uint64_t key, raft::MonotonicUs connected_us) {
  begin_grace_period();
  if (has_stalled_ || connected_us < leading_since_us_ || awaited_proxies_.erase(key) == 0) return;
  grace_until_us_ = 0;
  for (const auto& [other, until_us] : awaited_proxies_)
    grace_until_us_ = std::max(grace_until_us_, until_us);
}

raft::MonotonicUs SidecarLinks::next_deadline() const {
  return in_grace_period() ? std::min(grace_until_us_, consensus_.monotonic_us() + kGraceTickUs)
                           : UINT64_MAX;
}

// --- cutoffs -------------------------------------------------------------------------------------

bool SidecarLinks::has_unlogged_cutoffs() const {
  return std::ranges::any_of(cutoffs_, [](const auto& cutoff) { return cutoff.second == 0; });
}

// Like a change of users, a cutoff is small enough for the disk's reserve.
bool SidecarLinks::lacks_disk_space() const {
  return consensus_.ports().disk_full() && !consensus_.ports().has_room_for_users();
}

bool SidecarLinks::hides_counts() const {
  return consensus_.leading() && history_.active() && has_unlogged_cutoffs();
}

void SidecarLinks::log_cutoffs() {
  if (cutoffs_.empty() || stopped_) return;
  if (cutoffs_.size() > kPendingCutoffsMax) cutoffs_ = {{kEverySubscriber, 0}};
  // The rollback of stalled commits ends links, too. Their subscribers get a new grace period.
  if (!executor_.is_ready_leader()) {
    has_stalled_ |= std::exchange(ready_since_us_, std::nullopt).has_value();
    return;
  }
  if (!history_.active()) return cutoffs_.clear();
  begin_grace_period();
  discount_own_delay();
  if (in_grace_period() || !has_unlogged_cutoffs() || !executor_.may_write() || lacks_disk_space())
    return;
  executor_.execute_without_client([this](Item& item) {
    for (const auto& [id, batch] : cutoffs_) {
      if (batch == 0) item.log_cutoff({consensus_.leading_term(), id.first, id.second});
    }
  });
  for (auto& [id, batch] : cutoffs_) {
    if (batch == 0) batch = batches_.newest();
  }
  gates_.wait(*this, {});
}

std::optional<Gate> SidecarLinks::release() {
  std::erase_if(cutoffs_, [this](const auto& cutoff) {
    return cutoff.second != 0 && gates_.is_open({.batch = cutoff.second});
  });
  return cutoffs_.empty() ? std::nullopt : std::optional(Gate{});
}

void SidecarLinks::roll_back() {
  for (auto& [id, batch] : cutoffs_) batch = 0;
}

}  // namespace raftkv::server
