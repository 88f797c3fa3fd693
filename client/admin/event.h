// The events that a node remembers, such as elections and slow disks (RAFT.EVENTS).
#pragma once

#include <cstdint>
#include <ctime>
#include <string>
#include <vector>

#include "client/reply.h"

namespace raftkv::client {

struct Event {
  int64_t time_us = 0;  // Unix time
  std::string node{};   // where it happened: "n2"
  std::string severity{};
  std::string kind{};
  std::string text{};
  uint32_t shard = 0;  // 0: it need not be named
};

// Parses the reply of `node` to RAFT.EVENTS. The oldest event is first.
std::vector<Event> parse_events(const Reply& reply, const std::string& node);

// "2026-03-01 14:02:11", in local time.
std::string local_time_text(std::time_t unix_s);

// "2026-03-01 14:02:11.204 n2   note     n2 is the leader in term 5.", in local time.
std::string event_line(const Event& event);

}  // namespace raftkv::client
