#include "client/proxy/core/link_scheduler.h"

#include <gmock/gmock.h>

namespace raftkv::client::proxy {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;

class LinkScheduling : public testing::Test {
 protected:
  void enqueue(uint64_t first, uint64_t count, LinkPriority priority) {
    for (uint64_t id = first; id < first + count; ++id) scheduler.enqueue(id, priority);
  }

  LinkScheduler scheduler;
};

TEST_F(LinkScheduling, RequestsComeFirstButNoPriorityStarves) {
  enqueue(100, 100, LinkPriority::kOther);
  enqueue(200, 100, LinkPriority::kSubscriber);
  enqueue(300, 100, LinkPriority::kRequest);
  EXPECT_THAT(scheduler.take_turn(false),
              ElementsAre(300, 301, 302, 303, 304, 305, 306, 307, 200, 100));
}

TEST_F(LinkScheduling, ASubscriberThatSendsARequestOvertakesTheOthers) {
  enqueue(0, 100, LinkPriority::kSubscriber);
  scheduler.enqueue(99, LinkPriority::kRequest);
  EXPECT_THAT(scheduler.take_turn(false), ElementsAre(99, 0));
  EXPECT_THAT(scheduler.take_turn(true), ElementsAre(1));
  EXPECT_THAT(scheduler.take_turn(false), SizeIs(LinkScheduler::kLinksPerTurn));
}

TEST_F(LinkScheduling, AnOlderConnectionDoesNotOvertakeOneThatIsWaiting) {
  for (const uint64_t id : {9, 1, 9, 5}) scheduler.enqueue(id, LinkPriority::kRequest);
  EXPECT_THAT(scheduler.take_turn(false), ElementsAre(9, 1, 5));
}

TEST_F(LinkScheduling, SlowHandshakesHoldUpOnlyTheirOwnPriority) {
  enqueue(0, 1000, LinkPriority::kSubscriber);
  size_t opened = 0;
  while (scheduler.has_work()) opened += scheduler.take_turn(false).size();
  EXPECT_EQ(opened, LinkScheduler::kConnectingMax);
  scheduler.enqueue(1000, LinkPriority::kRequest);
  EXPECT_THAT(scheduler.take_turn(false), ElementsAre(1000));
  EXPECT_THAT(scheduler.take_turn(false), IsEmpty());
  scheduler.remove(0);
  EXPECT_THAT(scheduler.take_turn(false), ElementsAre(opened));
}

}  // namespace
}  // namespace raftkv::client::proxy
