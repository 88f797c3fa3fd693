#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>

#include "client/connection.h"
#include "tests/support/fake_node.h"
#include "tests/unit/client/cli/cli_harness.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using Json = nlohmann::json;

CliRun bench(const FakeNode& node, Args more) {
  more.insert(more.begin(), {"bench", "--nodes", node.address().to_string()});
  return cli(more);
}

Answer serve(const Args& args) {
  return args.at(0) == "GET" ? text("$-1") : ok();
}

// How many connections the node has accepted. It may accept one only after the client has finished.
size_t connections(const FakeNode& node, size_t wanted) {
  const Deadline patience = Clock::now() + 10s;
  while (node.connections() < wanted && Clock::now() < patience) std::this_thread::yield();
  return node.connections();
}

TEST(CliBench, PrintsOneLineOfFigures) {
  FakeNode node(serve);
  const CliRun run = bench(node, {"--n", "50"});
  EXPECT_EQ(run.exit_code, kExitOk);
  EXPECT_THAT(run.out,
              ContainsRegex("^writes=50 throughput=[0-9]+ops/sec p50=[0-9]+\\.[0-9][0-9]ms "
                            "p99=[0-9]+\\.[0-9][0-9]ms\n$"));
  EXPECT_EQ(node.requests().size(), 50U);
}

TEST(CliBench, DoesExactlyAsManyOperationsWhateverTheClientsAndTheirBatches) {
  FakeNode node(serve);
  const CliRun run = bench(node, {"--n", "1003", "--clients", "7", "--pipeline", "16"});
  EXPECT_THAT(run.out, HasSubstr("writes=1003 "));
  EXPECT_EQ(node.requests().size(), 1003U);
  EXPECT_EQ(connections(node, 7), 7U);
}

TEST(CliBench, ATypeMustExist) {
  FakeNode node(serve);
  EXPECT_THAT(bench(node, {"--type", "tree"}).err, HasSubstr("--type must be one of string, "));
  EXPECT_TRUE(node.requests().empty());
}

TEST(CliBench, ACounterIsIncremented) {
  FakeNode node(serve);
  bench(node, {"--type", "counter", "--n", "1", "--keyspace", "1"});
  EXPECT_THAT(node.requests(), ::testing::ElementsAre(Args{"INCR", "bench:counter:000000000000"}));
}

TEST(CliBench, AListIsPushedToAndPopped) {
  FakeNode node(serve);
  bench(node, {"--type", "list", "--n", "100"});
  std::set<std::string> commands;
  for (const Args& request : node.requests()) commands.insert(request[0]);
  EXPECT_THAT(commands, ::testing::ElementsAre("LPUSH", "RPOP"));
}

TEST(CliBench, VerifyNoticesAnElementThatIsMissing) {
  for (const auto& [type, reply] :
       {std::pair{"set", ":0"}, {"hash", "$-1"}, {"list", "*0"}, {"zset", "*1\r\n$1\r\nx"}}) {
    FakeNode node([answer = text(reply)](const Args&) { return answer; });
    EXPECT_THAT(bench(node, {"--type", type, "--n", "3", "--verify"}).out, HasSubstr("lost=3"));
  }
}

TEST(CliBench, ASignalStopsItWithTheFiguresSoFar) {
  for (const int signal : {SIGINT, SIGTERM}) {
    FakeNode node(serve);
    const std::jthread interrupter([&node, signal] {
      while (node.requests().size() < 100) std::this_thread::yield();
      kill(getpid(), signal);
    });
    const CliRun run = bench(node, {"--duration_s", "3600", "--json"});
    EXPECT_EQ(run.exit_code, kExitOk);
    EXPECT_EQ(Json::parse(run.out)["writes"], node.requests().size());
  }
}

TEST(CliBench, SpreadsItsClientsOverTheThreads) {
  FakeNode node(serve);
  for (const char* threads : {"1", "3", "50"}) {
    const CliRun run = bench(node, {"--n", "203", "--clients", "7", "--threads", threads});
    EXPECT_THAT(run.out, HasSubstr("writes=203 ")) << threads;
  }
  EXPECT_EQ(connections(node, 21), 21U);
}

TEST(CliBench, WritesValuesOfTheGivenSizeToKeysOfTheGivenSpace) {
  FakeNode node(serve);
  bench(node, {"--n", "200", "--value_size", "100", "--keyspace", "10"});
  std::set<std::string> keys;
  for (const Args& request : node.requests()) {
    ASSERT_EQ(request.size(), 3U);
    EXPECT_EQ(request[2].size(), 100U);
    keys.insert(request[1]);
  }
  EXPECT_EQ(keys.size(), 10U);
}

