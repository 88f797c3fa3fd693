#include "server/session/data_commands.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "server/replica/execute/only_reads.h"
#include "server/replica/replica.h"
#include "server/session/sidecar_link.h"

namespace raftkv::server {

namespace {

constexpr size_t kKeptScriptCallBytes = size_t{16} << 10;

// The clock for reads that do not involve the leader. The log's time stops when nobody writes, or
// when the leader can't be reached. With that time alone, keys would not expire.
data::Clock local_clock(const Replica& replica) {
  const Consensus& consensus = replica.consensus();
  const data::TimeMs now = consensus.clock().known()
                               ? consensus.log_now_ms()
                               : static_cast<data::TimeMs>(consensus.ports().now_wall_us() / 1000) +
                                     replica.state().unix_epoch();
  return data::Clock::at(std::max(now, replica.state().log_time_ms()));
}

}  // namespace

std::expected<View, WaitReason> DataCommands::view_for(Route route, bool writes) const {
  Replica& replica = context_.replica;
  const Executor& executor = replica.executor();
  if (writes) {
    if (!executor.may_write()) return std::unexpected(WaitReason::kWritable);
    return View{View::Kind::kExecuted};
  }
  if (!executor.idle()) return std::unexpected(WaitReason::kIdle);
  if (executor.is_ready_leader()) return View{.kind = View::Kind::kExecuted, .only_reads = true};
  // Reads wait while a leader whose data have diverged has yet to roll back its uncommitted writes.
  if (!replica.batches().empty()) return std::unexpected(WaitReason::kReadable);
  if (route == Route::kStale || replica.options().read_mode == ReadMode::kStale) {
    return View{View::Kind::kCommitted, local_clock(replica)};
  }
  return std::unexpected(executor.may_read() ? WaitReason::kReadIndex : WaitReason::kReadable);
}

Execution DataCommands::run(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  const bool script = (verdict.needs & kNeedsScripts) != 0;
  // A script waits until an ACL change of its user has committed or failed, because the commands
  // that it calls can't wait.
  if (script && context_.replica.access().is_changing(context_.client.login)) {
    return context_.wait.begin(WaitReason::kUsers);
  }
  // The reply to a read would become a redirect when leadership is gone. Clients follow none for a
  // read without keys, such as SCAN, so that read waits like a write.
  if ((verdict.needs & kNeedsSlot) == 0 && context_.replica.leadership().transfer_holds_writes() &&
      context_.replica.is_leader()) {
    return context_.wait.begin(WaitReason::kWritable);
  }
  const bool writes =
      script ? (verdict.needs & kNeedsDisk) != 0 : spec.is_write() && !only_reads(spec, args);
  auto view = view_for(verdict.route, writes);
  if (!view && view.error() == WaitReason::kReadIndex) return run_after_barrier(spec, args);
  if (!view) return context_.wait.begin(view.error());
  view->yields_memory = context_.yields_memory();
  context_.begin_command(&spec);
  if (script) return run_script(*view, spec, args);
  context_.replica.executor().execute(
      context_.requester, *view,
      [&](Item& item) { run_in_item(item, spec, args, context_.tracked); },
      [&](Item& item, const Outcome& outcome) { answer(item, outcome, spec, args); });
  return execution();
}

void DataCommands::run_in_item(Item& item, const CommandSpec& spec, Args args, bool tracked) {
  ClientState& client = context_.client;
  resp::ReplyWriter reply(item.reply(), client.protocol);
  item.run(spec, args, client.database, reply, &client);
  if (tracked && (spec.flags & kReadonly) != 0) item.track_read_keys(spec, args);
}

void DataCommands::answer(Item& item, const Outcome& outcome, const CommandSpec& spec, Args args) {
  if (BlockedCommand::must_block(spec, args, item)) {
    const bool fits = context_.within_memory_limit([&] {
      blocked_ =
          std::make_unique<BlockedCommand>(context_.replica, context_.replies, item, spec, args,
                                           context_.tracked, [this] { on_answered(); });
    });
    if (!fits) return context_.replies.add_error(kClientMemoryError);
    if (context_.sidecar) context_.sidecar->on_blocked(*blocked_, outcome.gate);
    deferred_ = DeferredState::kRunning;
    return;
  }
  const uint16_t slot =
      context_.replica.gates().is_open(outcome.gate) ? 0 : command_slot(spec, args);
  if (!item.stopped()) return context_.replies.add(item.reply(), outcome, slot);
  if (context_.restarts_script) return;
  if (context_.await_memory(item, spec)) return;
  context_.replies.add_error(transient_error(spec, item.error()), outcome, slot);
}

// --- linearizable reads of committed data --------------------------------------------------------

// Runs a read on committed data after a ReadIndex round. If a key has expired by this node's clock
// but not by the log's, the read waits for a later entry, because only the leader decides expiry.
// If no entry comes in time, the client is redirected to the leader.
Execution DataCommands::run_after_barrier(const CommandSpec& spec, Args args) {
  Replica& replica = context_.replica;
  const uint64_t now_us = replica.monotonic_us();
  std::optional<View> view = context_.read_index.request_view(replica, context_.client);
  if (!view) {
    if (now_us < context_.read_index.deadline_us())
      return context_.wait.begin(WaitReason::kReadIndex);
    context_.read_index.stop_awaiting_log_time();
    return context_.refuse(replica.leadership().redirect(command_slot(spec, args)), &spec);
  }
  view->yields_memory = context_.yields_memory();
  if (spec.runs_script()) {
    context_.begin_command(&spec);
    return run_script(*view, spec, args);
  }
  bool unsettled = false;
  replica.executor().execute(
      context_.requester, *view,
      [&](Item& item) {
        run_in_item(item, spec, args, context_.tracks_next_command());
        unsettled = item.unsettled();
        if (unsettled) item.stop("it runs again");
      },
      [&](Item& item, const Outcome& outcome) {
        if (unsettled) return replica.counter().uncount_call(spec);
        context_.begin_command(&spec);
        answer(item, outcome, spec, args);
      });
  if (!unsettled) return execution();
  context_.read_index.await_log_time(replica, now_us);
  return context_.wait.begin(WaitReason::kReadIndex);
}

// --- scripts -------------------------------------------------------------------------------------

// The arguments are copied, because the script may pause.
Execution DataCommands::run_script(const View& view, const CommandSpec& spec, Args args) {
  script_call_.clear();
  append_command(script_call_, args, 0);
  script_args_.reset(script_call_);
  script_args_.next_command();
  const Execution execution = run_scripts(
      view,
      [this, &spec](Item& item) {
        resp::ReplyWriter reply(item.reply(), context_.client.protocol);
        context_.replica.executor().scripts().run(spec, script_args_.args(), context_.tracked,
                                                  reply);
        // Only the leader decides expiry. Unlike a single read the script does not run again here,
        // because it may have taken long.
        if (item.view() == View::Kind::kCommitted && item.unsettled()) {
          item.stop(
              context_.replica.leadership().redirect(command_slot(spec, script_args_.args())));
        }
      },
      [this, &spec](Item& item, const Outcome& outcome) {
        answer(item, outcome, spec, script_args_.args());
        if (script_call_.capacity() <= kKeptScriptCallBytes) return;
        std::string().swap(script_call_);
        script_args_ = PayloadReader("");
      });
  if (execution == Execution::kWait || !std::exchange(context_.restarts_script, false))
    return execution;
  return context_.wait.begin(WaitReason::kSubscribers);
}

Execution DataCommands::run_scripts(const View& view, std::function<void(Item&)> run_item,
                                    Executor::Answer answer_item) {
  Executor& executor = context_.replica.executor();
  if (executor.execute_scripts(context_.requester, view, std::move(run_item),
                               std::move(answer_item))) {
    return execution();
  }
  deferred_ = DeferredState::kRunning;
  // As in Redis, a script goes on if its client disconnects. `session` keeps this object alive.
  executor.after_scripts([this, session = session_] {
    if (context_.replies.closed()) return session->stop_listening();
    if (context_.awaits_memory()) return end_deferred();
    on_answered();
  });
  return Execution::kWait;
}

// --- deferred commands ---------------------------------------------------------------------------

void DataCommands::on_answered() {
  deferred_ = DeferredState::kAnswered;
  context_.replies.owner().may_resume();
}

void DataCommands::end_deferred() {
  deferred_ = DeferredState::kNo;
  blocked_.reset();
}

size_t DataCommands::memory() const {
  return script_call_.capacity() + (blocked_ != nullptr ? blocked_->memory() : 0);
}

void DataCommands::release_idle_buffers() {
  if (!deferred()) std::string().swap(script_call_);
}

}  // namespace raftkv::server
