// MULTI, EXEC, DISCARD, WATCH and UNWATCH.
#include <utility>

#include "server/command/pubsub/handlers.h"
#include "server/replica/replica.h"
#include "server/session/session.h"

namespace raftkv::server {

namespace {

// Outside of a transaction such a command waits for the replies before it.
bool waits_for_replies(const CommandSpec& spec) {
  return !spec.is_data() && !(spec.flags & kOvertakes) && !is_publish(spec);
}

// True if the command may change what restore_connection() restores.
bool changes_connection(const CommandSpec& spec) {
  return spec.local != nullptr && !spec.is_data() &&
         (!(spec.flags & kOvertakes) || (spec.flags & kSelectsDatabase) != 0);
}

bool changes_subscriptions(const CommandSpec& spec) {
  return (spec.flags & kPubsub) != 0 && (spec.flags & kWhileListening) != 0;
}

void restore_connection(ClientState& client, const ClientState& before) {
  client.login = before.login;
  client.database = before.database;
  client.protocol = before.protocol;
  client.reply_mode = before.reply_mode;
  client.readonly = before.readonly;
  client.no_evict = before.no_evict;
  client.no_touch = before.no_touch;
  client.name = before.name;
  client.library_name = before.library_name;
  client.library_version = before.library_version;
  // Its cached keys are forgotten. It must not go on in the belief that they are tracked.
  if (client.tracker != before.tracker) client.close_after_reply = true;
}

}  // namespace

Execution Session::multi(const CommandSpec& spec, Args) {
  begin_own(spec);
  if (multi_.active()) return fail(spec, "ERR MULTI calls can not be nested");
  multi_.begin();
  return answer_ok();
}

Execution Session::discard(const CommandSpec& spec, Args) {
  begin_own(spec);
  if (!multi_.active()) return fail(spec, "ERR DISCARD without MULTI");
  end_transaction();
  return answer_ok();
}

Execution Session::queue(const Verdict& verdict, Args args) {
  begin_command(verdict.spec);
  multi_.add(*verdict.spec, args, verdict.needs);
  replies_.add_text("+QUEUED\r\n");
  return Execution::kDone;
}

void Session::end_transaction() {
  multi_.end();
  clear_watches();
}

// --- EXEC ---------------------------------------------------------------------------------------

// Refuses EXEC itself, which ends the transaction.
Execution Session::refuse_exec(std::string_view error, const CommandSpec& spec, Args args) {
  if (replica_.monitors().any())
    replica_.monitors().show(spec, args, state_.database, state_.address);
  refuse(exec_abort(error), &spec);
  end_transaction();
  return Execution::kDone;
}

Execution Session::fail_exec(std::string_view error, const CommandSpec& spec, Args args) {
  begin_own(spec);
  if (replica_.monitors().any())
    replica_.monitors().show(spec, args, state_.database, state_.address);
  end_transaction();
  return fail(spec, error);
}

Execution Session::exec(const CommandSpec& spec, Args args) {
  if (!multi_.active()) {
    begin_own(spec);
    return fail(spec, "ERR EXEC without MULTI");
  }
  if (!replies_.drained() && multi_.any(waits_for_replies)) return wait_for(Wait::kDrained);
  if (replica_.access().is_changing(state_.login)) return wait_for(Wait::kUsers);
  // Only the leader knows whether watched keys have changed, even if no command needs the leader.
  const Needs needs = multi_.needs() | (watches_.empty() ? 0 : kNeedsLeader);
  Verdict verdict = admission_.judge_queued(state_, needs, multi_.slot());
  if (multi_.failed())
    verdict.error = "EXECABORT Transaction discarded because of previous errors.";
  if (!verdict.error.empty()) return fail_exec(verdict.error, spec, args);
  std::expected<View, Wait> view = View{};
  if ((needs & kNeedsData) != 0 || !watches_.empty()) {
    view = view_for(verdict.route, (needs & kNeedsDisk) != 0);
  } else if (!replica_.executor().idle()) {
    view = std::unexpected(Wait::kIdle);
  }
  if (!view && view.error() == Wait::kReadIndex) {
    if (const std::optional<View> passed = view_after_barrier()) {
      view = *passed;
    } else if (replica_.monotonic_us() >= ticket_->deadline_us) {
      return fail_exec(replica_.leadership().redirect(multi_.slot()), spec, args);
    }
  }
  if (!view) return wait_for(view.error());

  begin_own(spec);
  multi_.set_exec_name(args[0]);
  if (multi_.any(changes_connection)) before_exec_ = std::make_unique<ClientState>(state_);
  const auto run = [this](Item& item) { run_transaction(item); };
  const auto answer = [this, &spec](Item& item, const Outcome& outcome) {
    answer_transaction(item, outcome, spec);
  };
  if ((needs & kNeedsScripts) != 0) return run_scripts(run, answer);
  replica_.executor().execute(requester_, *view, run, answer);
  return Execution::kDone;
}

void Session::run_transaction(Item& item) {
  resp::ReplyWriter reply(item.reply(), state_.protocol);
  const bool aborts = watches_.broken() || watches_.any_gone([&item](const PlacedKeyView& key) {
    return item.exists(key);
  });
  if (!watches_.empty()) item.depend_on(0);
  clear_watches();
  if (aborts) {
    item.depend_on_all();
    return reply.null_array();
  }
  reply.array(multi_.size());
  multi_.for_each([&](const CommandSpec& spec, Args args) {
    run_step(item, spec, args);
    return !item.stopped();
  });
  // Unlike a single read it can't run again when the TTL is settled: it may have local commands.
  if (item.view() == View::Kind::kCommitted && item.unsettled()) {
    item.stop(replica_.leadership().redirect(multi_.slot()));
  }
}

void Session::run_step(Item& item, const CommandSpec& spec, Args args) {
  resp::ReplyWriter reply(item.reply(), state_.protocol);
  if (const acl::Denial denial = item.check_permission(spec, args, "multi")) {
    const std::string error = acl::denial_error_in_exec(denial, state_.login.user);
    ++replica_.counter().of(spec).rejected;
    replica_.counter().count_error("-" + error);
    return reply.error(error);
  }
  if (replica_.monitors().any()) show_to_monitors(spec, args);
  if (spec.is_data()) {
    if (!unwrap(spec, args).spec->runs_script())
      return run_in_item(item, spec, args, tracks_next());
    return replica_.executor().scripts().run(spec, args, tracks_next(), reply);
  }
  if (is_publish(spec)) {
    ++replica_.counter().of(spec).calls;
    reply.integer(static_cast<int64_t>(
        item.publish({!spec.keys.empty(), std::string(args[1]), std::string(args[2])})));
  } else if (spec.session_in_exec != nullptr) {
    SessionCommands& own = *this;
    (own.*spec.session_in_exec)(args, reply);
  } else {
    run_local_into(spec, args, item.reply());
  }
  item.check_memory();
}

// A transaction that does not take effect must not have changed the connection either.
void Session::answer_transaction(Item& item, const Outcome& outcome, const CommandSpec& spec) {
  Monitors& monitors = replica_.monitors();
  const std::string_view args[] = {multi_.exec_name()};
  if (monitors.any()) monitors.show(spec, args, state_.database, state_.address);
  const std::shared_ptr<ClientState> before = std::move(before_exec_);
  const auto restore = [this, before, subscribes = before && multi_.any(changes_subscriptions)] {
    restore_connection(state_, *before);
    // It may have got messages that it did not ask for, or missed some.
    if (subscribes) state_.close_after_reply = true;
  };
  if (item.stopped()) {
    if (before != nullptr) restore();
    ++replica_.counter().of(spec).failed;
    const std::string& error = item.error();
    replies_.add_error(is_redirect(error) ? error : exec_abort(error), outcome, multi_.slot());
  } else {
    replies_.add(item.reply(), outcome, multi_.slot());
    if (before != nullptr) replies_.on_roll_back(restore);
  }
  multi_.end();
}

// --- WATCH --------------------------------------------------------------------------------------

// Writes that were executed before WATCH do not count as changes. So the reply waits until those of
// its keys are committed: then every later read sees them, on whichever connection or node it runs.
Execution Session::watch(const CommandSpec& spec, Args args) {
  if (multi_.active()) {
    begin_own(spec);
    return fail(spec, "ERR WATCH inside MULTI is not allowed");
  }
  Executor& executor = replica_.executor();
  const Args keys = args.subspan(1);
  if (executor.idle() && executor.is_current()) {
    begin_own(spec);
    executor.execute(
        requester_, {View::Kind::kExecuted},
        [&](Item& item) {
          for (const std::string_view key : keys) {
            watches_.add({state_.database, key}, item.exists({state_.database, key}));
          }
        },
        [&](Item&, const Outcome& outcome) {
          // It needs no round: on a deposed leader EXEC does not succeed.
          const Gate gate{outcome.gate.batch, requester_.last_gate.round};
          replies_.add_text("+OK\r\n", {gate}, key_slot(keys.front()));
        });
  } else if (admission_.busy() || executor.may_read()) {
    // WATCH is allowed during a long script, and while writes can't commit. But what these write is
    // not known yet.
    begin_own(spec);
    for (const std::string_view key : keys) watches_.add({state_.database, key}, false);
    watches_.set_broken();
    answer_ok();
  } else {
    return wait_for(Wait::kReadable);
  }
  state_.watched = watches_.size();
  return Execution::kDone;
}

Execution Session::unwatch(const CommandSpec& spec, Args) {
  begin_own(spec);
  clear_watches();
  return answer_ok();
}

// UNWATCH has nothing to do here: EXEC has checked the watched keys already.
void Session::unwatch_in_exec(Args, resp::ReplyWriter& reply) {
  reply.ok();
}

void Session::clear_watches() {
  watches_.clear();
  state_.watched = 0;
}

}  // namespace raftkv::server
