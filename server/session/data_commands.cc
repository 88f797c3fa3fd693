// Commands that need data: when they may run, on which data, and what becomes of their replies.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/replica/execute/only_reads.h"
#include "server/replica/replica.h"
#include "server/session/session.h"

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

// The error is what the command must wait for.
std::expected<View, WaitReason> Session::view_for(Route route, bool writes) const {
  const Executor& executor = replica_.executor();
  if (writes) {
    if (!executor.may_write()) return std::unexpected(Wait::kWritable);
    return View{View::Kind::kExecuted};
  }
  if (!executor.idle()) return std::unexpected(Wait::kIdle);
  if (executor.is_current()) return View{View::Kind::kExecuted};
  // A leader whose data differ from the others' is about to undo its writes.
  if (!replica_.batches().empty()) return std::unexpected(Wait::kReadable);
  if (route == Route::kStale || replica_.options().read_mode == ReadMode::kStale) {
    return View{View::Kind::kCommitted, local_clock(replica_)};
  }
  return std::unexpected(executor.may_read() ? Wait::kReadIndex : Wait::kReadable);
}

Execution Session::run_data(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  const bool script = (verdict.needs & kNeedsScripts) != 0;
  // What a script calls can't wait for the outcome.
  if (script && replica_.access().is_changing(state_.login)) return wait_for(Wait::kUsers);
  const auto view = view_for(verdict.route, script || (spec.is_write() && !only_reads(spec, args)));
  if (!view && view.error() == Wait::kReadIndex) return run_after_barrier(spec, args);
  if (!view) return wait_for(view.error());
  begin_command(&spec);
  if (script) return run_script(spec, args);
  replica_.executor().execute(
      requester_, *view, [&](Item& item) { run_in_item(item, spec, args, tracked_); },
      [&](Item& item, const Outcome& outcome) { answer_data(item, outcome, spec, args); });
  return deferred_ == Deferred::kNo ? Execution::kDone : Execution::kWait;
}

void Session::run_in_item(Item& item, const CommandSpec& spec, Args args, bool tracked) {
  resp::ReplyWriter reply(item.reply(), state_.protocol);
  item.run(spec, args, state_.database, reply, &state_);
  if (tracked && (spec.flags & kReadonly) != 0) item.remember_keys(spec, args);
}

void Session::answer_data(Item& item, const Outcome& outcome, const CommandSpec& spec, Args args) {
  if (BlockedCommand::must_block(spec, args, item)) {
    deferred_ = Deferred::kRunning;
    blocked_ = std::make_unique<BlockedCommand>(replica_, replies_, item, spec, args, tracked_,
                                                [this] { on_answered(); });
    return;
  }
  const uint16_t slot = replica_.gates().is_open(outcome.gate) ? 0 : command_slot(spec, args);
  if (!item.stopped()) return replies_.add(item.reply(), outcome, slot);
  replies_.add_error(refusal_for_now(spec, item.error()), outcome, slot);
}

// --- linearizable reads of committed data -------------------------------------------------------

bool Session::ticket_is_ready() const {
  return replica_.gates().is_open({.round = ticket_->round}) &&
         (ticket_->unsettled_at_us == 0 ||
          replica_.state().log_time_us() > ticket_->unsettled_at_us);
}

// Requests a round unless the last one covers this command. Nothing until the round has passed.
std::optional<View> Session::view_after_barrier() {
  const bool covered =
      ticket_ && (ticket_->command == state_.commands ||
                  (ticket_->input_bytes != 0 && ticket_->input_bytes == state_.total_input_bytes));
  if (!covered) {
    ReadBarrier& barrier = replica_.read_barrier();
    ticket_ = ReadTicket{.round = barrier.request(),
                         .input_bytes = state_.total_input_bytes,
                         .command = state_.commands,
                         .now = replica_.consensus().log_now_ms(),
                         .deadline_us = replica_.monotonic_us() + barrier.timeout_us()};
  }
  if (!ticket_is_ready()) return std::nullopt;
  const data::TimeMs settled = replica_.state().log_time_ms();
  return View{View::Kind::kCommitted, {settled, std::max(settled, ticket_->now)}};
}

// Only the leader can settle that a key is gone whose TTL has ended. It does so with an entry as
// soon as its own clock says so. If none comes in time, the client is redirected to the leader.
Execution Session::run_after_barrier(const CommandSpec& spec, Args args) {
  const uint64_t now_us = replica_.monotonic_us();
  const std::optional<View> view = view_after_barrier();
  if (!view) {
    if (now_us < ticket_->deadline_us) return wait_for(Wait::kReadIndex);
    ticket_->unsettled_at_us = 0;
    return refuse(replica_.leadership().redirect(command_slot(spec, args)), &spec);
  }
  bool unsettled = false;
  replica_.executor().execute(
      requester_, *view,
      [&](Item& item) {
        run_in_item(item, spec, args, tracks_next());
        unsettled = item.unsettled();
        if (unsettled) item.stop("it runs again");
      },
      [&](Item& item, const Outcome& outcome) {
        if (unsettled) return replica_.counter().take_back_call(spec);
        begin_command(&spec);
        answer_data(item, outcome, spec, args);
      });
  if (!unsettled) return deferred_ == Deferred::kNo ? Execution::kDone : Execution::kWait;
  if (std::exchange(ticket_->unsettled_at_us, replica_.state().log_time_us()) == 0) {
    ticket_->deadline_us = now_us + 2 * replica_.options().raft.heartbeat_us;
  }
  return wait_for(Wait::kReadIndex);
}

// --- scripts ------------------------------------------------------------------------------------

// The arguments are copied, because the script may pause.
Execution Session::run_script(const CommandSpec& spec, Args args) {
  script_call_.clear();
  append_command(script_call_, args, 0);
  script_args_.reset(script_call_);
  script_args_.next_command();
  return run_scripts(
      [this, &spec](Item& item) {
        resp::ReplyWriter reply(item.reply(), state_.protocol);
        replica_.executor().scripts().run(spec, script_args_.args(), tracked_, reply);
      },
      [this, &spec](Item& item, const Outcome& outcome) {
        answer_data(item, outcome, spec, script_args_.args());
        if (script_call_.capacity() <= kKeptScriptCallBytes) return;
        std::string().swap(script_call_);
        script_args_ = PayloadReader("");
      });
}

Execution Session::run_scripts(std::function<void(Item&)> run, Executor::Answer answer) {
  Executor& executor = replica_.executor();
  if (executor.execute_scripts(requester_, std::move(run), std::move(answer))) {
    return Execution::kDone;
  }
  deferred_ = Deferred::kRunning;
  // As in Redis, a script goes on if its client disconnects.
  executor.after_scripts([self = self_] {
    if (self->replies_.closed()) return self->stop_listening();
    self->on_answered();
  });
  return Execution::kWait;
}

}  // namespace raftkv::server
