// Handlers of the commands on channels. commands.cc has their CommandSpecs.
#pragma once

#include "server/command/core/command.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {

// PUBLISH or SPUBLISH.
inline bool is_publish(const CommandSpec& spec) {
  return (spec.flags & kPubsub) != 0 && spec.session != nullptr;
}

// SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE.
inline bool is_subscribe(const CommandSpec& spec) {
  return (spec.flags & (kSubscribesToChannels | kSubscribesToPatterns)) != 0;
}

}  // namespace raftkv::server

namespace raftkv::server::pubsub {

// What the six handlers below do, in any table. Without names, all subscriptions of the kind end.
void subscribe_in(Subscriptions& subscriptions, LocalContext& context, ChannelKind kind);
void unsubscribe_in(Subscriptions& subscriptions, LocalContext& context, ChannelKind kind);

void subscribe(LocalContext& context);
void psubscribe(LocalContext& context);
void ssubscribe(LocalContext& context);
void unsubscribe(LocalContext& context);
void punsubscribe(LocalContext& context);
void sunsubscribe(LocalContext& context);

// PUBSUB
void channels(LocalContext& context);
void shard_channels(LocalContext& context);
void numbers(LocalContext& context);
void shard_numbers(LocalContext& context);
void patterns(LocalContext& context);

}  // namespace raftkv::server::pubsub
