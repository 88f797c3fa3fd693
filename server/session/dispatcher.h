// Takes the requests of one session. Each is admitted, and then refused, delayed, queued in a
// transaction, or run according to its kind of handler. Main thread only.
#pragma once

#include <memory>
#include <optional>

#include "server/session/admission.h"
#include "server/session/data_commands.h"
#include "server/session/login_wait.h"
#include "server/session/session_context.h"
#include "server/session/session_handlers.h"
#include "server/session/transaction.h"

namespace raftkv::server {

class Dispatcher {
 public:
  Dispatcher(SessionContext& context, DataCommands& data_commands, Transaction& transaction,
             SessionHandlers& handlers)
      : context_(context),
        data_commands_(data_commands),
        transaction_(transaction),
        handlers_(handlers) {}

  // See RequestSink::execute().
  Execution execute(Args args);

 private:
  bool has_command_in_progress() const {
    return data_commands_.deferred() || handlers_.waiting_command() != nullptr;
  }
  Execution continue_command(Args args);
  Execution pass_to_replica_link(Args args);
  bool must_disconnect() const;

  // Inlined, because every command passes through its tests.
  [[gnu::always_inline]] inline std::optional<Execution> intercept(const Verdict& verdict,
                                                                   Args args);
  std::optional<Execution> await_subscribers(const CommandSpec& spec, Args args);
  bool start_script_tentatively();
  WaitReason pause_for(const CommandSpec& spec, Args args) const;
  std::optional<Execution> rewrite_config_set(const CommandSpec& spec, Args args);
  Execution set_shared(const CommandSpec& spec, Args args, Args setting);
  std::optional<Execution> share_change(const CommandSpec& spec, Args args);
  Execution forward_to_leader(const CommandSpec& spec, Args args);
  std::optional<Execution> guard_topology(const CommandSpec& spec, Args args);

  Execution run(const Verdict& verdict, Args args);
  Execution run_monitored(const Verdict& verdict, Args args);
  Execution run_local(const CommandSpec& spec, Args args);
  void apply_reset();

  Execution reject(const Verdict& verdict, Args args);
  Execution deny(const Verdict& verdict, Args args);
  std::optional<Execution> await_latest_users(const CommandSpec& spec, Args args);
  bool login_may_succeed_later(const CommandSpec& spec, Args args);
  bool users_may_be_stale();

  SessionContext& context_;
  DataCommands& data_commands_;
  Transaction& transaction_;
  SessionHandlers& handlers_;
  std::unique_ptr<LoginWait> login_wait_;
};

}  // namespace raftkv::server
