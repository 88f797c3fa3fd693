// The mover's decisions that the simulator reaches seldom or never, and its messages.
#include "client/shards/core/mover.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

#include "tests/unit/client/shards/fake_shards.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;

// The first `times` calls fail.
std::function<Result<>()> fails(ErrorCode code, const std::string& text, int times = 1'000'000) {
  return [=]() mutable { return times-- > 0 ? make_error(code, text) : Result<>(); };
}

class SlotMover : public testing::Test, public FakeShards {
 protected:
  // Without the beginning that all errors have.
  std::string move() {
    const std::string end = run(mover);
    if (end == "done") return end;
    const std::string label = "shard 1 -> 2  slots 0-99: ";
    EXPECT_THAT(end, testing::StartsWith(label));
    return end.substr(label.size());
  }
  std::vector<std::string> warnings() const {
    std::vector<std::string> texts;
    for (const Performed& one : performed) {
      if (!one.action.warning.empty()) texts.push_back(one.action.warning);
    }
    return texts;
  }
  void each_round_takes(std::chrono::milliseconds time) {
    on["catch up"] = [this, time] { return seen.now += time - 1ms, Result<>(); };
  }

  const SlotSet slots{{0, 99}};
  const SlotSet other_slots{{200, 299}};
  Mover mover{{.from = 1, .to = 2, .slots = slots}, {.patience = 10s, .timeout = 2s}, 1};
};

TEST_F(SlotMover, TakesTheStepsOfAMigrationInTheirOrder) {
  EXPECT_EQ(move(), "done");
  std::string steps;
  for (const Performed& one : performed) steps += one.name + ", ";
  EXPECT_EQ(steps,
            "read 1, read 2, read all, FENCE 1, read 1, LEARN 2, read 2, IMPORT 2, read 1, copy, "
            "read 1, read 2, catch up, PAUSE 1, final, HANDOFF 1, close, read 1, read 2, ");
  EXPECT_THAT(all("HANDOFF 1")[0].command,
              ElementsAre("RAFT.SHARD", "HANDOFF", "0-99", "2", "2", "102", "feed", "777"));
  EXPECT_EQ(all("PAUSE 1")[0].kind, MoverAction::Kind::kCallLeader);
  EXPECT_EQ(all("PAUSE 1")[0].progress, "shard 1 -> 2  slots 0-99  catching up, 0.0 MiB behind");
  EXPECT_EQ(mover.outcome().keys, 42U);
  EXPECT_EQ(mover.outcome().took, 19ms);
  EXPECT_EQ(mover.outcome().longest_pause, 3ms);
  EXPECT_DEATH(static_cast<void>(mover.next(seen)), "after it ended");
}

// --- before an attempt ---------------------------------------------------------------------------

TEST_F(SlotMover, WaitsForASilentShardUntilItsPatienceIsOver) {
  on["read 1"] = fails(ErrorCode::kOther, "shard 1 is silent", 15);
  on["read 2"] = fails(ErrorCode::kOther, "shard 2 is silent");
  EXPECT_EQ(move(), "shard 2 is silent");
  EXPECT_EQ(count("read 2"), 21U);
}

TEST_F(SlotMover, IgnoresAThirdShardThatIsDown) {
  on["read all"] = fails(ErrorCode::kOther, "shard 3 is silent");
  EXPECT_EQ(move(), "done");
}

TEST_F(SlotMover, ChangesNothingWhileAnotherMoverLives) {
  begin_import(3, other_slots, 1499);
  EXPECT_THAT(move(), HasSubstr("shard 3 (host:7003) is busy with a slot move started by another"));
  EXPECT_EQ(count("FENCE 1"), 0U);
  EXPECT_GE(seen.now, 3s);
}

TEST_F(SlotMover, EndsTheImportsThatDeadMoversHaveLeftAtBothShards) {
  give(other_slots, 3);
  begin_import(1, other_slots, 1500);
  begin_import(2, slots, 1000);
  on["read 2"] = [this] { return shards[2].import_idle_ms += 10, Result<>(); };
  EXPECT_EQ(move(), "done");
  EXPECT_TRUE(record(1).importing.empty());
  EXPECT_EQ(count("FENCE 3"), 1U);
  EXPECT_EQ(count("FENCE 1"), 2U);
  EXPECT_GE(shards[2].import_idle_ms, 1500);
}

