// Limits that protect the server from its clients, and how connections end.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <algorithm>
#include <memory>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "server/http/http_server.h"
#include "server/net/fd_limit.h"
#include "server/net/sockets.h"
#include "tests/support/net_listener_kit.h"

namespace raftkv::server {
namespace {

using test::Acceptor;
using test::bulk;
using test::ListenerTest;
using test::request;
using test::ScriptedSink;
using test::Socket;
using testing::AllOf;
using testing::HasSubstr;
using testing::StartsWith;

using ListenerLimitsTest = ListenerTest;

// --- slow and hostile clients -----------------------------------------------------------------

TEST_F(ListenerLimitsTest, ForAClientThatDoesNotReadNothingMoreIsExecuted) {
  start();
  Socket& slow = connect(64 << 10);
  slow.reading = false;
  Socket& quick = connect();
  for (int i = 0; i < 2000; ++i) slow.send(request({"BIG", "100000"}));
  size_t most = 0;
  for (int round = 0; round < 100; ++round) {
    quick.incoming.clear();
    quick.send(request({"ECHO", "still here"}));
    ASSERT_TRUE(answers(quick, bulk("still here")));
    most = std::max(most, world_.sinks.at(0)->state().output_bytes);
  }
  EXPECT_LT(world_.executed.size(), 300u);
  EXPECT_LE(most, options_.output_bytes_soft + 200'000);
  // When the client reads again, it gets all replies.
  slow.reading = true;
  const size_t all = 2000 * bulk(std::string(100'000, 'b')).size();
  ASSERT_TRUE(until([&] { return slow.incoming.size() == all; }));
}

// Most client libraries do this. If the server stopped reading, both sides would wait for ever.
TEST_F(ListenerLimitsTest, AClientMaySendItsWholePipelineBeforeItReads) {
  start();
  Socket& client = connect(64 << 10);
  client.reading = false;
  const std::string argument(1000, 'a');
  constexpr size_t kCount = 20'000;
  for (size_t i = 0; i < kCount; ++i) client.send(request({"ECHO", argument}));
  ASSERT_TRUE(until([&] { return client.all_sent(); }));
  EXPECT_LT(world_.executed.size(), kCount / 2);
  client.reading = true;
  const size_t all = kCount * bulk(argument).size();
  ASSERT_TRUE(until([&] { return client.incoming.size() == all; }));
  EXPECT_EQ(world_.executed.size(), kCount);
}

TEST(FdLimit, AClientThatIsProxiedNeedsTwoDescriptors) {
  EXPECT_EQ(clients_that_fit(kReservedDescriptors + 100), 100u);
  EXPECT_EQ(clients_that_fit(10), 1u);
}

TEST_F(ListenerLimitsTest, APipelineOfSlowCommandsTakesManyTurns) {
  start();
  Socket& client = connect();
  constexpr size_t kCount = 30;
  for (size_t i = 0; i < kCount; ++i) client.send(request({"SPIN", "10"}));
  size_t most = 0;
  ASSERT_TRUE(until([&, before = size_t{0}]() mutable {
    most = std::max(most, world_.executed.size() - before);
    before = world_.executed.size();
    return before == kCount;
  }));
  EXPECT_LE(most, 4u);
}

TEST_F(ListenerLimitsTest, OnceTheTurnIsOverEachClientReadsLittleAndParsesOneRequest) {
  start();
  for (int i = 0; i < 5; ++i) connect();
  for (const auto& socket : sockets_) {
    socket->send(request({"SPIN", "20"}) + std::string(200'000, '\n'));
    socket->step();
  }
  ASSERT_TRUE(loop_.until([&] { return !world_.executed.empty(); }));
  size_t read_much = 0;
  for (const ScriptedSink* sink : world_.sinks) {
    read_much += sink->state().total_input_bytes > (16 << 10) ? 1 : 0;
    EXPECT_GT(sink->state().input_bytes, 16'000U) << "its empty lines wait";
  }
  EXPECT_LE(read_much, 1U);
}

TEST_F(ListenerLimitsTest, ManyClientsWithSlowCommandsTakeManyTurns) {
  start();
  constexpr size_t kClients = 40;
  for (size_t i = 0; i < kClients; ++i) connect();
  for (const auto& socket : sockets_) {
    socket->send(request({"SPIN", "15"}));
    socket->step();
  }
  size_t most = 0;
  ASSERT_TRUE(until([&, before = size_t{0}]() mutable {
    most = std::max(most, world_.executed.size() - before);
    before = world_.executed.size();
    return before == kClients;
  }));
  EXPECT_LE(most, kClients / 4);
}

TEST_F(ListenerLimitsTest, ACheapCommandPassesTheSlowOnesOfOthersAndNobodyIsDisconnected) {
  options_.idle_timeout_s = 1;
  start();
  constexpr size_t kClients = 40;
  Socket& quick = connect();
  for (size_t i = 0; i < kClients; ++i) connect();
  for (size_t i = 1; i <= kClients; ++i) {
    sockets_[i]->send(request({"SPIN", "30"}) + request({"SPIN", "30"}) + request({"ECHO", "end"}));
    sockets_[i]->step();
  }
  // By then the listener knows what each of them costs.
  ASSERT_TRUE(until([&] {
    if (world_.sinks.front()->state().input_bytes == 0) quick.send("\r\n");  // is not idle
    return world_.executed.size() >= kClients;
  }));
  const size_t before = world_.executed.size();
  quick.send(request({"ECHO", "quick"}));
  ASSERT_TRUE(answers(quick, bulk("quick")));
  EXPECT_LT(world_.executed.size() - before, kClients / 2);
  for (size_t i = 1; i <= kClients; ++i) EXPECT_TRUE(answers(*sockets_[i], bulk("end"))) << i;
}

TEST_F(ListenerLimitsTest, RepliesThatAreSlowToSendTakeManyTurns) {
  start();
  constexpr size_t kClients = 30;
  for (size_t i = 0; i < kClients; ++i) connect();
  const auto send_all = [&] {
    for (const auto& socket : sockets_) {
      socket->send(request({"HEAVY", "15"}));
      socket->step();
    }
  };
  send_all();
  ASSERT_TRUE(until([&] { return world_.executed.size() == kClients; }));
  send_all();  // now the listener knows what each of them costs
  size_t most = 0;
  ASSERT_TRUE(until([&, before = kClients]() mutable {
    most = std::max(most, world_.executed.size() - before);
    before = world_.executed.size();
    return before == 2 * kClients;
  }));
  EXPECT_LE(most, kClients / 4);
}

// The parameter says whether the worker's socket is in an I/O thread.
class QueuedWorkerTest : public ListenerTest, public testing::WithParamInterface<bool> {
 protected:
  static constexpr size_t kClients = 10;

  // Returns a client that waits in the overload queue, and is not read any further.
  Socket& queue_worker() {
    options_.buffer_bytes_max = 4 << 20;
    options_.io_threads = GetParam() ? 3 : 1;
    options_.io_threads_clients_min = 1;
    start();
    Socket& worker = connect();
    const int descriptor = world_.sinks.back()->state().fd;
    for (int i = 0; i < 3; ++i) {
      worker.send(request({"ECHO", "hello"}));
      EXPECT_TRUE(answers(worker, bulk("hello")));
      worker.incoming.clear();
    }
    EXPECT_EQ(world_.sinks.back()->state().fd != descriptor, GetParam());
    world_.executed.clear();
    for (size_t i = 0; i < kClients; ++i) connect();
    // Scarce input memory limits the read-ahead.
    connect().send("*1\r\n$2000000\r\n" + std::string(1'500'000, 'a'));
    EXPECT_TRUE(until([&] { return listener_->buffers().total > 1'500'000; }));
    worker.send(request({"SPIN", "200"}));  // so its next command waits behind all others
    EXPECT_TRUE(until([&] { return world_.executed.size() == 1; }));
    for (size_t i = 1; i <= kClients; ++i) {
      sockets_[i]->send(request({"SPIN", "30"}) + request({"SPIN", "30"}));
      sockets_[i]->step();
    }
    EXPECT_TRUE(until([&] { return world_.executed.size() > 3; }));
    worker.send(request({"ECHO", std::string(3000, 'a')}));
    worker.step();
    EXPECT_TRUE(until([&] { return world_.executed.size() > 5; }));
    return worker;
  }

  // Returns whether the command was executed.
  bool pop_and_leave(Socket& worker) {
    worker.send(request({"BLPOP", "jobs", "0"}));
    worker.step();
    worker.close();
    EXPECT_TRUE(until([&] { return listener_->size() == kClients + 1; }));
    return std::ranges::any_of(world_.executed,
                               [](const auto& args) { return args[0] == "BLPOP"; });
  }
};
INSTANTIATE_TEST_SUITE_P(IoThread, QueuedWorkerTest, testing::Bool());

TEST_P(QueuedWorkerTest, PopsNoElementAfterItHasLeft) {
  EXPECT_FALSE(pop_and_leave(queue_worker()));
}

TEST_P(QueuedWorkerTest, IsAnOrdinaryClientAfterTheOverload) {
  Socket& worker = queue_worker();
  ASSERT_TRUE(until([&] { return world_.executed.size() == 2 * kClients + 2; }));
  const uint64_t after_housekeeping_ms = now_ms() + 2500;
  ASSERT_TRUE(until([&] { return now_ms() >= after_housekeeping_ms; }));
  EXPECT_TRUE(pop_and_leave(worker));
}

TEST_F(ListenerLimitsTest, ATurnEndsWhenItsRepliesTakeMuchMemory) {
  options_.buffer_bytes_max = 4 << 20;
  start();
  constexpr size_t kClients = 100;
  for (size_t i = 0; i < kClients; ++i) connect();
  for (const auto& socket : sockets_) {
    socket->send(request({"HOLD", "first"}));
    socket->step();
  }
  ASSERT_TRUE(until([&] { return world_.executed.size() == kClients; }));
  for (const auto& socket : sockets_) {
    socket->send(request({"BIG", "100000"}));
    socket->step();
  }
  size_t most = 0;
  ASSERT_TRUE(until([&, before = kClients]() mutable {
    most = std::max(most, world_.executed.size() - before);
    before = world_.executed.size();
    return before == 2 * kClients;
  }));
  EXPECT_LE(most, kClients / 4);
}

TEST_F(ListenerLimitsTest, APipelineIsReadAheadUpToTheQueryBufferOnly) {
  options_.query_buffer_bytes_max = 4 << 20;
  start();
  Socket& client = connect(64 << 10);
  client.reading = false;
  const std::string argument(1000, 'a');
  constexpr size_t kCount = 60'000;  // far more than fits into the buffers of two sockets
  for (size_t i = 0; i < kCount; ++i) client.send(request({"ECHO", argument}));
  const auto buffered = [&] { return world_.sinks.at(0)->state().input_bytes; };
  ASSERT_TRUE(until([&] { return buffered() >= options_.query_buffer_bytes_max; }));
  for (int i = 0; i < 20; ++i) some_turns();
  EXPECT_LE(buffered(), options_.query_buffer_bytes_max + (1 << 20));
  EXPECT_FALSE(client.all_sent());
  client.reading = true;
  const size_t all = kCount * bulk(argument).size();
  ASSERT_TRUE(until([&] { return client.incoming.size() == all; }));
}

TEST_F(ListenerLimitsTest, AClientThatLeavesMuchUnreadIsClosedWhenItsTimeIsOver) {
  options_.output_bytes_hard = 8 << 20;
  options_.output_stall_ms = 300;
  start();
  Socket& slow = connect(64 << 10);
  slow.reading = false;
  Socket& other = connect();
  world_.sinks.at(0)->produce(32 << 20);
  const uint64_t begin = now_ms();
  ASSERT_TRUE(until([&] { return listener_->size() == 1; }));
  EXPECT_GE(now_ms() - begin, options_.output_stall_ms);
  other.send(request({"ECHO", "x"}));
  EXPECT_TRUE(answers(other, bulk("x")));
}

TEST_F(ListenerLimitsTest, AClientThatReadsSlowlyGetsEverythingHoweverMuch) {
  options_.output_bytes_hard = 1 << 20;
  options_.output_stall_ms = 1500;  // a busy machine may stop this process for a second
  start();
  Socket& slow = connect(64 << 10);
  slow.reading = false;
  constexpr size_t kAll = 40 << 20;
  world_.sinks.at(0)->produce(kAll);
  // In total longer than the server's patience, but each pause is shorter.
  for (int i = 0; i < 30; ++i) {
    const uint64_t next = now_ms() + 100;
    ASSERT_TRUE(until([&] { return now_ms() >= next; }));
    slow.reading = true;
    slow.step();
    slow.reading = false;
  }
  slow.reading = true;
  EXPECT_TRUE(until([&] { return slow.incoming.size() == kAll; }));
}

TEST_F(ListenerLimitsTest, LongStringsAreSentWithoutACopyAndReleasedOneByOne) {
  start();
  Socket& client = connect(64 << 10);
  client.reading = false;
  const auto value = std::make_shared<const std::string>(1 << 20, 'v');
  ScriptedSink& sink = *world_.sinks.at(0);
  std::string expected;
  for (int i = 0; i < 40; ++i) {
    resp::ReplyWriter(sink.output()).bulk(value, *value);
    expected += bulk(*value);
  }
  sink.produce(3);
  some_turns();
  EXPECT_GT(value.use_count(), 20);
  client.reading = true;
  ASSERT_TRUE(until([&] { return value.use_count() < 20; }));
  EXPECT_GT(value.use_count(), 1);
  ASSERT_TRUE(until([&] { return client.incoming.size() == expected.size() + 3; }));
  EXPECT_TRUE(client.incoming == expected + "ppp");
  EXPECT_EQ(value.use_count(), 1);
}

TEST_F(ListenerLimitsTest, GarbageGetsAnErrorBehindTheRepliesAndThenTheEnd) {
  start();
  Socket& client = connect();
  client.send(request({"ECHO", "good"}) + "*1\r\n!garbage\r\n" + std::string(300'000, '\xff'));
  ASSERT_TRUE(until([&] { return client.ended; }));
  EXPECT_THAT(client.incoming, StartsWith(bulk("good") + "-ERR Protocol error"));
  // A reset could reach the client before it has read the error.
  EXPECT_FALSE(client.was_reset);
  client.close();
  EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
}

TEST_F(ListenerLimitsTest, AProtocolErrorWaitsForTheOutstandingReplies) {
  start();
  Socket& client = connect();
  client.send(request({"HOLD", "first"}) + "*x\r\n");
  ASSERT_TRUE(until([&] { return world_.sinks.at(0)->state().close_after_reply; }));
  some_turns();
  EXPECT_EQ(client.incoming, "");
  EXPECT_FALSE(client.ended);
  world_.sinks.at(0)->release();
  ASSERT_TRUE(until([&] { return client.ended; }));
  EXPECT_THAT(client.incoming, StartsWith(bulk("first") + "-ERR Protocol error"));
}

TEST_F(ListenerLimitsTest, ABrowserIsDisconnectedWithoutAnAnswer) {
  start();
  Socket& browser = connect();
  browser.send("ECHO before\r\nPOST / HTTP/1.1\r\nECHO after\r\n");
  ASSERT_TRUE(until([&] { return browser.ended; }));
  EXPECT_EQ(browser.incoming, "");
  EXPECT_EQ(world_.executed.size(), 1U);
  EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
}

TEST_F(ListenerLimitsTest, ABrowserThatHadToWaitIsDisconnectedToo) {
  start();
  Socket& browser = connect();
  browser.send("WAIT\r\nPOST / HTTP/1.1\r\nECHO after\r\n");
  ASSERT_TRUE(until([&] { return world_.sinks.at(0)->state().input_bytes > 0; }));
  world_.wait_allowed = true;
  world_.sinks.at(0)->resume();
  ASSERT_TRUE(until([&] { return browser.ended; }));
  EXPECT_EQ(browser.incoming, "");
}

TEST_F(ListenerLimitsTest, AStrangerMaySendLittleUntilItHasLoggedIn) {
  host_.require_password("secret");
  start();
  const std::string small(16'384, 's');
  Socket& client = connect();
  client.send(request({"ECHO", small}));
  ASSERT_TRUE(answers(client, bulk(small)));
  EXPECT_FALSE(world_.sinks.at(0)->state().authenticated);
  Socket& other = connect();
  other.send(request({"ECHO", small + "s"}));
  ASSERT_TRUE(until([&] { return other.ended; }));
  EXPECT_THAT(other.incoming, HasSubstr("unauthenticated bulk length"));
  world_.sinks.at(0)->state().authenticated = true;
  client.incoming.clear();
  client.send(request({"ECHO", small + "s"}));
  EXPECT_TRUE(answers(client, bulk(small + "s")));
}

TEST(Sockets, KnowTheAddressesThatOnlyThisMachineReaches) {
  for (const char* inside : {"127.0.0.1", "127.255.255.254", "::1", "::ffff:127.0.0.1"}) {
    EXPECT_TRUE(is_loopback(*numeric_address(inside, 1))) << inside;
  }
  for (const char* outside : {"10.0.0.1", "0.0.0.0", "128.0.0.1", "126.255.255.255", "::", "::2",
                              "::ffff:10.0.0.1", "::127.0.0.1", "fe80::1"}) {
    EXPECT_FALSE(is_loopback(*numeric_address(outside, 1))) << outside;
  }
}

TEST_F(ListenerLimitsTest, RandomBytesNeverDisturbTheOthers) {
  start();
  Socket& good = connect();
  std::mt19937_64 random(3);
  for (int round = 0; round < 200; ++round) {
    Socket bad = Socket::connect(listener_->port());
    std::string bytes = random() % 2 ? "*3\r\n$" : "";
    for (size_t i = random() % 200; i > 0; --i) bytes += "*$\r\n0123456789-x"[random() % 15];
    bad.send(bytes);
    bad.step();
    loop_.turns(1);
    if (random() % 2) bad.reset();
  }
  good.send(request({"ECHO", "fine"}));
  EXPECT_TRUE(answers(good, bulk("fine")));
  EXPECT_TRUE(until([&] { return listener_->size() == 1; }));
}

TEST_F(ListenerLimitsTest, RequestsThatTrickleInCostOthersNothing) {
  start();
  std::vector<Socket*> slow;
  for (int i = 0; i < 30; ++i) slow.push_back(&connect());
  Socket& quick = connect();
  const std::string trickle = request({"ECHO", "slow"});
  for (const char byte : trickle) {
    for (Socket* each : slow) each->send(std::string_view(&byte, 1));
    quick.incoming.clear();
    quick.send(request({"ECHO", "quick"}));
    ASSERT_TRUE(answers(quick, bulk("quick")));
  }
  for (Socket* each : slow) EXPECT_TRUE(answers(*each, bulk("slow")));
}

TEST_F(ListenerLimitsTest, OneClientGetsABoundedShareOfATurn) {
  start();
  Socket& flood = connect();
  flood.send(request({"ECHO", std::string(40'000'000, 'f')}));
  uint64_t most = 0;
  uint64_t before = 0;
  loop_.end_of_turn = [&] {
    most = std::max(most, stats_.input_bytes - before);
    before = stats_.input_bytes;
    listener_->flush();
  };
  EXPECT_TRUE(until([&] { return world_.executed.size() == 1; }));
  loop_.end_of_turn = [this] { flush(); };
  EXPECT_LE(most, size_t{2} << 20);
}

TEST_F(ListenerLimitsTest, ARequestBeyondTheQueryBufferClosesTheConnection) {
  options_.query_buffer_bytes_max = 1 << 20;
  start();
  Socket& client = connect();
  client.send("*2\r\n$4\r\nECHO\r\n$8000000\r\n" + std::string(8'000'000, 'q'));
  EXPECT_TRUE(until([&] { return client.ended; }));
  EXPECT_TRUE(world_.executed.empty());
  client.close();
  EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
}

// --- limits on connections --------------------------------------------------------------------

TEST_F(ListenerLimitsTest, BeyondMaxclientsAClientGetsAnErrorAndIsClosed) {
  options_.clients_max = 2;
  start();
  Socket& first = connect();
  connect();
  Socket& third = connect_unseen();
  ASSERT_TRUE(until([&] { return third.ended; }));
  EXPECT_EQ(third.incoming, "-ERR max number of clients reached\r\n");
  EXPECT_EQ(stats_.connections_rejected, 1u);
  EXPECT_EQ(stats_.connections_received, 2u);
  first.close();
  ASSERT_TRUE(until([&] { return listener_->size() == 1; }));
  connect();
  listener_->options().clients_max = 3;
  connect();
}

TEST_F(ListenerLimitsTest, AnIdleClientIsClosedAfterTheTimeout) {
  options_.idle_timeout_s = 1;
  start();
  Socket& idle = connect();
  EXPECT_TRUE(until([&] { return idle.ended; }));
}

TEST_F(ListenerLimitsTest, AClientWhoseCommandWaitsForItsTurnIsNotIdle) {
  options_.idle_timeout_s = 1;
  start();
  Socket& waiting = connect();
  waiting.send(request({"WAIT"}));
  some_turns();
  Socket& idle = connect();
  ASSERT_TRUE(until([&] { return idle.ended; }));
  const uint64_t later = now_ms() + 1500;
  ASSERT_TRUE(until([&] { return now_ms() >= later; }));
  ASSERT_FALSE(waiting.ended);
  world_.wait_allowed = true;
  world_.sinks.at(0)->resume();
  EXPECT_TRUE(answers(waiting, bulk("WAIT")));
}

TEST_F(ListenerLimitsTest, AClientWithAnOutstandingCommandIsNotIdle) {
  options_.idle_timeout_s = 1;
  start();
  Socket& waiting = connect();
  waiting.send(request({"HOLD", "x"}));
  ASSERT_TRUE(until([&] { return world_.executed.size() == 1; }));
  Socket& idle = connect();
  ASSERT_TRUE(until([&] { return idle.ended; }));
  const uint64_t later = now_ms() + 500;
  ASSERT_TRUE(until([&] { return now_ms() >= later; }));
  EXPECT_FALSE(waiting.ended);
}

TEST_F(ListenerLimitsTest, AnOccupiedPortIsOneClearLine) {
  const Acceptor squatter;
  options_.listen_host = "127.0.0.1";
  options_.listen_port = squatter.port();
  ClientListener second(loop_.get(), options_, stats_, {host_, host_, host_}, nullptr);
  const auto started = second.start();
  ASSERT_FALSE(started);
  EXPECT_THAT(started.error().text,
              AllOf(HasSubstr("could not listen for clients on 127.0.0.1:"),
                    HasSubstr("address already in use"), HasSubstr("--listen")));
}

TEST(DescriptorLimit, SaysHowManyClientsFit) {
  rlimit before{};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &before), 0);
  EXPECT_EQ(raise_fd_limit(10), 10u);
  EXPECT_LT(raise_fd_limit(size_t{1} << 40), size_t{1} << 40);
  rlimit after{};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &after), 0);
  EXPECT_GE(after.rlim_cur, before.rlim_cur);
}

// --- the end of a connection ------------------------------------------------------------------

TEST_F(ListenerLimitsTest, QuitIsAnsweredThenTheConnectionCloses) {
  start();
  Socket& client = connect();
  client.send(request({"QUIT"}) + request({"ECHO", "never"}));
  ASSERT_TRUE(until([&] { return client.ended; }));
  EXPECT_EQ(client.incoming, bulk("OK"));
  EXPECT_EQ(world_.executed.size(), 1u);
  EXPECT_EQ(world_.stopped_listening, 1) << "although the client has not closed its side";
  client.close();
  EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
}

TEST_F(ListenerLimitsTest, AClientThatStaysAfterQuitIsClosedInTime) {
  start();
  Socket& client = connect();
  client.send(request({"QUIT"}));
  EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
}

TEST_F(ListenerLimitsTest, KillClosesAnotherClient) {
  start();
  Socket& victim = connect();
  Socket& other = connect();
  victim.send(request({"HOLD", "x"}) + request({"WAIT"}));
  ASSERT_TRUE(until([&] { return world_.executed.size() == 1; }));
  EXPECT_FALSE(listener_->kill(999));
  EXPECT_TRUE(listener_->kill(world_.sinks.at(0)->state().id));
  ASSERT_TRUE(until([&] { return victim.ended; }));
  EXPECT_EQ(listener_->size(), 1u);
  other.send(request({"ECHO", "x"}));
  EXPECT_TRUE(answers(other, bulk("x")));
}

TEST_F(ListenerLimitsTest, AnEndInTheMiddleOfARequestClosesQuietly) {
  start();
  Socket& client = connect();
  client.send(request({"ECHO", "whole"}) + "*2\r\n$4\r\nECHO\r\n$100\r\npart");
  client.step();
  client.shutdown_sending();
  ASSERT_TRUE(until([&] { return client.ended; }));
  EXPECT_EQ(client.incoming, bulk("whole"));
  EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
}

TEST_F(ListenerLimitsTest, WhatWasReceivedBeforeTheEndIsExecutedAndAnswered) {
  start();
  Socket& client = connect();
  client.send(request({"HOLD", "a"}) + request({"WAIT", "b"}) + request({"ECHO", "c"}));
  client.step();
  client.shutdown_sending();
  ASSERT_TRUE(until([&] { return world_.executed.size() == 1; }));
  some_turns();
  EXPECT_FALSE(client.ended);
  world_.wait_allowed = true;
  world_.sinks.at(0)->resume();
  ASSERT_TRUE(until([&] { return world_.executed.size() == 3; }));
  world_.sinks.at(0)->release();
  ASSERT_TRUE(until([&] { return client.ended; }));
  EXPECT_EQ(client.incoming, bulk("a") + bulk("b") + bulk("c"));
}

TEST_F(ListenerLimitsTest, AClientThatIsGoneDoesNotHoldItsConnectionForLong) {
  start();
  Socket& client = connect();
  client.send(request({"HOLD", "a"}));
  ASSERT_TRUE(until([&] { return world_.executed.size() == 1; }));
  client.close();
  EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
  EXPECT_TRUE(world_.sinks.empty());
}

TEST_F(ListenerLimitsTest, AClientThatIsGoneIsGivenNoElement) {
  start();
  for (const std::string& before : {std::string(), request({"ECHO", "a"})}) {
    Socket& client = connect();
    client.send(before + request({"POP"}));
    ASSERT_TRUE(until([&] { return world_.sinks.at(0)->awaits_element(); }));
    some_turns();
    const uint64_t begin = now_ms();
    client.close();
    EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
    EXPECT_LT(now_ms(), begin + 500) << "it is given no time to read what may come";
  }
}

TEST_F(ListenerLimitsTest, AClientThatIsGoneIsNoticedWhileItsCommandWaitsForEver) {
  start();
  Socket& client = connect();
  client.send(request({"WAIT"}) + request({"ECHO", "a"}));
  ASSERT_TRUE(until([&] { return world_.sinks.at(0)->may_wait_forever(); }));
  some_turns();
  client.close();
  EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
}

TEST_F(ListenerLimitsTest, AResetClosesAtOnceWhateverIsOutstanding) {
  start();
  Socket& client = connect();
  client.send(request({"HOLD", "a"}) + request({"BIG", "1000000"}));
  ASSERT_TRUE(until([&] { return world_.executed.size() == 2; }));
  client.reset();
  EXPECT_TRUE(until([&] { return listener_->size() == 0; }));
}

TEST_F(ListenerLimitsTest, StopWaitsForOutstandingRepliesWithinItsGrace) {
  start();
  Socket& busy = connect();
  Socket& idle = connect();
  busy.send(request({"HOLD", "x"}));
  ASSERT_TRUE(until([&] { return world_.executed.size() == 1; }));
  bool stopped = false;
  listener_->stop(60'000, [&] { stopped = true; });
  busy.send(request({"ECHO", "too late"}));
  ASSERT_TRUE(until([&] { return idle.ended; }));
  EXPECT_FALSE(stopped);
  world_.sinks.at(0)->release();
  ASSERT_TRUE(until([&] { return stopped && busy.ended; }));
  EXPECT_EQ(busy.incoming, bulk("x"));
  EXPECT_EQ(world_.executed.size(), 1u);
  listener_.reset();
}

TEST_F(ListenerLimitsTest, StopDisconnectsClientsThatOutlastTheGracePeriod) {
  start();
  Socket& stuck = connect();
  stuck.send(request({"HOLD", "x"}));
  ASSERT_TRUE(until([&] { return world_.executed.size() == 1; }));
  const uint64_t begin = now_ms();
  stop(200);
  EXPECT_GE(now_ms() - begin, 200u);
  EXPECT_TRUE(until([&] { return stuck.ended; }));
}

// --- HTTP ------------------------------------------------------------------------------------

TEST(HttpServer, RequestsThatTakeLongTakeManyTurns) {
  test::Loop loop;
  size_t answered = 0;
  HttpServer server(loop.get());
  const HttpServer::Answer answer = [&answered](const HttpRequest&) {
    const uint64_t end = uv_hrtime() + 5'000'000;
    while (uv_hrtime() < end) {
    }
    ++answered;
    return HttpResponse{.body = "done"};
  };
  ASSERT_TRUE(server.start({.host = "127.0.0.1", .port = 0, .purpose = "HTTP", .flag = ""}));
  size_t most = 0;
  loop.end_of_turn = [&] {
    const size_t before = answered;
    server.answer(answer);
    most = std::max(most, answered - before);
  };
  std::vector<Socket> clients;
  for (int i = 0; i < 10; ++i) {
    clients.push_back(Socket::connect(server.port()));
    clients.back().send("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
  }
  EXPECT_TRUE(loop.until([&clients] {
    for (Socket& client : clients) client.step();
    return std::ranges::all_of(
        clients, [](const Socket& client) { return client.incoming.ends_with("done"); });
  }));
  EXPECT_EQ(answered, 10u);
  EXPECT_EQ(most, 1u);
  bool stopped = false;
  server.stop([&stopped] { stopped = true; });
  EXPECT_TRUE(loop.until([&stopped] { return stopped; }));
}

}  // namespace
}  // namespace raftkv::server
