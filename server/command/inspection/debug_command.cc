#include "server/command/inspection/debug_command.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <thread>

#include "server/command/args/args.h"
#include "server/command/config/config_command.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/subcommand_text.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::server {
namespace {

// DEBUG OBJECT. It describes the value on this node, leader or not.
void describe_object(LocalContext& context) {
  const data::Keyspace& keyspace = context.host.dataset.databases().at(context.client.database);
  data::Clock clock =
      data::Clock::at(static_cast<data::TimeMs>(context.host.dataset.log_time_us() / 1000));
  const data::Entry* entry = keyspace.find(context.args[2], clock);
  if (entry == nullptr) return context.reply.error(kNoSuchKey);
  const storage::ValueDump dump = storage::dump_value(data::share(*entry));
  // The bytes of a DUMP payload that are not the value: type (1), RDB version (2), checksum (8).
  constexpr size_t kAround = 1 + 2 + 8;
  const size_t length = dump.head.size() + dump.shared.string().size() + dump.tail.size() - kAround;
  context.reply.simple(fmt::format("Value at:{} refcount:1 encoding:{} serializedlength:{}",
                                   static_cast<const void*>(entry), data::encoding_of(*entry),
                                   length));
}

// DEBUG PROTOCOL: a sample reply of each RESP type, as in Redis, for tests of client libraries.
struct ProtocolReply {
  std::string_view type;
  void (*write)(resp::ReplyWriter&);
};
void reply_three_integers(resp::ReplyWriter& reply) {
  for (int i = 0; i < 3; ++i) reply.integer(i);
}
constexpr ProtocolReply kProtocolReplies[] = {
    {"string", [](resp::ReplyWriter& reply) { reply.bulk("Hello World"); }},
    {"integer", [](resp::ReplyWriter& reply) { reply.integer(12345); }},
    {"double", [](resp::ReplyWriter& reply) { reply.double_value(3.141); }},
    {"bignum",
     [](resp::ReplyWriter& reply) { reply.big_number("1234567999999999999999999999999999999"); }},
    {"null", [](resp::ReplyWriter& reply) { reply.null(); }},
    {"array",
     [](resp::ReplyWriter& reply) {
       reply.array(3);
       reply_three_integers(reply);
     }},
    {"set",
     [](resp::ReplyWriter& reply) {
       reply.set(3);
       reply_three_integers(reply);
     }},
    {"map",
     [](resp::ReplyWriter& reply) {
       reply.map(3);
       for (int i = 0; i < 3; ++i) {
         reply.integer(i);
         reply.boolean(i == 1);
       }
     }},
    {"attrib",
     [](resp::ReplyWriter& reply) {
       if (reply.protocol() == resp::Protocol::kResp3) {
         reply.buffer().text().append("|1\r\n");
         reply.bulk("key-popularity");
         reply.array(2);
         reply.bulk("key:123");
         reply.integer(90);
       }
       reply.bulk("Some real reply following the attribute");
     }},
    {"push",
     [](resp::ReplyWriter& reply) {
       if (reply.protocol() != resp::Protocol::kResp3) {
         return reply.error("ERR RESP2 is not supported by this command");
       }
       reply.bulk("Some real reply following the push reply");  // although it comes first
       reply.push(2);
       reply.bulk("server-cpu-usage");
       reply.integer(42);
     }},
    {"true", [](resp::ReplyWriter& reply) { reply.boolean(true); }},
    {"false", [](resp::ReplyWriter& reply) { reply.boolean(false); }},
    {"verbatim",
     [](resp::ReplyWriter& reply) { reply.verbatim("txt", "This is a verbatim\nstring"); }},
};

void show_protocol(LocalContext& context) {
  const auto* const found = std::ranges::find_if(kProtocolReplies, [&](const ProtocolReply& one) {
    return same_word(one.type, context.args[2]);
  });
  if (found != std::end(kProtocolReplies)) return found->write(context.reply);
  context.reply.error(
      "ERR Wrong protocol type name. Please use one of the following: "
      "string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false");
}

void debug_error(LocalContext& context) {
  context.reply.error(context.args[2]);
}

void set_active_expiry(LocalContext& context) {
  context.host.services.set_active_expiry(parse_integer(context.args[2]).value_or(0) != 0);
  context.reply.ok();
}

uint64_t seconds_as_us(std::string_view text) {
  constexpr long double kLongestS = 1e9L;
  const long double seconds = parse_long_double(text).value_or(0);
  return static_cast<uint64_t>(std::clamp(seconds, 0.0L, kLongestS) * 1e6L);
}

std::chrono::steady_clock::time_point deadline_after_seconds(std::string_view seconds) {
  return std::chrono::steady_clock::now() + std::chrono::microseconds(seconds_as_us(seconds));
}

void spin(LocalContext& context) {
  const auto end = deadline_after_seconds(context.args[2]);
  while (std::chrono::steady_clock::now() < end) {
  }
  context.reply.ok();
}

void block(LocalContext& context) {
  std::this_thread::sleep_until(deadline_after_seconds(context.args[2]));
  context.reply.ok();
}

void help(LocalContext& context);

struct DebugCommand {
  std::string_view name;
  std::string_view argument;  // empty if the subcommand has none
  std::string_view summary;
  void (*run)(LocalContext&);
};
constexpr std::string_view kSleep = "SLEEP";
constexpr DebugCommand kDebugCommands[] = {
    {"BLOCK", "<seconds>", "Blocks the main thread to simulate a deadlock.", block},
    {"ERROR", "<string>", "Returns the specified error.", debug_error},
    {"OBJECT", "<key>", "Shows how this node stores the value of a key.", describe_object},
    {"PROTOCOL", "<type>", "Returns a sample reply of the specified type.", show_protocol},
    {"SET-ACTIVE-EXPIRE", "<0|1>",
     "Enables or disables background deletion of expired keys while this node is the leader.",
     set_active_expiry},
    {kSleep, "<seconds>",
     "Pauses all clients of this node. The node continues to participate in Raft.", nullptr},
    {"SPIN", "<seconds>", "Keeps the main thread busy to simulate a slow command.", spin},
    {"HELP", "", "Prints this help.", help},
};

void help(LocalContext& context) {
  context.reply.array(1 + 2 * std::size(kDebugCommands));
  context.reply.simple("DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
  for (const DebugCommand& command : kDebugCommands) {
    std::string line(command.name);
    if (!command.argument.empty()) line.append(" ").append(command.argument);
    context.reply.simple(line);
    context.reply.simple("    " + std::string(command.summary));
  }
}

constexpr ArgDoc kArguments[] = {arg::string("subcommand"), arg::string("argument").optional()};

}  // namespace

std::optional<uint64_t> debug_sleep_us(Args args) {
  if (args.size() != 3 || !same_word(args[1], kSleep)) return std::nullopt;
  return seconds_as_us(args[2]);
}

bool debug_allowed(LocalContext& context) {
  const std::string allowed = setting_value(context.host, "enable-debug-command");
  if (allowed == "yes" || (allowed == "local" && context.client.from_loopback)) return true;
  context.reply.error(
      "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you "
      "can run it from a local connection, otherwise you need to set this option in the "
      "configuration file, and then restart the server.");
  return false;
}

void debug(LocalContext& context) {
  const Args args = context.args;
  const auto* const found = std::ranges::find_if(kDebugCommands, [&](const DebugCommand& one) {
    return same_word(one.name, args[1]) && args.size() == (one.argument.empty() ? 2 : 3);
  });
  if (found == std::end(kDebugCommands) || found->run == nullptr) {
    return context.reply.error(unknown_arguments(args));
  }
  found->run(context);
}

std::span<const CommandSpec> debug_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "debug",
       .arity = -2,
       .flags = kAdmin | kNoScript | kLoading | kStale | kTimesItself,
       .keys = {},
       .session = SessionOperation::kDebug,
       .group = "server",
       .summary = "Provides aids for tests and troubleshooting.",
       .since = "1.0.0",
       .complexity = "Depends on the subcommand.",
       .arguments = kArguments,
       .remark = "Requires `--enable_debug_command`. `SLEEP` pauses the node's clients, "
                 "not the node itself. `ERROR`, `OBJECT`, "
                 "`PROTOCOL` and `SET-ACTIVE-EXPIRE` are also supported. "
                 "`SPIN` and `BLOCK` occupy the main thread for the specified number of seconds.",
       .audited = true},
  };
  return kCommands;
}

}  // namespace raftkv::server