TEST_F(SlotMover, BeginsTheImportOnlyAfterTheCleanup) {
  record(2).cleaning = true;
  on["read 2"] = [this] { return record(2).cleaning = seen.now < 20s, Result<>(); };
  EXPECT_EQ(move(), "done");
  EXPECT_THAT(all("read 2")[2].progress, HasSubstr("waiting for key cleanup"));
}

TEST_F(SlotMover, WaitsForTheCleanupWhileKeysAreBeingDeleted) {
  record(2).cleaning = true;
  shards.at(2).keys = 10;
  on["read 2"] = [this] {
    if (!record(2).cleaning) return Result<>();
    seen.now += kCleanupWait.limit / 2;
    record(2).cleaning = --shards.at(2).keys > 0;
    return Result<>();
  };
  EXPECT_EQ(move(), "done");
  EXPECT_EQ(count("FENCE 1"), 1U) << "an attempt has timed out";
}

TEST_F(SlotMover, CopiesNothingIfTheMoveWouldSplitTheRangeOfARule) {
  shards[1].change_rules = {{.stream = "changes", .slots = {99, 100}}};
  EXPECT_THAT(move(), HasSubstr("'changes' covers slots 99-100, which can only move together"));
  EXPECT_EQ(count("FENCE 1"), 1U);
  EXPECT_EQ(count("IMPORT 2"), 0U);
}

// --- catching up, and the pause ------------------------------------------------------------------

TEST_F(SlotMover, HandsNothingOffIfTheClocksDifferAfterTheCopy) {
  on["copy"] = [this] { return clock_lead_ms[2] = -5000, Result<>(); };
  EXPECT_THAT(move(), HasSubstr("clock skew: it is 4999 ms behind shard 1"));
  EXPECT_EQ(count("PAUSE 1"), 0U);
}

TEST_F(SlotMover, BlamesNoClockForASlowReply) {
  ShardReport& target = shards[2];
  target.time_ms = 400;
  target.answered_at = 300ms;
  EXPECT_TRUE(check_clocks_agree(shards[1], target));
  target.answered_at = 299ms;
  EXPECT_THAT(check_clocks_agree(shards[1], target).error().text, HasSubstr("101 ms ahead of"));
}

TEST_F(SlotMover, AcceptsALongerRoundAsTimePasses) {
  each_round_takes(200ms);
  EXPECT_EQ(move(), "done");
  EXPECT_EQ(count("catch up"), 10U);
  EXPECT_THAT(all("PAUSE 1")[0].command, ElementsAre("RAFT.SHARD", "PAUSE", "800"));
}

TEST_F(SlotMover, NeverPausesTheSourceForATargetThatIsTooSlow) {
  each_round_takes(501ms);
  seen.link.behind_bytes = 3 << 20;
  EXPECT_THAT(move(),
              HasSubstr("is 3.0 MiB behind and cannot keep up with the writes to these slots"));
  EXPECT_EQ(count("PAUSE 1"), 0U);
  EXPECT_EQ(count("copy"), 1U);
  EXPECT_TRUE(record(2).importing.empty());
}

TEST_F(SlotMover, StaysPatientWhileTheLagShrinks) {
  seen.link.behind_bytes = 5000;
  on["catch up"] = [this] {
    seen.now += 5ms;
    seen.link.caught_up = --seen.link.behind_bytes == 0;
    return Result<>();
  };
  EXPECT_EQ(move(), "done");
  EXPECT_EQ(count("catch up"), 5000U);
}

TEST_F(SlotMover, DoublesThePauseUpToASecondAndGivesUpAfterTen) {
  on["PAUSE 1"] = fails(ErrorCode::kErrorReply, "TRYAGAIN not committed yet", 2);
  on["HANDOFF 1"] = fails(ErrorCode::kErrorReply, "TRYAGAIN there are writes");
  EXPECT_THAT(move(), HasSubstr("cannot keep up"));
  std::string pauses;
  for (const MoverAction& pause : all("PAUSE 1")) pauses += pause.command[2] + " ";
  EXPECT_EQ(pauses, "100 200 400 800 1000 1000 1000 1000 1000 1000 ");
}

