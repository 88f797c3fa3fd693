// An asynchronous operation that a command has begun, and whose outcome is the command's reply.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace raftkv::server {

class Replica;

class PendingOperation {
 public:
  virtual ~PendingOperation() = default;

  // True once the operation has ended, and from then on. Call this in each turn.
  virtual bool over(Replica& replica) = 0;
  // The result once over() is true: empty for success, else the error, without '-' and CRLF.
  virtual const std::string& outcome() const = 0;
  // Once over() is true: the command had no effect because the leader has changed, and starts anew.
  virtual bool must_restart() const { return false; }
  // The reply after a success, in RESP.
  virtual std::string_view reply() const { return "+OK\r\n"; }
  // When over() may become true without any input, on the monotonic clock; UINT64_MAX: never.
  virtual uint64_t deadline_us() const { return UINT64_MAX; }
};

}  // namespace raftkv::server
