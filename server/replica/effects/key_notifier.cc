#include "server/replica/effects/key_notifier.h"

#include <fmt/format.h>

namespace raftkv::server {

void KeyNotifier::happened_under(const EventClasses& wanted, uint32_t database,
                                 EventClass event_class, std::string_view event,
                                 std::string_view key) {
  if (tracking_.active() && event_class != EventClass::kMiss && event_class != EventClass::kNew) {
    tracking_.changed(key, author_);
  }
  if (!wanted.has(event_class) || subscriptions_.empty()) return;
  const auto send = [&](const char* kind, std::string_view about, std::string_view message) {
    subscriptions_.deliver({.to_shard = false,
                            .channel = fmt::format("__{}@{}__:{}", kind, database, about),
                            .message = std::string(message)});
  };
  if (wanted.has(EventClass::kToKeyspace)) send("keyspace", key, event);
  if (wanted.has(EventClass::kToEvent)) send("keyevent", event, key);
}

}  // namespace raftkv::server
