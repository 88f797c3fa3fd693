#include "client/admin/event.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

namespace raftkv::client {
namespace {

// `fields`: name, value, name, value, ...
Event read_event(const Reply& fields, const std::string& node) {
  Event event{.node = node};
  for (size_t i = 0; i + 1 < fields.elements.size(); i += 2) {
    const std::string& name = fields.elements[i].text;
    const Reply& value = fields.elements[i + 1];
    if (name == "time_us") event.time_us = value.integer;
    if (name == "severity") event.severity = value.text;
    if (name == "kind") event.kind = value.text;
    if (name == "text") event.text = value.text;
  }
  return event;
}

}  // namespace

std::vector<Event> parse_events(const Reply& reply, const std::string& node) {
  std::vector<Event> events;
  events.reserve(reply.elements.size());
  for (const Reply& one : reply.elements) events.push_back(read_event(one, node));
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
