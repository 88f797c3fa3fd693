#include "server/replica/replica.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include "base/check.h"
#include "server/replica/long_script.h"
#include "server/replica/session.h"

namespace raftkv::server {

namespace {

// The process may have ended while it applied an entry that was not in this node's log yet. So the
// replica also reports its progress for so many entries after the log's end.
constexpr raft::Index kToldBeyondLog = 1000;
// The leader sends nothing while it loads a library, so that may take at most 1/kLoadShare of the
// election timeout.
constexpr uint64_t kLoadShare = 16;

// A leader must serve clients, so a node can't be elected before its state is loaded.
raft::Options core_options(const ReplicaOptions& options, bool awaits_dataset) {
  raft::Options core = options.raft;
  core.electable = !awaits_dataset;
  core.lease_reads = options.read_mode == ReadMode::kLease;
  core.opening = std::make_shared<const std::string>(
      StateMachine::encode_opening(options.hash_seed, options.databases));
  return core;
}

}  // namespace

Replica::Replica(ReplicaOptions options, raft::RecoveredState restored,
                 const raft::LogReader& reader, storage::SnapshotStore& snapshots, Stats& stats,
                 ReplicaPorts& ports)
    : options_(std::move(options)),
      stats_(stats),
      ports_(ports),
      node_(core_options(options_, restored.snapshot.index != 0), restored, reader,
            ports.now_monotonic_us()),
      book_(options_.raft.id, node_, restored, options_.raft.bootstrap),
      state_(options_.hash_seed, stats, options_.precise_clock_ns),
      notifier_(state_.settings(), subscriptions_, tracking_),
      memory_(state_, options_.maxmemory),
      evictor_(state_, options_.hash_seed | 1, options_.precise_clock_ns),
      snapshots_(options_.snapshots, snapshots, restored.snapshot, restored.lost_snapshot,
                 [&ports] { return ports.now_monotonic_us(); }),
      digests_(options_.digest_slice_us, [&ports] { return ports.now_monotonic_us(); }),
      poll_(options_.digest_interval_us, ports.now_monotonic_us()),
      log_reader_(reader),
      skip_(options_.skip_command),
      told_(options_.progress),
      told_until_(restored.last_index + kToldBeyondLog),
      awaits_dataset_(restored.snapshot.index != 0),
      awaited_index_(restored.snapshot.index),
      load_until_(std::min(restored.hard_state.commit, restored.last_index)),
      interpreter_({.run_us = options_.rehearsal_slice_us,
                    .load_us = options_.raft.election_timeout_us / kLoadShare,
                    .clock_ns = options_.precise_clock_ns}),
      gathering_(options_.gathering_us_max),
      progress_(state_.databases()),
      entries_share_(options_.apply_slice_us),
      reads_share_(options_.apply_slice_us) {
  forming_.number = 1;
  state_.databases().set_count(options_.databases);
  state_.timing().configure(options_.timing);
}

// Answers all commands: a closed session deletes itself only after its last answer.
Replica::~Replica() {
  end_long_script();
  if (leading_term_ != 0) stop_leading();
  // A follower's reads may still wait for the leader.
  reads_.drop_before(std::numeric_limits<BatchNumber>::max(),
                     [this](ReadItem& item) { fail(item.origin, redirect(item.slot)); });
}

void Replica::touch() {
  if (in_turn_) return;
  in_turn_ = true;
  tick();
}

void Replica::tick_core() {
  monotonic_us_ = std::max(monotonic_us_, ports_.now_monotonic_us());
  node_.tick(monotonic_us_);
}

void Replica::tick() {
  tick_core();
  clock_.advance(monotonic_us_, ports_.now_wall_us(), node_.last_time_us(), leading_term_ != 0);
}

void Replica::send(raft::Message message) {
  if (clock_.known()) message.time_us = now_us();
  ports_.send(std::move(message));
}

// Learns the log's time from the leader. As long as this node does not know the time, it accepts
// that of any node. So a node that has just started learns it from the nodes that elect it.
void Replica::hear_time(raft::NodeId from, raft::Term term, uint64_t time_us) {
  if (time_us == 0 || leading_term_ != 0) return;
  clock_.advance(monotonic_us_, ports_.now_wall_us(), node_.last_time_us(), false);
  if (from == node_.leader() && term == node_.term()) {
    clock_.hear(time_us, std::exchange(heard_time_in_, term) != term);
  } else if (!clock_.known()) {
    clock_.hear(time_us, true);
  }
}

// The process may have been stopped since the turn began, so the clock is read again. The message
// may renew this follower's promise not to elect another leader, and that must not end too early:
// the leader's lease counts on it.
void Replica::step(raft::Message message) {
  touch();
  tick_core();
  // A node that has no room for its own vote cannot take over. If it campaigned, it would only
  // depose the present leader, and no client could read any more.
  if (std::holds_alternative<raft::TimeoutNow>(message.body) && ports_.disk_full()) {
    return send({.from = message.to,
                 .to = message.from,
                 .term = message.term,
                 .body = raft::VoteReply{.pre = true, .granted = false}});
  }
  if (const auto* note = std::get_if<raft::SideMessage>(&message.body)) {
    return hear(message.from, *note);
  }
  const auto [from, term, time_us] = std::tuple(message.from, message.term, message.time_us);
  node_.step(std::move(message));
  hear_time(from, term, time_us);
}

void Replica::receiving_from(raft::NodeId peer) {
  touch();
  tick_core();
  node_.receiving_from(peer);
}

void Replica::persisted(raft::DiskWrite persist) {
  touch();
  for (raft::Message& message : persist.send_after_sync) send(std::move(message));
  node_.persisted(persist.token);
  if (persist.cut) snapshots_.recorded(node_, persist.cut->snapshot.index);
}

bool Replica::leads() {
  notice_leadership();
  return leading_term_ != 0;
}

bool Replica::accepts_commands() const {
  return closed_bytes_ + forming_.payload.size() + forming_.read_arguments.size() <
             options_.queue_bytes_max &&
         reads_.bytes() < options_.queue_bytes_max;
}

size_t Replica::queued_bytes() const {
  return closed_bytes_ + forming_.payload.size() + forming_.read_arguments.size() + reads_.bytes();
}

BatchNumber Replica::newest_batch() const {
  return forming_.items.empty() ? forming_.number - 1 : forming_.number;
}

void Replica::touch_watches(const CommandSpec& spec, Args args, uint32_t database) {
  if (watches_.empty()) return;
  const WrappedCommand call = unwrap(spec, args);
  RAFTKV_CHECK(call.spec != nullptr, "a write carries a command that does not exist");
  if (call.spec->flags & kStateMachine) return;  // RAFT.SESSION touches no key
  const Reach reach = reach_of(*call.spec, call.args, database);
  if (call.spec->keys.empty()) return watches_.touch_all(reach);
  for_each_key(*call.spec, call.args, [&](std::string_view key) {
    watches_.touch({reach.first, key});
    if (reach.second != reach.first) watches_.touch({reach.second, key});
  });
}

// Counts the session as a writer of the forming batch. Call this before its reads_after() names
// that batch.
void Replica::note_writer(Session& session) {
  if (session.reads_after() == forming_.number) return;
  ++forming_.writers;
  gathering_.client_writes(session.wrote(), monotonic_us_);
}

void Replica::add_write(ReplyTo origin, const CommandSpec& spec, Args args, const Growth& growth) {
  const bool script = unwrap(spec, args).spec->runs_script();
  const bool once = spec.wrapped_at != nullptr;
  keep_apart(script, once);
  touch_watches(spec, args, origin.database);
  memory_.add(growth);
  forming_.growth += growth.bytes;
  if (is_session_open(spec)) {
    const auto opening = opening_for_log(args, options_.once, origin.protocol);
    const std::vector<std::string_view> words(opening.begin(), opening.end());
    append_command(forming_.payload, words, origin.database);
  } else {
    append_command(forming_.payload, args, origin.database);
  }
  BatchItem& item = forming_.items.emplace_back();
  item.origin = origin;
  item.spec = &spec;
  note_writer(*origin.session);
  origin.session->set_reads_after(forming_.number);
  // Whether RAFT.ONCE executes its script is decided when the entry is applied. Until then, no
  // later command may build on what the script wrote.
  if ((script && once) || forming_.payload.size() >= options_.batch_bytes) close_forming();
}

void Replica::add_read(ReplyTo origin, const CommandSpec& spec, Args args) {
  if (origin.session->reads_after() == forming_.number) {
    BatchItem& item = forming_.items.emplace_back();
    item.origin = origin;
    item.spec = &spec;
    item.read = true;
    item.read_offset = forming_.read_arguments.size();
    item.slot = command_slot(spec, args);
    append_command(forming_.read_arguments, args, origin.database);
    return;
  }
  encoded_.clear();
  append_command(encoded_, args, origin.database);
  ReadItem item;
  item.origin = origin;
  item.spec = &spec;
  item.after = origin.session->reads_after();
  item.slot = command_slot(spec, args);
  reads_.add(forming_.number, now_us(), monotonic_us_, std::move(item), encoded_);
}

void Replica::add_transaction(ReplyTo origin, std::unique_ptr<TransactionPlan> plan,
                              std::string_view arguments, bool read_only, bool watched,
                              uint16_t slot, const Growth& growth) {
  if (read_only && !watched && origin.session->reads_after() != forming_.number) {
    ReadItem item;
    item.origin = origin;
    item.plan = std::move(plan);
    item.after = origin.session->reads_after();
    item.slot = slot;
    reads_.add(forming_.number, now_us(), monotonic_us_, std::move(item), arguments);
    return;
  }
  const auto any = [&plan](auto holds) {
    return std::ranges::any_of(plan->steps, [&](const TransactionPlan::Step& step) {
      return step.spec != nullptr && holds(*step.spec);
    });
  };
  keep_apart(any([](const CommandSpec& spec) { return spec.runs_script(); }),
             any([](const CommandSpec& spec) { return spec.wrapped_at != nullptr; }));
  BatchItem& item = forming_.items.emplace_back();
  item.origin = origin;
  item.slot = slot;
  item.read = read_only;
  if (read_only) {
    item.read_offset = forming_.read_arguments.size();
    forming_.read_arguments.append(arguments);
  } else {
    PayloadReader reader(arguments);
    size_t commands = reader.next_item().commands;
    for (const TransactionPlan::Step& step : plan->steps) {
      if (step.spec == nullptr) continue;
      const Args args = reader.next_command();
      --commands;
      if (step.spec->is_write()) touch_watches(*step.spec, args, reader.database());
    }
    RAFTKV_CHECK(commands == 0, "a transaction's plan does not fit its arguments");
    forming_.payload.append(arguments);
    memory_.add(growth);
    forming_.growth += growth.bytes;
    note_writer(*origin.session);
  }
  // Also after a read-only transaction: otherwise a later read of this connection could be answered
  // first.
  origin.session->set_reads_after(forming_.number);
  item.plan = std::move(plan);
  if (watched || forming_.payload.size() >= options_.batch_bytes) close_forming();
}

size_t Replica::replicas_with(raft::Index index) const {
  size_t count = 0;
  for (const raft::PeerStatus& peer : node_.status().peers) {
    if (peer.match >= index) ++count;
  }
  return count;
}

size_t Replica::blocked_count() const {
  return key_waits_.size() + replication_waits_.size() + turn_waits_.blocked_count();
}

raft::MonotonicUs Replica::next_deadline() const {
  raft::MonotonicUs next = std::min(
      {node_.next_deadline(), handover_.deadline(proposed_.empty()), follower_reads_deadline()});
  // An idle group of one node makes no turns, so the next attempt after a failed snapshot needs a
  // deadline.
  const SnapshotStatus& snapshot = snapshots_.status();
  if (!snapshot.error.empty() && !snapshot.in_progress) {
    next = std::min(next, monotonic_us_ + options_.snapshots.limits.retry_us);
  }
  next = std::min({next, gathers_until_us_, key_waits_.next_deadline(),
                   replication_waits_.next_deadline(), turn_waits_.next_deadline()});
  if (!turn_waits_.empty()) next = std::min(next, pause_.next_change(monotonic_us_));
  return std::min(next, expiry_deadline());
}

}  // namespace raftkv::server
