// The declarations of the commands on channels.

#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/core/session_commands.h"
#include "server/command/pubsub/handlers.h"

namespace raftkv::server::pubsub {
namespace {

constexpr ArgDoc kPattern[] = {{.name = "pattern", .type = "pattern"}};
constexpr ArgDoc kPatterns[] = {
    {.name = "pattern", .type = "block", .flags = ArgDoc::kMultiple, .children = kPattern}};
constexpr ArgDoc kOptionalPattern[] = {
    {.name = "pattern", .type = "pattern", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kOptionalPatterns[] = {
    {.name = "pattern", .type = "pattern", .flags = ArgDoc::kOptional | ArgDoc::kMultiple}};
constexpr ArgDoc kChannels[] = {{.name = "channel", .type = "string", .flags = ArgDoc::kMultiple}};
constexpr ArgDoc kOptionalChannels[] = {
    {.name = "channel", .type = "string", .flags = ArgDoc::kOptional | ArgDoc::kMultiple}};
constexpr ArgDoc kShardChannels[] = {
    {.name = "shardchannel", .type = "string", .flags = ArgDoc::kMultiple}};
constexpr ArgDoc kOptionalShardChannels[] = {
    {.name = "shardchannel", .type = "string", .flags = ArgDoc::kOptional | ArgDoc::kMultiple}};
constexpr ArgDoc kMessage[] = {{.name = "channel", .type = "string"},
                               {.name = "message", .type = "string"}};
constexpr ArgDoc kShardMessage[] = {{.name = "shardchannel", .type = "string"},
                                    {.name = "message", .type = "string"}};

constexpr CommandFlags kAnytime = kPubsub | kLoading | kStale;
constexpr CommandFlags kListening = kAnytime | kNoScript | kAllowSubscribed;

constexpr CommandSpec listening(const char* name, int arity, CommandFlags flags, KeySpecs keys,
                                LocalHandler handler, const char* summary, const char* since,
                                std::span<const ArgDoc> arguments) {
  return {.name = name,
          .arity = arity,
          .flags = kListening | flags,
          .keys = keys,
          .local = handler,
          .group = "pubsub",
          .summary = summary,
          .since = since,
          .complexity = "O(N) with N names",
          .arguments = arguments,
          .remark = "In a transaction that is undone, it closes the connection."};
}

constexpr CommandSpec publishing(const char* name, KeySpecs keys, const char* summary,
                                 const char* since, std::span<const ArgDoc> arguments) {
  return {.name = name,
          .arity = 3,
          .flags = kAnytime | kFast,
          .keys = keys,
          .session = &SessionCommands::publish,
          .group = "pubsub",
          .summary = summary,
          .since = since,
          .complexity = "O(N+M) with N listeners and M patterns",
          .arguments = arguments,
          .remark = "Reaches the subscribers of all nodes, and counts those of this one."};
}

constexpr CommandSpec looking(const char* name, int arity, LocalHandler handler,
                              const char* summary, const char* since, const char* complexity,
                              std::span<const ArgDoc> arguments = {}) {
  return {.name = name,
          .arity = arity,
          .flags = kAnytime,
          .keys = {},
          .local = handler,
          .group = "pubsub",
          .summary = summary,
          .since = since,
          .complexity = complexity,
          .arguments = arguments,
          .remark = "Covers this node only."};
}

constexpr char kOfChannels[] = "O(N) with N channels";
constexpr CommandSpec kSubcommands[] = {
    looking("channels", -2, pubsub::channels, "Lists the channels that have subscribers.", "2.8.0",
            kOfChannels, kOptionalPattern),
    {.name = "help",
     .arity = 2,
     .flags = kLoading | kStale,
     .keys = {},
     .local = reply_help,
     .group = "pubsub",
     .summary = "Lists the subcommands.",
     .since = "6.2.0",
     .complexity = "O(1)"},
    looking("numpat", 2, pubsub::patterns, "Returns how many patterns have subscribers.", "2.8.0",
            "O(1)"),
    looking("numsub", -2, pubsub::numbers, "Returns how many subscribers channels have.", "2.8.0",
            kOfChannels, kOptionalChannels),
    looking("shardchannels", -2, pubsub::shard_channels,
            "Lists the shard channels that have subscribers.", "7.0.0", kOfChannels,
            kOptionalPattern),
    looking("shardnumsub", -2, pubsub::shard_numbers,
            "Returns how many subscribers shard channels have.", "7.0.0", kOfChannels,
            kOptionalShardChannels),
};

}  // namespace

std::span<const CommandSpec> commands() {
  static constexpr CommandSpec kCommands[] = {
      listening("subscribe", -2, kSubscribesToChannels, {}, pubsub::subscribe,
                "Listens to channels.", "2.0.0", kChannels),
      listening("unsubscribe", -1, 0, {}, pubsub::unsubscribe, "Listens to channels no more.",
                "2.0.0", kOptionalChannels),
      listening("psubscribe", -2, kSubscribesToPatterns, {}, pubsub::psubscribe,
                "Listens to all channels whose names match a pattern.", "2.0.0", kPatterns),
      listening("punsubscribe", -1, 0, {}, pubsub::punsubscribe, "Listens to patterns no more.",
                "2.0.0", kOptionalPatterns),
      listening("ssubscribe", -2, kSubscribesToChannels, keys_from(1, kKeyNotKey),
                pubsub::ssubscribe, "Listens to shard channels.", "7.0.0", kShardChannels),
      listening("sunsubscribe", -1, 0, keys_from(1, kKeyNotKey), pubsub::sunsubscribe,
                "Listens to shard channels no more.", "7.0.0", kOptionalShardChannels),
      publishing("publish", {}, "Sends a message to all who listen to a channel.", "2.0.0",
                 kMessage),
      publishing("spublish", one_key(kKeyNotKey),
                 "Sends a message to all who listen to a shard channel.", "7.0.0", kShardMessage),
      {.name = "pubsub",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "pubsub",
       .summary = "Shows the subscribers.",
       .since = "2.8.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = kSubcommands},
  };
  return kCommands;
}

}  // namespace raftkv::server::pubsub
