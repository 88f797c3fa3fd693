#include "server/replica/execute/sidecar_links.h"

#include <algorithm>

namespace raftkv::server {

namespace {

constexpr uint64_t kResumptionGraceUsMin = 1'000'000;
constexpr uint64_t kResumptionGracePeriodsMax = 5;
constexpr uint64_t kCheckpointRefreshUs = 1'000'000;
// While nothing can be logged, more cutoffs than this are merged into one.
constexpr size_t kPendingCutoffsMax = 65'536;
constexpr LinkId kEverySubscriber{0, 1};

}  // namespace

void SidecarLinks::attach(LinkId id, AttachedLink& link) {
  fence(id);
  links_[id] = &link;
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
void SidecarLinks::refresh_checkpoints(bool urgent) {
  if (links_.empty() || !executor_.is_ready_leader() || !executor_.idle() ||
      refreshed_index_ == state_.applied_index())
    return;
  const uint64_t turnover = history_.turnover();
  if (!urgent && turnover == refreshed_turnover_ && consensus_.monotonic_us() < refresh_at_us_)
    return;
  refreshed_index_ = state_.applied_index();
  refreshed_turnover_ = turnover;
  refresh_at_us_ = consensus_.monotonic_us() + kCheckpointRefreshUs;
  for (const auto& [id, link] : links_) link->refresh_checkpoint();
}

// --- the grace period ----------------------------------------------------------------------------

void SidecarLinks::begin_leading() {
  cutoffs_ = {{LinkId{}, 0}};
  ready_since_us_.reset();
}

uint64_t SidecarLinks::grace_us() const {
  return std::max(kResumptionGraceUsMin, 2 * consensus_.options().raft.election_timeout_us);
}

bool SidecarLinks::in_grace_period() const {
  return ready_since_us_ && !awaited_proxies_.empty() &&
         consensus_.monotonic_us() < grace_until_us_;
}

void SidecarLinks::subscriber_resumed() {
  if (!in_grace_period()) return;
  grace_until_us_ = std::min(consensus_.monotonic_us() + grace_us(),
                             *ready_since_us_ + kResumptionGracePeriodsMax * grace_us());
}

void SidecarLinks::begin_grace_period() {
  if (ready_since_us_) return;
  ready_since_us_ = consensus_.monotonic_us();
  grace_until_us_ = *ready_since_us_ + grace_us();
  awaited_proxies_.clear();
  for (const auto& [key, session] : state_.once().proxies()) awaited_proxies_.insert(key);
}

void SidecarLinks::proxy_arrived(uint64_t key) {
  begin_grace_period();
  awaited_proxies_.erase(key);
}

raft::MonotonicUs SidecarLinks::next_deadline() const {
  return in_grace_period() ? grace_until_us_ : UINT64_MAX;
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
  if (cutoffs_.empty()) return;
  if (cutoffs_.size() > kPendingCutoffsMax) cutoffs_ = {{kEverySubscriber, 0}};
  // The rollback of stalled commits ends links, too. Their subscribers get a new grace period.
  if (!executor_.is_ready_leader()) return ready_since_us_.reset();
  if (!history_.active()) return cutoffs_.clear();
  begin_grace_period();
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
