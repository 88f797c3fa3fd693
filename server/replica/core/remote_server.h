// A connection to a server outside of the cluster, for MIGRATE. Destroying it closes the
// connection. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/address.h"
#include "resp/reply_buffer.h"

namespace raftkv::server {

class RemoteServer {
 public:
  struct Target {
    Address address;
    uint64_t timeout_ms = 0;  // the idle timeout
  };
  struct Replies {
    std::vector<bool> ok;  // for each reply that has arrived: whether it was +OK
    std::string error;     // about the first command that did not get +OK; with a code, without '-'
  };
  using Done = std::function<void(Replies)>;

  // Sends `count` commands. `done` is called once, from the loop, unless this object is destroyed
  // first. It must not destroy this object. It may call send() again if there was no error.
  virtual void send(resp::ReplyBuffer commands, size_t count, Done done) = 0;

 protected:
  ~RemoteServer() = default;
};

}  // namespace raftkv::server
