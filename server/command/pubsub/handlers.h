// Handlers of the commands on channels. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {

// PUBLISH or SPUBLISH.
inline bool is_publish(const CommandSpec& spec) {
  return (spec.flags & kPubsub) != 0 && spec.session != SessionOperation::kNone;
}

// SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE.
inline bool is_subscribe(const CommandSpec& spec) {
  return (spec.flags & (kSubscribesToChannels | kSubscribesToPatterns)) != 0;
}

// These, or a form of UNSUBSCRIBE.
inline bool changes_subscriptions(const CommandSpec& spec) {
  return (spec.flags & kPubsub) != 0 && (spec.flags & kAllowSubscribed) != 0;
}

}  // namespace raftkv::server

namespace raftkv::server::pubsub {

// Implement SUBSCRIBE, UNSUBSCRIBE and their P and S variants on the given `subscriptions`.
// Unsubscribing without names ends all of the client's subscriptions of `kind`.
void subscribe_by_kind(Subscriptions& subscriptions, LocalContext& context, ChannelKind kind);
void unsubscribe_by_kind(Subscriptions& subscriptions, LocalContext& context, ChannelKind kind);

void subscribe(LocalContext& context);
void psubscribe(LocalContext& context);
void ssubscribe(LocalContext& context);
void unsubscribe(LocalContext& context);
void punsubscribe(LocalContext& context);
void sunsubscribe(LocalContext& context);

// PUBSUB
void channels(LocalContext& context);
void shard_channels(LocalContext& context);
void numsub(LocalContext& context);
void shardnumsub(LocalContext& context);
void numpat(LocalContext& context);

}  // namespace raftkv::server::pubsub
