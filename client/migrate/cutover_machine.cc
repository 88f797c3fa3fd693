#include "client/migrate/cutover_machine.h"

#include "base/check.h"

namespace raftkv::client {

void CutoverMachine::step(const Result<>& result, const Findings& findings) {
  using enum CutoverState;
  state_ = next_state(result, findings);
  // A task that fails may still have reached some of the primaries.
  paused_ |= state_ == kPausing;
  may_have_fenced_ |= state_ == kFencing;
  RAFTKV_CHECK(state_ != kDeciding || may_have_fenced_ || options_.writers_stopped,
               "the cluster would take writes while the source does");
  RAFTKV_CHECK(state_ != kLoweringFence || !decided_,
               "the source would take writes while the cluster does");
  RAFTKV_CHECK(state_ != kEnded || !paused_, "the source's writers are left paused");
}

CutoverState CutoverMachine::next_state(const Result<>& result, const Findings& findings) {
  using enum CutoverState;
  const auto unless_failed = [&](CutoverState next) {
    outcome_ = result;
    return result ? next : kInspecting;
  };
  switch (state_) {
    case kPreparing:
      if (options_.dry_run) return unless_failed(kEnded);
      if (options_.writers_stopped) return unless_failed(kCompleting);
      // Paused clients wait, so they get their first error only once the cluster takes writes. By
      // SCAN the wait would last for a comparison of all keys.
      return unless_failed(options_.by_scan ? kFencing : kPausing);
    case kPausing:
      return unless_failed(kFencing);
    case kFencing:
      return unless_failed(kCompleting);
    case kCompleting:
      return unless_failed(may_have_fenced_ ? kCheckingFence : kDeciding);
    case kCheckingFence:
      return unless_failed(kDeciding);
    case kDeciding:
      decided_ = result.has_value();
      if (result || result.error().code != ErrorCode::kOutcomeUnknown)
        return unless_failed(kEndingOthers);
      // The request may still arrive, so an import that is seen running would prove nothing.
      outcome_ = result;
      add_advice(
          "The source remains fenced. If 'raftkv-cli migrate status' still shows the migration, "
          "run the cutover again. Otherwise the cutover succeeded.",
          ErrorCode::kOutcomeUnknown);
      return wind_up();
    case kEndingOthers:
      outcome_ = result;
      return wind_up();
    case kInspecting:
      return after_inspection(result, findings);
    case kLoweringFence:
      return after_lowering(result, findings);
    case kUnpausing:
      paused_ = false;
      return wind_up();
    case kAnnouncing:
      if (options_.reverse) return kReversing;
      return may_have_fenced_ ? kPersistingFence : kEnded;
    case kReversing:
      if (!result)
        outcome_ =
            std::unexpected("the cutover succeeded, but --reverse failed: " + result.error().text);
      return kEnded;
    case kPersistingFence:
      return kEnded;
    case kEnded:
      break;
  }
  die("a cutover continues after its end");
}

// Lowers the fence only if the cluster is known to be in import mode: after another cutover has
// succeeded, both would take writes.
CutoverState CutoverMachine::after_inspection(const Result<>& result, const Findings& findings) {
  if (!result && result.error().code == ErrorCode::kCancelled) {
    outcome_ = std::unexpected(
        "Another process has completed or aborted the migration, and the cluster is accepting "
        "writes. If the migration was completed, the source must stay fenced. Reset "
        "min-replicas-to-write on the source only if the migration was aborted.");
  } else if (may_have_fenced_) {
    return result ? CutoverState::kLoweringFence : after_lowering(result, findings);
  } else if (findings.was_already_fenced) {
    add_advice(
        "Another cutover has fenced the source. Wait for it to finish, then run 'raftkv-cli "
        "migrate status'. Remove the fence only if the migration is still in progress. To remove "
        "it, run: " +
        findings.undo_command);
  } else {
    add_advice("The cutover was not performed.");
  }
  return wind_up();
}

CutoverState CutoverMachine::after_lowering(const Result<>& result, const Findings& findings) {
  if (result) {
    may_have_fenced_ = false;
    add_advice(std::string("The source is accepting writes again.") +
               (findings.has_ended_migrate
                    ? " Restart 'raftkv-cli migrate' before the next cutover."
                    : ""));
  } else {
    add_advice("The source may still be fenced (" + result.error().text +
                   "). Remove the fence only if no other cutover is running and 'raftkv-cli "
                   "migrate status' still shows the migration. To remove it, run: " +
                   findings.undo_command,
               ErrorCode::kOutcomeUnknown);
  }
  return wind_up();
}

// The pause ends only now, so that the waiting clients see the final state of the fence.
CutoverState CutoverMachine::wind_up() const {
  using enum CutoverState;
  if (paused_) return kUnpausing;
  if (outcome_) return kAnnouncing;
  return decided_ && may_have_fenced_ ? kPersistingFence : kEnded;
}

void CutoverMachine::add_advice(const std::string& advice, ErrorCode code) {
  RAFTKV_CHECK(!outcome_, "advice was requested for a cutover that did not fail");
  outcome_ = make_error(code, outcome_.error().text + "\n" + advice);
}

}  // namespace raftkv::client
