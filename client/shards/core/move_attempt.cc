#include "client/shards/core/move_attempt.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/check.h"

namespace raftkv::client {
namespace {

using std::chrono::milliseconds;

constexpr int64_t kClockDifferenceMsMax = 100;
// The pause ends with the handoff, so these limits matter only if that does not come.
constexpr milliseconds kHandoffPauseMin{100};
constexpr milliseconds kHandoffPauseMax{1000};
constexpr int kHandoffPausesMax = 10;

// By how many milliseconds the clock of `one` is certainly ahead of that of `other`.
int64_t certain_lead_ms(const ShardReport& one, const ShardReport& other) {
  return (one.time_ms - one.answered_at.count()) - (other.time_ms - other.asked_at.count());
}

}  // namespace

Result<> check_clocks_agree(const ShardReport& source, const ShardReport& target) {
  const int64_t ahead = certain_lead_ms(target, source);
  const int64_t apart = std::max(ahead, certain_lead_ms(source, target));
  if (apart <= kClockDifferenceMsMax) return {};
  return target.error(fmt::format(
      "has too much clock skew: it is {} ms {} shard {}, and the limit is {} ms. Moving slots "
      "would change their keys' TTLs. Synchronize the clocks, then run 'raftkv-cli doctor'",
      apart, ahead > 0 ? "ahead of" : "behind", source.number, kClockDifferenceMsMax));
}

Result<MoverAction> MoveAttempt::next(const MoverObservation& seen) {
  const State state = std::exchange(state_, State::kEnded);
  RAFTKV_CHECK(state != State::kEnded, "a move attempt was advanced after it ended");
  if (state < State::kCopySnapshot) return begin_import(state, seen);
  if (state == State::kCloseLink) {
    hopeless_ |= seen.link.out_of_room;
    return end_;
  }
  Result<MoverAction> action = state < State::kPause ? copy(state, seen) : hand_off(state, seen);
  if (action && action->kind != MoverAction::Kind::kDone) return action;
  end_ = std::move(action);
  return enter(State::kCloseLink, {.kind = MoverAction::Kind::kCloseLink});
}

MoverAction MoveAttempt::enter(State state, MoverAction action) {
  state_ = state;
  return action;
}

Result<MoverAction> MoveAttempt::begin_import(State state, const MoverObservation& seen) {
  using enum State;
  switch (state) {
    case kNew:
      return enter(kRaiseEpoch, call_shard(move_.from, {"FENCE", move_.slots.text()}));
    case kRaiseEpoch:
      epoch_ = RAFTKV_TRY(seen.reply_to(move_.from, "FENCE"));
      return enter(kReadEpoch, read_shard(move_.from));
    case kReadEpoch:
      RAFTKV_TRY(seen.result);
      return enter(kTeachTarget,
                   call_shard(move_.to, {"LEARN", seen.record(move_.from).topology.encode()}));
    case kTeachTarget:
      RAFTKV_TRY(seen.reply_to(move_.to, "LEARN"));
      waiting_since_ = seen.now;
      return enter(kAwaitCleanup, read_shard(move_.to));
    case kAwaitCleanup:
      return await_cleanup(seen);
    case kBeginImport:
      if (seen.result) return enter(kFindLeader, read_shard(move_.from));
      hopeless_ = seen.result.error().code == ErrorCode::kErrorReply;
      return seen.report(move_.to).error("could not start the import: " + seen.result.error().text);
    case kFindLeader:
      RAFTKV_TRY(seen.result);
      return enter(kCopySnapshot,
                   {.kind = MoverAction::Kind::kCopySnapshot, .move = move_, .token = token_});
    default:
      die("the link is not open yet");
  }
}

// The new epoch has ended an earlier import of these slots, whose keys must go first.
Result<MoverAction> MoveAttempt::await_cleanup(const MoverObservation& seen) {
  RAFTKV_TRY(seen.result);
  const ShardRecord& target = seen.record(move_.to);
  if (target.cleaning) {
    if (const int64_t keys = seen.report(move_.to).keys; keys < fewest_keys_) {
      fewest_keys_ = keys;
      waiting_since_ = seen.now;
    }
    MoverAction poll = RAFTKV_TRY(poll_shard(seen, move_.to, waiting_since_, kCleanupWait));
    poll.progress = move_text(move_) + "  waiting for key cleanup";
    return enter(State::kAwaitCleanup, std::move(poll));
  }
  grant_ = target.self().grant;
  auto rules = rules_moving_with(seen.report(move_.from).change_rules, move_.slots);
  hopeless_ = !rules;
  rules_ = RAFTKV_TRY(std::move(rules));
  return enter(State::kBeginImport,
               call_shard(move_.to, with_rules({"IMPORT", token_, move_.slots.text(),
                                                std::to_string(epoch_)})));
}

Result<MoverAction> MoveAttempt::copy(State state, const MoverObservation& seen) {
  using enum State;
  RAFTKV_TRY(seen.result);
  switch (state) {
    case kCopySnapshot:
      outcome_.keys = seen.link.keys;
      return enter(kReadSourceClock, read_shard(move_.from));
    case kReadSourceClock:
      return enter(kReadTargetClock, read_shard(move_.to));
    case kReadTargetClock:
      RAFTKV_TRY(check_clocks_agree(seen.report(move_.from), seen.report(move_.to)));
      waiting_since_ = gained_at_ = seen.now;
      return enter(kCatchUp, {.kind = MoverAction::Kind::kCatchUp});
    case kCatchUp:
      return end_round(seen);
    default:
      die("the link is open, and the writes are not paused");
  }
}

// A round of kCatchUp takes about as long as the pause would. So the writes are paused only after
// a short round. What counts as short grows with time, or a slow disk would prevent any handoff.
Result<MoverAction> MoveAttempt::end_round(const MoverObservation& seen) {
  RAFTKV_CHECK(pauses_ < kHandoffPausesMax, "a move attempt exceeded its limit of write pauses");
  const uint64_t behind = seen.link.behind_bytes;
  if (behind < least_behind_bytes_) {
    least_behind_bytes_ = behind;
    gained_at_ = seen.now;
  }
  if (seen.now - gained_at_ > patience_) return give_up(seen);
  const milliseconds round = seen.now - seen.began_at;
  const milliseconds short_round =
      std::min(milliseconds(10) + (seen.now - waiting_since_) / 10, kHandoffPauseMax / 2);
  MoverAction action = enter(State::kCatchUp, {.kind = MoverAction::Kind::kCatchUp});
  if (seen.link.caught_up && round <= short_round) {
    pause_ = std::min(std::max(4 * round, kHandoffPauseMin) * (1 << pauses_++), kHandoffPauseMax);
    action = enter(State::kPause, call_leader({"PAUSE", std::to_string(pause_.count())}));
  }
  action.progress = fmt::format("{}  catching up, {} behind", move_text(move_),
                                memory_text(static_cast<int64_t>(behind)));
  return action;
}

Result<MoverAction> MoveAttempt::hand_off(State state, const MoverObservation& seen) {
  if (state == State::kPause) paused_at_ = seen.began_at;
  outcome_.longest_pause =
      std::max(outcome_.longest_pause, std::min(seen.now - paused_at_, pause_));
  if (state == State::kFinalBatch) {
    RAFTKV_TRY(seen.result);
    RAFTKV_CHECK(seen.link.offset >= pause_offset_,
                 "the target lacks writes from before the handoff pause");
    return enter(
        State::kHandoff,
        call_leader(with_rules({"HANDOFF", move_.slots.text(), std::to_string(epoch_),
                                std::to_string(move_.to), std::to_string(grant_.token),
                                seen.link.replication_id, std::to_string(seen.link.offset)})));
  }
  if (!seen.result && seen.result.error().code != ErrorCode::kErrorReply)
    return seen.report(move_.from).error("did not respond: " + seen.result.error().text);
  if (!seen.result && seen.result.error().text.starts_with("TRYAGAIN ")) {  // too short a pause
    if (pauses_ == kHandoffPausesMax) return give_up(seen);
    return enter(State::kCatchUp, {.kind = MoverAction::Kind::kCatchUp});
  }
  RAFTKV_TRY(seen.reply_to(move_.from, state == State::kPause ? "PAUSE" : "HANDOFF"));
  if (state == State::kHandoff) return MoverAction();
  pause_offset_ = *seen.result;
  return enter(State::kFinalBatch,
               {.kind = MoverAction::Kind::kFinalBatch, .offset = pause_offset_});
}

std::vector<std::string> MoveAttempt::with_rules(std::vector<std::string> args) const {
  if (!rules_.empty()) args.push_back(encode_change_rules(rules_));
  return args;
}

// A kCall is repeated, and would pause the writes again and again.
MoverAction MoveAttempt::call_leader(std::vector<std::string> args) const {
  MoverAction action = call_shard(move_.from, std::move(args));
  action.kind = MoverAction::Kind::kCallLeader;
  action.pause = pause_;
  return action;
}

std::unexpected<Error> MoveAttempt::give_up(const MoverObservation& seen) {
  hopeless_ = true;
  return seen.report(move_.to).error(fmt::format(
      "is {} behind and cannot keep up with the writes to these slots. Move fewer slots at a time, "
      "or retry when the write load is lower. Run 'raftkv-cli doctor' to check for a slow disk",
      memory_text(static_cast<int64_t>(seen.link.behind_bytes))));
}

}  // namespace raftkv::client
