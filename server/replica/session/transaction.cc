// The commands that the session executes itself: MULTI, EXEC, DISCARD, WATCH, UNWATCH, WAIT, SAVE,
// PUBLISH, and changes of members.
#include <fmt/format.h>

#include <algorithm>
#include <expected>
#include <limits>
#include <optional>
#include <utility>

#include "server/command/args/args.h"
#include "server/command/args/number_args.h"
#include "server/replica/replica.h"
#include "server/replica/session/local_budget.h"
#include "server/replica/session/session.h"

namespace raftkv::server {

namespace {

constexpr std::string_view kOk = "+OK\r\n";
// An EXEC with watched keys waits for scripts, and each time other commands may come first. After
// so many waits it fails as if a watched key had changed.
constexpr int kWaitsForScriptsMax = 20;

// The arguments of WAIT. WAITAOF has one more, in front of them.
struct WaitCall {
  std::optional<bool> here;  // WAITAOF: whether to wait for this node's own sync
  int64_t replicas = 0;
  int64_t timeout_ms = 0;
};
std::expected<WaitCall, std::string> read_wait(Args args) {
  std::optional<bool> here;
  if (args.size() == 4) {
    const std::optional<int64_t> local = parse_integer(args[1]);
    if (!local) return std::unexpected(kNotAnInteger);
    if (*local != 0 && *local != 1) return std::unexpected(out_of_range(0, 1));
    here = *local == 1;
    args = args.subspan(1);
  }
  const std::optional<int64_t> replicas = parse_integer(args[1]);
  if (!replicas) return std::unexpected(kNotAnInteger);
  if (here && *replicas < 0) return std::unexpected(kNotPositive);
  const std::optional<int64_t> timeout_ms = parse_integer(args[2]);
  if (!timeout_ms) return std::unexpected("ERR timeout is not an integer or out of range");
  if (*timeout_ms < 0) return std::unexpected("ERR timeout is negative");
  return WaitCall{here, *replicas, *timeout_ms};
}

// Whether this node has synced the entry at `index`.
bool is_durable(const Replica& replica, raft::Index index) {
  return replica.node().status().durable >= index;
}

void reply_wait(resp::ReplyWriter& reply, const WaitCall& call, bool durable_here,
                size_t replicas) {
  if (call.here) {
    reply.array(2);
    reply.integer(durable_here ? 1 : 0);
  }
  reply.integer(static_cast<int64_t>(replicas));
}

// Whether the command may change what give_up_oldest() restores.
bool changes_connection(const CommandSpec* spec) {
  if (spec->local == nullptr) return false;
  return !(spec->flags & kOvertakes) || (spec->flags & kSelectsDatabase) != 0;
}

}  // namespace

Execution Session::run_own(const CommandSpec& spec, Args args) {
  SessionCommands& own = *this;
  const auto clock_ns = replica_.options().precise_clock_ns;
  // Commands with a data handler are timed when that runs, and DEBUG measures its sleep itself.
  const bool timed =
      clock_ns != nullptr && spec.data == nullptr && spec.session != &SessionCommands::debug;
  const uint64_t began_ns = timed ? clock_ns() : 0;
  const Execution execution = (own.*spec.session)(spec, args);
  if (timed && execution == Execution::kDone) note_time(spec, args, clock_ns() - began_ns);
  return execution;
}

void Session::begin_own(const CommandSpec& spec) {
  begin_command(&spec);
  ++replica_.counter().of(spec).calls;
}

// --- MULTI ---------------------------------------------------------------------------------------

Execution Session::multi(const CommandSpec& spec, Args) {
  begin_own(spec);
  if (in_multi_) return fail(spec, "ERR MULTI calls can not be nested");
  in_multi_ = true;
  state_.multi_queued = 0;
  answer(kOk);
  return Execution::kDone;
}

Execution Session::discard(const CommandSpec& spec, Args) {
  begin_own(spec);
  if (!in_multi_) return fail(spec, "ERR DISCARD without MULTI");
  end_multi();
  unwatch();
  answer(kOk);
  return Execution::kDone;
}

Execution Session::queue(const Verdict& verdict, Args args) {
  begin_command(verdict.spec);
  if ((verdict.needs & kNeedsData) != 0 && (queued_needs_ & kNeedsData) == 0) {
    queued_slot_ = command_slot(*verdict.spec, args);
  }
  queued_needs_ |= verdict.needs;
  queued_.push_back({verdict.spec, queued_bytes_.size()});
  append_command(queued_bytes_, args, 0);  // its database is known only when EXEC comes
  state_.multi_queued = static_cast<int>(queued_.size());
  state_.multi_bytes = queued_bytes_.size();
  answer("+QUEUED\r\n");
  return Execution::kDone;
}

void Session::end_multi() {
  in_multi_ = multi_failed_ = false;
  state_.caching_said = false;
  queued_.clear();
  queued_bytes_.clear();
  queued_bytes_.shrink_to_fit();
  queued_needs_ = 0;
  waits_for_scripts_ = 0;
  state_.multi_queued = -1;
  state_.multi_bytes = 0;
}

// Refuses EXEC itself, which ends the transaction.
Execution Session::refuse_exec(std::string_view error, const CommandSpec& spec, Args args) {
  if (replica_.monitors().any()) [[unlikely]]
    show_transaction(spec, args, false);
  refuse(exec_abort(error), &spec);
  end_multi();
  unwatch();
  return Execution::kDone;
}

Execution Session::exec(const CommandSpec& spec, Args args) {
  if (begun_ != nullptr) {
    if (replica_.state().lent()) return wait_for(Wait::kDataset);
    begun_ = nullptr;
    return answer_lent(*std::exchange(run_beside_, nullptr));
  }
  if (!in_multi_) {
    begin_own(spec);
    return fail(spec, "ERR EXEC without MULTI");
  }
  // Its local commands run now, so they wait as they would outside of a transaction.
  const auto waits = [](const Queued& one) {
    return !one.spec->is_data() && !(one.spec->flags & kOvertakes);
  };
  if (issued_ != completed_ && std::ranges::any_of(queued_, waits)) return wait_for(Wait::kDrained);
  Verdict verdict;
  if (multi_failed_) {
    verdict.error = "EXECABORT Transaction discarded because of previous errors.";
  } else {
    // The dataset is needed to say how much memory the commands take, and whether watched keys have
    // expired. DEBUG OBJECT reads it, too.
    const auto debugs = [](const Queued& one) {
      return one.spec->session == &SessionCommands::debug;
    };
    const bool needs_dataset = (queued_needs_ & kNeedsData) != 0 || !watched_.empty() ||
                               std::ranges::any_of(queued_, debugs);
    if (needs_dataset && replica_.state().lent()) return wait_for(Wait::kDataset);
    // Only the leader knows whether watched keys have changed, even if no command needs the leader.
    const Needs watching = watched_.empty() ? 0 : kNeedsLeader;
    verdict =
        admission_.judge_queued(state_, queued_needs_ | watching, queued_slot_, queued_growth());
    if (must_wait_for_memory(verdict)) return wait_for(Wait::kMemory);
  }
  const bool no_data = (queued_needs_ & kNeedsData) == 0 && watched_.empty();
  const bool here = no_data || verdict.route == Route::kStale;
  if (verdict.error.empty() && !here) {
    const bool writes = (queued_needs_ & kNeedsDisk) != 0;
    if (!replica_.accepts_commands() || (writes && replica_.memory().awaited())) {
      return wait_for(Wait::kReplica);
    }
    // An earlier script may still write to a watched key. That is known once the script has run.
    if (!watched_.empty() && replica_.batches().scripts_wait() && !watches_touched()) {
      if (++waits_for_scripts_ <= kWaitsForScriptsMax) return wait_for(Wait::kScripts);
      watch_dirty_ = true;
    }
  }
  if (here && tracks_next() && issued_ != completed_) return wait_for(Wait::kDrained);
  begin_own(spec);
  const bool changed = verdict.error.empty() && !watched_.empty() && watches_changed();
  if (replica_.monitors().any()) [[unlikely]]
    show_transaction(spec, args, verdict.error.empty() && !changed);
  if (!verdict.error.empty()) {
    fail(spec, verdict.error);
  } else if (changed) {
    answer_with(
        [&](resp::ReplyBuffer& out) { resp::ReplyWriter(out, state_.protocol).null_array(); });
  } else if (here) {
    exec_here();
  } else {
    exec_replicated(verdict.growth);
  }
  end_multi();
  unwatch();
  if (run_beside_ == nullptr) return Execution::kDone;
  begun_ = &spec;
  return wait_for(Wait::kOwnLoan);
}

// Shows clients in MONITOR the queued commands, if they run, and then EXEC.
void Session::show_transaction(const CommandSpec& exec, Args exec_args, bool runs) {
  const uint32_t database = state_.database;
  PayloadReader reader(queued_bytes_);
  for (const Queued& queued : queued_) {
    if (!runs) break;
    reader.next_item();
    const Args args = reader.next_command();
    show_to_monitors(*queued.spec, args);
    if (queued.spec->flags & kSelectsDatabase) {
      state_.database = parse_database(args[1], host_.database_count()).value_or(state_.database);
    }
  }
  replica_.monitors().show(exec, exec_args, state_.database, state_.address);
  state_.database = database;
}

// Runs the queued commands that need no data. `arguments` gets the others, as one payload item.
std::unique_ptr<TransactionPlan> Session::plan_queued(std::string& arguments) {
  auto plan = std::make_unique<TransactionPlan>();
  plan->steps.reserve(queued_.size());
  std::string commands;
  size_t data_commands = 0;
  LocalBudget budget(replica_.options().precise_clock_ns);
  tracked_ = false;
  PayloadReader reader(queued_bytes_);
  for (const Queued& queued : queued_) {
    reader.next_item();
    const Args args = reader.next_command();
    TransactionPlan::Step& step = plan->steps.emplace_back();
    step.published_before = queued_publications_.size();
    if (queued.spec->is_data()) {
      step.spec = queued.spec;
      step.protocol = state_.protocol;
      append_command(commands, args, state_.database);
      ++data_commands;
      // If CLIENT CACHING comes between two reads, both count. An invalidation too many is
      // harmless.
      tracked_ = tracked_ || tracks_next();
    } else {
      resp::ReplyBuffer ready;
      budget.run(*queued.spec, ready, [&] { run_local_step(*queued.spec, args, ready); });
      step.ready = std::move(ready.text());
    }
  }
  plan->publications = std::exchange(queued_publications_, {});
  if (data_commands > 0) append_transaction(arguments, data_commands);
  arguments += commands;
  return plan;
}

// Saves the state of the connection if the queued commands may change it. True if they may.
bool Session::save_connection() {
  if (std::ranges::none_of(queued_, changes_connection, &Queued::spec)) return false;
  before_exec_ = std::make_unique<ClientState>(state_);
  return true;
}

// A transaction that needs no log entry: it has only local commands, or reads that may be stale. If
// these take long, it only begins, and run_beside_ is set.
void Session::exec_here() {
  save_connection();
  std::string arguments;
  auto plan = plan_queued(arguments);
  run_beside_ = replica_.reads().lend_stale_transaction(plan, arguments, state_);
  if (run_beside_ != nullptr) return;
  const ReplyTo origin{.session = this, .tracked = tracked_};
  answer_with([&](resp::ReplyBuffer& out) {
    resp::ReplyWriter reply(out, state_.protocol);
    replica_.reads().run_stale_transaction(asker_of(origin), *plan, arguments, reply);
  });
  before_exec_.reset();
  for (const Publication& one : plan->publications) replica_.effects().publish(one);
}

// Answers a stale read, or a transaction of such reads, that has run in another thread.
Execution Session::answer_lent(RunBeside& run) {
  answer_with([&](resp::ReplyBuffer& out) {
    out.append(run.reply);
    replica_.effects().stale_read_ran_beside(*this, run, tracked_);
  });
  before_exec_.reset();
  if (run.plan != nullptr) {
    for (const Publication& one : run.plan->publications) replica_.effects().publish(one);
  }
  return Execution::kDone;
}

// The growth of all writes of the transaction together.
Growth Session::queued_growth() const {
  Growth growth;
  if ((queued_needs_ & kNeedsDisk) == 0) return growth;
  bool written = false;
  PayloadReader reader(queued_bytes_);
  uint32_t database = state_.database;
  for (const Queued& queued : queued_) {
    reader.next_item();
    const Args args = reader.next_command();
    if (queued.spec->flags & kSelectsDatabase) {
      database = parse_database(args[1], host_.database_count()).value_or(database);
    }
    if (!queued.spec->is_write()) continue;
    const Growth next =
        replica_.memory().growth_of(*queued.spec, args, database, encoded_size(args));
    if (written && !next.holds_after_writes(growth.moves)) growth.guessed = true;
    written = true;
    growth += next;
  }
  return growth;
}

void Session::exec_replicated(const Growth& growth) {
  if (save_connection()) undo_command_ = issued_ + 1;
  std::string arguments;
  auto plan = plan_queued(arguments);
  const bool watched = !watched_.empty();
  unwatch();  // before its own writes touch the watched keys
  const bool read_only = (queued_needs_ & kNeedsDisk) == 0;
  replica_.add_transaction(take_origin(), std::move(plan), arguments, read_only, watched,
                           queued_slot_, growth);
}

void Session::give_up_oldest() {
  if (completed_ + 1 != undo_command_) return;
  const ClientState& before = *before_exec_;
  state_.database = before.database;
  state_.protocol = before.protocol;
  state_.reply_mode = before.reply_mode;
  state_.readonly = before.readonly;
  state_.no_evict = before.no_evict;
  state_.no_touch = before.no_touch;
  state_.name = before.name;
  state_.library_name = before.library_name;
  state_.library_version = before.library_version;
}

void Session::run_local_step(const CommandSpec& spec, Args args, resp::ReplyBuffer& reply) {
  if (spec.session_in_exec == nullptr) return run_local_into(spec, args, reply);
  resp::ReplyWriter writer(reply, state_.protocol);
  SessionCommands& own = *this;
  (own.*spec.session_in_exec)(args, writer);
}

// --- WATCH ---------------------------------------------------------------------------------------

// Writes that were accepted before WATCH do not count as changes. So WATCH is answered only when
// they are applied: then every later read sees them, on whichever connection or node it runs.
Execution Session::watch(const CommandSpec& spec, Args args) {
  if (in_multi_) {
    begin_own(spec);
    return fail(spec, "ERR WATCH inside MULTI is not allowed");
  }
  if (begun_ == nullptr) {
    // A script counts as a change when it runs. That must not happen to this connection's own.
    if (issued_ != completed_ && replica_.batches().scripts_wait()) return wait_for(Wait::kDrained);
    add_watches(args.subspan(1));
  }
  // WATCH is allowed while the node is BUSY, but what the script writes is not known yet.
  if (admission_.busy()) watch_dirty_ = true;
  if (!watches_settled()) {
    begun_ = &spec;
    return wait_for(Wait::kApplied);
  }
  begun_ = nullptr;
  begin_own(spec);
  answer(kOk);
  return Execution::kDone;
}

void Session::add_watches(Args keys) {
  // If the term has changed since the first WATCH, another leader may have written meanwhile.
  if (!watched_.empty() && watches_touched()) watch_dirty_ = true;
  watch_term_ = replica_.consensus().leading_term();
  for (std::string_view key : keys) {
    if (const auto* watched = replica_.effects().watches().add({state_.database, key}, this))
      watched_.push_back(watched);
  }
  state_.watched = watched_.size();
  watch_after_ = replica_.batches().newest();
}

// True if the writes before WATCH are applied, or if EXEC will fail anyway.
bool Session::watches_settled() const {
  return replica_.batches().applied() >= watch_after_ || watches_touched();
}

// True also if leadership has changed since WATCH: then this node can't know what was written.
bool Session::watches_touched() const {
  return watch_dirty_ || watch_term_ != replica_.consensus().leading_term();
}

bool Session::watches_changed() const {
  if (watches_touched()) return true;
  // A key whose deadline has passed is gone, even if the log has not settled that yet.
  for (const WatchTable::Watched* watched : watched_) {
    data::Clock clock{std::numeric_limits<data::TimeMs>::min(), replica_.consensus().log_now_ms()};
    const PlacedKey& key = watched->first;
    replica_.state().keyspace(key.database).find(key.key, clock);
    if (clock.unsettled) return true;
  }
  return false;
}

Execution Session::unwatch(const CommandSpec& spec, Args) {
  begin_own(spec);
  unwatch();
  answer(kOk);
  return Execution::kDone;
}

// UNWATCH has nothing to do here: EXEC has checked the watched keys already.
void Session::unwatch_in_exec(Args, resp::ReplyWriter& reply) {
  reply.ok();
}

void Session::unwatch() {
  for (const WatchTable::Watched* watched : watched_)
    replica_.effects().watches().remove(*watched, this);
  watched_.clear();
  watch_dirty_ = false;
  state_.watched = 0;
}

// --- RAFT.MEMBERS, RAFT.TRANSFER -----------------------------------------------------------------

Execution Session::add_member(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_add);
}
Execution Session::remove_member(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_remove);
}
Execution Session::promote_member(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_promote);
}
Execution Session::update_member(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_update);
}
Execution Session::transfer_leadership(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_transfer);
}
Execution Session::reset_clock(const CommandSpec& spec, Args args) {
  return administer(spec, args, begin_clock_reset);
}

