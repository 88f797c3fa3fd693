#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <map>
#include <set>
#include <sstream>

#include "server/command/info/info.h"
#include "server/http/metrics.h"
#include "tests/support/fake_host.h"

namespace raftkv::server {
namespace {

using testing::Contains;
using testing::HasSubstr;
using testing::IsSupersetOf;

// A host that fills every field of INFO.
struct BusyHost : test::FakeHost {
  BusyHost() {
    stats_field.commands["get"] = {.calls = 3, .us = 5};
    stats_field.errors["ERR"] = 1;
    load_field = LoadStatus{.bytes = 1, .bytes_total = 2};
    disk_field.syncs = 3;
    disk_field.sync_histogram = {1, 1, 0, 1};
    process.replies.add(100);
    process.sync_us = 900;
    process.links = {{.id = 2, .connected = true, .round_trip_us = 250}};
    keyspace_field.set_string("key", "value");
  }
  ProcessStatus process;
};

std::set<std::string> known_fields() {
  std::set<std::string> known;
  for (const MetricSpec& spec : metric_specs()) known.emplace(spec.fact);
  for (std::string_view fact : info_fields_without_metric()) {
    EXPECT_TRUE(known.emplace(fact).second) << fact << " is in both lists, or twice";
  }
  return known;
}

// This fails for a new number in INFO until server/http/metric_specs.cc says whether it is a
// metric.
TEST(Metrics, EachNumberOfInfoIsAMetricOrLeftOut) {
  const std::set<std::string> known = known_fields();
  BusyHost host;
  const ClientState nobody;
  for (uint64_t leader : {1, 2, 0}) {
    host.lead(leader);
    std::set<std::string> numbers;
    for (const InfoNumber& number : info_numbers({host, nobody})) numbers.insert(number.field);
    EXPECT_THAT(known, IsSupersetOf(numbers));
    // Numbers that INFO writes as text would be missed above.
    constexpr std::array<std::string_view, 1> kAll = {"all"};
    std::istringstream lines(info_text({host, nobody}, kAll));
    for (std::string line; std::getline(lines, line);) {
      const size_t colon = line.find(':');
      if (colon == std::string::npos || line[0] == '#') continue;
      const std::string value = line.substr(colon + 1, line.size() - colon - 2);
      char* end = nullptr;
      std::strtod(value.c_str(), &end);
      const bool number = !value.empty() && *end == '\0';
      if (number) {
        EXPECT_THAT(known, Contains(line.substr(0, colon)));
      }
    }
  }
}

TEST(Metrics, AreWrittenAsPrometheusReadsThem) {
  BusyHost host;
  host.stats_field.errors["A\"B\\C\n"] = 2;
  const std::string text = metrics_text(host, host.process);
  for (const char* line : {
           "# TYPE raftkv_commands_total counter\nraftkv_commands_total{cmd=\"get\"} 3\n",
           "\nraftkv_commands_duration_seconds_total{cmd=\"get\"} 5e-06\n",
           "\nraftkv_errors_total{err=\"A\\\"B\\\\C\\n\"} 2\n",
           "\nraftkv_raft_is_leader 1\n",
           "\nraftkv_raft_peer_lag_entries{peer=\"2\"} 0\nraftkv_raft_peer_lag_entries{peer=\"3\"} "
           "0\n",
           "\nraftkv_raft_peer_round_trip_seconds{peer=\"2\"} 0.00025\n",
           "\nraftkv_db_keys{db=\"db0\"} 1\n",
           "\nraftkv_raft_sync_duration_seconds_bucket{le=\"0.0001\"} 1\n"
           "raftkv_raft_sync_duration_seconds_bucket{le=\"0.0002\"} 2\n"
           "raftkv_raft_sync_duration_seconds_bucket{le=\"0.0004\"} 2\n"
           "raftkv_raft_sync_duration_seconds_bucket{le=\"+Inf\"} 3\n"
           "raftkv_raft_sync_duration_seconds_sum 0.0009\n"
           "raftkv_raft_sync_duration_seconds_count 3\n",
           "\nraftkv_request_duration_seconds_bucket{le=\"6.4e-05\"} 0\n"
           "raftkv_request_duration_seconds_bucket{le=\"0.000128\"} 1\n",
       }) {
    EXPECT_THAT(text, HasSubstr(line));
  }
}

TEST(Metrics, StandTogetherAndAreReportedOnce) {
  BusyHost host;
  std::istringstream lines(metrics_text(host, host.process));
  std::set<std::string> described;
  std::set<std::string> samples;
  std::string current;
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("# TYPE ")) {
      current = line.substr(7, line.find(' ', 7) - 7);
      EXPECT_TRUE(described.insert(current).second) << line;
    }
    if (line.starts_with("#")) continue;
    EXPECT_TRUE(line.starts_with(current)) << line << " stands below " << current;
    EXPECT_TRUE(samples.insert(line.substr(0, line.rfind(' '))).second) << line;
  }
}

}  // namespace
}  // namespace raftkv::server
