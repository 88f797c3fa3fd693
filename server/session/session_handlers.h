// The handlers of the commands that need their session: WAIT, SAVE, SYNC, MIGRATE, PUBLISH, DEBUG
// and changes of the cluster. Those of transactions are passed on to Transaction. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "server/command/core/session_commands.h"
#include "server/session/admin.h"
#include "server/session/key_migration.h"
#include "server/session/pending_operation.h"
#include "server/session/session_context.h"
#include "server/session/transaction.h"

namespace raftkv::server {

class SessionHandlers final : private SessionCommands {
 public:
  // Registers itself in `context.requester`, where transactions and scripts find it.
  SessionHandlers(SessionContext& context, Transaction& transaction);
  SessionHandlers(const SessionHandlers&) = delete;
  SessionHandlers& operator=(const SessionHandlers&) = delete;

  // Runs the handler of an admitted command that has CommandSpec::session. A SHUTDOWN that has
  // begun waits here. Any other is forwarded to the node that executes it (shared_change.h).
  Execution run(const CommandSpec& spec, Args args);
  // The command that waits for something that it has begun itself, or null. It must be run again
  // without admission.
  const CommandSpec* waiting_command() const { return waiting_command_; }
  // CLIENT UNBLOCK: ends WAIT or WAITAOF like a timeout, or with an error. False if neither waits.
  bool unblock(bool with_error);
  // The connection is closed: abandons a migration, and detaches an external replica.
  void close();

  // The external replica on this connection, which takes all input after SYNC or PSYNC; else null.
  ReplicaLink* link() const { return link_; }
  // Null except during MIGRATE.
  const KeyMigration* migration() const { return migration_.get(); }

 private:
  struct ReplicaWait {
    uint64_t deadline_us = 0;  // 0: not waiting, UINT64_MAX: forever
    bool unblocked_with_error = false;
  };

  Execution dispatch(const CommandSpec& spec, Args args);
  Execution wait(const CommandSpec& spec, Args args);
  Execution save(const CommandSpec& spec);
  Execution await_shutdown(const CommandSpec& spec);
  Execution sync(const CommandSpec& spec, Args args);
  Execution migrate(const CommandSpec& spec, Args args);
  Execution publish(const CommandSpec& spec, Args args);
  Execution publish_in_log(const CommandSpec& spec, Args args);
  Execution debug(const CommandSpec& spec, Args args);
  void run_nested(SessionOperation operation, Args args, resp::ReplyWriter& reply) override;
  void wait_in_exec(Args args, resp::ReplyWriter& reply);
  void debug_in_exec(Args args, resp::ReplyWriter& reply);

  Execution run_admin_command(const CommandSpec& spec, Args args, BeginAdmin begin);
  Execution forward(const CommandSpec& spec, Args args);
  Execution await_operation(const CommandSpec& spec, WaitReason reason);

  SessionContext& context_;
  Transaction& transaction_;
  const CommandSpec* waiting_command_ = nullptr;
  ReplicaLink* link_ = nullptr;
  std::unique_ptr<PendingOperation> operation_;  // SAVE, or a change of the cluster
  std::unique_ptr<KeyMigration> migration_;
  ReplicaWait replica_wait_;     // WAIT, WAITAOF
  uint64_t slept_since_us_ = 0;  // DEBUG SLEEP
};

}  // namespace raftkv::server
