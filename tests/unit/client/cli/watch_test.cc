#include "client/cli/output/watch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace raftkv::client {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;
using testing::SizeIs;

Event event(int64_t time_us, const std::string& text) {
  return {.time_us = time_us, .node = "n1", .severity = "note", .kind = "x", .text = text};
}

// n1 leads and reports the findings. n2 is down.
ClusterStatus cluster(std::vector<Event> events = {}) {
  ClusterStatus status;
  NodeStatus& leader = status.nodes.emplace_back(Address{"10.0.0.1", 7001});
  leader.id = leader.leader_id = status.leader_id = 1;
  leader.role = "leader";
  leader.term = 5;
  leader.applied_index = 1204;
  leader.info = InfoText(
      "instantaneous_ops_per_sec:70\nused_memory_human:1.50M\nraft_sync_us_last:1234\n"
      "raft_membership:voter\n");
  leader.findings = {
      {"warning", Rule::kSilent, 2, "n2 has not answered for 12 s.", "Start n2 again."},
      {"note", Rule::kEvenVoters, 0, "2 voters.", "Add one."}};
  leader.events = std::move(events);
  status.nodes.emplace_back(Address{"10.0.0.2", 7001}).error = "Connection refused";
  return status;
}

TEST(WatchView, BeginsWithTheSentenceAndHasARowForEachMember) {
  WatchView view;
  view.update(cluster());
  const std::vector<ScreenLine> lines = view.render(120, 24);
  EXPECT_EQ(lines[0].text, "n2 has not answered for 12 s. Start n2 again.");
  EXPECT_EQ(lines[0].severity, "warning");
  EXPECT_EQ(lines[1].text, "2 voters. Add one.");
  EXPECT_EQ(lines[1].severity, "");
  EXPECT_THAT(lines[3].text, HasSubstr("last sync"));
  EXPECT_EQ(lines[4].text,
            "n1    10.0.0.1:7001  leader  5     1204     0    70     1.50M   1.2 ms     up");
  EXPECT_THAT(lines[5].text, HasSubstr("Connection refused"));
}

TEST(WatchView, ANarrowScreenLosesOtherColumnsThanTheState) {
  WatchView view;
  view.update(cluster());
  const std::vector<ScreenLine> lines = view.render(80, 24);
  EXPECT_THAT(lines[3].text, Not(HasSubstr("last sync")));
  EXPECT_THAT(lines[3].text, HasSubstr("applied"));
  EXPECT_THAT(clipped(lines[5].text, 80), HasSubstr("Connection refused"));
}

TEST(WatchView, ShowsAsManyEventsAsThereIsRoomForTheNewestFirst) {
  WatchView view;
  view.update(cluster({event(1, "one"), event(2, "two")}));
  view.update(cluster({event(3, "three")}));
  const std::vector<ScreenLine> lines = view.render(120, 9);
  ASSERT_THAT(lines, SizeIs(9));
  EXPECT_THAT(lines[7].text, HasSubstr("three"));
  EXPECT_THAT(lines[8].text, HasSubstr("two"));
}

TEST(WatchView, ABlockHasOnlyWhatIsNew) {
  WatchView view;
  view.update(cluster({event(1, "one")}));
  EXPECT_THAT(view.render_plain_text(), HasSubstr("one\n"));
  view.update(cluster({event(2, "two")}));
  EXPECT_THAT(view.render_plain_text(), HasSubstr("two\n"));
  EXPECT_THAT(view.render_plain_text(), Not(HasSubstr("one\n")));
}

TEST(WatchView, SaysSoIfNobodyAnswers) {
  ClusterStatus status;
  status.nodes.emplace_back(Address{"10.0.0.1", 7001}).error = "timed out";
  WatchView view;
  view.update(std::move(status));
  EXPECT_EQ(view.render(80, 24)[0].text, "No node is reachable.");
}

TEST(Screen, BreaksSentencesBetweenWords) {
  EXPECT_THAT(wrapped("n1 leads, 3 of 3 answer", 10), ElementsAre("n1 leads,", "3 of 3", "answer"));
  EXPECT_THAT(wrapped("", 10), ElementsAre(""));
  EXPECT_THAT(wrapped("unbreakable word", 4), ElementsAre("unbreakable", "word"));
  EXPECT_THAT(wrapped("µµ µµ", 5), ElementsAre("µµ µµ"));
}

// The text of an event may contain a name that a client has chosen.
TEST(Screen, LetsNoTextMoveTheCursor) {
  EXPECT_EQ(clipped("a\x1b[2Jb\r\n", 80), "a?[2Jb??");
  EXPECT_EQ(clipped("a\xC2\x9B"
                    "2Jb",
                    80),
            "a?2Jb");
  EXPECT_EQ(clipped("µµµ", 2), "µµ");
}

}  // namespace
}  // namespace raftkv::client
