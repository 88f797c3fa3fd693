#include "client/migrate/cutover_machine.h"

#include <gtest/gtest.h>

#include <map>
#include <set>
#include <vector>

namespace raftkv::client {
namespace {

using State = CutoverState;
using Tasks = std::vector<State>;

struct Trace {
  Tasks tasks;
  Result<> outcome;
};

// All tasks succeed, except for `failures`.
Trace trace_of(CutoverMachine::Options options, const std::map<State, ErrorCode>& failures = {},
               const CutoverMachine::Findings& findings = {.undo_command = "UNDO"}) {
  CutoverMachine machine(options);
  Tasks tasks;
  while (machine.state() != State::kEnded) {
    tasks.push_back(machine.state());
    const auto failure = failures.find(machine.state());
    machine.step(failure == failures.end() ? Result<>() : make_error(failure->second, "cause"),
                 findings);
  }
  return {tasks, machine.outcome()};
}

TEST(CutoverMachine, WritersWaitFromBeforeTheFenceUntilAllShardsTakeWrites) {
  using enum CutoverState;
  const Trace trace = trace_of({});
  EXPECT_EQ(trace.tasks,
            (Tasks{kPreparing, kPausing, kFencing, kCompleting, kCheckingFence, kDeciding,
                   kEndingOthers, kUnpausing, kAnnouncing, kPersistingFence}));
  EXPECT_TRUE(trace.outcome);
}

TEST(CutoverMachine, OptionsLeaveTasksOut) {
  using enum CutoverState;
  EXPECT_EQ(trace_of({.dry_run = true}).tasks, Tasks{kPreparing});
  EXPECT_EQ(trace_of({.writers_stopped = true}).tasks,
            (Tasks{kPreparing, kCompleting, kDeciding, kEndingOthers, kAnnouncing}));
  EXPECT_EQ(trace_of({.by_scan = true, .reverse = true}).tasks,
            (Tasks{kPreparing, kFencing, kCompleting, kCheckingFence, kDeciding, kEndingOthers,
                   kAnnouncing, kReversing}));
}

TEST(CutoverMachine, AFailureSaysWhetherTheSourceTakesWrites) {
  using enum CutoverState;
  const auto expect = [](const Trace& trace, ErrorCode code, std::string_view advice) {
    ASSERT_FALSE(trace.outcome);
    EXPECT_EQ(trace.outcome.error().code, code) << advice;
    EXPECT_TRUE(trace.outcome.error().text.contains(advice)) << trace.outcome.error();
  };
  constexpr ErrorCode kIo = ErrorCode::kIo;
  constexpr ErrorCode kFailed = ErrorCode::kOther;
  constexpr ErrorCode kUnknown = ErrorCode::kOutcomeUnknown;
  expect(trace_of({}, {{kPausing, kUnknown}}), kFailed, "cause\nThe cutover was not performed");
  expect(trace_of({}, {{kPausing, kIo}}, {.was_already_fenced = true, .undo_command = "UNDO"}),
         kFailed, "remove it, run: UNDO");
  expect(trace_of({}, {{kFencing, kIo}}), kFailed, "cause\nThe source is accepting writes again");
  expect(trace_of({}, {{kCompleting, kIo}}, {.has_ended_migrate = true}), kFailed,
         "Restart 'raftkv-cli migrate'");
  expect(trace_of({}, {{kCompleting, kIo}, {kInspecting, kIo}}), kUnknown, "may still be fenced");
  expect(trace_of({}, {{kCompleting, kIo}, {kLoweringFence, kIo}}), kUnknown,
         "remove it, run: UNDO");
  expect(trace_of({}, {{kDeciding, kIo}, {kInspecting, ErrorCode::kCancelled}}), kFailed,
         "must stay fenced");
  expect(trace_of({}, {{kDeciding, kUnknown}}), kUnknown, "The source remains fenced");
  expect(trace_of({.reverse = true}, {{kReversing, kIo}}), kFailed,
         "succeeded, but --reverse failed");
}

// The two sides of a cutover. An attempt that fails may have had its effect.
struct Sides {
  bool paused = false;
  bool source_writes = true;
  bool fence_is_confirmed = false;
  bool fence_is_persisted = false;
  bool cluster_may_write = false;
  bool cluster_writes = false;  // by this cutover, for sure
};

// Tries each result of each task, with and without another cutover that succeeds meanwhile.
class Explorer {
 public:
  explicit Explorer(CutoverMachine::Options options) : options_(options) {}

