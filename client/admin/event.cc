#include "client/admin/event.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

namespace raftkv::client {

std::vector<Event> parse_events(const Reply& reply, const std::string& node) {
  std::vector<Event> events;
  events.reserve(reply.elements.size());
  for (const Reply& one : reply.elements) {
    Event& event = events.emplace_back(Event{.node = node});
    event.time_us = one.field("time_us").integer;
    event.severity = one.field("severity").text;
    event.kind = one.field("kind").text;
    event.text = one.field("text").text;
  }
  return events;
}

std::string local_time_text(std::time_t unix_s) {
  std::tm local{};
  localtime_r(&unix_s, &local);
  return fmt::format("{:%Y-%m-%d %H:%M:%S}", local);
}

std::string event_line(const Event& event) {
  const std::string shard = event.shard == 0 ? "" : fmt::format("shard {:<2} ", event.shard);
  return fmt::format("{}.{:03} {}{:<4} {:<8} {}", local_time_text(event.time_us / 1'000'000),
                     event.time_us / 1000 % 1000, shard, event.node, event.severity, event.text);
}

}  // namespace raftkv::client
