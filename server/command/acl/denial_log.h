// ACL LOG: the latest logins and commands that this node has denied. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "resp/reply_writer.h"

namespace raftkv::server::acl {

class DenialLog {
 public:
  // Each text field of an entry is truncated to this length, because clients choose the texts.
  static constexpr size_t kTextBytesMax = 1024;

  struct DeniedAttempt {
    std::string_view reason;   // "auth", "command", "key", "channel"
    std::string_view context;  // "toplevel", "multi", "lua"
    std::string_view object;
    std::string_view user;
    std::string_view client;  // the client's line in CLIENT LIST
  };

  // Sets acllog-max-len. As in Redis, excess entries are dropped only when the next one is added.
  void set_length_max(size_t entries) { length_max_ = entries; }
  // Adds an entry, or increments the count of a recent one with the same reason, context, object
  // and user. `now_ms` is Unix time.
  void add(const DeniedAttempt& denied, uint64_t now_ms);
  void clear() { entries_.clear(); }
  // Writes the reply to ACL LOG: the newest entries, up to `count`.
  void reply(resp::ReplyWriter& reply, size_t count, uint64_t now_ms) const;

 private:
  struct Entry {
    std::string reason;
    std::string context;
    std::string object;
    std::string user;
    std::string client{};
    uint64_t id = 0;
    uint64_t count = 0;
    uint64_t created_ms = 0;
    uint64_t updated_ms = 0;
  };

  std::deque<Entry> entries_;  // the newest first
  size_t length_max_ = 128;
  uint64_t next_id_ = 0;
};

}  // namespace raftkv::server::acl