TEST_F(SlotMover, ReportsNoLongerPauseThanItHasAskedFor) {
  on["final"] = [this] { return seen.now += 5s, Result<>(); };
  EXPECT_EQ(move(), "done");
  EXPECT_EQ(mover.outcome().longest_pause, 100ms);
}

// --- after a failure -----------------------------------------------------------------------------

TEST_F(SlotMover, BeginsAgainWithANewTokenAndGivesUpAfterTenAttempts) {
  on["copy"] = fails(ErrorCode::kOther, "the link has ended");
  EXPECT_EQ(move(), "the link has ended");
  std::set<std::string> tokens;
  for (const MoverAction& copy : all("copy")) tokens.insert(copy.token);
  EXPECT_EQ(tokens.size(), 10U);
  EXPECT_EQ(count("close"), 10U);
  EXPECT_EQ(count("FENCE 1"), 11U);  // the last one aborts
  ASSERT_EQ(warnings().size(), 9U);
  EXPECT_EQ(warnings()[0], "shard 1 -> 2  slots 0-99: the link has ended; starting attempt 2");
  EXPECT_TRUE(record(2).importing.empty());
}

TEST_F(SlotMover, HandsOffWithTheRulesThatTheTargetHasImported) {
  const std::vector<ChangeRule> before = {{.stream = "changes", .slots = {0, 49}}};
  const std::vector<ChangeRule> after = {{.stream = "changes", .keep = true, .slots = {0, 49}}};
  shards[1].change_rules = {before[0], {.stream = "stays", .slots = {100, 199}}};
  on["copy"] = [&] { return shards[1].change_rules[0] = after[0], Result<>(); };
  on["HANDOFF 1"] = fails(ErrorCode::kErrorReply, "STALEEPOCH the rules have changed", 1);
  EXPECT_EQ(move(), "done");
  for (const char* name : {"IMPORT 2", "HANDOFF 1"}) {
    ASSERT_EQ(count(name), 2U);
    EXPECT_EQ(all(name)[0].command.back(), encode_change_rules(before));
    EXPECT_EQ(all(name)[1].command.back(), encode_change_rules(after));
  }
}

TEST_F(SlotMover, TakesNoSecondSnapshotForATargetWithoutRoom) {
  on["copy"] = fails(ErrorCode::kOther, "OOM");
  on["close"] = [this] { return seen.link.out_of_room = true, Result<>(); };
  EXPECT_EQ(move(), "OOM");
  EXPECT_EQ(count("copy"), 1U);
  EXPECT_TRUE(record(2).importing.empty());
}

TEST_F(SlotMover, GivesUpIfTheTargetRefusesTheImport) {
  on["IMPORT 2"] = fails(ErrorCode::kErrorReply, "ERR no");
  EXPECT_EQ(move(), "shard 2 (host:7002) could not start the import: ERR no");
  EXPECT_EQ(count("IMPORT 2"), 1U);
}

TEST_F(SlotMover, BeginsAgainAfterEachCommandThatTimesOut) {
  for (const char* name : {"FENCE 1", "LEARN 2", "IMPORT 2", "PAUSE 1", "HANDOFF 1"})
    on[name] = fails(ErrorCode::kTimedOut, "timed out", 1);
  EXPECT_EQ(move(), "done");
  EXPECT_THAT(warnings(),
              ElementsAre(HasSubstr("(host:7001) failed to run RAFT.SHARD FENCE: timed"),
                          HasSubstr("(host:7002) failed to run RAFT.SHARD LEARN: timed"),
                          HasSubstr("(host:7002) could not start the import: timed"),
                          HasSubstr("(host:7001) did not respond: timed"),
                          HasSubstr("(host:7001) did not respond: timed")));
}

