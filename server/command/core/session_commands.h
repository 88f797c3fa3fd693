// What lower layers know of the commands that a session executes itself (SessionOperation).
// server/session/session_handlers.h implements them.
#pragma once

#include <cstdint>

#include "resp/reply_writer.h"
#include "server/command/core/command.h"

namespace raftkv::server {

// What the session has done with a command.
enum class Execution : uint8_t {
  kDone,    // the command is executed or refused; go on with the next one
  kWait,    // keep the command, stop parsing, and call again with it after may_resume()
  kHangUp,  // the sender is a web browser, not a Redis client: close the connection without a reply
};

class SessionCommands {
 public:
  // Runs a command inside of a transaction or a script, where it must not wait. See can_nest().
  virtual void run_nested(SessionOperation operation, Args args, resp::ReplyWriter& reply) = 0;

 protected:
  ~SessionCommands() = default;
};

}  // namespace raftkv::server
