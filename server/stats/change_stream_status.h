// The state of a change stream and of its slowest reader, for RAFT.CHANGES LIST and for findings.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/shard/change_rule.h"

namespace raftkv::server {

struct ChangeStreamStatus {
  struct PendingEvent {
    std::string id;
    std::string consumer;  // printable_key()
    uint64_t idle_ms = 0;
  };

  ChangeRule rule;
  uint64_t bytes = 0;  // the memory of the events, which ChangeRule::bytes_max limits
  uint64_t events = 0;
  uint64_t last_number = 0;
  uint64_t groups = 0;
  // The consumer group with the oldest unacknowledged event, and the number of events from that
  // event on. Both are empty if all groups have acknowledged everything.
  std::string slowest_group{};
  uint64_t backlog = 0;
  uint64_t backlog_bytes = 0;
  // That group's events that were never delivered, and those that were but are not acknowledged.
  uint64_t undelivered = 0;
  uint64_t pending = 0;
  std::optional<PendingEvent> oldest_pending{};
  // Events that the limit has dropped before every group had acknowledged them, since the rule was
  // created in this shard or moved to it.
  uint64_t dropped = 0;
  std::optional<uint64_t> dropped_age_s{};  // since the last such event
  bool has_unread_gap = false;              // a group has yet to read past the dropped events

  double backlog_ratio() const {
    return static_cast<double>(backlog_bytes) / static_cast<double>(rule.bytes_max);
  }
  bool refuses_writes() const { return rule.keep && backlog_bytes > rule.bytes_max; }
};

}  // namespace raftkv::server
