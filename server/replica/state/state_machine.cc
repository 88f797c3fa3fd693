#include "server/replica/state/state_machine.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <type_traits>

#include "base/check.h"
#include "server/replica/effects/write_recorder.h"
#include "server/replica/state/running_command.h"

namespace raftkv::server {

namespace {

static_assert(std::endian::native == std::endian::little, "numbers in the log are little-endian");

bool touches_keys(const CommandSpec& spec, const ClientState* client) {
  if ((spec.flags & kNeverTouches) != 0) return false;
  return client == nullptr || !client->no_touch || (spec.flags & kAlwaysTouches) != 0;
}

RunResult to_run_result(bool done, const DataContext& context) {
  if (!done) return context.needs_upgrade ? RunResult::kNeedsUpgrade : RunResult::kStopped;
  return context.clock.unsettled ? RunResult::kUnsettled : RunResult::kDone;
}

}  // namespace

StateMachine::StateMachine(uint64_t random_seed, Stats& stats, uint64_t (*precise_clock_ns)())
    : databases_(0), counter_(stats), precise_clock_ns_(precise_clock_ns), read_seed_(random_seed) {
  connect_undo_log();
}

void StateMachine::connect_undo_log() {
  once_.set_undo_log(&databases_.undo());
  scripts_.set_undo_log(&databases_.undo());
  libraries_.set_undo_log(&databases_.undo());
}

Result<LoadedState> decode_loaded_state(storage::LoadedSnapshot snapshot) {
  LoadedState state{.databases = std::move(snapshot.databases),
                    .meta = snapshot.header.meta,
                    .once = {},
                    .scripts = {},
                    .libraries = {},
                    .settings = {}};
  const auto store = [](auto& part, auto decoded) -> Result<> {
    part = RAFTKV_TRY(std::move(decoded));
    return {};
  };
  const auto decode = [&](std::string_view name, std::string_view bytes) -> Result<> {
    if (name == OnceTable::kName) return store(state.once, OnceTable::decode(bytes));
    if (name == ScriptTable::kName) return store(state.scripts, ScriptTable::decode(bytes));
    if (name == LibraryTable::kName)
      return store(state.libraries, LibraryTable::decode(bytes, snapshot.libraries));
    if (name == SharedSettings::kName) return store(state.settings, SharedSettings::decode(bytes));
    if (name == UserTable::kName) return store(state.users, acl::UserSet::decode(bytes));
    if (name == BackupRecords::kName) return store(state.backups, BackupRecords::decode(bytes));
    if (name == ImportState::kName) return store(state.import, ImportState::decode(bytes));
    if (name == ShardState::kName) return store(state.shard, ShardRecord::decode(bytes));
    if (name == ChangeRules::kName) return store(state.change_rules, ChangeRules::decode(bytes));
    return std::unexpected("this release does not support it; upgrade this node");
  };
  for (const auto& [name, bytes] : snapshot.parts) {
    if (const auto decoded = decode(name, bytes); !decoded) {
      return std::unexpected("could not load the snapshot's section '" + name +
                             "': " + decoded.error().text);
    }
  }
  return state;
}

std::vector<storage::SnapshotPart*> StateMachine::parts() {
  std::vector<storage::SnapshotPart*> all = {&once_,  &scripts_, &libraries_, &settings_,
                                             &users_, &backups_, &import_,    &shard_};
  if (!change_rules_.empty()) all.push_back(&change_rules_);
  return all;
}

void StateMachine::drop_data() {
  databases_.clear();
  once_ = {};
  scripts_ = {};
  libraries_ = {};
  connect_undo_log();
}

void StateMachine::restore(LoadedState state) {
  once_ = std::move(state.once);
  scripts_ = std::move(state.scripts);
  libraries_ = std::move(state.libraries);
  settings_ = std::move(state.settings);
  backups_ = std::move(state.backups);
  import_ = std::move(state.import);
  shard_.restore(std::move(state.shard));
  change_rules_ = std::move(state.change_rules);
  users_.restore(std::move(state.users));
  users_.applied(state.meta.index);
  databases_.replace_contents(std::move(state.databases));
  connect_undo_log();
  access_meter_.set_rules(settings_.eviction.access);
  applied_index_ = state.meta.index;
  has_committed_writes_ = state.meta.index > 1;  // an imported file is the snapshot at index 1
  log_time_us_ = state.meta.time_us;
  access_meter_.set_start(log_time_ms());
  replay_inputs_ = {.time_us = log_time_us_};
}

std::string LeaderNoopPayload::encode() const {
  static_assert(std::has_unique_object_representations_v<LeaderNoopPayload>);
  return {reinterpret_cast<const char*>(this), sizeof *this};
}

LeaderNoopPayload LeaderNoopPayload::decode(std::string_view bytes) {
  LeaderNoopPayload noop;
  RAFTKV_CHECK(bytes.size() == sizeof noop, "the first entry of a term has an unknown format");
  std::memcpy(&noop, bytes.data(), sizeof noop);
  return noop;
}

namespace {

// Passes key events on, and notices whether one of them reports a change.
class ChangeDetector final : public KeyListener {
 public:
  explicit ChangeDetector(KeyListener* next) : next_(next) {}

