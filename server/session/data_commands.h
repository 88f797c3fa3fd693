// The commands of one session that need data: when they may run, on which data, and what becomes of
// their replies. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <string>

#include "server/replica/execute/executor.h"
#include "server/replica/format/payload.h"
#include "server/session/admission.h"
#include "server/session/blocked_command.h"
#include "server/session/request_sink.h"
#include "server/session/session_context.h"

namespace raftkv::server {

class DataCommands {
 public:
  // `session` is the pointer that owns this object and `context`. A paused script holds a copy.
  DataCommands(SessionContext& context, const std::shared_ptr<RequestSink>& session)
      : context_(context), session_(session) {}

  // Executes an admitted command outside of a transaction, or lets it wait.
  Execution run(const Verdict& verdict, Args args);

  // --- also for transactions

  // Returns which data a command may use now, with or without uncommitted writes, or else what it
  // must wait for.
  std::expected<View, WaitReason> view_for(Route route, bool writes) const;
  // `tracked`: the client may cache what the command reads.
  void run_in_item(Item& item, const CommandSpec& spec, Args args, bool tracked);
  // Executes an item that may call scripts. kWait if a script has paused.
  Execution run_scripts(const View& view, std::function<void(Item&)> run_item,
                        Executor::Answer answer_item);

  // The result for a command whose item has run.
  Execution execution() const {
    return deferred() || context_.awaits_memory() ? Execution::kWait : Execution::kDone;
  }

  // --- a deferred command is blocked, or its script is paused, so a later turn answers it

  // True from when a command blocks, or its script pauses, until end_deferred().
  bool deferred() const { return deferred_ != DeferredState::kNo; }
  // True while the blocked command or paused script has not been answered.
  bool running() const { return deferred_ == DeferredState::kRunning; }
  // Call this when the connection passes the answered command again.
  void end_deferred();
  // Null unless the deferred command has blocked.
  BlockedCommand* blocked() const { return blocked_.get(); }
  // Cancels a blocked command without a reply.
  void stop_blocking() { blocked_.reset(); }

  size_t memory() const;
  // Frees memory that was kept for the next script.
  void release_idle_buffers();

 private:
  enum class DeferredState : uint8_t { kNo, kRunning, kAnswered };

  Execution run_after_barrier(const CommandSpec& spec, Args args);
  Execution run_script(const View& view, const CommandSpec& spec, Args args);
  void answer(Item& item, const Outcome& outcome, const CommandSpec& spec, Args args);
  void on_answered();

  SessionContext& context_;
  const std::shared_ptr<RequestSink>& session_;
  DeferredState deferred_ = DeferredState::kNo;
  std::unique_ptr<BlockedCommand> blocked_;
  std::string script_call_;  // the arguments of the command, if it runs a script
  PayloadReader script_args_{""};
};

}  // namespace raftkv::server
