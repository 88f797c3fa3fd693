// One attempt to move slots: steps 1 to 6 of "A slot move from S to T" in docs/internals/shards.md.
// A state machine as in mover_step.h.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "client/shards/core/mover_step.h"

namespace raftkv::client {

struct MoveOutcome {
  uint64_t keys = 0;  // of the snapshot
  std::chrono::milliseconds took{0};
  std::chrono::milliseconds longest_pause{0};
};

// Fails if the clocks of the two shards differ so much that a key would expire early.
Result<> check_clocks_agree(const ShardReport& source, const ShardReport& target);

class MoveAttempt {
 public:
  // `token`: a new one. `patience`: for a lag that does not shrink. The attempt sets the keys and
  // the longest pause of `outcome`.
  MoveAttempt(const SlotMove& move, std::string token, std::chrono::milliseconds patience,
              MoveOutcome& outcome)
      : move_(move), token_(std::move(token)), patience_(patience), outcome_(outcome) {}

  // Requires the reports of both shards. The link is closed before the attempt ends. After an error
  // the slots may have been handed off all the same.
  Result<MoverAction> next(const MoverObservation& seen);

  // That it has given the slots; 0 if it has not come so far.
  uint64_t epoch() const { return epoch_; }
  // True if another attempt would fail like this one.
  bool is_hopeless() const { return hopeless_; }

 private:
  // The action whose result comes next.
  enum class State : uint8_t {
    kNew,
    kRaiseEpoch,
    kReadEpoch,
    kTeachTarget,
    kAwaitCleanup,
    kBeginImport,
    kFindLeader,
    // The link is open in these.
    kCopySnapshot,
    kReadSourceClock,
    kReadTargetClock,
    kCatchUp,
    kPause,
    kFinalBatch,
    kHandoff,
    kCloseLink,
    kEnded,
  };

  Result<MoverAction> begin_import(State state, const MoverObservation& seen);
  Result<MoverAction> await_cleanup(const MoverObservation& seen);
  Result<MoverAction> copy(State state, const MoverObservation& seen);
  Result<MoverAction> end_round(const MoverObservation& seen);
  Result<MoverAction> hand_off(State state, const MoverObservation& seen);
  std::unexpected<Error> give_up(const MoverObservation& seen);
  std::vector<std::string> with_rules(std::vector<std::string> args) const;
  MoverAction call_leader(std::vector<std::string> args) const;
  MoverAction enter(State state, MoverAction action);

  const SlotMove move_;
  const std::string token_;
  const std::chrono::milliseconds patience_;
  MoveOutcome& outcome_;
  State state_ = State::kNew;
  uint64_t epoch_ = 0;
  ShardGrant grant_{};             // of the group that has the import
  std::vector<ChangeRule> rules_;  // that the target has got with the import
  bool hopeless_ = false;
  Result<MoverAction> end_;                     // is returned once the link is closed
  std::chrono::milliseconds waiting_since_{0};  // for the cleanup, and later for a short round
  int64_t fewest_keys_ = INT64_MAX;             // of the target, during the cleanup
  uint64_t least_behind_bytes_ = UINT64_MAX;
  std::chrono::milliseconds gained_at_{0};  // when that last fell
  int pauses_ = 0;
  // Of the latest pause.
  std::chrono::milliseconds pause_{0};
  std::chrono::milliseconds paused_at_{0};
  uint64_t pause_offset_ = 0;
};

}  // namespace raftkv::client
