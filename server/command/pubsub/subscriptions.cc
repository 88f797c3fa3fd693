#include "server/command/pubsub/subscriptions.h"

#include <algorithm>
#include <span>
#include <utility>

#include "server/command/args/glob.h"

namespace raftkv::server {
namespace {

// A message in the form of either protocol. Each form is written when it is first needed.
class Message {
 public:
  explicit Message(std::span<const std::string_view> parts) : parts_(parts) {}

  std::string_view in(resp::Protocol protocol) {
    std::string& bytes = protocol == resp::Protocol::kResp3 ? resp3_ : resp2_;
    if (!bytes.empty()) return bytes;
    resp::ReplyBuffer buffer;
    resp::ReplyWriter writer(buffer, protocol);
    writer.push(parts_.size());
    for (const std::string_view part : parts_) writer.bulk(part);
    return bytes = std::move(buffer.text());
  }

 private:
  std::span<const std::string_view> parts_;
  std::string resp2_;
  std::string resp3_;
};

size_t send(const std::vector<Listener*>& listeners, Message message) {
  for (Listener* listener : listeners) listener->push(message.in(listener->listens_in()));
  return listeners.size();
}

}  // namespace

size_t Listener::subscribed(ChannelKind kind) const {
  if (kind == ChannelKind::kShard) return names(kind).size();
  return names(ChannelKind::kChannel).size() + names(ChannelKind::kPattern).size();
}

bool Listener::subscribed_to_any() const {
  return std::ranges::any_of(names_, [](const auto& names) { return !names.empty(); });
}

void Subscriptions::add(Listener& listener, ChannelKind kind, std::string_view name) {
  if (!listener.names_[static_cast<size_t>(kind)].emplace(name).second) return;
  table(kind)[std::string(name)].push_back(&listener);
}

void Subscriptions::remove(Listener& listener, ChannelKind kind, std::string_view name) {
  auto& names = listener.names_[static_cast<size_t>(kind)];
  const auto at = names.find(name);
  if (at == names.end()) return;
  const auto listeners = table(kind).find(name);
  std::erase(listeners->second, &listener);
  if (listeners->second.empty()) table(kind).erase(listeners);
  names.erase(at);
}

void Subscriptions::remove_all(Listener& listener) {
  for (size_t i = 0; i < kChannelKinds; ++i) {
    const auto kind = static_cast<ChannelKind>(i);
    while (!listener.names(kind).empty()) {
      remove(listener, kind, std::string(*listener.names(kind).begin()));
    }
  }
}

template <typename Visit>
void Subscriptions::for_each_match(const Publication& publication, Visit visit) const {
  const auto& [to_shard, channel, message] = publication;
  const Table& direct = table(to_shard ? ChannelKind::kShard : ChannelKind::kChannel);
  if (const auto at = direct.find(channel); at != direct.end()) {
    const std::string_view parts[] = {to_shard ? "smessage" : "message", channel, message};
    visit(at->second, parts);
  }
  if (to_shard) return;
  for (const auto& [pattern, listeners] : table(ChannelKind::kPattern)) {
    if (!glob_match(pattern, channel)) continue;
    const std::string_view parts[] = {"pmessage", pattern, channel, message};
    visit(listeners, parts);
  }
}

size_t Subscriptions::deliver(const Publication& publication) const {
  size_t sent = 0;
  for_each_match(publication, [&](const std::vector<Listener*>& listeners,
                                  std::span<const std::string_view> parts) {
    sent += send(listeners, Message(parts));
  });
  return sent;
}

size_t Subscriptions::listeners_of(const Publication& publication) const {
  size_t count = 0;
  for_each_match(publication,
                 [&](const std::vector<Listener*>& listeners, std::span<const std::string_view>) {
                   count += listeners.size();
                 });
  return count;
}

size_t Subscriptions::listeners_of(ChannelKind kind, std::string_view name) const {
  const auto at = table(kind).find(name);
  return at == table(kind).end() ? 0 : at->second.size();
}

bool Subscriptions::empty() const {
  return std::ranges::all_of(tables_, &Table::empty);
}

void Subscriptions::for_each_name(ChannelKind kind,
                                  const std::function<void(std::string_view)>& visit) const {
  for (const auto& [name, listeners] : table(kind)) visit(name);
}

}  // namespace raftkv::server