// The first call begins the change. When the change is over, the command is executed again and
// answered.
Execution Session::administer(const CommandSpec& spec, Args args, BeginAdmin begin) {
  if (issued_ != completed_) return wait_for(Wait::kDrained);
  std::string error;
  if (admin_ == nullptr) {
    auto begun = begin(replica_, args);
    if (!begun) return refuse(begun.error(), &spec);
    admin_ = std::move(*begun);
  }
  if (admin_ != nullptr) {
    begun_ = &spec;
    if (!admin_->over(replica_)) return wait_for(Wait::kAdmin);
    error = admin_->outcome();
  }
  admin_.reset();
  begun_ = nullptr;
  if (!error.empty()) return refuse(error, &spec);
  begin_own(spec);
  answer(kOk);
  return Execution::kDone;
}

// The snapshot must contain the connection's earlier writes, so these are answered first.
Execution Session::save(const CommandSpec& spec, Args) {
  if (issued_ != completed_) return wait_for(Wait::kDrained);
  if (!save_) {
    auto begun = SaveWait::begin(replica_);
    if (!begun) return refuse(begun.error(), &spec);
    save_ = std::move(*begun);
  }
  begun_ = &spec;
  if (!save_->over(replica_)) return wait_for(Wait::kSaved);
  const std::string error = save_->outcome();
  save_.reset();
  begun_ = nullptr;
  if (!error.empty()) return refuse(error, &spec);
  begin_own(spec);
  answer(kOk);
  return Execution::kDone;
}

