#include "server/session/transaction.h"

#include <algorithm>
#include <utility>

#include "server/command/args/args.h"
#include "server/command/args/exec_conditions.h"
#include "server/command/pubsub/handlers.h"
#include "server/replica/replica.h"

namespace raftkv::server {

namespace {

// True if the command, outside of a transaction, waits until all earlier commands are answered.
bool waits_for_replies(const CommandSpec& spec) {
  return !spec.is_data() && !(spec.flags & kOvertakes) && !is_publish(spec);
}

// True if the command may have effects that a rollback does not undo, so that its transaction must
// not run twice.
bool has_lasting_effects(const CommandSpec& spec) {
  return waits_for_replies(spec) || (spec.flags & kAllowBusy) != 0;
}

// True if the command may change what restore_connection() restores.
bool changes_connection(const CommandSpec& spec) {
  return spec.local != nullptr && !spec.is_data() &&
         (!(spec.flags & kOvertakes) || (spec.flags & kSelectsDatabase) != 0);
}

bool wraps_command(const CommandSpec& spec) {
  return spec.wrapped_at != nullptr;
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
  // If the undone transaction has changed CLIENT TRACKING, the connection is closed. The keys that
  // the client caches are forgotten, and it must not believe that they are still tracked.
  if (client.tracker != before.tracker) client.close_after_reply = true;
}

// Stops the item if a condition compares a key that is not a string.
bool conditions_hold(Item& item, Args exec) {
  return std::ranges::all_of(*parse_exec_conditions(exec), [&](const ExecCondition& condition) {
    const data::Entry* entry =
        item.find({item.requester().client.database, exec[condition.key_index]});
    if (entry == nullptr || !condition.value) return (entry != nullptr) != condition.negated;
    if (data::type_of(*entry) != data::Type::kString) {
      item.stop(kWrongType);
      return false;
    }
    data::IntBuffer buffer;
    return (data::string_of(*entry, buffer) == condition.value) != condition.negated;
  });
}

}  // namespace

Transaction::Transaction(SessionContext& context, DataCommands& data_commands)
    : context_(context),
      data_commands_(data_commands),
      watches_(context.replica.observers().watches()) {}

Execution Transaction::multi(const CommandSpec& spec) {
  context_.begin_session_command(spec);
  if (context_.multi.active()) return context_.fail(spec, "ERR MULTI calls can not be nested");
  context_.multi.begin();
  return context_.answer_ok();
}

Execution Transaction::discard(const CommandSpec& spec) {
  context_.begin_session_command(spec);
  if (!context_.multi.active()) return context_.fail(spec, "ERR DISCARD without MULTI");
  end();
  return context_.answer_ok();
}

Execution Transaction::queue(const Verdict& verdict, Args args) {
  context_.begin_command(verdict.spec);
  context_.multi.add(*verdict.spec, args, verdict.needs);
  context_.replies.add_text("+QUEUED\r\n");
  return Execution::kDone;
}

void Transaction::end() {
  context_.multi.end();
  clear_watches();
}

// --- EXEC ----------------------------------------------------------------------------------------

void Transaction::show_exec_to_monitors(const CommandSpec& spec, Args args) {
  Monitors& monitors = context_.replica.monitors();
  if (monitors.any()) monitors.show(spec, args, context_.client.database, context_.client.address);
}

Execution Transaction::refuse_exec(std::string_view error, const CommandSpec& spec, Args args) {
  show_exec_to_monitors(spec, args);
  context_.refuse(exec_abort(error), &spec);
  end();
  return Execution::kDone;
}

Execution Transaction::fail_exec(std::string_view error, const CommandSpec& spec, Args args) {
  context_.begin_session_command(spec);
  show_exec_to_monitors(spec, args);
  end();
  return context_.fail(spec, error);
}

Execution Transaction::exec(const CommandSpec& spec, Args args) {
  Replica& replica = context_.replica;
  MultiState& queued = context_.multi;
  if (!queued.active()) {
    context_.begin_session_command(spec);
    return context_.fail(spec, "ERR EXEC without MULTI");
  }
  const std::optional<ExecConditions> conditions = parse_exec_conditions(args);
  if (!conditions) return refuse_exec(kSyntaxError, spec, args);
  for (const ExecCondition& condition : *conditions)
    queued.add_condition(args[condition.key_index]);
  if (!context_.replies.drained() && queued.any(waits_for_replies)) {
    return context_.wait.begin(WaitReason::kDrained);
  }
  if (replica.access().is_changing(context_.client.login)) {
    return context_.wait.begin(WaitReason::kUsers);
  }
  // Only the leader knows whether watched keys have changed, even if no command needs the leader.
  const Needs needs = queued.needs() | (watches_.empty() ? 0 : kNeedsLeader);
  Verdict verdict = Admission(replica).admit_queued(context_.client, needs, queued.first_slot(),
                                                    queued.any(wraps_command));
  if (verdict.awaits_handoff) return context_.wait.begin(WaitReason::kHandoff);
  if (verdict.awaits_successor) return context_.wait.begin(WaitReason::kSuccessor);
  if (replica.state().shard().checks_slots()) {
    if (queued.crosses_slots()) verdict.error = kCrossSlotError;
  } else if (replica.counter().samples_slots(spec) && queued.crosses_slots()) {
    ++replica.stats().cross_slot_calls;
  }
  if (queued.failed()) {
    verdict.error = "EXECABORT Transaction discarded because of previous errors.";
  }
  if (!verdict.error.empty()) return fail_exec(verdict.error, spec, args);
  std::expected<View, WaitReason> view = View{};
  const bool counts_subscribers =
      replica.history().active() && replica.is_leader() && queued.any(inspects_subscriptions);
  if ((needs & kNeedsData) != 0 || !watches_.empty() || counts_subscribers) {
    view = data_commands_.view_for(verdict.route, (needs & kNeedsDisk) != 0);
  } else if (!replica.executor().idle()) {
    view = std::unexpected(WaitReason::kIdle);
  }
  if (!view && view.error() == WaitReason::kReadIndex) {
    if (const std::optional<View> passed =
            context_.read_index.request_view(replica, context_.client)) {
      view = *passed;
    } else if (replica.monotonic_us() >= context_.read_index.deadline_us()) {
      return fail_exec(replica.leadership().redirect(queued.slot()), spec, args);
    }
  }
  if (!view) return context_.wait.begin(view.error());

  view->yields_memory = context_.yields_memory() && !queued.any(has_lasting_effects);
  context_.begin_session_command(spec);
  queued.set_exec_name(args[0]);
  if (queued.any(changes_connection))
    client_before_exec_ = std::make_unique<ClientState>(context_.client);
  // `args` is used only before the first script can pause.
  const auto run = [this, args](Item& item) { run_queued(item, args); };
  const auto answer = [this, &spec](Item& item, const Outcome& outcome) {
    answer_exec(item, outcome, spec);
  };
  if ((needs & kNeedsScripts) != 0) return data_commands_.run_scripts(*view, run, answer);
  replica.executor().execute(context_.requester, *view, run, answer);
  return data_commands_.execution();
}

void Transaction::run_queued(Item& item, Args exec) {
  MultiState& queued = context_.multi;
  resp::ReplyWriter reply(item.reply(), context_.client.protocol);
  const bool aborts =
      watches_.broken() ||
      watches_.any_key_gone([&item](const DatabaseKeyView& key) { return item.exists(key); });
  if (!watches_.empty()) item.depend_on(0);
  // A transaction that may have to wait for memory keeps its watches until it is answered.
  if (watches_.empty() || queued.any(has_lasting_effects)) clear_watches();
  if (aborts || !conditions_hold(item, exec)) {
    item.depend_on_all();
    return reply.null_array();
  }
  reply.array(queued.size());
  queued.for_each([&](const CommandSpec& spec, Args args) {
    run_step(item, spec, args);
    return !item.stopped();
  });
  // Redirects a transaction that saw a key whose expiry is not committed yet. Unlike a single read
  // it can't run again later, because commands such as SELECT or CLIENT may have had effects.
  if (item.view() == View::Kind::kCommitted && item.unsettled()) {
    item.stop(context_.replica.leadership().redirect(queued.slot()));
  }
}

void Transaction::run_step(Item& item, const CommandSpec& spec, Args args) {
  Replica& replica = context_.replica;
  resp::ReplyWriter reply(item.reply(), context_.client.protocol);
  if (const acl::Denial denial = item.check_permission(spec, args, "multi")) {
    const std::string error = acl::denial_error_in_exec(denial, context_.client.login.user);
    ++replica.counter().of(spec).rejected;
    replica.counter().count_error("-" + error);
    return reply.error(error);
  }
  if (replica.monitors().any()) context_.show_to_monitors(spec, args);
  if (spec.is_data()) {
    if (!unwrap(spec, args).spec->runs_script()) {
      return data_commands_.run_in_item(item, spec, args, context_.tracks_next_command());
    }
    return replica.executor().scripts().run(spec, args, context_.tracks_next_command(), reply);
  }
  if (inspects_subscriptions(spec)) item.depend_on_subscribers();
  if (is_publish(spec)) {
    ++replica.counter().of(spec).calls;
    reply.integer(static_cast<int64_t>(
        item.publish({!spec.keys.empty(), std::string(args[1]), std::string(args[2])})));
  } else if (can_nest(spec.session)) {
    context_.requester.session->run_nested(spec.session, args, reply);
  } else if (!context_.run_local_handler(spec, args, item.reply())) {
    item.stop(kClientMemoryError);
  }
  item.check_ceiling();
}

// A transaction that does not take effect must not have changed the connection either.
void Transaction::answer_exec(Item& item, const Outcome& outcome, const CommandSpec& spec) {
  const std::shared_ptr<ClientState> before = std::move(client_before_exec_);
  const auto restore = [this, before,
                        subscribes = before && context_.multi.any(changes_subscriptions)] {
    restore_connection(context_.client, *before);
    // If the undone transaction has changed subscriptions, the connection is closed: the client may
    // have got messages that it did not ask for, or missed some.
    if (subscribes) context_.client.close_after_reply = true;
  };
  if (item.stopped()) {
    if (before != nullptr) restore();
    ++context_.replica.counter().of(spec).failed;
    if (!context_.multi.any(has_lasting_effects) && context_.await_memory(item, spec)) return;
  }
  clear_watches();
  const std::string_view args[] = {context_.multi.exec_name()};
  show_exec_to_monitors(spec, args);
  if (item.stopped()) {
    const std::string& error = item.error();
    context_.replies.add_error(is_redirect(error) ? error : exec_abort(error), outcome,
                               context_.multi.slot());
  } else {
    context_.replies.add(item.reply(), outcome, context_.multi.slot());
    if (before != nullptr) context_.replies.on_roll_back(restore);
  }
  context_.multi.end();
}

// --- WATCH ---------------------------------------------------------------------------------------

// False while a script is paused: it has already decided which of its changes concern a watch.
bool Transaction::observes_changes() const {
  const Executor& executor = context_.replica.executor();
  return executor.idle() && executor.is_ready_leader();
}

// WATCH is allowed during a long script or a load, and while writes cannot commit. What those will
// change is unknown, so the watch then counts as broken, and EXEC will fail.
bool Transaction::must_wait_to_watch() const {
  Replica& replica = context_.replica;
  return !observes_changes() && !Admission(replica).busy() && !replica.executor().may_read() &&
         !replica.dataset().loading();
}

// The only way to watch keys. Returns false if add() has exceeded the client's memory limit.
template <typename Add>
bool Transaction::add_watches(Add add) {
  const bool fits = context_.within_memory_limit(add);
  if (!fits) watches_.clear();
  // A client that ignores an error must not commit a transaction without its watches.
  if (!fits || !observes_changes()) watches_.set_broken();
  context_.client.watched = watches_.size();
  return fits;
}

// Writes that were executed before WATCH do not count as changes. So the reply waits until those of
// its keys are committed: then every later read sees them, on whichever connection or node it runs.
Execution Transaction::watch(const CommandSpec& spec, Args args) {
  const bool nested = context_.multi.active();
  if (!nested && must_wait_to_watch()) return context_.wait.begin(WaitReason::kReadable);
  context_.begin_session_command(spec);
  if (nested) return context_.fail(spec, "ERR WATCH inside MULTI is not allowed");
  const Args keys = args.subspan(1);
  bool fits = false;
  const auto watch_keys = [&](auto exists) {
    fits = add_watches([&] {
      for (const std::string_view name : keys) {
        const DatabaseKeyView key{context_.client.database, name};
        watches_.add(key, exists(key));
      }
    });
  };
  Gate gate;
  if (observes_changes()) {
    context_.replica.executor().execute(
        context_.requester, {View::Kind::kExecuted},
        [&](Item& item) { watch_keys([&](const auto& key) { return item.exists(key); }); },
        [&](Item&, const Outcome& outcome) {
          // The reply needs no ReadIndex round, because EXEC fails on a deposed leader anyway.
          gate = {outcome.gate.batch, context_.requester.last_gate.round};
        });
  } else {
    watch_keys([](const auto&) { return false; });
  }
  if (!fits) return context_.fail(spec, kClientMemoryError);
  context_.replies.add_text("+OK\r\n", {gate}, key_slot(keys.front()));
  return Execution::kDone;
}

Execution Transaction::resume_watch(const DatabaseKeyView& key, bool existed) {
  if (must_wait_to_watch()) return context_.wait.begin(WaitReason::kReadable);
  add_watches([&] { watches_.add(key, existed); });
  return Execution::kDone;
}

Execution Transaction::unwatch(const CommandSpec& spec) {
  context_.begin_session_command(spec);
  clear_watches();
  return context_.answer_ok();
}

void Transaction::clear_watches() {
  watches_.clear();
  context_.client.watched = 0;
}

}  // namespace raftkv::server