  void explore(const CutoverMachine& machine, Sides sides) {
    reached.insert(machine.state());
    if (machine.state() == State::kEnded) return check_end(machine.outcome(), sides);
    check_task(machine.state(), sides);
    std::vector<Result<>> results = {{},
                                     make_error(ErrorCode::kTimedOut, "failed"),
                                     make_error(ErrorCode::kOutcomeUnknown, "no reply")};
    if (machine.state() == State::kInspecting)
      results.push_back(make_error(ErrorCode::kCancelled, "overtaken"));
    for (const Result<>& result : results) {
      CutoverMachine next = machine;
      next.step(result, {});
      explore(next, after(machine.state(), result, sides));
    }
  }

  std::set<State> reached;

 private:
  static Sides after(State task, const Result<>& result, Sides sides) {
    using enum CutoverState;
    if (task == kPausing || task == kUnpausing) sides.paused = task == kPausing;
    if (task == kFencing) sides.source_writes = false;
    if (task == kCheckingFence) sides.fence_is_confirmed = result.has_value();
    if (task == kLoweringFence && result) sides.source_writes = true;
    if (task == kPersistingFence || task == kReversing) sides.fence_is_persisted = true;
    if (task == kDeciding) {
      sides.cluster_writes = result.has_value();
      sides.cluster_may_write = result || result.error().code == ErrorCode::kOutcomeUnknown;
    }
    if (task == kInspecting && !result) sides.cluster_may_write = true;
    return sides;
  }

  void check_task(State task, const Sides& sides) const {
    using enum CutoverState;
    EXPECT_TRUE(!options_.dry_run || task == kPreparing || task == kInspecting);
    EXPECT_TRUE(task != kCompleting || !sides.source_writes || options_.writers_stopped);
    EXPECT_TRUE(task != kDeciding || sides.fence_is_confirmed || options_.writers_stopped);
    EXPECT_TRUE(task != kLoweringFence || !sides.cluster_may_write) << "both sides take writes";
    EXPECT_TRUE((task != kEndingOthers && task != kAnnouncing && task != kReversing) ||
                sides.cluster_writes);
  }

  void check_end(const Result<>& outcome, const Sides& sides) const {
    EXPECT_FALSE(sides.paused);
    EXPECT_TRUE(!outcome || sides.cluster_writes || options_.dry_run);
    EXPECT_TRUE(!sides.cluster_writes || sides.fence_is_persisted || options_.writers_stopped);
    if (!sides.source_writes && !sides.cluster_may_write) {
      ASSERT_FALSE(outcome);
      EXPECT_EQ(outcome.error().code, ErrorCode::kOutcomeUnknown) << "neither side takes writes";
    }
  }

  const CutoverMachine::Options options_;
};

TEST(CutoverMachine, WhateverFailsTheSourceAndTheClusterNeverBothTakeWrites) {
  std::set<State> reached;
  for (unsigned bits = 0; bits < 16; ++bits) {
    SCOPED_TRACE(bits);
    const CutoverMachine::Options options{(bits & 1) != 0, (bits & 2) != 0, (bits & 4) != 0,
                                          (bits & 8) != 0};
    Explorer explorer(options);
    explorer.explore(CutoverMachine(options), {});
    reached.merge(explorer.reached);
  }
  EXPECT_EQ(reached.size(), static_cast<size_t>(State::kEnded) + 1);
}

}  // namespace
}  // namespace raftkv::client
