#include "raft/reads.h"

#include <algorithm>
#include <string>

namespace raftkv::raft {
namespace {

// A leader that gets no replies still starts rounds until it steps down. It need not remember when
// all of them started: a forgotten round only makes the lease shorter.
constexpr size_t kRememberedRoundsMax = 256;

}  // namespace

void Reads::add(uint64_t number, Index last) {
  if (open_batch_.first == 0) open_batch_.first = number;
  open_batch_.last = number;
  open_batch_.log_end_at_last_read = last;
}

void Reads::add_remote(RemoteRead read, Index last) {
  const auto same = std::find_if(open_batch_.remote.begin(), open_batch_.remote.end(),
                                 [&](const RemoteRead& other) { return other.from == read.from; });
  if (same == open_batch_.remote.end()) {
    open_batch_.remote.push_back(read);
  } else {
    same->number = std::max(same->number, read.number);
  }
  open_batch_.log_end_at_last_read = last;
}

void Reads::start_round(MonotonicUs now, Index commit) {
  last_started_round_++;
  if (!open_batch_.empty()) {
    // The commit index may have grown since the reads were registered. A later one is as good.
    open_batch_.index = std::max(commit, noop_index_);
    open_batch_.round = last_started_round_;
    waiting_.push_back(std::exchange(open_batch_, {}));
  }
  unanswered_.push_back({last_started_round_, now});
  if (unanswered_.size() > kRememberedRoundsMax) unanswered_.pop_front();
}

bool Reads::wants_round() const {
  return !open_batch_.empty() && last_started_round_ - round_answered_ < kRoundsInFlightMax;
}

void Reads::round_answered(uint64_t round) {
  round_answered_ = std::max(round_answered_, round);
  while (!unanswered_.empty() && unanswered_.front().number <= round_answered_) {
    confirmed_at_ = unanswered_.front().sent_at;
    unanswered_.pop_front();
  }
}

bool Reads::may_grant(const Batch& batch, Index commit) const {
  if (batch.empty() || commit < std::max(batch.index, noop_index_)) return false;
  const bool round_is_answered = batch.round != 0 && batch.round <= round_answered_;
  return round_is_answered || commit > batch.log_end_at_last_read;
}

bool Reads::has_grants(Index commit, bool lease_valid) const {
  const Batch& oldest = waiting_.empty() ? open_batch_ : waiting_.front();
  return !oldest.empty() && (lease_valid || may_grant(oldest, commit));
}

std::optional<Reads::GrantedBatch> Reads::take_granted(Index commit, bool lease_valid) {
  if (!has_grants(commit, lease_valid)) return std::nullopt;
  Batch batch;
  if (waiting_.empty()) {
    batch = std::exchange(open_batch_, {});
    batch.index = commit;
  } else {
    batch = std::move(waiting_.front());
    waiting_.pop_front();
  }
  GrantedBatch granted{.own = {}, .remote = std::move(batch.remote), .index = batch.index};
  if (batch.first != 0) granted.own = ReadGrant{batch.first, batch.last, batch.index};
  return granted;
}

std::string Reads::check_invariants() const {
  if (round_answered_ > last_started_round_) return "a round was answered that never left";
  uint64_t next = 0;
  for (const Batch& batch : waiting_) {
    if (batch.empty() || batch.first > batch.last) return "an empty batch of reads waits";
    if (batch.first != 0 && batch.first <= next) return "reads wait out of order";
    if (batch.round == 0 || batch.round > last_started_round_) return "reads wait for no round";
    next = std::max(next, batch.last);
  }
  return "";
}

}  // namespace raftkv::raft
