// SLOWLOG and LATENCY: which slow commands are kept, and what is kept of them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/command/inspection/latency_text.h"
#include "tests/support/run_local.h"

namespace raftkv::server {
namespace {

using test::LocalWorld;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

constexpr uint64_t kMs = 1'000'000;

struct WatchWorld : LocalWorld {
  void saw(const std::vector<std::string_view>& words, uint64_t ns) {
    host.timing_field.record_command(*CommandTable::instance().resolve(Args(words)), Args(words),
                                     ns, &client);
  }
  std::vector<std::string> newest_words() {
    return host.timing_field.slow_log().all().front().words;
  }
};

TEST(SlowLog, KeepsCommandsAtOrAboveTheThreshold) {
  WatchWorld world;
  world.host.timing_field.configure({.slower_than_us = 500, .slow_log_length = 2});
  world.saw({"GET", "a"}, 499'999);
  EXPECT_THAT(world.host.timing_field.slow_log().all(), IsEmpty());
  for (const char* key : {"a", "b", "c"}) world.saw({"GET", key}, 500'000);
  const auto& all = world.host.timing_field.slow_log().all();
  ASSERT_EQ(all.size(), 2);
  EXPECT_EQ(all.front().id, 2) << "numbers are never given twice";
  EXPECT_THAT(all.front().words, ElementsAre("GET", "c"));
  EXPECT_EQ(all.front().took_us, 500);
  EXPECT_EQ(all.front().address, world.client.address);
}

TEST(SlowLog, KeepsNothingWhenItIsOff) {
  WatchWorld world;
  world.host.timing_field.configure({.slower_than_us = -1, .latency_threshold_ms = 1});
  world.saw({"GET", "a"}, 5 * kMs);
  EXPECT_THAT(world.host.timing_field.slow_log().all(), IsEmpty());
  EXPECT_EQ(world.host.timing_field.latency().events().at("fast-command").worst_ms, 5);
}

TEST(SlowLog, TruncatesLongCommands) {
  WatchWorld world;
  world.host.timing_field.configure({.slower_than_us = 0});
  const std::string value(129, 'x');
  world.saw({"SET", "k", value}, 0);
  EXPECT_THAT(world.newest_words(),
              ElementsAre("SET", "k", std::string(128, 'x') + "... (1 more bytes)"));
  world.saw(std::vector<std::string_view>(33, "DEL"), 0);
  EXPECT_EQ(world.newest_words().size(), 32);
  EXPECT_EQ(world.newest_words().back(), "... (2 more arguments)");
}

TEST(SlowLog, ShowsNoPasswords) {
  WatchWorld world;
  world.host.timing_field.configure({.slower_than_us = 0});
  world.saw({"AUTH", "secret"}, 0);
  EXPECT_THAT(world.newest_words(), ElementsAre("AUTH", "(redacted)"));
  world.saw({"HELLO", "3", "auth", "me", "secret", "SETNAME", "x"}, 0);
  EXPECT_THAT(world.newest_words(),
              ElementsAre("HELLO", "3", "auth", "(redacted)", "(redacted)", "SETNAME", "x"));
  world.saw({"CONFIG", "SET", "timeout", "5", "requirepass", "secret"}, 0);
  EXPECT_THAT(world.newest_words(),
              ElementsAre("CONFIG", "SET", "timeout", "5", "requirepass", "(redacted)"));
}

TEST(LatencyMonitor, KeepsTheWorstOfEachSecond) {
  LatencyMonitor monitor;
  monitor.add("x", 9000, 100);
  EXPECT_THAT(monitor.events(), IsEmpty()) << "it is off at first";
  monitor.set_threshold_ms(5);
  for (const uint64_t us : {4999, 7000, 9000, 6000}) monitor.add("x", us, 100);
  monitor.add("x", 5000, 101);
  const LatencyMonitor::Event& event = monitor.events().at("x");
  ASSERT_EQ(event.samples.size(), 2);
  EXPECT_EQ(event.samples.front().ms, 9);
  EXPECT_EQ(event.samples.back().ms, 5);
  EXPECT_EQ(event.worst_ms, 9);
  for (uint64_t second = 200; second < 400; ++second) monitor.add("x", 5000, second);
  EXPECT_EQ(event.samples.size(), LatencyMonitor::kSamplesMax);
  EXPECT_EQ(event.worst_ms, 9) << "of all times";
  EXPECT_EQ(monitor.forget("X"), 1);
  EXPECT_EQ(monitor.forget("x"), 0);
}

TEST(LatencyGraph, IsDrawnAsRedisDrawsIt) {
  LatencyMonitor monitor;
  monitor.set_threshold_ms(1);
  uint64_t second = 1000;
  for (const uint64_t ms : {1, 2, 5, 10, 13}) monitor.add("command", ms * 1000, ++second);
  EXPECT_EQ(latency_graph("command", monitor.events().at("command"), 1063),
            "command - high 13 ms, low 1 ms (all time high 13 ms)\n" + std::string(80, '-') +
                "\n"
                "   _#\n"
                "   ||\n"
                "  o||\n"
                "_o|||\n"
                "     \n"
                "11155\n"
                "mmm98\n"
                "   ss\n");
}

TEST(LatencyReport, ReportsWhatToDo) {
  CommandTiming timing;
  EXPECT_THAT(latency_report(timing, 1), HasSubstr("CONFIG SET latency-monitor-threshold"));
  timing.configure({.latency_threshold_ms = 5});
  EXPECT_EQ(latency_report(timing, 1), "No latency spikes of 5 ms or more have been recorded.\n");
  timing.latency().add("command", 7000, 100);
  timing.latency().add("command", 9000, 102);
  EXPECT_THAT(latency_report(timing, 104),
              HasSubstr("command: 2 latency spikes (average 8 ms, mean deviation 1 ms, "
                        "one every 2.00 s). All-time maximum: 9 ms."));
  EXPECT_THAT(latency_report(timing, 104), HasSubstr("CONFIG SET slowlog-log-slower-than 5000"));
  timing.configure({.slower_than_us = 5000, .latency_threshold_ms = 5});
  EXPECT_THAT(latency_report(timing, 104), Not(HasSubstr("CONFIG SET slowlog")));
}

TEST(LatencyHistogram, CountsUpInPowersOfTwo) {
  LocalWorld world;
  CommandStats& stats = world.host.stats_field.commands["get"];
  for (const uint64_t ns : {500, 1500, 1600, 900'000}) stats.add_time(ns);
  world.host.stats_field.commands["client|list"].add_time(uint64_t{1} << 40);
  EXPECT_EQ(world.run({"LATENCY", "HISTOGRAM", "GET"}),
            "*2\r\n$3\r\nget\r\n*4\r\n$5\r\ncalls\r\n:4\r\n$14\r\nhistogram_usec\r\n"
            "*6\r\n:1\r\n:1\r\n:2\r\n:3\r\n:1056\r\n:4\r\n");
  EXPECT_THAT(world.run({"LATENCY", "HISTOGRAM", "client"}), HasSubstr("client|list"));
  EXPECT_EQ(world.run({"LATENCY", "HISTOGRAM", "client", "client"}),
            world.run({"LATENCY", "HISTOGRAM", "client"}));
  EXPECT_EQ(world.run({"LATENCY", "HISTOGRAM", "cli"}), "*0\r\n");
}

TEST(InfoLatencystats, HasPercentilesInMicroseconds) {
  LocalWorld world;
  CommandStats& stats = world.host.stats_field.commands["get"];
  for (int i = 0; i < 200; ++i) stats.add_time(1000);
  stats.add_time(50'000);
  world.host.settings_field = {{"latency-tracking-info-percentiles", "0 99 99.9 100", true}};
  EXPECT_THAT(
      world.run({"INFO", "latencystats"}),
      HasSubstr("latency_percentiles_usec_get:p0=1.024,p99=1.024,p99.9=57.344,p100=57.344\r\n"));
  world.host.settings_field.push_back({"latency-tracking", "no", true});
  EXPECT_THAT(world.run({"INFO", "latencystats"}), testing::Not(HasSubstr("usec_get")));
}

}  // namespace
}  // namespace raftkv::server
