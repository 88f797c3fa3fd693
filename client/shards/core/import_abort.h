// Ends the import that a shard runs, if any. A state machine as in mover_step.h.
#pragma once

#include <chrono>
#include <cstdint>

#include "base/error.h"
#include "client/shards/core/mover_step.h"

namespace raftkv::client {

// Only the source's map ends an import: by a higher epoch, or by a handoff that has won.
class ImportAbort {
 public:
  // `timeout`: for the target to hear of such a handoff.
  ImportAbort(uint32_t target, std::chrono::milliseconds timeout)
      : target_(target), timeout_(timeout) {}

  // The import is the one in the target's report at the first call.
  Result<MoverAction> next(const MoverObservation& seen);

 private:
  // The action whose result comes next.
  enum class State : uint8_t {
    kNew,
    kFindSource,
    kRaiseEpoch,
    kReadEpoch,
    kTeachTarget,
    kAwaitEnd,
    kEnded,
  };

  MoverAction enter(State state, MoverAction action);
  MoverAction teach_target(const MoverObservation& seen);

  const uint32_t target_;
  const std::chrono::milliseconds timeout_;
  State state_ = State::kNew;
  uint32_t source_ = 0;
  SlotSet slots_;
  uint64_t epoch_ = 0;
  Result<> raised_;
  std::chrono::milliseconds waiting_since_{0};
};

}  // namespace raftkv::client