TEST(CliBench, CountsReadsApart) {
  FakeNode node(serve);
  const Json mixed = Json::parse(bench(node, {"--n", "1000", "--read_share", "0.5", "--json"}).out);
  EXPECT_EQ(mixed["writes"].get<int>() + mixed["reads"].get<int>(), 1000);
  EXPECT_GT(mixed["reads"], 300);
  EXPECT_LT(mixed["reads"], 700);
  EXPECT_THAT(bench(node, {"--n", "10", "--read_share", "1"}).out, HasSubstr("writes=0 "));
  EXPECT_THAT(bench(node, {"--n", "10", "--read_share", "1"}).out, HasSubstr(" reads=10\n"));
}

TEST(CliBench, CountsErrorsAndUnknownOutcomesAsWhatTheyAre) {
  std::atomic<int> number = 0;
  FakeNode node([&](const Args&) {
    const int n = ++number;
    if (n % 10 == 0) return hang_up();
    if (n % 10 == 5) return text("-OOM command not allowed");
    return ok();
  });
  const CliRun run = bench(node, {"--n", "100"});
  EXPECT_EQ(run.exit_code, kExitOk);
  EXPECT_THAT(run.out, HasSubstr("writes=80 "));
  EXPECT_THAT(run.out, HasSubstr(" errors=10 unknown=10\n"));
  EXPECT_THAT(run.err, HasSubstr("20 operations failed; first error: OOM"));
}

TEST(CliBench, ContinuesAtTheNextLeader) {
  FakeNode next(serve);
  std::atomic<int> number = 0;
  FakeNode first([&](const Args&) { return ++number <= 30 ? ok() : moved_to(next.address()); });
  const CliRun run = bench(first, {"--n", "100", "--clients", "4"});
  EXPECT_THAT(run.out, HasSubstr("writes=100 "));
  EXPECT_EQ(next.requests().size(), 70U);
}

TEST(CliBench, KeepsTheRateThatWasAskedFor) {
  FakeNode node(serve);
  const CliRun run =
      bench(node, {"--n", "200", "--clients", "4", "--pipeline", "5", "--rate", "400", "--json"});
  // Forty batches, one each 12.5 ms. On a slow machine they may take longer.
  EXPECT_GE(Json::parse(run.out).at("elapsed_s").get<double>(), 39 * 0.0125);
  EXPECT_EQ(node.requests().size(), 200U);
}

TEST(CliBench, AtARateALatencyCountsFromWhenTheBatchWasDue) {
  std::atomic<int> asked = 0;
  FakeNode node([&asked](const Args&) {
    if (asked++ == 0) std::this_thread::sleep_for(200ms);
    return ok();
  });
  const CliRun run = bench(node, {"--n", "20", "--rate", "100", "--json"});
  // Nearly all other batches became due during the wait for the first one.
  EXPECT_GE(Json::parse(run.out).at("p50_ms").get<double>(), 50.0);
}

// Nine of ten connections get no reply, so the tenth must send all other batches.
TEST(CliBench, ABatchDoesNotWaitForABusyConnectionWhileAnotherIsIdle) {
  std::atomic<int> asked = 0;
  FakeNode node([&asked](const Args&) { return asked++ < 9 ? silence() : ok(); });
  const CliRun run =
      bench(node, {"--n", "39", "--clients", "10", "--rate", "100", "--timeout_ms", "1500"});
  EXPECT_THAT(run.out, HasSubstr("writes=30 "));
  EXPECT_EQ(node.connections(), 10U) << "a connection that timed out sent another batch";
}

TEST(CliBench, ReportsTheBacklogOfARateThatItCannotSustain) {
  FakeNode node([](const Args&) { return Answer{.bytes = "+OK\r\n", .delay = 50ms}; });
  const CliRun run =
      bench(node, {"--duration_s", "1", "--rate", "1000", "--arrivals", "random", "--json"});
  EXPECT_GT(Json::parse(run.out).at("unsent").get<int>(), 900);
  EXPECT_THAT(run.err, HasSubstr("could not sustain --rate 1000"));
}

TEST(CliBench, ReportsTheLatenciesOfReadsAndWritesSeparately) {
  FakeNode node([](const Args& args) {
    return Answer{.bytes = serve(args).bytes, .delay = args[0] == "SET" ? 20ms : 0ms};
  });
  const Json figures = Json::parse(bench(node, {"--n", "40", "--read_share", "0.5", "--json"}).out);
  EXPECT_GT(figures.at("write_p50_ms").get<double>(), 19.0);
  EXPECT_GT(figures.at("read_p50_ms").get<double>(), 0.0);
  EXPECT_LT(figures.at("read_p50_ms").get<double>(), figures.at("write_p50_ms").get<double>());
  node.answer_with(serve);
  EXPECT_THAT(bench(node, {"--n", "40", "--read_share", "0.5"}).out,
              ContainsRegex(" read_p50=.* read_p99=.* write_p50=.* write_p99="));
}

