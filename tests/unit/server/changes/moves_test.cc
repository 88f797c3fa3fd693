// A rule moves between shards together with its slots and its stream.
#include "tests/unit/server/changes/changes_kit.h"

namespace raftkv::test {
namespace {

class MovingChanges : public Shards {
 protected:
  MovingChanges() : Shards(100'000'000) {}
  void watch(const std::string& options = "SLOTS 3000-3999") {
    ASSERT_EQ(ask(s, "RAFT.CHANGES SET {b} " + options), kOk);
  }
};

TEST_F(MovingChanges, ARuleNeedsAllItsSlots) {
  EXPECT_THAT(ask(s, "RAFT.CHANGES SET {b}"), HasSubstr("does not own all of them"));
  EXPECT_EQ(ask(t, "RAFT.CHANGES SET {b} PREFIX {b}"), kMovedToS);
}

TEST_F(MovingChanges, OnlyTheOwnerWritesEventsAndTheNumbersContinue) {
  watch();
  ask(s, "SET {b}1 v");
  Move moving(*this, s, t);
  moving.copy();
  ask(s, "DEL {b}1");
  EXPECT_EQ(ask(t, "RAFT.CHANGES LIST"), "*0\r\n");
  moving.finish();
  run_ms(600);
  ask(t, "SET {b}2 v");
  EXPECT_THAT(events_of(t.node, 1, "{b}"),
              ElementsAre(StartsWith("2 op put key {b}1"), StartsWith("3 op del key {b}1"),
                          StartsWith("4 op put key {b}2")));
  EXPECT_TRUE(s.state().change_rules().empty());
  EXPECT_EQ(s.keys(), 0U);
}

TEST_F(MovingChanges, AHandoffFailsIfARuleHasChangedOrWouldBeSplit) {
  Move moving(*this, s, t);
  watch();
  moving.copy("final");
  EXPECT_THAT(moving.hand_off(), StartsWith("-STALEEPOCH the target does not have the current"));
  watch("SLOTS 3000-4000");
  moving.copy("final");
  EXPECT_THAT(moving.hand_off(), HasSubstr("can only move together"));
  EXPECT_TRUE(s.serves_b());
}

// If the source is lost during a move, the target may take over whatever it has copied.
TEST_F(MovingChanges, AnIncompleteCopyOfTheStreamIsReplaced) {
  watch();
  Move moving(*this, s, t);
  moving.copy();
  ASSERT_EQ(moving.apply("*3\r\n" + bulk("SET") + bulk("{b}") + bulk("incomplete")), kOk);
  moving.copy("final");
  ASSERT_EQ(moving.hand_off(), kOk);
  run_ms(600);
  EXPECT_EQ(ask(t, "SET {b}1 v"), kOk);
  EXPECT_THAT(events_of(t.node, 0, "{b}"), ElementsAre(StartsWith("1 op put key {b}1")));
}

TEST_F(MovingChanges, AnAbortedImportLeavesNoRule) {
  watch();
  const Move moving(*this, s, t);
  EXPECT_EQ(t.state().change_rules().size(), 1U);
  ask(s, "RAFT.SHARD FENCE 3300");
  run_ms(600);
  EXPECT_TRUE(t.state().change_rules().empty());
}

TEST_F(MovingChanges, TheTargetChecksTheRulesThatItImports) {
  watch();
  ASSERT_EQ(ask(t, "RAFT.CHANGES SET {a} PREFIX {a}"), kOk);
  const std::string rules = encode_change_rules(s.state().change_rules().within(SlotSet::all()));
  const auto import = [this](const std::string& slots, const std::string& encoded) {
    return call(t.client, {"RAFT.SHARD", "IMPORT", "token", slots, "1", encoded});
  };
  EXPECT_THAT(import(kMoving, rules), HasSubstr("a quarter of maxmemory"));
  EXPECT_THAT(import("3300", rules), HasSubstr("invalid change stream rules"));
  for (size_t size = 0; size < rules.size(); ++size)
    EXPECT_THAT(import(kMoving, rules.substr(0, size)), HasSubstr("invalid change stream rules"));
}

}  // namespace
}  // namespace raftkv::test
