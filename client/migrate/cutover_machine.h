// The decisions of a cutover, without clock or socket. Each state names a task. The caller performs
// it, and passes its result to step(). The source and the cluster never both take writes.
#pragma once

#include <cstdint>
#include <string>

#include "base/error.h"

namespace raftkv::client {

enum class CutoverState : uint8_t {
  kPreparing,        // do all that takes time or may fail, while the source still takes writes
  kPausing,          // send CLIENT PAUSE WRITE, and wait until the cluster has caught up
  kFencing,          // raise the fence
  kCompleting,       // copy what the cluster still lacks, and confirm the source's slots
  kCheckingFence,    // confirm that the fence has held
  kDeciding,         // end the import of the first shard; from then on there is no way back
  kEndingOthers,     // end the imports of the other shards
  kInspecting,       // after a failure, confirm that the first shard is still in import mode
  kLoweringFence,    // let the source take writes again
  kUnpausing,        // send CLIENT UNPAUSE
  kAnnouncing,       // tell the operator that the cluster has taken over
  kReversing,        // make the source a replica of the cluster, in place of the fence
  kPersistingFence,  // make the fence survive a restart
  kEnded,            // outcome() is final
};

class CutoverMachine {
 public:
  struct Options {
    bool dry_run = false;
    bool writers_stopped = false;
    bool by_scan = false;  // the migration does not use PSYNC
    bool reverse = false;
  };
  // What the tasks so far have found out. It only shapes the advice after a failure.
  struct Findings {
    bool was_already_fenced = false;  // by another cutover
    bool has_ended_migrate = false;   // this cutover has taken the import over
    std::string undo_command{};       // removes the fence
  };

  explicit CutoverMachine(Options options) : options_(options) {}

  // Two error codes have a meaning: kOutcomeUnknown in kDeciding, if the import may have ended, and
  // kCancelled in kInspecting, if someone else has ended it.
  void step(const Result<>& result, const Findings& findings);

  CutoverState state() const { return state_; }
  // True from the first attempt to raise the fence until it has been lowered.
  bool may_have_fenced() const { return may_have_fenced_; }
  // The code is kOutcomeUnknown if a failed cutover may leave the source fenced.
  const Result<>& outcome() const { return outcome_; }

 private:
  CutoverState next_state(const Result<>& result, const Findings& findings);
  CutoverState after_inspection(const Result<>& result, const Findings& findings);
  CutoverState after_lowering(const Result<>& result, const Findings& findings);
  CutoverState wind_up() const;
  void add_advice(const std::string& advice, ErrorCode code = ErrorCode::kOther);

  const Options options_;
  CutoverState state_ = CutoverState::kPreparing;
  bool paused_ = false;
  bool may_have_fenced_ = false;
  bool decided_ = false;  // the first shard takes writes
  Result<> outcome_;
};

}  // namespace raftkv::client
