#include "server/health/membership_text.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "server/health/event_watch.h"

namespace raftkv::server {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// Node N is at 10.0.0.N. The learners are to be promoted.
std::vector<Member> membership_with(const std::vector<uint64_t>& voters,
                                    const std::vector<uint64_t>& learners = {}) {
  std::vector<Member> members;
  const auto add = [&members](uint64_t id, MemberRole role) {
    const std::string host = "10.0.0." + std::to_string(id);
    members.push_back({id, host, 7001, host, 17001, role, role == MemberRole::kLearner});
  };
  for (const uint64_t id : voters) add(id, MemberRole::kVoter);
  for (const uint64_t id : learners) add(id, MemberRole::kLearner);
  std::ranges::sort(members, {}, &Member::id);
  return members;
}

std::string change_from_three_voters(const std::vector<Member>& after) {
  return describe_membership_change(membership_with({1, 2, 3}), after);
}

TEST(MembershipText, ListsVotersAndLearners) {
  EXPECT_EQ(describe_membership(membership_with({1})), "Voters: n1.");
  EXPECT_EQ(describe_membership(membership_with({1, 2, 4}, {3})),
            "Voters: n1, n2 and n4. Learners: n3.");
}

TEST(MembershipText, NamesAdditionsPromotionsAndRemovals) {
  EXPECT_EQ(change_from_three_voters(membership_with({1, 2, 3}, {4})),
            "n4 was added as a learner at 10.0.0.4:7001.");
  EXPECT_EQ(change_from_three_voters(membership_with({1, 2, 3, 4})),
            "n4 was added as a voter at 10.0.0.4:7001.");
  EXPECT_EQ(change_from_three_voters(membership_with({1, 3})), "n2 was removed.");
  EXPECT_EQ(describe_membership_change(membership_with({1}, {2}), membership_with({1, 2})),
            "n2 became a voter.");
}

TEST(MembershipText, AReplacementSwapsExactlyOneVoter) {
  EXPECT_EQ(change_from_three_voters(membership_with({1, 2, 4})), "n4 replaced n3.");
  EXPECT_EQ(change_from_three_voters(membership_with({1, 2}, {4})),
            "n3 was removed. n4 was added as a learner at 10.0.0.4:7001.");
  EXPECT_EQ(change_from_three_voters(membership_with({1, 4})),
            "n2 was removed. n3 was removed. n4 was added as a voter at 10.0.0.4:7001.");
  EXPECT_EQ(describe_membership_change(membership_with({1}, {2}), membership_with({1, 3})),
            "n2 was removed. n3 was added as a voter at 10.0.0.3:7001.");
}

TEST(MembershipText, NamesANewAddress) {
  std::vector<Member> after = membership_with({1, 2, 3});
  after[1].peer_port = 17002;
  EXPECT_EQ(change_from_three_voters(after),
            "n2 moved to 10.0.0.2:7001 (peer address 10.0.0.2:17002).");
}

TEST(MembershipText, IgnoresTheJointPhaseAndOtherPartsOfAContext) {
  std::vector<Member> after = membership_with({1, 2, 3});
  after[0].other_parts = ";used=0,3";
  after[2].role = MemberRole::kLeaving;
  EXPECT_EQ(change_from_three_voters(after), "");
}

struct MembershipEvents : testing::Test {
  static constexpr uint64_t kHourUs = 3'600'000'000;

  // Passes through all phases of a change, as a replica reports them.
  void change_to(const std::vector<uint64_t>& voters, const std::vector<uint64_t>& learners = {}) {
    for (const bool joint : {true, false}) {
      for (const bool committed : {false, true}) {
        watch.on_membership({.joint = joint, .committed = committed},
                            membership_with(voters, learners), now_us += 1000);
      }
    }
  }
  void start_with_three_voters() {
    change_to({1, 2, 3});
    events.clear();
  }

  uint64_t now_us = 0;
  std::vector<std::string> events;
  EventWatch watch{
      [this](Severity, std::string_view, const std::string& text) { events.push_back(text); }};
};

TEST_F(MembershipEvents, AReplacementAtAnotherAddressTakesThreeEvents) {
  start_with_three_voters();
  change_to({1, 2, 3}, {4});
  now_us += kHourUs;
  change_to({1, 2, 3, 4});
  change_to({1, 2, 4});
  EXPECT_THAT(events, ElementsAre("n4 was added as a learner at 10.0.0.4:7001.",
                                  "n4 became a voter.", "n4 replaced n3."));
}

TEST_F(MembershipEvents, AReplacementMayBeginWithTheRemovalAndFollowAnother) {
  start_with_three_voters();
  change_to({1, 2});
  change_to({1, 2}, {4});
  now_us += kHourUs;  // the learner catches up
  change_to({1, 2, 4});
  change_to({1, 4}, {5});
  change_to({1, 4, 5});
  EXPECT_THAT(events, ElementsAre("n3 was removed.", "n4 was added as a learner at 10.0.0.4:7001.",
                                  "n4 replaced n3.",
                                  "n2 was removed. n5 was added as a learner at 10.0.0.5:7001.",
                                  "n5 replaced n2."));
}

TEST_F(MembershipEvents, ARemovalLongAfterAnAdditionIsNoReplacement) {
  start_with_three_voters();
  change_to({1, 2, 3, 4});
  now_us += kHourUs;
  change_to({1, 2, 4});
  EXPECT_EQ(events.back(), "n3 was removed.");
}

TEST_F(MembershipEvents, AChangeThatIsNeverCommittedIsNoEvent) {
  start_with_three_voters();
  watch.on_membership({.committed = false}, membership_with({1, 2, 3}, {4}), now_us);
  watch.on_membership({.joint = true}, membership_with({1, 2, 3, 4}), now_us);
  change_to({1, 2, 3});
  EXPECT_THAT(events, IsEmpty());
}

TEST_F(MembershipEvents, ANewNodeSkipsTheChangesBeforeItWasAdded) {
  watch.on_membership({.self = MembershipState::kWaiting}, membership_with({1, 2, 3}), now_us);
  watch.on_membership({.self = MembershipState::kWaiting}, membership_with({1, 2}), now_us);
  change_to({1, 2}, {4});
  EXPECT_THAT(events, ElementsAre("Voters: n1 and n2. Learners: n4."));
}

}  // namespace
}  // namespace raftkv::server