  KeyListener* listener() { return next_ != nullptr ? this : nullptr; }
  bool detected() const { return detected_; }

 private:
  void on_key_event(uint32_t database, EventClass event_class, std::string_view event,
                    std::string_view key) override {
    detected_ |= event_class != EventClass::kMiss;
    next_->on_key_event(database, event_class, event, key);
  }
  void all_changed(const AffectedDatabases& databases) override { next_->all_changed(databases); }

  KeyListener* const next_;
  bool detected_ = false;
};

}  // namespace

void StateMachine::advance_to(const raft::Entry& entry) {
  RAFTKV_CHECK(entry.index == applied_index_ + 1, "an entry was applied out of order");
  RAFTKV_CHECK(entry.time_us >= log_time_us_, "the log's clock ran backwards");
  applied_index_ = entry.index;
  has_committed_writes_ |= entry.kind == raft::EntryKind::kCommands;
  users_.applied(entry.index);
  // Starts the idle times of keys at the first entry's time, because imported keys predate the log.
  if (log_time_us_ == 0) access_meter_.set_start(static_cast<data::TimeMs>(entry.time_us / 1000));
  log_time_us_ = entry.time_us;
  ++counter_.stats().entries_applied;
  if (entry.kind != raft::EntryKind::kNoop || !entry.payload) return;
  const LeaderNoopPayload noop = LeaderNoopPayload::decode(*entry.payload);
  if (entry.index == 1) {
    databases_.set_hash_seed(noop.hash_seed);
    databases_.set_cluster_version(noop.cluster_version);
  }
  databases_.set_count(noop.databases);
}

size_t StateMachine::expire(size_t limit, KeyListener* listener) {
  constexpr size_t kSessionsMax = 100;
  once_.expire(replay_inputs_.time_us, kSessionsMax);
  if (in_import_mode()) return 0;
  // The source decides when its keys expire: a PERSIST may be on its way.
  data::Keyspace::Spared importing;
  if (shard_.imports_slots())
    importing = [this](std::string_view key) { return shard_.imports(key); };
  const data::TimeMs now = replay_inputs_.time_ms();
  size_t steps = 0;
  const auto on_key = [&](uint32_t database, std::string_view key) {
    ++steps;
    ++counter_.stats().expired_keys;
    if (listener) listener->on_key_event(database, EventClass::kExpired, "expired", key);
  };
  const auto on_fields = [&](uint32_t database, const data::Keyspace::ExpiredFields& fields) {
    steps += fields.key_gone ? 1 : fields.count;
    counter_.stats().expired_fields += fields.count;
    if (listener == nullptr) return;
    listener->on_key_event(database, EventClass::kHash, "hexpired", fields.key);
    if (fields.key_gone) listener->on_key_event(database, EventClass::kGeneric, "del", fields.key);
  };
  // The leader stops when it has set a slice of importing keys aside. A replay takes all the steps
  // that the leader has taken, however many such keys come before them here.
  const bool replays = !databases_.undo().recording();
  do {
    databases_.expire_due(now, limit - steps, on_key, importing);
    bool keys_due = false;
    databases_.for_each([&](uint32_t, const data::Keyspace& keyspace) {
      keys_due |= data::is_due(keyspace.earliest_expiry(), now);
    });
    if (!keys_due) databases_.expire_due_fields(now, limit - steps, on_fields, importing);
  } while (replays && steps < limit && data::is_due(next_expiry(), now));
  return steps;
}

bool StateMachine::run_recorded(const CommandSpec& spec, DataContext& context,
                                const Caller& caller) {
  WriteRecorder& recorder = *caller.recorder;
  const std::string& out = context.reply.buffer().text();
  const size_t reply_begin = out.size();
  const data::UndoLog::Position before = databases_.undo().position();
  KeyListener* listener =
      recorder.begin(spec.propagation, caller.listener, context.database, caller.ceiling);
  const bool done = run(spec, context, {caller.client, listener, caller.ceiling});
  const bool changed = done && databases_.undo().position() != before;
  recorder.end(changed ? &context : nullptr, changed && out[reply_begin] == '-');
  return done;
}

bool StateMachine::run(const CommandSpec& spec, DataContext& context, const Caller& caller) {
  // Of RAFT.ONCE only the carried command is recorded, if it runs.
  if (caller.recorder != nullptr && spec.wrapped_at == nullptr) [[unlikely]]
    return run_recorded(spec, context, caller);
  const std::string& out = context.reply.buffer().text();
  const size_t before = out.size();
  const uint64_t started = precise_clock_ns_ ? precise_clock_ns_() : 0;
  const RunningCommand running(spec.name);
  const data::AccessScope uses(access_meter_, context.clock.now, touches_keys(spec, caller.client));
  context.listener = caller.listener;
  bool done = true;
  if (!context.require_version(spec.cluster_version)) [[unlikely]] {
    done = false;
  } else if (spec.data == nullptr) {
    databases_.undo().depend_on_all();
    if (spec.wrapped_at != nullptr) {
      done = run_once(context, caller);
    } else {
      run_internal_command(spec, context);
    }
  } else if (caller.ceiling != nullptr) {
    done = caller.ceiling->guard([&] { spec.data(context); });
  } else {
    spec.data(context);
  }
  CommandStats& stats = counter_.of(spec);
  if (precise_clock_ns_) {
    const uint64_t took = precise_clock_ns_() - started;
    stats.add_time(took);
    if (spec.data != nullptr && spec.is_write()) apply_ns_ += took;
    timing_.record_command(spec, context.args, took, caller.client);
  }
  ++stats.calls;
  if (!done || context.needs_upgrade) {
    ++stats.failed;
    return false;
  }
  RAFTKV_CHECK(out.size() > before, "a command gave no reply");
  if (out[before] == '-') {
    ++stats.failed;
    // RAFT.ONCE passes on errors that are counted already.
    if (spec.wrapped_at == nullptr) counter_.count_error(std::string_view(out).substr(before));
  }
  counter_.stats().keyspace_hits += context.keyspace_hits;
  counter_.stats().keyspace_misses += context.keyspace_misses;
  return true;
}

RunResult StateMachine::run_write(const CommandSpec& spec, Args args, uint32_t database,
                                  PatternResults& pattern_results, resp::ReplyWriter& reply,
                                  const Caller& caller) {
  const data::TimeMs now = replay_inputs_.time_ms();
  DataContext context{databases_, database, {std::min(log_time_ms(), now), now}, args, reply};
  context.pattern_results = &pattern_results;
  context.clock.imported = in_import_mode();
  if (shard_.has_hidden_keys()) [[unlikely]] {
    // Imports and the cleanup must find hidden keys that are due.
    const std::optional<uint16_t> slot = first_key_slot(spec, args);
    context.clock.imported |= slot && !shard_.owns(*slot);
  }
  context.random_state =
      DataContext::random_state_at(replay_inputs_.seed, replay_inputs_.writes + 1);
  data::UndoLog& undo = databases_.undo();
  const data::UndoLog::Position before = undo.position();
  bool done = true;
  ChangeDetector events(caller.listener);
  databases_.run_write([&] {
    done = run(spec, context, {caller.client, events.listener(), caller.ceiling, caller.recorder});
  });
  if (!done) return to_run_result(done, context);
  // Some writes send events although they change nothing, such as LTRIM 0 -1. They are logged, so
  // that the subscribers of all nodes get the same events.
  if (events.detected() && undo.recording() && undo.position() == before) undo.add([] {}, 0);
  if (!undo.recording() || undo.position() != before) {
    ++replay_inputs_.writes;
    ++counter_.stats().commands_applied;
  }
  return to_run_result(done, context);
}

RunResult StateMachine::run_read(const CommandSpec& spec, Args args, uint32_t database,
                                 data::Clock clock, resp::ReplyWriter& reply,
                                 const Caller& caller) {
  DataContext context{databases_, database, clock, args, reply};
  context.random_state = DataContext::random_state_at(read_seed_, ++reads_);
  context.visible_slots = shard_.visible_slots();
  context.owned_slots = shard_.owned_slots();
  return to_run_result(run(spec, context, caller), context);
}

}  // namespace raftkv::server
