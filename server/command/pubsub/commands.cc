// The declarations of the commands on channels.

#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/pubsub/handlers.h"

namespace raftkv::server::pubsub {
namespace {

constexpr ArgDoc kPattern[] = {arg::pattern("pattern")};
constexpr ArgDoc kPatterns[] = {arg::block("pattern", kPattern).multiple()};
constexpr ArgDoc kOptionalPattern[] = {arg::pattern("pattern").optional()};
constexpr ArgDoc kOptionalPatterns[] = {arg::pattern("pattern").optional().multiple()};
constexpr ArgDoc kChannels[] = {arg::string("channel").multiple()};
constexpr ArgDoc kOptionalChannels[] = {arg::string("channel").optional().multiple()};
constexpr ArgDoc kShardChannels[] = {arg::string("shardchannel").multiple()};
constexpr ArgDoc kOptionalShardChannels[] = {arg::string("shardchannel").optional().multiple()};
constexpr ArgDoc kPublishArguments[] = {arg::string("channel"), arg::string("message")};
constexpr ArgDoc kSpublishArguments[] = {arg::string("shardchannel"), arg::string("message")};

constexpr CommandFlags kPubsubBaseFlags = kPubsub | kLoading | kStale;
constexpr CommandFlags kSubscriptionFlags = kPubsubBaseFlags | kNoScript | kAllowSubscribed;

constexpr CommandSpec subscription_spec(const char* name, int arity, CommandFlags flags,
                                        KeySpecs keys, LocalHandler handler, const char* summary,
                                        const char* since, std::span<const ArgDoc> arguments) {
  return {.name = name,
          .arity = arity,
          .flags = kSubscriptionFlags | flags,
          .keys = keys,
          .local = handler,
          .group = "pubsub",
          .summary = summary,
          .since = since,
          .complexity = "O(N), where N is the number of channels or patterns",
          .arguments = arguments,
          .remark =
              "If this command is part of a transaction that is rolled back, "
              "the connection is closed."};
}

constexpr CommandSpec publish_spec(const char* name, KeySpecs keys, const char* summary,
                                   const char* since, std::span<const ArgDoc> arguments) {
  return {
      .name = name,
      .arity = 3,
      .flags = kPubsubBaseFlags | kFast,
      .keys = keys,
      .session = SessionOperation::kPublish,
      .group = "pubsub",
      .summary = summary,
      .since = since,
      .complexity = "O(N+M), where N is the number of subscribers and M is the number of patterns",
      .arguments = arguments,
      .remark =
          "The message is delivered to subscribers on all nodes, "
          "but the reply counts only the subscribers on this node."};
}

constexpr CommandSpec pubsub_subcommand_spec(const char* name, int arity, LocalHandler handler,
                                             const char* summary, const char* since,
                                             const char* complexity,
                                             std::span<const ArgDoc> arguments = {}) {
  return {.name = name,
          .arity = arity,
          .flags = kPubsubBaseFlags,
          .keys = {},
          .local = handler,
          .group = "pubsub",
          .summary = summary,
          .since = since,
          .complexity = complexity,
          .arguments = arguments,
          .remark = "Reports only the subscriptions on this node."};
}

constexpr char kPerChannelComplexity[] = "O(N), where N is the number of channels";
constexpr CommandSpec kSubcommands[] = {
    pubsub_subcommand_spec("channels", -2, pubsub::channels,
                           "Lists the channels that have subscribers.", "2.8.0",
                           kPerChannelComplexity, kOptionalPattern),
    help_subcommand("pubsub", "6.2.0"),
    pubsub_subcommand_spec("numpat", 2, pubsub::numpat,
                           "Returns the number of patterns that have subscribers.", "2.8.0",
                           "O(1)"),
    pubsub_subcommand_spec("numsub", -2, pubsub::numsub,
                           "Returns the subscriber count of each specified channel.", "2.8.0",
                           kPerChannelComplexity, kOptionalChannels),
    pubsub_subcommand_spec("shardchannels", -2, pubsub::shard_channels,
                           "Lists the shard channels that have subscribers.", "7.0.0",
                           kPerChannelComplexity, kOptionalPattern),
    pubsub_subcommand_spec("shardnumsub", -2, pubsub::shardnumsub,
                           "Returns the subscriber count of each specified shard channel.", "7.0.0",
                           kPerChannelComplexity, kOptionalShardChannels),
};

}  // namespace

std::span<const CommandSpec> commands() {
  static constexpr CommandSpec kCommands[] = {
      subscription_spec("subscribe", -2, kSubscribesToChannels, {}, pubsub::subscribe,
                        "Subscribes to channels.", "2.0.0", kChannels),
      subscription_spec("unsubscribe", -1, 0, {}, pubsub::unsubscribe,
                        "Unsubscribes from channels.", "2.0.0", kOptionalChannels),
      subscription_spec("psubscribe", -2, kSubscribesToPatterns, {}, pubsub::psubscribe,
                        "Subscribes to all channels that match a pattern.", "2.0.0", kPatterns),
      subscription_spec("punsubscribe", -1, 0, {}, pubsub::punsubscribe,
                        "Unsubscribes from patterns.", "2.0.0", kOptionalPatterns),
      subscription_spec("ssubscribe", -2, kSubscribesToChannels, keys_from(1, kKeyNotKey),
                        pubsub::ssubscribe, "Subscribes to shard channels.", "7.0.0",
                        kShardChannels),
      subscription_spec("sunsubscribe", -1, 0, keys_from(1, kKeyNotKey), pubsub::sunsubscribe,
                        "Unsubscribes from shard channels.", "7.0.0", kOptionalShardChannels),
      publish_spec("publish", {}, "Publishes a message to a channel.", "2.0.0", kPublishArguments),
      publish_spec("spublish", one_key(kKeyNotKey), "Publishes a message to a shard channel.",
                   "7.0.0", kSpublishArguments),
      {.name = "pubsub",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "pubsub",
       .summary = "Inspects subscriptions.",
       .since = "2.8.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = kSubcommands},
  };
  return kCommands;
}

}  // namespace raftkv::server::pubsub
