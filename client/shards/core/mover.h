// Moves some slots from one shard to another, in as many attempts as that takes. It stores nothing,
// and may die at any moment. A state machine as in mover_step.h.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "base/error.h"
#include "base/split_mix.h"
#include "client/shards/core/import_abort.h"
#include "client/shards/core/move_attempt.h"

namespace raftkv::client {

// A mover that runs and reaches its target is seldom silent for so long.
inline constexpr std::chrono::milliseconds kMoverSilence{1500};
// Only the time since its last heartbeat shows whether the other process lives.
inline constexpr ShardWait kOtherMoverWait{
    2 * kMoverSilence,
    "is busy with a slot move started by another 'raftkv-cli shards' process. Wait for that "
    "process to finish, or stop it. To cancel the move, run 'raftkv-cli shards abort'"};

// True if a mover seems to write to the shard. `own`: the slots of this process's last attempt.
bool has_other_mover(const ShardReport& shard, const SlotSet& own);

class Mover {
 public:
  struct Limits {
    std::chrono::milliseconds patience;  // for a silent shard, and for a lag that does not shrink
    std::chrono::milliseconds timeout;   // see ImportAbort
  };
  // `seed` must be random: the tokens of the imports follow from it.
  Mover(const SlotMove& move, Limits limits, uint64_t seed);
  Mover(const Mover&) = delete;
  Mover& operator=(const Mover&) = delete;

  // Begins again after a failover. Is done when the target serves the slots. After an error, the
  // target keeps none of their keys, unless a shard can't be reached.
  Result<MoverAction> next(const MoverObservation& seen);
  // Complete once it is done.
  const MoveOutcome& outcome() const { return outcome_; }

 private:
  // The action, or the inner machine, whose result comes next.
  enum class State : uint8_t {
    kNew,
    // Before each attempt, it ends the imports that dead movers have left at the two shards.
    kReadSource,
    kReadTarget,
    kReadAll,
    kAwaitOtherMover,
    kAbortAtSource,
    kAbortAtTarget,
    kAttempt,
    // The attempt has failed.
    kReviewSource,
    kReviewTarget,
    kAbortOwn,
    // The slots are handed off.
    kConfirmSource,
    kConfirmTarget,
    kAwaitTarget,
    kEnded,
  };

  Result<MoverAction> advance(const MoverObservation& seen);
  Result<MoverAction> prepare(const MoverObservation& seen);
  Result<MoverAction> await_other_movers(const MoverObservation& seen);
  Result<MoverAction> run_attempt(const MoverObservation& seen);
  Result<MoverAction> review(const MoverObservation& seen);
  Result<MoverAction> clean_up(const MoverObservation& seen);
  Result<MoverAction> confirm(const MoverObservation& seen);

  Result<MoverAction> begin_abort(State state, uint32_t shard, const MoverObservation& seen);
  Result<MoverAction> begin_attempt(const MoverObservation& seen);
  MoverAction begin_again(std::chrono::milliseconds now, std::chrono::milliseconds delay);
  MoverAction read_patiently(State state, std::chrono::milliseconds now);
  uint32_t patiently_read_shard() const;
  SlotSet own_import() const { return attempts_ == 0 ? SlotSet() : move_.slots; }
  bool gives_up() const;

  const SlotMove move_;
  const Limits limits_;
  SplitMix random_;
  State state_ = State::kNew;
  std::chrono::milliseconds began_at_{0};
  std::chrono::milliseconds waiting_since_{0};
  uint32_t watched_shard_ = 0;  // in kAwaitOtherMover; those before it have no other mover
  int attempts_ = 0;            // that have begun
  MoveOutcome outcome_;
  std::optional<ImportAbort> abort_;
  std::optional<MoveAttempt> attempt_;  // the latest
  Error failure_;                       // of that attempt
};

}  // namespace raftkv::client