// --- WAIT ----------------------------------------------------------------------------------------

// Every acknowledged write is on a majority already. WAIT says how many followers have synced this
// connection's last write, and waits for more of them if the client wants that.
Execution Session::wait(const CommandSpec& spec, Args args) {
  const auto call = read_wait(args);
  if (!call) return refuse(call.error(), &spec);
  if (issued_ != completed_) return wait_for(Wait::kDrained);
  // Leadership may have been lost since the command was admitted.
  if (!replica_.is_leader()) {
    wait_deadline_us_ = 0;
    begun_ = nullptr;
    return refuse(replica_.leadership().redirect(0), &spec);
  }
  wait_replicas_ = call->replicas > 0 ? static_cast<size_t>(call->replicas) : 0;
  const size_t reached = replica_.consensus().replicas_with(last_write_index_);
  if (wait_deadline_us_ == 0) {
    constexpr int64_t kLongestMs = std::numeric_limits<int64_t>::max() / 1'000'000;
    wait_deadline_us_ =
        call->timeout_ms == 0
            ? std::numeric_limits<uint64_t>::max()
            : replica_.monotonic_us() + std::min(static_cast<uint64_t>(call->timeout_ms),
                                                 static_cast<uint64_t>(kLongestMs)) *
                                            1000;
  }
  const bool durable_here = is_durable(replica_, last_write_index_);
  const bool wants_sync = call->here.value_or(false) && !durable_here;
  if ((wants_sync || reached < wait_replicas_) && replica_.monotonic_us() < wait_deadline_us_) {
    begun_ = &spec;
    return wait_for(wants_sync ? Wait::kSynced : Wait::kReplicated);
  }
  end_wait();
  wait_deadline_us_ = 0;
  begun_ = nullptr;
  if (ends_with_error_) return answer_unblocked(spec);
  begin_own(spec);
  answer_with([&](resp::ReplyBuffer& out) {
    resp::ReplyWriter reply(out, state_.protocol);
    reply_wait(reply, *call, durable_here, reached);
  });
  return Execution::kDone;
}

