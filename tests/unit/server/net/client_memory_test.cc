// The limit on the memory of all clients together (maxmemory-clients).
#include <gtest/gtest.h>

#include <memory>
#include <span>
#include <string>

#include "base/heap_reserve.h"
#include "server/command/acl/accounts.h"
#include "tests/support/net_listener_kit.h"

namespace raftkv::server {
namespace {

using test::bulk;
using test::request;
using test::ScriptedSink;
using test::Socket;

using ClientMemoryTest = test::ListenerTest;

TEST_F(ClientMemoryTest, TheLargestClientIsEvictedWhenAllTogetherTakeTooMuch) {
  options_.buffer_bytes_max = 8 << 20;
  start();
  const auto send_all_but_the_end = [&](Socket& client, size_t bytes) {
    const std::string all = request({"ECHO", std::string(bytes, 'a')});
    client.send(all.substr(0, all.size() - 2));
    ASSERT_TRUE(until([&] { return client.all_sent(); }));
  };
  Socket& large = connect();
  Socket& small = connect();
  const uint64_t small_id = world_.sinks.at(1)->state().id;
  send_all_but_the_end(large, 7 << 20);
  ASSERT_TRUE(until([&] { return world_.sinks.at(0)->state().input_bytes >= 7 << 20; }));
  EXPECT_EQ(stats_.evicted_clients, 0u);
  send_all_but_the_end(small, 2 << 20);
  small.send("\r\n");
  EXPECT_TRUE(answers(small, bulk(std::string(2 << 20, 'a'))));
  EXPECT_EQ(stats_.evicted_clients, 1u);
  ASSERT_EQ(world_.sinks.size(), 1u);
  EXPECT_EQ(world_.sinks.at(0)->state().id, small_id);
}

TEST_F(ClientMemoryTest, NoEvictProtectsOnlyAClientOfModerateSize) {
  options_.buffer_bytes_max = 80 << 20;
  start();
  const auto add = [&](size_t bytes, bool no_evict) {
    connect(64 << 10).reading = false;
    world_.sinks.back()->state().no_evict = no_evict;
    world_.sinks.back()->produce(bytes);
    some_turns();
  };
  add(9 << 20, true);
  const ScriptedSink* const moderate = world_.sinks.back();
  for (int i = 0; i < 10; ++i) add(8 << 20, false);
  const uint64_t evicted = stats_.evicted_clients;
  EXPECT_GT(evicted, 0u);
  add(100 << 20, true);
  EXPECT_EQ(stats_.evicted_clients, evicted + 1);
  EXPECT_EQ(world_.sinks.front(), moderate);
}

TEST_F(ClientMemoryTest, ClientsBelowTheLimitAreEvictedIfTheSystemRefusesMemory) {
  options_.buffer_bytes_max = 16 << 20;
  start();
  Socket& large = connect();
  Socket& small = connect();
  large.send("*1\r\n$8000000\r\n" + std::string(7 << 20, 'a'));
  ASSERT_TRUE(until([&] { return world_.sinks.at(0)->state().input_bytes > 7 << 20; }));
  EXPECT_EQ(stats_.evicted_clients, 0u);
  heap_reserve::report_shortage();
  small.send(request({"ECHO", "alive"}));
  EXPECT_TRUE(answers(small, bulk("alive")));
  EXPECT_EQ(stats_.evicted_clients, 1u);
}

TEST_F(ClientMemoryTest, OldValuesCountOnlyForRepliesThatMayRetainThem) {
  options_.buffer_bytes_max = 16 << 20;
  start();
  host_.memory_field.retained = 100 << 20;
  host_.memory_field.reply_bytes = 30 << 20;
  connect(64 << 10).reading = false;
  world_.sinks.back()->produce_shared(30 << 20);
  some_turns();
  EXPECT_EQ(stats_.evicted_clients, 0u);
  host_.memory_field.reply_bytes = 0;
  EXPECT_TRUE(until([&] { return stats_.evicted_clients == 1; }));
}

TEST_F(ClientMemoryTest, TheOperatorIsEvictedLast) {
  options_.buffer_bytes_max = 16 << 20;
  start();
  Socket& privileged = connect();
  Socket& other = connect();
  ScriptedSink* const its_sink = world_.sinks.at(0);
  its_sink->state().login.user_id = acl::kOperatorId;
  privileged.send("*1\r\n$3000000\r\n" + std::string(2'900'000, 'a'));
  other.send("*1\r\n$2000000\r\n" + std::string(1'900'000, 'a'));
  ASSERT_TRUE(until([&] { return privileged.all_sent() && other.all_sent(); }));
  ASSERT_TRUE(until([&] { return listener_->buffers().total > 4'800'000; }));
  heap_reserve::report_shortage();
  ASSERT_TRUE(until([&] { return stats_.evicted_clients == 1; }));
  EXPECT_EQ(world_.sinks, std::vector{its_sink});
}

TEST_F(ClientMemoryTest, LargeRequestsWaitForEachOther) {
  options_.buffer_bytes_max = 16 << 20;
  start();
  const std::string padding(2 << 20, 'a');
  for (int i = 0; i < 16; ++i) connect();
  for (const auto& client : sockets_) client->send(request({"ECHO", "done", padding}));
  for (const auto& client : sockets_) EXPECT_TRUE(answers(*client, bulk("done")));
  EXPECT_EQ(stats_.evicted_clients, 0u);
}

TEST_F(ClientMemoryTest, LargeRequestsWaitDuringAnOverloadToo) {
  options_.buffer_bytes_max = 4 << 20;
  start();
  Socket& admitted = connect();
  admitted.send("*3\r\n" + bulk("ECHO") + bulk("done") + "$2500000\r\n" +
                std::string(2'500'000, 'a'));
  ASSERT_TRUE(until([&] { return world_.sinks.at(0)->state().input_bytes > 2'500'000; }));
  constexpr size_t kClients = 150;
  for (size_t i = 0; i < kClients; ++i) connect();
  for (const auto& client : std::span(sockets_).last(kClients)) {
    client->send(request({"SPIN", "3"}) + request({"ECHO", "done", std::string(200'000, 'a')}));
    client->step();
  }
  some_turns();
  admitted.send("\r\n");
  EXPECT_TRUE(until([&] { return world_.executed.size() == 1 + 2 * kClients; }));
  EXPECT_EQ(stats_.evicted_clients, 0u);
}

TEST_F(ClientMemoryTest, RequestsOfUnknownSizeDoNotDeadlock) {
  options_.buffer_bytes_max = 16 << 20;
  start();
  const std::string part(600'000, 'a');
  for (int i = 0; i < 40; ++i) connect();
  for (const auto& client : sockets_)
    client->send(request({"ECHO", "done", part, part, part, part, part, part}));
  for (const auto& client : sockets_) EXPECT_TRUE(answers(*client, bulk("done")));
  EXPECT_EQ(stats_.evicted_clients, 0u);
  EXPECT_GT(stats_.memory_waits, 0u);
}

TEST_F(ClientMemoryTest, AClientThatTricklesIsDisconnectedOnlyIfOthersWait) {
  options_.buffer_bytes_max = 16 << 20;
  options_.hold_ms = 300;
  options_.hold_stall_ms = UINT32_MAX;
  start();
  Socket& slow = connect();
  slow.send("*1\r\n$12500000\r\n" + std::string(1 << 20, 'a'));
  const auto trickle_until = [&](auto condition) {
    return until([&] {
      if (slow.all_sent() && stats_.evicted_clients == 0) slow.send("a");
      return condition();
    });
  };
  const uint64_t began_ms = now_ms();
  ASSERT_TRUE(trickle_until([&] { return now_ms() > began_ms + 2 * options_.hold_ms; }));
  Socket& large = connect();
  Socket& small = connect();
  EXPECT_EQ(stats_.evicted_clients, 0u);
  large.send(request({"ECHO", "done", std::string(4 << 20, 'a')}));
  ASSERT_TRUE(trickle_until([&] { return stats_.memory_waits != 0; }));
  small.send(request({"ECHO", "small"}));
  EXPECT_TRUE(answers(small, bulk("small")));
  EXPECT_TRUE(trickle_until([&] { return large.incoming == bulk("done"); }));
  EXPECT_EQ(stats_.evicted_clients, 1u);
}

TEST_F(ClientMemoryTest, APipelineBehindWaitDoesNotHoldUpOthersForEver) {
  options_.buffer_bytes_max = 16 << 20;
  options_.hold_stall_ms = 100;
  start();
  listener_->limit_large_requests(1 << 20);
  connect().send(request({"WAIT"}) + request({"ECHO", "never", std::string(2 << 20, 'a')}));
  ASSERT_TRUE(until([&] { return world_.sinks.at(0)->state().input_bytes > 2 << 20; }));
  Socket& other = connect();
  other.send(request({"ECHO", "done", std::string(1 << 20, 'a')}));
  EXPECT_TRUE(answers(other, bulk("done")));
  EXPECT_EQ(stats_.evicted_clients, 1u);
}

TEST_F(ClientMemoryTest, CompleteRequestsThatCannotRunYetDoNotPileUp) {
  options_.buffer_bytes_max = 16 << 20;
  start();
  listener_->limit_large_requests(2 << 20);
  for (int i = 0; i < 10; ++i) connect().send(request({"STUCK", std::string(1 << 20, 'a')}));
  const uint64_t began_ms = now_ms();
  ASSERT_TRUE(until([&] { return stats_.memory_waits != 0 && now_ms() > began_ms + 500; }));
  EXPECT_LT(listener_->buffers().total, 6u << 20);
}

TEST_F(ClientMemoryTest, AShortageEvictsNoWaitingRequestAndDelaysNoModerateOne) {
  options_.buffer_bytes_max = 16 << 20;
  options_.hold_stall_ms = UINT32_MAX;
  start();
  listener_->limit_large_requests(2 << 20);
  const std::string large = request({"ECHO", "done", std::string(3 << 20, 'a')});
  Socket& first = connect();
  first.send(large.substr(0, 1 << 20));
  ASSERT_TRUE(until([&] { return world_.sinks.at(0)->state().input_bytes == 1 << 20; }));
  for (int i = 0; i < 80; ++i) connect().send(large.substr(0, 100'000));
  ASSERT_TRUE(until([&] { return stats_.memory_waits == 80; }));
  heap_reserve::report_shortage();
  loop_.turns(5);
  Socket& moderate = connect();
  moderate.send(request({"ECHO", "overtakes", std::string(100'000, 'a')}));
  EXPECT_TRUE(answers(moderate, bulk("overtakes")));
  first.send(large.substr(1 << 20));
  EXPECT_TRUE(answers(first, bulk("done")));
  EXPECT_EQ(stats_.evicted_clients, 0u);
}

TEST_F(ClientMemoryTest, ARequestThatFitsWaitsForTheEndOfAShortage) {
  options_.buffer_bytes_max = 16 << 20;
  start();
  Socket& client = connect();
  heap_reserve::report_shortage();
  loop_.turns(5);
  client.send(request({"ECHO", "done", std::string(5 << 20, 'a')}));
  ASSERT_TRUE(until([&] { return stats_.memory_waits != 0; }));
  const uint64_t began_ms = now_ms();
  ASSERT_TRUE(until([&] { return now_ms() > began_ms + 500; }));
  EXPECT_EQ(client.incoming, "");
  EXPECT_EQ(stats_.evicted_clients, 0u);
}

TEST_F(ClientMemoryTest, AStalledRequestDoesNotDelayEachLargeOne) {
  options_.buffer_bytes_max = 16 << 20;
  start();
  Socket& stalled = connect();
  stalled.send("*1\r\n$12500000\r\n" + std::string(1 << 20, 'a'));
  ASSERT_TRUE(until([&] { return world_.sinks.at(0)->state().input_bytes > 1 << 20; }));
  Socket& client = connect();
  const uint64_t began_ms = now_ms();
  for (int i = 0; i < 30; ++i) {
    client.incoming.clear();
    client.send(request({"ECHO", "done", std::string(500'000, 'a')}));
    ASSERT_TRUE(answers(client, bulk("done")));
  }
  EXPECT_LT(now_ms() - began_ms, 25'000u) << "each has waited for a second";
}

TEST_F(ClientMemoryTest, BuffersThatAreKeptForLaterEvictNobody) {
  options_.buffer_bytes_max = 1 << 20;
  start();
  for (int i = 0; i < 50; ++i) {
    Socket& client = connect();
    client.send(request({"BIG", "50000"}));
    ASSERT_TRUE(answers(client, bulk(std::string(50'000, 'b'))));
  }
  EXPECT_EQ(stats_.evicted_clients, 0u);
}

TEST_F(ClientMemoryTest, WhileMemoryIsShortAClientMustReadEvenBelowTheHardLimit) {
  options_.buffer_bytes_max = 16 << 20;
  options_.output_stall_ms = 100;
  start();
  connect(64 << 10).reading = false;
  const auto value = std::make_shared<const std::string>(32 << 20, 'v');
  world_.sinks.at(0)->output().append_shared(value, *value);
  world_.sinks.at(0)->produce(1);
  EXPECT_TRUE(until([&] { return world_.sinks.empty(); }));
  EXPECT_EQ(stats_.evicted_clients, 0u) << "a value that the dataset has, too, evicts nobody";
}

}  // namespace
}  // namespace raftkv::server