TEST_F(SlotMover, FindsThatAHandoffWithoutAReplyHasTakenEffect) {
  on["HANDOFF 1"] = [this] {
    hand_off(slots, 2);
    return make_error(ErrorCode::kErrorReply, "UNKNOWN no quorum");
  };
  EXPECT_EQ(move(), "done");
  EXPECT_EQ(count("FENCE 1"), 1U);
}

TEST_F(SlotMover, NamesBothErrorsIfTheSourceStaysSilent) {
  on["HANDOFF 1"] = [this] {
    on["read 1"] = fails(ErrorCode::kOther, "it is silent");
    return make_error(ErrorCode::kErrorReply, "UNKNOWN no quorum");
  };
  EXPECT_EQ(move(),
            "shard 1 (host:7001) failed to run RAFT.SHARD HANDOFF: UNKNOWN no quorum; in addition, "
            "it is silent");
}

TEST_F(SlotMover, DoesNotBeginAgainAfterAnAbort) {
  on["copy"] = [this] { return raise_epoch(SlotSet({5, 5})), std::unexpected<Error>("NOIMPORT"); };
  EXPECT_EQ(move(), "the move was cancelled by 'raftkv-cli shards abort' or by another slot move");
  EXPECT_EQ(count("FENCE 1"), 1U);
}

TEST_F(SlotMover, HandsOffOnlyToTheGroupThatHasTheImport) {
  on["copy"] = [this] { return record(1).topology.shards[2].grant = {1, 555}, Result<>(); };
  on["HANDOFF 1"] = fails(ErrorCode::kErrorReply, "ERR another grant");
  EXPECT_EQ(move(), "shard 2 (host:7002) was replaced or removed during the move");
  EXPECT_EQ(all("HANDOFF 1")[0].command[5], "102");
}

TEST_F(SlotMover, GivesWayIfItsSourceImports) {
  give(other_slots, 2);
  on["HANDOFF 1"] = [this] {
    begin_import(1, other_slots, 0);
    return make_error(ErrorCode::kErrorReply, "ERR a shard can't hand slots off while it imports");
  };
  EXPECT_THAT(move(), HasSubstr("shard 1 (host:7001) is busy with a slot move started by another"));
  EXPECT_TRUE(record(2).importing.empty());
  EXPECT_EQ(record(1).importing, other_slots);
}

TEST_F(SlotMover, SaysThatTheSlotsAreHandedOffIfTheTargetDoesNotHearOfIt) {
  gossips = false;
  EXPECT_THAT(move(), testing::StartsWith(
                          "the slots were handed off and the move will complete, but shard 2 "
                          "(host:7002) has not been notified of the handoff yet"));
  EXPECT_GE(seen.now, 10s);
}

// --- ImportAbort ---------------------------------------------------------------------------------

class AbortedImport : public testing::Test, public FakeShards {
 protected:
  AbortedImport() { begin_import(2, slots, 0); }

  const SlotSet slots{{0, 99}};
  ImportAbort machine{2, 2s};
};

TEST_F(AbortedImport, LeavesALaterMigrationOfItsSlotsAlone) {
  begin_import(3, slots, 0);
  EXPECT_EQ(run(machine), "done");
  EXPECT_EQ(count("FENCE 1"), 0U);
  EXPECT_TRUE(record(2).importing.empty());
}

TEST_F(AbortedImport, IsNoErrorIfTheHandoffWins) {
  on["FENCE 1"] = [this] { return hand_off(slots, 2), make_error(ErrorCode::kErrorReply, "ERR"); };
  EXPECT_EQ(run(machine), "done");
}

TEST_F(AbortedImport, FailsIfTheEpochStays) {
  on["FENCE 1"] = fails(ErrorCode::kErrorReply, "NOPERM");
  EXPECT_EQ(run(machine), "shard 1 (host:7001) failed to run RAFT.SHARD FENCE: NOPERM");
}

TEST_F(AbortedImport, FailsIfTheTargetKeepsImporting) {
  on["read 2"] = [this] { return record(2).importing = slots, Result<>(); };
  EXPECT_THAT(run(machine),
              HasSubstr("shard 2 (host:7002) has not been notified of a slot handoff"));
  EXPECT_GE(seen.now, 2s);
}

}  // namespace
}  // namespace raftkv::client