// Within a transaction WAIT does not wait. It replies with the present number.
void Session::wait_in_exec(Args args, resp::ReplyWriter& reply) {
  const auto call = read_wait(args);
  if (!call) return reply.error(call.error());
  reply_wait(reply, *call, is_durable(replica_, last_write_index_),
             replica_.consensus().replicas_with(last_write_index_));
}

// --- PUBLISH, SPUBLISH --------------------------------------------------------------------------

Execution Session::publish(const CommandSpec& spec, Args args) {
  // The connection's earlier writes must be visible when the message arrives.
  if (issued_ != completed_) return wait_for(Wait::kDrained);
  begin_own(spec);
  const bool to_shard = !spec.keys.empty();
  const size_t sent =
      replica_.effects().publish({to_shard, std::string(args[1]), std::string(args[2])});
  answer_with([&](resp::ReplyBuffer& out) {
    resp::ReplyWriter(out, state_.protocol).integer(static_cast<int64_t>(sent));
  });
  return Execution::kDone;
}

// The message is sent when the transaction has taken effect. The reply counts the listeners of now.
void Session::publish_in_exec(Args args, resp::ReplyWriter& reply) {
  const Publication& one =
      queued_publications_.emplace_back(false, std::string(args[1]), std::string(args[2]));
  reply.integer(static_cast<int64_t>(replica_.effects().subscriptions().listeners_of(one)));
}

void Session::shard_publish_in_exec(Args args, resp::ReplyWriter& reply) {
  const Publication& one =
      queued_publications_.emplace_back(true, std::string(args[1]), std::string(args[2]));
  reply.integer(static_cast<int64_t>(replica_.effects().subscriptions().listeners_of(one)));
}

}  // namespace raftkv::server
