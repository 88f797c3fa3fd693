// An asynchronous operation that a command has begun, and whose outcome is the command's reply.
#pragma once

#include <cstdint>
#include <string>

namespace raftkv::server {

class Replica;

class PendingOperation {
 public:
  virtual ~PendingOperation() = default;

  // Call this in each turn. Once it is true, it stays true.
  virtual bool over(Replica& replica) = 0;
  // Once it is over: empty for success, else the error, without '-' and CRLF.
  virtual const std::string& outcome() const = 0;
  // When over() may become true without any input, on the monotonic clock; UINT64_MAX: never.
  virtual uint64_t deadline_us() const { return UINT64_MAX; }
};

}  // namespace raftkv::server
