// The work for many receivers of many messages is limited, although it cannot be undone.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

struct CountingReceiver final : server::Subscriber {
  resp::Protocol push_protocol() const override { return resp::Protocol::kResp3; }
  void push(server::PushMessage& message) override {
    last = message.bytes;
    closing |= ++pushes >= capacity;
  }
  void disconnect() override { closing = true; }
  bool is_closing() const override { return closing; }

  size_t capacity = SIZE_MAX;
  size_t pushes = 0;
  std::string last;
  bool closing = false;
};

// A turn has time for 100 messages to each receiver.
class FanOut : public testing::Test {
 protected:
  static server::ReplicaOptions options() {
    server::ReplicaOptions options;
    options.main_busy_us = 100'000;
    return options;
  }
  void subscribe(server::ChannelKind kind, std::string_view name) {
    for (CountingReceiver& receiver : receivers) subscriptions.add(receiver, kind, name);
  }
  // Runs a command 1,000 times in one turn.
  void repeat(const std::string& command) {
    test::Client client(node);
    client.call("MULTI");
    for (int i = 0; i < 1000; ++i) client.call(command);
    ASSERT_THAT(client.call("EXEC"), testing::StartsWith("*1000"));
  }

  std::vector<CountingReceiver> receivers{1000};
  CountingReceiver bystander;
  test::OneNode node{options()};
  server::Subscriptions& subscriptions = node.replica().pub_sub().subscriptions();
  server::Tracking& tracking = node.replica().observers().tracking();
};

TEST_F(FanOut, OnlySubscribersThatWouldMissAMessageAreDisconnected) {
  subscribe(server::ChannelKind::kChannel, "c");
  subscriptions.add(bystander, server::ChannelKind::kChannel, "other");
  repeat("PUBLISH c m");
  for (CountingReceiver& receiver : receivers) {
    ASSERT_TRUE(receiver.closing);
    ASSERT_LE(receiver.pushes, 200u);  // a heading and a body for each message
    subscriptions.remove_all(receiver);
  }
  EXPECT_EQ(subscriptions.names(server::ChannelKind::kChannel), 1u);
  repeat("PUBLISH other m");
  EXPECT_EQ(bystander.pushes, 2000u);
}

TEST_F(FanOut, KeyspaceNotificationsHaveTheSameLimit) {
  ASSERT_EQ(test::Client(node).call("CONFIG SET notify-keyspace-events KA"), "+OK\r\n");
  subscribe(server::ChannelKind::kPattern, "__key*");
  repeat("INCR k");
  EXPECT_TRUE(receivers.back().closing);
  EXPECT_LE(receivers.back().pushes, 200u);
}

TEST_F(FanOut, ReceiversThatHaveOverrunTakeNoTimeFromOthers) {
  subscribe(server::ChannelKind::kChannel, "c");
  subscriptions.add(bystander, server::ChannelKind::kChannel, "c");
  for (CountingReceiver& receiver : receivers) {
    receiver.capacity = 10;
    node.replica().monitors().add(receiver);
  }
  repeat("PUBLISH c m");
  EXPECT_EQ(receivers.back().pushes, 10u);
  EXPECT_EQ(bystander.pushes, 2000u);
}

TEST_F(FanOut, ManyFlushesInvalidateACacheOnlyAFewTimes) {
  uint64_t id = 100;
  for (CountingReceiver& receiver : receivers) tracking.start(++id, receiver, {}, nullptr, {});
  repeat("FLUSHALL");
  EXPECT_THAT(receivers.back().pushes, testing::AllOf(testing::Gt(0u), testing::Le(101u)));
}

TEST_F(FanOut, SkippedBroadcastsAreReplacedByAnInvalidationOfAllKeys) {
  std::string prefix;
  for (CountingReceiver& receiver : receivers) {
    prefix += 'k';
    tracking.start(100 + prefix.size(), receiver, {.broadcast = true}, nullptr, {prefix});
  }
  repeat("INCR " + prefix);
  EXPECT_THAT(receivers.back().last, testing::EndsWith("invalidate\r\n_\r\n"));
  test::Client(node).call("INCR k");
  EXPECT_EQ(receivers.front().last, "*1\r\n$1\r\nk\r\n");
}

}  // namespace
}  // namespace raftkv
