#include "tests/sim/messages.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

namespace raftkv::sim {

namespace {

const std::string kEventKey = "event:";

}  // namespace

Pipeline MessageHistory::publish(Random& random) {
  if (random.chance(0.05)) return {plain({"CONFIG", "SET", "notify-keyspace-events", "Eg"})};
  const size_t number = messages_.size();
  const std::string text = std::to_string(number);
  const bool writes = random.chance(0.7);
  messages_.push_back({.writes = writes});
  Pipeline pipeline = {plain({"PUBLISH", "news", text})};
  const std::string key = kEventKey + text;
  if (writes && random.chance(0.5)) {
    pipeline = {plain({"MULTI"}),
                pipeline[0],
                plain({"SET", key, "1"}),
                plain({"DEL", key}),
                plain({"SETBIT", "published", text, "1"}),
                plain({"EXEC"})};
  } else if (writes) {
    pipeline = {plain({"EVAL",
                       "redis.call('PUBLISH', 'news', ARGV[1]) "
                       "redis.call('SET', KEYS[2], 1) redis.call('DEL', KEYS[2]) "
                       "return redis.call('SETBIT', KEYS[1], ARGV[1], 1)",
                       "2", "published", key, text})};
  }
  Step& last = pipeline.back();
  last.local = !writes;
  last.replied = [this, number](const Reply&) {
    messages_[number].acknowledged = true;
    return std::string();
  };
  last.lost = [this, number](bool maybe) { messages_[number].refused = !maybe; };
  return pipeline;
}

std::string MessageHistory::heard(uint64_t node, size_t number) {
  if (messages_.at(number).heard_by.insert(node).second) return {};
  return fmt::format("the subscriber of node {} got message {} twice", node, number);
}

void MessageHistory::heard_of_deletion(const std::string& key) {
  if (!key.starts_with(kEventKey)) return;
  messages_.at(std::stoull(key.substr(kEventKey.size()))).notified = true;
  ++key_events_;
}

std::string MessageHistory::check_final(uint64_t node, const FinalRead& read) const {
  const size_t first_expected = std::max(first_expected_.at(node), first_expected_anywhere_);
  for (size_t number = 0; number < messages_.size(); ++number) {
    const Message& message = messages_[number];
    if (message.acknowledged && number >= first_expected && !message.heard_by.contains(node)) {
      return fmt::format("the subscriber of node {} missed message {} and stayed connected", node,
                         number);
    }
    if (message.heard_by.empty() && !message.notified) continue;
    if (message.refused ||
        (message.writes && read({"GETBIT", "published", std::to_string(number)}).integer == 0)) {
      return fmt::format("{} {} was delivered, but its command never took effect",
                         message.heard_by.empty() ? "key event" : "message", number);
    }
  }
  return {};
}

uint64_t MessageHistory::deliveries() const {
  uint64_t sum = 0;
  for (const Message& message : messages_) sum += message.heard_by.size();
  return sum;
}

Subscriber::Subscriber(SimNode& node, MessageHistory& history)
    : node_(node.id()), history_(history), session_(node.connect(*this)) {
  if (node_ % 2 == 0) {
    node.replica().pub_sub().subscriptions().add(*session_, server::ChannelKind::kPattern, "n*");
  } else {
    node.replica().pub_sub().subscriptions().add(*session_, server::ChannelKind::kChannel, "news");
  }
  node.replica().pub_sub().subscriptions().add(*session_, server::ChannelKind::kChannel,
                                               "__keyevent@0__:del");
  history.subscribed(node_);
}

Subscriber::~Subscriber() {
  session_->close();
}

std::string Subscriber::read() {
  const std::string output = std::exchange(session_->output(), {}).str();
  std::string wrong;
  for (std::string_view rest = output; !rest.empty() && wrong.empty();) {
    const Reply reply = take_reply(rest);
    if (reply.items.empty()) return "a subscriber got " + to_text(reply);
    if (!reply.items[0].text.ends_with("message")) continue;
    if (reply.items[1].text.starts_with("__keyevent")) {
      history_.heard_of_deletion(reply.items.back().text);
    } else {
      wrong = history_.heard(node_, static_cast<size_t>(reply.items.back().integer));
    }
  }
  return wrong;
}

}  // namespace raftkv::sim
