// What connections can take from the others before they have logged in.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "tests/support/net_listener_kit.h"

namespace raftkv::server {
namespace {

using test::bulk;
using test::request;
using test::Socket;

constexpr uint8_t kAttacker = 2;  // 127.0.0.2

class BeforeLoginTest : public test::ListenerTest {
 protected:
  BeforeLoginTest() { host_.require_password("secret"); }

  bool logs_in(Socket& client) {
    client.send(request({"AUTH", "secret"}));
    return answers(client, bulk("secret"));
  }
  // Opens connections from the attacker's address, and waits until the server has accepted them.
  void crowd(size_t count) {
    const uint64_t goal = stats_.connections_received + count;
    for (size_t i = 0; i < count; ++i) {
      connect_unseen(kAttacker);
      if (i % 50 == 0) loop_.turns(1);
    }
    ASSERT_TRUE(until([&] { return stats_.connections_received == goal; }));
  }
};

TEST_F(BeforeLoginTest, AllConnectionsTogetherGetLittleOfATurnAndNoneIsLeftOut) {
  start();
  crowd(40);
  for (const auto& socket : sockets_) socket->send(std::string(1 << 20, '\n'));
  some_turns();
  const uint64_t before = stats_.input_bytes;
  some_turns();
  EXPECT_LE((stats_.input_bytes - before) / 20, 48U << 10);
  EXPECT_TRUE(logs_in(connect()));
  EXPECT_LT(stats_.input_bytes, 4U << 20) << "the client has not waited for the end of the flood";
}

TEST_F(BeforeLoginTest, APipelineThatBeginsWithTheLoginIsAnsweredInFull) {
  start();
  Socket& client = connect();
  const std::string value(100'000, 'v');
  client.send(request({"AUTH", "secret"}) + request({"ECHO", value}));
  client.step();
  EXPECT_TRUE(answers(client, bulk("secret") + bulk(value)));
}

TEST_F(BeforeLoginTest, InputAfterAProtocolErrorIsNotRead) {
  start();
  Socket& stranger = connect();
  stranger.send("*x\r\n" + std::string(1 << 20, 'x'));
  ASSERT_TRUE(until([&] { return listener_->size() == 0; }));
  EXPECT_TRUE(stranger.incoming.starts_with("-ERR Protocol error"));
  EXPECT_LE(stats_.input_bytes, 16U << 10);
}

TEST_F(BeforeLoginTest, AConnectionWhosePasswordIsOptionalStays) {
  start();
  Socket& client = connect();
  world_.sinks.at(0)->state().password_optional = true;
  listener_->options().login_timeout_ms = 0;
  Socket& stranger = connect_unseen();
  ASSERT_TRUE(until([&] { return stranger.ended; }));
  EXPECT_TRUE(logs_in(client));
}

TEST_F(BeforeLoginTest, AConnectionThatDoesNotLogInIsClosedHoweverBusyItIs) {
  start();
  Socket& client = connect();
  ASSERT_TRUE(logs_in(client));
  listener_->options().login_timeout_ms = 100;
  Socket& stranger = connect_unseen();
  EXPECT_TRUE(until([&] {
    stranger.send("\n");
    return stranger.ended;
  }));
  EXPECT_FALSE(client.ended);
  EXPECT_EQ(listener_->size(), 1U);
}

TEST_F(BeforeLoginTest, AConnectionMustLogInAgainAfterAReset) {
  start();
  Socket& client = connect();
  ASSERT_TRUE(logs_in(client));
  listener_->options().login_timeout_ms = 100;
  client.send(request({"RESET", "now"}));
  EXPECT_TRUE(until([&] { return client.ended; }));
}

TEST_F(BeforeLoginTest, AtMaxclientsTheSourceWithTheMostLosesItsOwnConnections) {
  options_.clients_max = 5;
  start();
  Socket& logged_in = connect_unseen(kAttacker);
  ASSERT_TRUE(logs_in(logged_in));
  crowd(4);
  Socket& slow = connect_unseen();
  ASSERT_TRUE(until([&] { return stats_.connections_received == 6; }));
  crowd(20);
  EXPECT_TRUE(logs_in(slow));
  EXPECT_FALSE(logged_in.ended);
  EXPECT_EQ(listener_->size(), 5U);
  EXPECT_EQ(sockets_.at(1)->incoming, "-ERR max number of clients reached\r\n");
}

TEST_F(BeforeLoginTest, TheyGetAtMostHalfOfMaxclients) {
  options_.clients_max = 2400;
  start();
  crowd(1300);
  EXPECT_EQ(listener_->size(), 1200U);
}

TEST_F(BeforeLoginTest, AFloodOfConnectionsIsAcceptedOverManyTurns) {
  start();
  constexpr size_t kCount = 3 * ListeningSocket::kAcceptsPerTurn + 1;
  for (size_t i = 0; i < kCount; ++i) connect_unseen();
  size_t most = 0;
  ASSERT_TRUE(until([&, before = size_t{0}]() mutable {
    most = std::max(most, listener_->size() - before);
    before = listener_->size();
    return before == kCount;
  }));
  EXPECT_EQ(most, ListeningSocket::kAcceptsPerTurn);
}

}  // namespace
}  // namespace raftkv::server
