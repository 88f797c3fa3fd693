#include "server/command/inspection/latency_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <vector>

#include "base/plural.h"
#include "server/command/args/args.h"

namespace raftkv::server {
namespace {

constexpr size_t kColumns = 80;
constexpr size_t kRows = 4;
constexpr std::string_view kBarLevelCharacters =
    "_o#";  // the characters of a row, from low to high

struct Bar {
  size_t height = 0;  // in steps of kBarLevelCharacters, three per row
  std::string label;  // the sample's age, written vertically below the bar
};

std::string age_text(uint64_t seconds) {
  constexpr uint64_t kMinute = 60;
  constexpr uint64_t kHour = 60 * kMinute;
  constexpr uint64_t kDay = 24 * kHour;
  if (seconds < kMinute) return fmt::format("{}s", seconds);
  if (seconds < kHour) return fmt::format("{}m", seconds / kMinute);
  if (seconds < kDay) return fmt::format("{}h", seconds / kHour);
  return fmt::format("{}d", seconds / kDay);
}

uint64_t sample_age_s(uint64_t time_s, uint64_t now_s) {
  return now_s - std::min(now_s, time_s);
}

char bar_character_at(const Bar& bar, size_t row_above_ground) {
  const size_t below = row_above_ground * kBarLevelCharacters.size();
  if (bar.height < below) return ' ';
  const size_t level = bar.height - below;
  return level < kBarLevelCharacters.size() ? kBarLevelCharacters[level] : '|';
}

void draw_graph_bars(std::span<const Bar> bars, std::string& out) {
  const auto line = [&](auto character_of) {
    for (const Bar& bar : bars) out += character_of(bar);
    out += '\n';
  };
  for (size_t row = kRows; row > 0; --row) {
    line([row](const Bar& bar) { return bar_character_at(bar, row - 1); });
  }
  line([](const Bar&) { return ' '; });
  size_t longest = 0;
  for (const Bar& bar : bars) longest = std::max(longest, bar.label.size());
  for (size_t i = 0; i < longest; ++i) {
    line([i](const Bar& bar) { return i < bar.label.size() ? bar.label[i] : ' '; });
  }
}

struct LatencyEventSummary {
  uint64_t average_ms = 0;
  uint64_t deviation_ms = 0;  // the mean of the differences from the average
  double interval_s = 0;      // average time between two samples
};

LatencyEventSummary summary_of(const LatencyMonitor::Event& event, uint64_t now_s) {
  const uint64_t count = event.samples.size();
  uint64_t sum = 0;
  for (const auto& sample : event.samples) sum += sample.ms;
  LatencyEventSummary summary{.average_ms = sum / count};
  uint64_t differences = 0;
  for (const auto& sample : event.samples) {
    differences +=
        std::max(sample.ms, summary.average_ms) - std::min(sample.ms, summary.average_ms);
  }
  summary.deviation_ms = differences / count;
  const uint64_t period_s =
      std::max<uint64_t>(sample_age_s(event.samples.front().time_s, now_s), 1);
  summary.interval_s = static_cast<double>(period_s) / static_cast<double>(count);
  return summary;
}

std::string slow_log_advice(const CommandTimingOptions& options) {
  const auto threshold_us = static_cast<int64_t>(options.latency_threshold_ms * 1000);
  if (options.slower_than_us >= 0 && options.slower_than_us <= threshold_us) {
    return "Use SLOWLOG GET to see which commands were slow and which clients sent them.";
  }
  return fmt::format(
      "Run CONFIG SET slowlog-log-slower-than {} so "
      "that these commands are recorded in the slow log, and then check SLOWLOG GET.",
      threshold_us);
}

std::vector<std::string> advice_for(std::string_view kind, const CommandTimingOptions& options) {
  if (kind == "command") {
    return {slow_log_advice(options),
            "Commands that read or write an entire large value are slow. "
            "Split the value into smaller keys, or use commands that access only part of it."};
  }
  if (kind == "fast-command") {
    return {
        "Commands that are normally fast were slow. The process was starved of CPU time, "
        "or its memory was swapped out. Check for other CPU-intensive programs, "
        "and for resource limits on this process or its virtual machine."};
  }
  if (kind == kSyncEvent) {
    return {
        "Each write waits until a majority of the nodes have synced it to disk. Check for other "
        "programs that write to this disk, and prefer a local disk with low fsync latency."};
  }
  return {
      "While the event loop is busy, all clients of this node wait. "
      "Check the command and fast-command events to see whether a command was the cause."};
}

}  // namespace

std::string latency_graph(std::string_view kind, const LatencyMonitor::Event& event,
                          uint64_t now_s) {
  const auto [low, high] = std::ranges::minmax(event.samples, {}, &LatencyMonitor::Sample::ms);
  std::string out = fmt::format("{} - high {} ms, low {} ms (all time high {} ms)\n{:-<{}}\n", kind,
                                high.ms, low.ms, event.worst_ms, "", kColumns);
  constexpr size_t kHighest = kRows * kBarLevelCharacters.size() - 1;
  const uint64_t range = std::max<uint64_t>(high.ms - low.ms, 1);
  std::vector<Bar> bars;
  for (const auto& sample : event.samples) {
    const uint64_t height = (sample.ms - low.ms) * (kHighest + 1) / range;
    bars.push_back(
        {std::min<size_t>(height, kHighest), age_text(sample_age_s(sample.time_s, now_s))});
  }
  for (size_t first = 0; first < bars.size(); first += kColumns) {
    if (first != 0) out += '\n';
    draw_graph_bars(std::span(bars).subspan(first, std::min(kColumns, bars.size() - first)), out);
  }
  return out;
}

std::string latency_report(const CommandTiming& timing, uint64_t now_s) {
  const LatencyMonitor::Events& events = timing.latency().events();
  const CommandTimingOptions& options = timing.options();
  if (events.empty() && options.latency_threshold_ms == 0) {
    return "Latency monitoring is disabled. Use CONFIG SET latency-monitor-threshold "
           "MILLISECONDS to record events that take at least that long.\n";
  }
  if (events.empty()) {
    return fmt::format("No latency spikes of {} ms or more have been recorded.\n",
                       options.latency_threshold_ms);
  }
  std::string out;
  std::string advice;
  for (const auto& [kind, event] : events) {
    const LatencyEventSummary summary = summary_of(event, now_s);
    out += fmt::format(
        "{}: {} (average {} ms, mean deviation {} ms, one every {:.2f} s). "
        "All-time maximum: {} ms.\n",
        kind, plural(event.samples.size(), "latency spike"), summary.average_ms,
        summary.deviation_ms, summary.interval_s, event.worst_ms);
    for (const std::string& line : advice_for(kind, options)) advice += "- " + line + "\n";
  }
  return out + "\nAdvice:\n\n" + advice;
}

std::optional<std::vector<double>> parse_percentiles(std::string_view text) {
  std::vector<double> percentiles;
  while (!text.empty()) {
    const std::string_view word = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(word.size() + 1, text.size()));
    if (word.empty()) continue;
    const std::optional<long double> value = parse_long_double(word);
    if (!value || *value < 0 || *value > 100) return std::nullopt;
    if (percentiles.size() == kPercentilesMax) return std::nullopt;
    percentiles.push_back(static_cast<double>(*value));
  }
  return percentiles;
}

}  // namespace raftkv::server
