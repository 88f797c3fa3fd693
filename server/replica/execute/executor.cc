#include "server/replica/execute/executor.h"

#include <algorithm>
#include <utility>

namespace raftkv::server {

namespace {

// A turn deletes at most this many expired keys and fields, plus one for each TTL that its writes
// have added. This bounds the pause when a million keys expire at once, and yet expiry keeps up
// with any load. Readers do not see the other keys any more.
constexpr size_t kExpiredPerTurn = 2000;
constexpr size_t kExpiryEventBytes = size_t{1} << 20;
// The longest timer. A key's expire time may be any 64-bit number of milliseconds, which would
// overflow in microseconds.
constexpr data::TimeMs kExpiryTimerMaxMs = 24 * 3'600'000;
constexpr uint64_t kDiskFullRecheckUs = 500'000;

constexpr std::string_view kTablesFullError =
    "OOM command not allowed when used memory > 'maxmemory'. Cached scripts and RAFT.ONCE replies "
    "are limited to one eighth of maxmemory; run SCRIPT FLUSH or close sessions. No changes were "
    "made";

size_t count_ttls(const data::Databases& databases) {
  return databases.size_with_expiry() + databases.fields_with_expiry();
}

}  // namespace

Executor::Executor(Consensus& consensus, StateMachine& state, MemoryBudget& memory,
                   const DatasetLifecycle& dataset, Leadership& leadership, Gates& gates,
                   ReadBarrier& barrier, WriteBatches& batches, KeyObservers& observers,
                   PubSub& pub_sub, Monitors& monitors, ReplicationFeed& feed,
                   const ClientPause& pause)
    : consensus_(consensus),
      state_(state),
      memory_(memory),
      dataset_(dataset),
      leadership_(leadership),
      gates_(gates),
      barrier_(barrier),
      batches_(batches),
      observers_(observers),
      feed_(feed),
      pause_(pause),
      item_(consensus, state, memory, observers, pub_sub, gates, feed),
      evictions_(consensus.options(), state, memory),
      scripts_(consensus, state, evictions_, monitors, item_) {}

bool Executor::may_read() const {
  if (!idle()) return false;
  if (consensus_.leading()) return is_ready_leader() || stalled_ || dataset_.diverged();
  return consensus_.clock().known() || consensus_.leader() == 0;
}

bool Executor::may_write_ignoring_back_pressure() const {
  return idle() && has_applied_barriers() && !snapshot_due_ &&
         !leadership_.transfer_holds_writes() && !dataset_.waits_for_snapshot();
}

bool Executor::may_write() const {
  return may_write_ignoring_back_pressure() && !writes_held_ && !evictions_.holds_writes() &&
         batches_.unproposed_bytes() < consensus_.options().queue_bytes_max &&
         !memory_.undo_log_is_full();
}

bool Executor::may_write_unasked() const {
  return may_write() && !pause_.holds_writes(consensus_.monotonic_us()) &&
         !consensus_.ports().disk_full();
}

// --- items --------------------------------------------------------------------------------------

void Executor::begin(Requester* requester, const View& view) {
  RAFTKV_CHECK(!scripts_.paused(), "an item begins in the middle of a script");
  requester_ = requester;
  // A long command may have run since the turn began. Neither a TTL nor the time limit may begin in
  // the past.
  consensus_.read_clock();
  if (view.kind == View::Kind::kExecuted) {
    RAFTKV_CHECK(is_ready_leader(),
                 "an item ran ahead of the log on a node that is not a ready leader");
    ReplayInputs replay_inputs = state_.replay_inputs();
    replay_inputs.seed = consensus_.leading_term();
    // Items of the same millisecond share a stamp in the log.
    if (consensus_.log_now_ms() > replay_inputs.time_ms())
      replay_inputs.time_us = consensus_.log_now_us();
    replay_inputs.time_us = std::max(replay_inputs.time_us, state_.log_time_us());
    state_.set_replay_inputs(replay_inputs);
    memory_used_before_ = memory_.used();
    table_bytes_before_ = memory_.table_bytes();
  } else {
    RAFTKV_CHECK(view.kind == View::Kind::kNone || batches_.empty(),
                 "a read of committed data would see writes in flight");
    RAFTKV_CHECK(view.kind == View::Kind::kNone || !dataset_.awaits_snapshot(),
                 "a read would find no keys while a snapshot is being loaded");
  }
  item_.begin(requester, view);
}

Outcome Executor::end() {
  if (item_.affects_change_streams()) [[unlikely]]
    append_change_events();
  item_.check_ceiling();
  const size_t entry_charge = memory_.charge_for_entry(item_.records().size());
  if (entry_charge != 0) [[unlikely]]
    item_.check_room_for_entry(entry_charge);
  item_.remove_ceiling();
  const bool limited = !item_.is_mandatory();
  if (limited && item_.wrote() && memory_.table_bytes() > table_bytes_before_ &&
      memory_.table_bytes() > memory_.table_bytes_max()) {
    item_.stop(kTablesFullError);
  }
  if (item_.is_import_batch() && state_.shard().imports_slots()) [[unlikely]]
    evictions_.limit_import(item_, memory_used_before_);
  if (limited && item_.wrote() && !item_.stopped())
    evictions_.make_room(item_, memory_used_before_);
  if (requester_ != nullptr && requester_->receipts != nullptr) [[unlikely]] {
    if (item_.wrote() && !item_.stopped()) requester_->receipts->write_receipt(item_);
  }
  item_.end();
  Outcome outcome{.gate = requester_ != nullptr ? requester_->last_gate : Gate{},
                  .logged = item_.wrote()};
  if (outcome.logged) {
    RAFTKV_CHECK(!item_.stopped(), "a stopped item would take partial effect");
    bytes_since_expiry_ += item_.records().size();
    if (item_.flush()) batches_.begin_flush(*item_.flush(), item_.savepoint());
    outcome.gate.batch =
        batches_.add(item_.replay_inputs(), item_.records_for_batch(), item_.savepoint(),
                     requester_ != nullptr ? &requester_->writer : nullptr);
    if (entry_charge != 0) [[unlikely]] {
      memory_.add_entry_charge(entry_charge);
      newest_large_batch_ = outcome.gate.batch;
    }
    if (item_.logged_message()) batches_.mark_message();
  } else if (item_.timed_out()) {
    // The error shows no data, so it waits for nothing. If this node has lost its leadership
    // meanwhile, a redirect would take its place, and the next leader would get the command.
    consensus_.events().command_timed_out(requester_->client);
  } else if (item_.view() == View::Kind::kExecuted && item_.used_data()) {
    data::UndoLog& undo = state_.databases().undo();
    const auto seen =
        std::min(std::max(undo.take_dependency(), item_.dependency()), undo.position());
    // A new leader with a slower clock could revive an expired key, unless the log has this time.
    const BatchNumber batch =
        item_.unsettled() ? batches_.add_time(item_.replay_inputs()) : batches_.batch_of(seen);
    newest_batch_read_ = std::max(newest_batch_read_, batch);
    outcome.gate = linearizable_read_gate(both(outcome.gate, {.batch = batch}));
  }
  // An import splits a batch that is too large by itself.
  if (item_.is_too_large() && !item_.is_import_batch()) [[unlikely]]
    report_refusal_for_size(requester_->client, item_.error());
  feed_.end_item(outcome.logged ? outcome.gate.batch : 0);
  return outcome;
}

void Executor::report_refusal_for_size(const ClientState& client, std::string_view error) {
  ++state_.counter().stats().size_refusals;
  consensus_.events().refused_for_size(client, error);
}

// Events must not turn a DEL into a write that OOM refuses. The streams have their own limits.
void Executor::append_change_events() {
  const size_t growth = item_.append_change_events();
  if (item_.memory_class() == MemoryClass::kSlack) memory_used_before_ += growth;
}

// Adds a ReadIndex round to `gate`, to prove that this node led when the read ran. Not needed if
// the gate's batch is yet to be proposed: its commit proves the same.
Gate Executor::linearizable_read_gate(Gate gate) {
  if (consensus_.options().read_mode != ReadMode::kStale && gates_.is_proposed(gate.batch)) {
    gate.round = barrier_.request();
  }
  return gate;
}

Gate Executor::linearizable_read_gate() {
  if (!is_ready_leader()) return {};
  newest_batch_read_ = batches_.newest();
  return linearizable_read_gate({.batch = newest_batch_read_});
}

void Executor::deliver(Gate gate, uint64_t author) {
  observers_.deliver(gate, author);
  observers_.key_waits().serve_ready();
}

bool Executor::execute_scripts(Requester& requester, const View& view,
                               std::function<void(Item&)> run, Answer answer) {
  begin(&requester, view);
  run_scripts_ = std::move(run);
  answer_scripts_ = std::move(answer);
  scripts_.start([this] { run_scripts_(item_); });
  if (scripts_.paused()) return false;
  finish_scripts();
  return true;
}

void Executor::finish_scripts() {
  const Outcome outcome = end();
  answer_scripts_(item_, outcome);
  deliver(outcome.gate, requester_->client.id);
  cache_scripts_of_read();
  if (after_scripts_ != nullptr) std::exchange(after_scripts_, nullptr)();
}

// Later calls by SHA need the script. A read does not wait for that write, and goes without it if
// no write is possible now.
void Executor::cache_scripts_of_read() {
  for (const std::string& source : scripts_.take_uncached()) {
    if (!may_write_unasked()) return;
    execute_without_client([&](Item&) { scripts_.cache(source); });
  }
}

void Executor::resume_script() {
  if (!scripts_.paused()) return;
  scripts_.resume();
  if (!scripts_.paused()) finish_scripts();
}

void Executor::stop_script(std::string_view error) {
  if (!scripts_.paused()) return;
  item_.stop(error);
  while (scripts_.paused()) resume_script();
}

raft::Index Executor::propose_barrier(const InternalEntry& entry) {
  if (!idle() || !batches_.propose_all()) return 0;
  const raft::Index index = consensus_.propose(entry);
  barrier_index_ = std::max(barrier_index_, index);
  return index;
}

// --- the node's own items -----------------------------------------------------------------------

void Executor::advance() {
  evicting_ = false;
  if (evictions_.has_excess() && may_write_unasked()) {
    bool searching = false;
    const auto evict = [&](Item& item) { searching = evictions_.evict_excess(item); };
    evicting_ = execute_without_client(evict) || searching;
  }
  cleaning_ = cleaner_.has_work() && may_write_unasked();
  if (cleaning_) execute_without_client([this](Item& item) { cleaner_.clean_slice(item); });
  if (consensus_.monotonic_us() < pause_.handoff_until_us()) return;
  // Back-pressure does not hold up expiry, or writers that fill the queue would starve it.
  const bool wrote = bytes_since_expiry_ != 0 || batches_.has_open();
  if (wrote ? may_write_ignoring_back_pressure() : expiry_deadline() <= consensus_.monotonic_us())
    expire_keys();
}

void Executor::expire_keys() {
  const data::Databases& databases = state_.databases();
  expiry_lags_ = false;
  if (data::is_due(state_.next_expiry(), consensus_.log_now_ms()) ||
      state_.once().has_expired(consensus_.log_now_us())) {
    const raft::MonotonicUs began_us = consensus_.monotonic_us();
    const size_t ttls = count_ttls(databases);
    // Raises the expiry limit by the TTLs that writes have added, but by at most the bytes they
    // have logged: one COPY of a hash adds any number of TTLs, and must not cause a long pause.
    const size_t added =
        std::min(ttls - std::min(ttls, ttl_count_after_expiry_), bytes_since_expiry_);
    expire_in_slices(kExpiredPerTurn + added);
    expiry_lags_ = data::is_due(state_.next_expiry(), item_.replay_inputs().time_ms());
    next_expiry_us_ = began_us + consensus_.options().expire_interval_us;
    if (expiry_lags_) {
      // Leave clients a third of the time, unless that would delay the next regular run.
      consensus_.read_clock();
      const raft::MonotonicUs now = consensus_.monotonic_us();
      next_expiry_us_ = std::min(next_expiry_us_, now + (now - began_us) / 2);
    }
  }
  ttl_count_after_expiry_ = count_ttls(databases);
  bytes_since_expiry_ = 0;
}

// The event of an expired key may carry its value. So with change streams, an item expires keys in
// small steps, until its events may take kExpiryEventBytes. The turn may log that much, plus what
// its writes have logged, so that expiry keeps up.
void Executor::expire_in_slices(size_t limit) {
  const ChangeRules& rules = state_.change_rules();
  size_t bytes_per_key = 0;
  for (size_t rule = 0; rule < rules.size(); ++rule)
    bytes_per_key += kEventKeyBytesMax + rules.at(rule).value_bytes_max;
  const size_t step = rules.empty() ? limit : kExpiryEventBytes / bytes_per_key + 1;
  const size_t bytes_end = 2 * bytes_since_expiry_ + kExpiryEventBytes;
  bool more = true;
  const auto expire = [&](Item& item) {
    while (more && item.change_event_bytes_max() < kExpiryEventBytes) {
      const size_t expired = item.expire(std::min(step, limit));
      limit -= expired;
      more = expired == step && limit != 0;
    }
  };
  do {
    execute_without_client(expire);
  } while (more && bytes_since_expiry_ < bytes_end && may_write_ignoring_back_pressure());
}

// When to begin a batch that only expires keys. UINT64_MAX: never, unless something changes.
raft::MonotonicUs Executor::expiry_deadline() const {
  const data::TimeMs earliest = state_.next_expiry();
  if (earliest == data::kNoExpiry || !active_expiry_ || !may_write()) return UINT64_MAX;
  if (item_.change_streams_overflow()) return UINT64_MAX;
  // While expiry lags, it does not wait for commits, or the disk would limit its rate.
  if (expiry_lags_ ? batches_.has_open() : !batches_.empty()) return UINT64_MAX;
  // Readers do not see these keys any more. Their memory can be freed when the disk has room again.
  if (consensus_.ports().disk_full()) return consensus_.monotonic_us() + kDiskFullRecheckUs;
  const data::TimeMs now = consensus_.log_now_ms();
  const data::TimeMs wait_ms = earliest > now ? std::min(earliest - now, kExpiryTimerMaxMs) : 0;
  return std::max({consensus_.monotonic_us() + static_cast<uint64_t>(wait_ms) * 1000,
                   next_expiry_us_, pause_.handoff_until_us()});
}

// --- leadership ---------------------------------------------------------------------------------

void Executor::begin_leading() {
  RAFTKV_CHECK(batches_.empty(), "a new leader has writes of an earlier term in flight");
  replay_until_ = consensus_.last_index();
  barrier_index_ = 0;
  stalled_ = false;
  ttl_count_after_expiry_ = SIZE_MAX;
}

void Executor::end_turn() {
  evictions_.end_turn(is_ready_leader(), idle(), consensus_.monotonic_us());
  if (batches_.empty() || gates_.is_open({.batch = newest_large_batch_}))
    memory_.clear_entry_charge();
  snapshot_due_ = !batches_.empty() && dataset_.snapshots().is_due(state_);
  if (!consensus_.leading()) return;
  if (is_ready_leader()) stalled_ = false;
  // If no quorum can store the log, as when disks are full, clients can still read what is
  // committed. The entries stay in the log, and are applied if they commit after all.
  if (batches_.is_stalled(newest_batch_read_) || (dataset_.diverged() && !batches_.empty())) {
    roll_back();
    replay_until_ = consensus_.last_index();
    stalled_ = true;
  }
}

void Executor::roll_back() {
  stop_script("CLUSTERDOWN leadership was lost while the script was running; no changes were made");
  const bool undone = !batches_.empty();
  batches_.roll_back();
  observers_.history().roll_back();
  feed_.stop();
  state_.set_replay_inputs({.time_us = state_.log_time_us()});
  // Some invalidations may be dropped now.
  if (gates_.roll_back(batches_.newest()) || undone) observers_.tracking().all_changed();
  observers_.watches().break_all();
  observers_.key_waits().redirect_all();
  cleaner_.restart();
  snapshot_due_ = evicting_ = cleaning_ = false;
}

}  // namespace raftkv::server