TEST(CliBench, WithZipfTheFirstKeyIsTheMostPopular) {
  FakeNode node(serve);
  bench(node, {"--n", "200", "--zipf", "3", "--read_share", "1"});
  const Args first = {"GET", "bench:000000000000"};
  EXPECT_GT(std::ranges::count(node.requests(), first), 100);  // 83 % on average
}

TEST(CliBench, RefusesInvalidDistributions) {
  FakeNode node(serve);
  EXPECT_THAT(bench(node, {"--arrivals", "bursts"}).err, HasSubstr("even or random, not 'bursts'"));
  EXPECT_THAT(bench(node, {"--arrivals", "random"}).err, HasSubstr("requires --rate"));
  EXPECT_THAT(bench(node, {"--zipf", "nan"}).err, HasSubstr("a number from 0.0 to 4.0"));
  EXPECT_THAT(bench(node, {"--zipf", "1", "--verify"}).err,
              HasSubstr("cannot be used with --zipf"));
  EXPECT_TRUE(node.requests().empty());
}

// The first answer is late, and so are the answers after it.
TEST(CliBench, LatenciesOfTheWarmUpAreNotCounted) {
  std::atomic<int> asked = 0;
  FakeNode node([&asked](const Args&) {
    if (asked++ == 0) std::this_thread::sleep_for(500ms);
    return ok();
  });
  const CliRun run =
      bench(node, {"--duration_s", "2", "--warmup_s", "1", "--rate", "100", "--json"});
  const Json figures = Json::parse(run.out);
  EXPECT_GT(figures.at("writes").get<int>(), 150) << "they are done all the same";
  EXPECT_GT(figures.at("max_ms").get<double>(), 0.0);
  EXPECT_LT(figures.at("max_ms").get<double>(), 400.0);
}

TEST(CliBench, RefusesToWarmUpForAsLongAsItRuns) {
  FakeNode node(serve);
  const CliRun run = bench(node, {"--duration_s", "1", "--warmup_s", "1"});
  EXPECT_EQ(run.exit_code, kExitUsage);
  EXPECT_THAT(run.err, HasSubstr("--duration_s (1) must be greater than --warmup_s (1)"));
  EXPECT_EQ(node.requests().size(), 0U);
}

TEST(CliBench, RefusesToVerifyCounters) {
  FakeNode node(serve);
  const CliRun run = bench(node, {"--n", "50", "--verify", "--type", "counter"});
  EXPECT_EQ(run.exit_code, kExitUsage);
  EXPECT_THAT(run.err, HasSubstr("--verify cannot be used with --type counter"));
  EXPECT_EQ(node.requests().size(), 0U);
}

TEST(CliBench, StopsAfterItsDuration) {
  FakeNode node(serve);
  const auto start = Clock::now();
  const CliRun run = bench(node, {"--duration_s", "1", "--clients", "2"});
  EXPECT_EQ(run.exit_code, kExitOk);
  EXPECT_GE(Clock::now() - start, 1s);
  EXPECT_LT(Clock::now() - start, 3s);
}

TEST(CliBench, StopsAlsoBetweenTwoBatchesThatAreFarApart) {
  FakeNode node(serve);
  const auto start = Clock::now();
  const CliRun run = bench(node, {"--duration_s", "1", "--rate", "1", "--pipeline", "60"});
  EXPECT_LT(Clock::now() - start, 30s);
  EXPECT_THAT(run.out, HasSubstr("writes=60 "));
}

TEST(CliBench, GivesUpWhenNothingSucceedsAnyMore) {
  const ClosedPort nobody;
  const auto start = Clock::now();
  const CliRun run = cli({"bench", "--nodes", nobody.address().to_string(), "--n", "1000000",
                          "--timeout_ms", "200", "--patience_s", "1"});
  EXPECT_LT(Clock::now() - start, 4s);
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.out, HasSubstr("writes=0 throughput=0ops/sec p50=0.00ms p99=0.00ms errors="));
  EXPECT_THAT(run.err, HasSubstr("stopped early"));
  EXPECT_THAT(run.err, HasSubstr("Connection refused"));
}

}  // namespace
}  // namespace raftkv::client
