// The commands that a session executes itself, because they affect the commands before and after
// them, or wait. Their declarations (transactions.cc, save.cc, raft_command.cc) name a function of
// this interface as the handler, so they do not depend on the session, which implements it
// (server/session/session_handlers.h).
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
  virtual Execution multi(const CommandSpec& spec, Args args) = 0;
  virtual Execution exec(const CommandSpec& spec, Args args) = 0;
  virtual Execution discard(const CommandSpec& spec, Args args) = 0;
  virtual Execution watch(const CommandSpec& spec, Args args) = 0;
  virtual Execution unwatch(const CommandSpec& spec, Args args) = 0;
  virtual Execution wait(const CommandSpec& spec, Args args) = 0;
  virtual Execution save(const CommandSpec& spec, Args args) = 0;
  virtual Execution sync(const CommandSpec& spec, Args args) = 0;
  virtual Execution migrate(const CommandSpec& spec, Args args) = 0;
  virtual Execution publish(const CommandSpec& spec, Args args) = 0;
  virtual Execution debug(const CommandSpec& spec, Args args) = 0;
  virtual Execution add_member(const CommandSpec& spec, Args args) = 0;
  virtual Execution remove_member(const CommandSpec& spec, Args args) = 0;
  virtual Execution promote_member(const CommandSpec& spec, Args args) = 0;
  virtual Execution update_member(const CommandSpec& spec, Args args) = 0;
  virtual Execution transfer_leadership(const CommandSpec& spec, Args args) = 0;
  virtual Execution reset_clock(const CommandSpec& spec, Args args) = 0;
  virtual Execution finish_upgrade(const CommandSpec& spec, Args args) = 0;
  virtual Execution pause_for_handoff(const CommandSpec& spec, Args args) = 0;

  // UNWATCH, WAIT and DEBUG inside of a transaction or a script, where they must not wait.
  virtual void unwatch_in_exec(Args args, resp::ReplyWriter& reply) = 0;
  virtual void wait_in_exec(Args args, resp::ReplyWriter& reply) = 0;
  virtual void debug_in_exec(Args args, resp::ReplyWriter& reply) = 0;

 protected:
  ~SessionCommands() = default;
};

}  // namespace raftkv::server
