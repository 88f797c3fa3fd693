// LATENCY: events that took long, and the distribution of each command's times.

#include <fmt/format.h>

#include <vector>

#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/inspection/introspection_command.h"
#include "server/command/inspection/latency_text.h"

namespace raftkv::server {
namespace {

LatencyMonitor& monitor_of(LocalContext& context) {
  return context.host.services.command_timing().latency();
}

uint64_t now_s(const LocalContext& context) {
  return context.host.node.wall_us() / 1'000'000;
}

void reply_sample(resp::ReplyWriter& reply, const LatencyMonitor::Sample& sample) {
  reply.integer(static_cast<int64_t>(sample.time_s));
  reply.integer(static_cast<int64_t>(sample.ms));
}

void latest(LocalContext& context) {
  const LatencyMonitor::Events& events = monitor_of(context).events();
  context.reply.array(events.size());
  for (const auto& [kind, event] : events) {
    context.reply.array(4);
    context.reply.bulk(kind);
    reply_sample(context.reply, event.samples.back());
    context.reply.integer(static_cast<int64_t>(event.worst_ms));
  }
}

void history(LocalContext& context) {
  const LatencyMonitor::Events& events = monitor_of(context).events();
  const auto found = events.find(context.args[2]);
  if (found == events.end()) return context.reply.array(0);
  context.reply.array(found->second.samples.size());
  for (const LatencyMonitor::Sample& sample : found->second.samples) {
    context.reply.array(2);
    reply_sample(context.reply, sample);
  }
}

void graph(LocalContext& context) {
  const LatencyMonitor::Events& events = monitor_of(context).events();
  const auto found = events.find(context.args[2]);
  if (found == events.end()) {
    return context.reply.error(
        fmt::format("ERR No samples available for event '{}'", context.args[2]));
  }
  context.reply.verbatim("txt", latency_graph(found->first, found->second, now_s(context)));
}

void latency_doctor(LocalContext& context) {
  context.reply.verbatim("txt",
                         latency_report(context.host.services.command_timing(), now_s(context)));
}

void latency_reset(LocalContext& context) {
  LatencyMonitor& monitor = monitor_of(context);
  size_t forgotten = 0;
  if (context.args.size() == 2) forgotten = monitor.forget_all();
  for (const std::string_view kind : context.args.subspan(2)) forgotten += monitor.forget(kind);
  context.reply.integer(static_cast<int64_t>(forgotten));
}

// Writes one command's cumulative histogram for LATENCY HISTOGRAM. The bounds start at 1024 ns and
// double; each is rounded up to the end of Redis's bucket. Empty buckets are left out.
void reply_histogram(resp::ReplyWriter& reply, const DurationHistogram& times) {
  std::vector<std::pair<uint64_t, uint64_t>> steps;
  uint64_t before = 0;
  for (uint64_t ns = 1024; before < times.count(); ns *= 2) {
    const uint64_t calls = ns >= DurationHistogram::kEnd ? times.count() : times.below(ns);
    if (calls > before) steps.emplace_back((ns + ns / 128 - 1) / 1000, calls);
    before = calls;
  }
  reply.map(2);
  reply.bulk("calls");
  reply.integer(static_cast<int64_t>(times.count()));
  reply.bulk("histogram_usec");
  reply.map(steps.size());
  for (const auto& [us, calls] : steps) {
    reply.integer(static_cast<int64_t>(us));
    reply.integer(static_cast<int64_t>(calls));
  }
}

// The name of a command also stands for its subcommands. A command that is named twice is listed
// once, so the reply is never longer than without names.
void histogram(LocalContext& context) {
  std::map<std::string_view, const DurationHistogram*> unnamed;
  for (const auto& [name, stats] : context.host.node.stats().commands) {
    if (stats.times.count() != 0) unnamed.emplace(name, &stats.times);
  }
  std::vector<std::pair<std::string_view, const DurationHistogram*>> found;
  if (context.args.size() == 2) found.assign(unnamed.begin(), unnamed.end());
  for (const std::string_view word : context.args.subspan(2)) {
    const std::string name = lower_word(word);
    if (auto one = unnamed.extract(name)) found.emplace_back(one.key(), one.mapped());
    const std::string parent = name + '|';
    auto at = unnamed.lower_bound(parent);
    for (; at != unnamed.end() && at->first.starts_with(parent); at = unnamed.erase(at)) {
      found.emplace_back(*at);
    }
  }
  context.reply.map(found.size());
  for (const auto& [name, times] : found) {
    context.reply.bulk(name);
    reply_histogram(context.reply, *times);
  }
}

constexpr ArgDoc kEventArguments[] = {arg::string("event")};
constexpr ArgDoc kLatencyResetArguments[] = {arg::string("event").optional().multiple()};
constexpr ArgDoc kCommandsArguments[] = {arg::string("COMMAND").optional().multiple()};

constexpr CommandFlags kLatencyFlags = kAdmin | kNoScript | kLoading | kStale;
constexpr char kAllNodesTips[] =
    "nondeterministic_output request_policy:all_nodes response_policy:special";

}  // namespace

std::span<const CommandSpec> latency_subcommands() {
  static const CommandSpec kSubcommands[] = {
      {.name = "latest",
       .arity = 2,
       .flags = kLatencyFlags,
       .keys = {},
       .local = latest,
       .group = "server",
       .summary = "Returns the most recent latency sample of each event.",
       .since = "2.8.13",
       .complexity = "O(1)",
       .remark = "The events are `command`, `fast-command`, `aof-fsync-always` (an fsync of the "
                 "Raft log) and `event-loop` (a stall that delayed all clients).",
       .tips = kAllNodesTips},
      {.name = "history",
       .arity = 3,
       .flags = kLatencyFlags,
       .keys = {},
       .local = history,
       .group = "server",
       .summary = "Returns the latency samples of an event.",
       .since = "2.8.13",
       .complexity = "O(1)",
       .arguments = kEventArguments,
       .tips = kAllNodesTips},
      {.name = "graph",
       .arity = 3,
       .flags = kLatencyFlags,
       .keys = {},
       .local = graph,
       .group = "server",
       .summary = "Plots the latency samples of an event as an ASCII graph.",
       .since = "2.8.13",
       .complexity = "O(1)",
       .arguments = kEventArguments,
       .tips = kAllNodesTips},
      {.name = "doctor",
       .arity = 2,
       .flags = kLatencyFlags,
       .keys = {},
       .local = latency_doctor,
       .group = "server",
       .summary = "Reports latency spikes and suggests remedies.",
       .since = "2.8.13",
       .complexity = "O(1)",
       .tips = kAllNodesTips},
      {.name = "histogram",
       .arity = -2,
       .flags = kLatencyFlags,
       .keys = {},
       .local = histogram,
       .group = "server",
       .summary = "Returns a latency histogram for each command.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of commands reported",
       .arguments = kCommandsArguments,
       .remark = "Measures execution time only. "
                 "The time spent committing a write to the Raft log is not included.",
       .tips = kAllNodesTips},
      {.name = "reset",
       .arity = -2,
       .flags = kLatencyFlags,
       .keys = {},
       .local = latency_reset,
       .group = "server",
       .summary = "Clears the latency samples of events and returns the number of events cleared.",
       .since = "2.8.13",
       .complexity = "O(1)",
       .arguments = kLatencyResetArguments,
       .tips = "request_policy:all_nodes response_policy:agg_sum",
       .audited = true},
      help_subcommand("server", "2.8.13"),
  };
  return kSubcommands;
}

}  // namespace raftkv::server
