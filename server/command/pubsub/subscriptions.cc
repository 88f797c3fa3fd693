#include "server/command/pubsub/subscriptions.h"

#include <algorithm>
#include <span>
#include <unordered_set>
#include <utility>

#include "base/memory_ceiling.h"

namespace raftkv::server {
namespace {

// The words of a message before its channel: its kind, and perhaps the pattern.
using Heading = std::span<const std::string_view>;

std::string encode_heading(Heading heading, resp::Protocol protocol) {
  resp::ReplyBuffer buffer;
  resp::ReplyWriter writer(buffer, protocol);
  writer.push(heading.size() + 2);
  for (const std::string_view word : heading) writer.bulk(word);
  return std::move(buffer.text());
}

std::string encode_body(const Publication& publication) {
  resp::ReplyBuffer buffer;
  resp::ReplyWriter writer(buffer);
  writer.bulk(publication.channel);
  writer.bulk(publication.message);
  return std::move(buffer.text());
}

}  // namespace

size_t Subscriber::subscribed(ChannelKind kind) const {
  if (kind == ChannelKind::kShard) return names(kind).size();
  return names(ChannelKind::kChannel).size() + names(ChannelKind::kPattern).size();
}

bool Subscriber::subscribed_to_any() const {
  return std::ranges::any_of(names_, [](const auto& names) { return !names.empty(); });
}

void Subscriptions::add(Subscriber& subscriber, ChannelKind kind, std::string_view name,
                        const Glob* compiled) {
  Subscriber::Names& names = subscriber.names_[static_cast<size_t>(kind)];
  if (names.contains(name)) return;
  const MemoryCeiling::UninterruptibleScope uninterruptible(name.size());
  const HeapMeter meter;
  const auto [at, is_new] = table(kind).try_emplace(std::string(name));
  SubscriberGroup& audience = at->second;
  if (is_new && kind == ChannelKind::kPattern) {
    audience.pattern = compiled != nullptr ? *compiled : Glob::compile(name).value();
  }
  if (is_new) audience.bytes = meter.growth();
  if (!subscriber.subscribed_to_any()) ++subscriber_count_;
  Subscriber::Subscription& subscription = names[at->first];
  subscription.position = audience.subscribers.insert(audience.subscribers.end(), &subscriber);
  subscription.bytes = meter.growth() + (is_new ? 0 : audience.bytes);
  subscriber.subscription_bytes_ += subscription.bytes;
}

void Subscriptions::remove(Subscriber& subscriber, ChannelKind kind, std::string_view name) {
  auto& names = subscriber.names_[static_cast<size_t>(kind)];
  const auto at = names.find(name);
  if (at == names.end()) return;
  subscriber.subscription_bytes_ -= at->second.bytes;
  const auto audience = table(kind).find(name);
  SubscriberGroup& group = audience->second;
  const auto position = at->second.position;
  (*position != nullptr ? group.subscribers : group.closing).erase(position);
  if (group.size() == 0) table(kind).erase(audience);
  names.erase(at);
  if (!subscriber.subscribed_to_any()) --subscriber_count_;
}

void Subscriptions::remove_all(Subscriber& subscriber) {
  for (size_t i = 0; i < kChannelKinds; ++i) {
    const auto kind = static_cast<ChannelKind>(i);
    while (!subscriber.names(kind).empty()) {
      remove(subscriber, kind, std::string(subscriber.names(kind).begin()->first));
    }
  }
}

template <typename Visit>
void Subscriptions::for_each_match(const Publication& publication, Visit visit) const {
  const bool to_shard = publication.to_shard;
  const std::string& channel = publication.channel;
  const Table& direct = table(to_shard ? ChannelKind::kShard : ChannelKind::kChannel);
  if (const auto at = direct.find(channel); at != direct.end()) {
    const std::string_view heading[] = {to_shard ? "smessage" : "message"};
    visit(at->second, heading);
  }
  if (to_shard || matching_ns_left_ == 0) return;
  for (const auto& [pattern, audience] : table(ChannelKind::kPattern)) {
    matching_ns_left_ -= std::min(matching_ns_left_, audience.pattern->cost_ns(channel.size()));
    if (matching_ns_left_ == 0) return disconnect_pattern_subscribers();
    if (!audience.pattern->matches(channel)) continue;
    const std::string_view heading[] = {"pmessage", pattern};
    visit(audience, heading);
  }
}

void Subscriptions::end_shard_channels(const std::function<bool(std::string_view)>& ends) {
  std::vector<std::pair<Subscriber*, std::string>> ended;
  for (const auto& [channel, audience] : table(ChannelKind::kShard)) {
    if (!ends(channel)) continue;
    for (Subscriber* subscriber : audience.subscribers) ended.emplace_back(subscriber, channel);
  }
  for (const auto& [subscriber, channel] : ended) {
    remove(*subscriber, ChannelKind::kShard, channel);
    resp::ReplyBuffer out;
    resp::ReplyWriter push(out, subscriber->push_protocol());
    push.push(3);
    push.bulk("sunsubscribe");
    push.bulk(channel);
    push.integer(static_cast<int64_t>(subscriber->subscribed(ChannelKind::kShard)));
    subscriber->push_copy(out.str());
  }
}

void Subscriptions::disconnect_pattern_subscribers() const {
  for (const auto& [pattern, audience] : table(ChannelKind::kPattern)) {
    for (Subscriber* subscriber : audience.subscribers) subscriber->disconnect();
  }
}

// The body may be long, so it is encoded once, however many patterns match.
size_t Subscriptions::deliver(const Publication& publication) const {
  size_t sent = 0;
  std::string body;
  PushMessage shared_body;
  for_each_match(publication, [&](const SubscriberGroup& group, Heading heading) {
    std::list<Subscriber*>& subscribers = group.subscribers;
    if (subscribers.empty()) return;
    pushing_ns_left_ -= std::min(pushing_ns_left_, subscribers.size() * kPushCostNs);
    if (body.empty()) shared_body.bytes = body = encode_body(publication);
    const std::string resp2 = encode_heading(heading, resp::Protocol::kResp2);
    const std::string resp3 = encode_heading(heading, resp::Protocol::kResp3);
    for (auto next = subscribers.begin(); next != subscribers.end();) {
      const auto at = next++;
      Subscriber& subscriber = **at;
      if (pushing_ns_left_ == 0) subscriber.disconnect();
      if (subscriber.is_closing()) {
        *at = nullptr;
        group.closing.splice(group.closing.end(), subscribers, at);
        continue;
      }
      subscriber.push_copy(subscriber.push_protocol() == resp::Protocol::kResp3 ? resp3 : resp2);
      subscriber.push(shared_body);
    }
    sent += subscribers.size();
  });
  return sent;
}

size_t Subscriptions::subscribers_of(const Publication& publication) const {
  size_t count = 0;
  for_each_match(publication,
                 [&](const SubscriberGroup& group, Heading) { count += group.subscribers.size(); });
  return count;
}

size_t Subscriptions::subscribers_of(ChannelKind kind, std::string_view name) const {
  const auto at = table(kind).find(name);
  return at == table(kind).end() ? 0 : at->second.subscribers.size();
}

size_t Subscriptions::disconnect_all() const {
  std::unordered_set<Subscriber*> disconnected;
  for (const Table& of_kind : tables_) {
    for (const auto& [name, audience] : of_kind) {
      for (Subscriber* subscriber : audience.subscribers) {
        if (disconnected.insert(subscriber).second) subscriber->disconnect();
      }
    }
  }
  return disconnected.size();
}

bool Subscriptions::empty() const {
  return std::ranges::all_of(tables_, &Table::empty);
}

void Subscriptions::for_each_name(ChannelKind kind,
                                  const std::function<void(std::string_view)>& visit) const {
  for (const auto& [name, audience] : table(kind)) visit(name);
}

}  // namespace raftkv::server
