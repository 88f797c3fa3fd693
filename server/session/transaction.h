// MULTI, EXEC, DISCARD, WATCH and UNWATCH of one session (docs/internals/write-path.md,
// "Transactions"). Main thread only.
#pragma once

#include <memory>
#include <string_view>

#include "server/replica/observers/watch_table.h"
#include "server/session/admission.h"
#include "server/session/data_commands.h"
#include "server/session/session_context.h"

namespace raftkv::server {

class Transaction {
 public:
  Transaction(SessionContext& context, DataCommands& data_commands);

  Execution multi(const CommandSpec& spec);
  Execution discard(const CommandSpec& spec);
  Execution exec(const CommandSpec& spec, Args args);
  Execution watch(const CommandSpec& spec, Args args);
  Execution unwatch(const CommandSpec& spec);
  // Like watch(), for a key that the previous link of a sidecar proxy watched. `existed`: at the
  // original WATCH. There is no reply; on failure, the watch is broken.
  Execution resume_watch(const DatabaseKeyView& key, bool existed);

  // Queues an admitted command after MULTI.
  Execution queue(const Verdict& verdict, Args args);
  // Answers an EXEC that is not admitted, which ends the transaction.
  Execution refuse_exec(std::string_view error, const CommandSpec& spec, Args args);
  // Drops the queued commands and the watched keys.
  void end();
  // Call this before the object is destroyed.
  void clear_watches();

  Watches& watches() { return watches_; }
  const Watches& watches() const { return watches_; }
  // The protocol that the client expects now. It learns of a HELLO in a transaction only by the
  // reply to EXEC.
  resp::Protocol client_protocol() const {
    return client_before_exec_ != nullptr ? client_before_exec_->protocol
                                          : context_.client.protocol;
  }

 private:
  bool observes_changes() const;
  bool must_wait_to_watch() const;
  template <typename Add>
  bool add_watches(Add add);
  Execution fail_exec(std::string_view error, const CommandSpec& spec, Args args);
  void show_exec_to_monitors(const CommandSpec& spec, Args args);
  void run_queued(Item& item, Args exec);
  void run_step(Item& item, const CommandSpec& spec, Args args);
  void answer_exec(Item& item, const Outcome& outcome, const CommandSpec& spec);

  SessionContext& context_;
  DataCommands& data_commands_;
  Watches watches_;
  // The client's state before EXEC, while a transaction runs that may change it.
  std::unique_ptr<ClientState> client_before_exec_;
};

}  // namespace raftkv::server
