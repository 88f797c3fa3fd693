// Clients whose sockets are in I/O threads.
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <string>

#include "tests/support/net_listener_kit.h"

namespace raftkv::server::test {
namespace {

class IoThreadsTest : public ListenerTest {
 protected:
  IoThreadsTest() {
    options_.io_threads = 3;
    options_.io_threads_clients_min = 1;
  }

  // A socket gets another descriptor when it moves.
  int descriptor() { return world_.sinks.back()->state().fd; }
  // As many requests as a client needs to move.
  void echo(Socket& client, int times = 3) {
    for (int i = 0; i < times; ++i) {
      client.send(request({"ECHO", "hello"}));
      EXPECT_TRUE(answers(client, bulk("hello")));
      client.incoming.clear();
    }
    world_.executed.clear();
  }
  Socket& connect_to_thread() {
    Socket& client = connect();
    const int before = descriptor();
    echo(client);
    EXPECT_NE(descriptor(), before);
    return client;
  }
};

TEST_F(IoThreadsTest, ALoneClientStaysOnTheMainThread) {
  options_.io_threads_clients_min = ClientOptions().io_threads_clients_min;
  start();
  Socket& client = connect();
  const int before = descriptor();
  echo(client);
  EXPECT_EQ(descriptor(), before);
}

TEST_F(IoThreadsTest, AClientMovesOnlyAfterItsLogin) {
  start();
  host_.require_password("secret");
  Socket& client = connect();
  const int before = descriptor();
  echo(client);
  EXPECT_EQ(descriptor(), before);
  client.send(request({"AUTH"}));
  EXPECT_TRUE(answers(client, bulk("AUTH")));
  client.incoming.clear();
  echo(client, 1);
  EXPECT_EQ(descriptor(), before) << "a short connection stays";
  echo(client, 1);
  EXPECT_NE(descriptor(), before);
}

TEST_F(IoThreadsTest, NoByteIsLostWhileClientsMoveInTheMiddleOfTheirPipelines) {
  start();
  std::string requests;
  std::string replies;
  for (size_t bytes = 1; bytes < 2'000'000; bytes += bytes / 2 + 1) {
    const std::string value(bytes, static_cast<char>('a' + bytes % 26));
    requests += request({"ECHO", value});
    replies += bulk(value);
  }
  for (int i = 0; i < 6; ++i) connect().send(requests);
  for (const auto& client : sockets_) EXPECT_TRUE(answers(*client, replies));
}

TEST_F(IoThreadsTest, AReplyThatIsHeldIsNotSent) {
  start();
  Socket& client = connect_to_thread();
  client.send(request({"HOLD", "late"}));
  ASSERT_TRUE(until([&] { return world_.executed.size() == 1; }));
  some_turns();
  EXPECT_EQ(client.incoming, "");
  world_.sinks.back()->release();
  EXPECT_TRUE(answers(client, bulk("late")));
}

TEST_F(IoThreadsTest, EachSideLearnsThatTheOtherHasClosed) {
  start();
  connect_to_thread().close();
  EXPECT_TRUE(until([&] { return world_.sinks.empty(); }));
  connect_to_thread().reset();
  EXPECT_TRUE(until([&] { return world_.sinks.empty(); }));
  Socket& killed = connect_to_thread();
  listener_->kill(world_.sinks.back()->state().id);
  EXPECT_TRUE(until([&] { return killed.ended; }));
  EXPECT_FALSE(killed.was_reset);
}

TEST_F(IoThreadsTest, AConnectionThatEndsInOrderStaysUntilItsThreadHasSentTheReplies) {
  constexpr size_t kBytes = 900'000;  // fits into the stream's window
  start();
  Socket& client = connect(16 << 10);
  echo(client);
  const int send_buffer = 16 << 10;
  ASSERT_EQ(setsockopt(descriptor(), SOL_SOCKET, SO_SNDBUF, &send_buffer, sizeof send_buffer), 0);
  client.reading = false;
  client.send(request({"BIG", std::to_string(kBytes)}) + request({"QUIT"}));
  ASSERT_TRUE(until([&] { return listener_->buffers().total > kBytes / 2; }));
  const uint64_t later_ms = now_ms() + 2500;
  ASSERT_TRUE(until([&] { return now_ms() >= later_ms; }));
  EXPECT_EQ(world_.sinks.size(), 1U);
  EXPECT_GT(listener_->buffers().total, kBytes / 2);
  client.reading = true;
  EXPECT_TRUE(answers(client, bulk(std::string(kBytes, 'b')) + bulk("OK")));
  EXPECT_TRUE(until([&] { return world_.sinks.empty(); }));
}

TEST_F(IoThreadsTest, AStopWaitsUntilTheThreadsHaveSentTheLastReplies) {
  constexpr size_t kBytes = 20'000'000;
  start();
  Socket& client = connect_to_thread();
  client.send(request({"BIG", std::to_string(kBytes)}));
  ASSERT_TRUE(until([&] { return world_.executed.size() == 1; }));
  stop(kPatienceMs);
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_EQ(client.incoming.size(), bulk(std::string(kBytes, 'b')).size());
}

TEST_F(IoThreadsTest, AClientThatDoesNotReadCannotDelayAStopBeyondTheGrace) {
  start();
  Socket& client = connect_to_thread();
  client.reading = false;
  client.send(request({"BIG", "20000000"}));
  ASSERT_TRUE(until([&] { return world_.executed.size() == 1; }));
  stop(50);
  client.reading = true;
  EXPECT_TRUE(until([&] { return client.ended; }));
}

}  // namespace
}  // namespace raftkv::server::test
