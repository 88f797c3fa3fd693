#include "server/command/inspection/slow_log.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "server/command/args/arg_reader.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/core/secrets.h"
#include "server/command/inspection/command_timing.h"
#include "server/command/inspection/introspection_command.h"

namespace raftkv::server {
namespace {

std::string truncate_logged_argument(std::string_view word) {
  if (word.size() <= SlowLog::kWordBytesMax) return std::string(word);
  return fmt::format("{}... ({} more bytes)", word.substr(0, SlowLog::kWordBytesMax),
                     word.size() - SlowLog::kWordBytesMax);
}

void slowlog_get(LocalContext& context) {
  if (context.args.size() > 3) return reply_too_many_arguments(context);
  const std::deque<SlowCommand>& all = context.host.services.command_timing().slow_log().all();
  ArgReader in(context.args, 2);
  const int64_t wanted =
      in.more() ? in.number({.min = -1}, "ERR count should be greater than or equal to -1") : 10;
  if (in.failed()) return context.reply.error(in.error());
  const size_t count = std::min(static_cast<size_t>(wanted), all.size());  // -1: all
  resp::ReplyWriter& reply = context.reply;
  reply.array(count);
  for (const SlowCommand& command : std::views::take(all, count)) {
    reply.array(6);
    reply.integer(static_cast<int64_t>(command.id));
    reply.integer(static_cast<int64_t>(command.time_s));
    reply.integer(static_cast<int64_t>(command.took_us));
    reply.array(command.words.size());
    for (const std::string& word : command.words) reply.bulk(word);
    reply.bulk(command.address);
    reply.bulk(command.name);
  }
}

void slowlog_len(LocalContext& context) {
  context.reply.integer(
      static_cast<int64_t>(context.host.services.command_timing().slow_log().all().size()));
}

void slowlog_reset(LocalContext& context) {
  context.host.services.command_timing().slow_log().clear();
  context.reply.ok();
}

constexpr ArgDoc kCountArguments[] = {arg::integer("count").optional()};

constexpr CommandFlags kSlowlogFlags = kAdmin | kLoading | kStale;
constexpr char kSlowlogRemark[] =
    "Each node has its own slow log. "
    "Durations do not include the time spent committing a write to the Raft log.";

}  // namespace

void SlowLog::add(const CommandSpec& spec, Args args, uint64_t took_us, const ClientState* client,
                  uint64_t time_s) {
  SlowCommand& command =
      commands_.emplace_front(SlowCommand{.id = next_id_++, .time_s = time_s, .took_us = took_us});
  const size_t shown = args.size() > kWordsMax ? kWordsMax - 1 : args.size();
  for (size_t i = 0; i < shown; ++i) {
    command.words.push_back(
        truncate_logged_argument(is_secret(spec, args, i) ? kRedacted : args[i]));
  }
  if (shown < args.size()) {
    command.words.push_back(fmt::format("... ({} more arguments)", args.size() - shown));
  }
  command.address = client == nullptr ? "?:0" : client->address;
  if (client != nullptr) command.name = client->name;
  while (commands_.size() > length_max_) commands_.pop_back();
}

std::span<const CommandSpec> slowlog_subcommands() {
  static const CommandSpec kSubcommands[] = {
      {.name = "get",
       .arity = -2,
       .flags = kSlowlogFlags,
       .keys = {},
       .local = slowlog_get,
       .group = "server",
       .summary = "Returns the most recent slow log entries.",
       .since = "2.2.12",
       .complexity = "O(N), where N is the number of entries returned",
       .arguments = kCountArguments,
       .remark = kSlowlogRemark,
       .tips = "request_policy:all_nodes nondeterministic_output"},
      {.name = "len",
       .arity = 2,
       .flags = kSlowlogFlags,
       .keys = {},
       .local = slowlog_len,
       .group = "server",
       .summary = "Returns the length of the slow log.",
       .since = "2.2.12",
       .complexity = "O(1)",
       .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output"},
      {.name = "reset",
       .arity = 2,
       .flags = kSlowlogFlags,
       .keys = {},
       .local = slowlog_reset,
       .group = "server",
       .summary = "Clears the slow log.",
       .since = "2.2.12",
       .complexity = "O(N), where N is the number of entries in the slow log",
       .tips = "request_policy:all_nodes response_policy:all_succeeded",
       .audited = true},
      help_subcommand("server", "6.2.0"),
  };
  return kSubcommands;
}

}  // namespace raftkv::server
