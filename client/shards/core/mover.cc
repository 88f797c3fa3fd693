#include "client/shards/core/mover.h"

#include <fmt/format.h>

#include <utility>

#include "base/check.h"
#include "base/shard/replacement.h"

namespace raftkv::client {
namespace {

using std::chrono::milliseconds;

// Each attempt costs a snapshot of the source.
constexpr int kMoveAttemptsMax = 10;
// A node that refuses the login does so at once.
constexpr milliseconds kReadBackoff{500};
constexpr uint64_t kGiveWayMsMax = 500;

bool is_done(const MoverAction& action) {
  return action.kind == MoverAction::Kind::kDone;
}

}  // namespace

bool has_other_mover(const ShardReport& shard, const SlotSet& own) {
  return !shard.record.importing.empty() && shard.record.importing != own &&
         milliseconds(shard.import_idle_ms) < kMoverSilence;
}

Mover::Mover(const SlotMove& move, Limits limits, uint64_t seed)
    : move_(move), limits_(limits), random_(seed) {
  RAFTKV_CHECK(move.from != 0 && move.to != 0 && move.from != move.to && !move.slots.empty(),
               "a move lacks slots or two distinct shards");
}

Result<MoverAction> Mover::next(const MoverObservation& seen) {
  RAFTKV_CHECK(state_ != State::kEnded, "a mover was advanced after it ended");
  RAFTKV_CHECK(seen.began_at <= seen.now && began_at_ <= seen.now,
               "the mover's clock ran backwards");
  Result<MoverAction> action = advance(seen);
  if (action && !is_done(*action)) return action;
  const bool handed_off = std::exchange(state_, State::kEnded) >= State::kConfirmSource;
  RAFTKV_CHECK(handed_off || !action, "a move succeeded without a handoff");
  outcome_.took = seen.now - began_at_;
  if (action) return action;
  return std::unexpected(
      fmt::format("{}: {}{}", move_text(move_),
                  handed_off ? "the slots were handed off and the move will complete, but " : "",
                  action.error().text));
}

Result<MoverAction> Mover::advance(const MoverObservation& seen) {
  const uint32_t shard = patiently_read_shard();
  if (shard != 0 && !seen.result && seen.now - waiting_since_ < limits_.patience) {
    MoverAction again = read_shard(shard);
    again.delay = kReadBackoff;
    return again;
  }
  if (state_ < State::kAttempt) return prepare(seen);
  if (state_ == State::kAttempt) return run_attempt(seen);
  if (state_ == State::kReviewSource) return review(seen);
  return state_ < State::kConfirmSource ? clean_up(seen) : confirm(seen);
}

// 0 if the state has no such read.
uint32_t Mover::patiently_read_shard() const {
  using enum State;
  if (state_ == kReadSource || state_ == kReviewSource || state_ == kConfirmSource)
    return move_.from;
  if (state_ == kReadTarget || state_ == kReviewTarget || state_ == kConfirmTarget) return move_.to;
  return 0;
}

// advance() repeats this read until the shard answers, or the patience is over.
MoverAction Mover::read_patiently(State state, milliseconds now) {
  state_ = state;
  waiting_since_ = now;
  return read_shard(patiently_read_shard());
}

// --- before an attempt ---------------------------------------------------------------------------

Result<MoverAction> Mover::prepare(const MoverObservation& seen) {
  using enum State;
  switch (state_) {
    case kNew:
      began_at_ = seen.now;
      return read_patiently(kReadSource, seen.now);
    case kReadSource:
      RAFTKV_TRY(seen.result);
      return read_patiently(kReadTarget, seen.now);
    case kReadTarget:
      RAFTKV_TRY(seen.result);
      state_ = kReadAll;
      return MoverAction{.kind = MoverAction::Kind::kReadAll};
    case kReadAll:  // a third shard that is down does not matter
      watched_shard_ = 0;
      return await_other_movers(seen);
    case kAwaitOtherMover:
      RAFTKV_TRY(seen.result);
      if (!has_other_mover(seen.report(watched_shard_), own_import()))
        return await_other_movers(seen);
      return poll_shard(seen, watched_shard_, waiting_since_, kOtherMoverWait);
    case kAbortAtSource:
    case kAbortAtTarget: {
      MoverAction action = RAFTKV_TRY(abort_->next(seen));
      if (!is_done(action)) return action;
      // The attempt's own epoch ends the import of the attempt before.
      if (state_ == kAbortAtSource && seen.record(move_.to).importing != own_import())
        return begin_abort(kAbortAtTarget, move_.to, seen);
      return begin_attempt(seen);
    }
    default:
      die("no attempt has begun in this state");
  }
}

Result<MoverAction> Mover::await_other_movers(const MoverObservation& seen) {
  for (const auto& [number, report] : seen.reports) {
    if (number <= watched_shard_ || !has_other_mover(report, own_import())) continue;
    state_ = State::kAwaitOtherMover;
    watched_shard_ = number;
    waiting_since_ = seen.now;
    return read_shard(number);
  }
  return begin_abort(State::kAbortAtSource, move_.from, seen);
}

Result<MoverAction> Mover::begin_abort(State state, uint32_t shard, const MoverObservation& seen) {
  state_ = state;
  abort_.emplace(shard, limits_.timeout);
  return advance(seen);
}

// --- an attempt, and its failure -----------------------------------------------------------------

Result<MoverAction> Mover::begin_attempt(const MoverObservation& seen) {
  RAFTKV_CHECK(!attempt_ || !gives_up(), "a move was retried after its last attempt");
  state_ = State::kAttempt;
  ++attempts_;
  attempt_.emplace(move_, fmt::format("{:016x}", random_.next()), limits_.patience, outcome_);
  return run_attempt(seen);
}

Result<MoverAction> Mover::run_attempt(const MoverObservation& seen) {
  Result<MoverAction> action = attempt_->next(seen);
  if (action) return is_done(*action) ? read_patiently(State::kConfirmSource, seen.now) : action;
  failure_ = action.error();
  return read_patiently(State::kReviewSource, seen.now);
}

// Only the source's map tells whether a handoff without a reply has taken effect.
Result<MoverAction> Mover::review(const MoverObservation& seen) {
  if (!seen.result)
    return std::unexpected(failure_.text + "; in addition, " + seen.result.error().text);
  const ShardReport& source = seen.report(move_.from);
  const Topology& topology = source.record.topology;
  if ((move_.slots - topology.slots.slots_of(move_.to)).empty())
    return read_patiently(State::kConfirmSource, seen.now);
  if (!is_listed(seen.record(move_.to), topology))
    return seen.report(move_.to).error("was replaced or removed during the move");
  if (attempt_->epoch() != 0 && !source.has_epoch(move_.slots, attempt_->epoch()))
    return std::unexpected(
        "the move was cancelled by 'raftkv-cli shards abort' or by another slot move");
  if (gives_up() || !source.record.importing.empty())
    return read_patiently(State::kReviewTarget, seen.now);
  return begin_again(seen.now, milliseconds(0));
}

// If this fails, the shards end the import by themselves.
Result<MoverAction> Mover::clean_up(const MoverObservation& seen) {
  if (state_ == State::kAbortOwn) {
    Result<MoverAction> action = abort_->next(seen);
    if (action && !is_done(*action)) return action;
  } else if (seen.result && seen.record(move_.to).importing == move_.slots) {
    return begin_abort(State::kAbortOwn, move_.to, seen);
  }
  if (gives_up()) return std::unexpected(failure_);
  // Two shards import from each other. Of their movers, the one that waits longer gives way.
  return begin_again(seen.now, milliseconds(random_.below(kGiveWayMsMax)));
}

bool Mover::gives_up() const {
  return attempt_->is_hopeless() || attempts_ == kMoveAttemptsMax;
}

MoverAction Mover::begin_again(milliseconds now, milliseconds delay) {
  MoverAction action = read_patiently(State::kReadSource, now + delay);
  action.delay = delay;
  action.warning =
      fmt::format("{}: {}; starting attempt {}", move_text(move_), failure_.text, attempts_ + 1);
  return action;
}

// --- after the handoff ---------------------------------------------------------------------------

// The target takes the slots only from the source's gossip.
Result<MoverAction> Mover::confirm(const MoverObservation& seen) {
  RAFTKV_TRY(seen.result);
  if (state_ == State::kConfirmSource) return read_patiently(State::kConfirmTarget, seen.now);
  if ((move_.slots & seen.record(move_.to).importing).empty()) return MoverAction();
  if (std::exchange(state_, State::kAwaitTarget) == State::kConfirmTarget)
    waiting_since_ = seen.now;
  return poll_shard(seen, move_.to, waiting_since_,
                    {limits_.patience,
                     "has not been notified of the handoff yet; check that the two shards can "
                     "reach each other's peer ports"});
}

}  // namespace raftkv::client
