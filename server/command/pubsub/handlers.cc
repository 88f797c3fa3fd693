// SUBSCRIBE and its relatives, and PUBSUB.

#include "server/command/pubsub/handlers.h"

#include <string>
#include <utility>
#include <vector>

#include "base/pattern/glob.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server::pubsub {
namespace {

constexpr const char* kSubscribeReplyWords[] = {"subscribe", "psubscribe", "ssubscribe"};
constexpr const char* kUnsubscribeReplyWords[] = {"unsubscribe", "punsubscribe", "sunsubscribe"};

void reply_subscription_change(LocalContext& context, const char* word, ChannelKind kind,
                               std::optional<std::string_view> name) {
  context.reply.push(3);
  context.reply.bulk(word);
  if (name) {
    context.reply.bulk(*name);
  } else {
    context.reply.null();
  }
  context.reply.integer(static_cast<int64_t>(context.client.subscriber->subscribed(kind)));
}

void reply_names(LocalContext& context, ChannelKind kind) {
  const bool all = context.args.size() == 2;
  const auto pattern = Glob::compile(all ? "" : context.args[2]);
  if (!pattern) return context.reply.error(pattern.error().text);
  std::vector<std::string_view> names;
  context.host.services.subscriptions().for_each_name(kind, [&](std::string_view name) {
    if (all || pattern->matches(name)) names.push_back(name);
  });
  context.reply.array(names.size());
  for (const std::string_view name : names) context.reply.bulk(name);
}

void reply_subscriber_counts(LocalContext& context, ChannelKind kind) {
  const Args names = context.args.subspan(2);
  context.reply.array(2 * names.size());  // not a map, in RESP3 either
  for (const std::string_view name : names) {
    context.reply.bulk(name);
    const size_t subscribers = context.host.services.subscriptions().subscribers_of(kind, name);
    context.reply.integer(static_cast<int64_t>(subscribers));
  }
}

}  // namespace

void subscribe_by_kind(Subscriptions& subscriptions, LocalContext& context, ChannelKind kind) {
  const Args names = context.args.subspan(1);
  auto globs = Glob::compile_all(kind == ChannelKind::kPattern ? names : Args());
  if (!globs) return context.reply.error(globs.error().text);
  for (size_t i = 0; i < names.size(); ++i) {
    const Glob* pattern = globs->empty() ? nullptr : &(*globs)[i];
    subscriptions.add(*context.client.subscriber, kind, names[i], pattern);
    reply_subscription_change(context, kSubscribeReplyWords[static_cast<size_t>(kind)], kind,
                              names[i]);
  }
}

void unsubscribe_by_kind(Subscriptions& subscriptions, LocalContext& context, ChannelKind kind) {
  Subscriber& subscriber = *context.client.subscriber;
  std::vector<std::string> names(context.args.begin() + 1, context.args.end());
  if (names.empty()) {
    for (const auto& [name, subscription] : subscriber.names(kind)) names.push_back(name);
  }
  const char* word = kUnsubscribeReplyWords[static_cast<size_t>(kind)];
  for (const std::string& name : names) {
    subscriptions.remove(subscriber, kind, name);
    reply_subscription_change(context, word, kind, name);
  }
  if (names.empty()) reply_subscription_change(context, word, kind, std::nullopt);
}

void subscribe(LocalContext& context) {
  subscribe_by_kind(context.host.services.subscriptions(), context, ChannelKind::kChannel);
}
void psubscribe(LocalContext& context) {
  subscribe_by_kind(context.host.services.subscriptions(), context, ChannelKind::kPattern);
}
void ssubscribe(LocalContext& context) {
  subscribe_by_kind(context.host.services.subscriptions(), context, ChannelKind::kShard);
}
void unsubscribe(LocalContext& context) {
  unsubscribe_by_kind(context.host.services.subscriptions(), context, ChannelKind::kChannel);
}
void punsubscribe(LocalContext& context) {
  unsubscribe_by_kind(context.host.services.subscriptions(), context, ChannelKind::kPattern);
}
void sunsubscribe(LocalContext& context) {
  unsubscribe_by_kind(context.host.services.subscriptions(), context, ChannelKind::kShard);
}

void channels(LocalContext& context) {
  reply_names(context, ChannelKind::kChannel);
}
void shard_channels(LocalContext& context) {
  reply_names(context, ChannelKind::kShard);
}
void numsub(LocalContext& context) {
  reply_subscriber_counts(context, ChannelKind::kChannel);
}
void shardnumsub(LocalContext& context) {
  reply_subscriber_counts(context, ChannelKind::kShard);
}
void numpat(LocalContext& context) {
  const size_t numpat = context.host.services.subscriptions().names(ChannelKind::kPattern);
  context.reply.integer(static_cast<int64_t>(numpat));
}

}  // namespace raftkv::server::pubsub
