#include "server/replica/state/state_machine.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/check.h"
#include "server/command/generic/handlers.h"

namespace raftkv::server {

namespace {

static_assert(std::endian::native == std::endian::little, "numbers in the log are little-endian");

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

std::expected<LoadedState, std::string> state_from(storage::LoadedSnapshot snapshot) {
  LoadedState state{.databases = std::move(snapshot.databases),
                    .meta = snapshot.facts.meta,
                    .once = {},
                    .scripts = {},
                    .libraries = {},
                    .settings = {}};
  for (auto& [name, bytes] : snapshot.parts) {
    if (name == ScriptTable::kName) {
      auto scripts = ScriptTable::decode(bytes);
      if (!scripts)
        return std::unexpected("the snapshot's scripts are damaged: " + scripts.error());
      state.scripts = *std::move(scripts);
      continue;
    }
    if (name == LibraryTable::kName) {
      auto libraries = LibraryTable::decode(bytes, snapshot.libraries);
      if (!libraries) {
        return std::unexpected("the snapshot's libraries are damaged: " + libraries.error());
      }
      state.libraries = *std::move(libraries);
      continue;
    }
    if (name == SharedSettings::kName) {
      auto settings = SharedSettings::decode(bytes);
      if (!settings) return std::unexpected("the snapshot's settings: " + settings.error());
      state.settings = *std::move(settings);
      continue;
    }
    if (name != OnceTable::kName) {
      return std::unexpected("the snapshot has a part '" + name +
                             "' that this version does not know; upgrade this node");
    }
    auto once = OnceTable::decode(bytes);
    if (!once) return std::unexpected("the snapshot's " + name + " are damaged: " + once.error());
    state.once = *std::move(once);
  }
  return state;
}

void StateMachine::restore(LoadedState state) {
  once_ = std::move(state.once);
  scripts_ = std::move(state.scripts);
  libraries_ = std::move(state.libraries);
  settings_ = std::move(state.settings);
  databases_.replace_contents(std::move(state.databases));
  connect_undo_log();
  access_meter_.follow(settings_.eviction.access);
  applied_index_ = state.meta.index;
  log_time_us_ = state.meta.time_us;
  access_meter_.set_start(log_time_ms());
  in_entry_ = false;
}

std::string StateMachine::encode_opening(uint64_t hash_seed, uint32_t databases) {
  std::string opening(sizeof hash_seed + sizeof databases, '\0');
  std::memcpy(opening.data(), &hash_seed, sizeof hash_seed);
  std::memcpy(opening.data() + sizeof hash_seed, &databases, sizeof databases);
  return opening;
}

void StateMachine::open_term(const raft::Entry& entry) {
  uint64_t hash_seed = 0;
  uint32_t databases = databases_.count();
  const std::string& opening = *entry.payload;
  // Older releases, which had only one database, wrote nothing after the seed.
  const bool names_databases = opening.size() == sizeof hash_seed + sizeof databases;
  RAFTKV_CHECK(names_databases || opening.size() == sizeof hash_seed,
               "a term begins in a form that this version does not know; upgrade this node");
  std::memcpy(&hash_seed, opening.data(), sizeof hash_seed);
  if (names_databases) {
    std::memcpy(&databases, opening.data() + sizeof hash_seed, sizeof databases);
  }
  if (entry.index == 1) databases_.set_hash_seed(hash_seed);
  databases_.set_count(databases);
}

namespace {

// Limit for replies that are made of small parts, to one client in one turn. The commands of a
// pipeline, or of one EXEC, may ask for more than fits into any memory.
constexpr size_t kUnsentBytesMax = size_t{1} << 30;

void run_unanswered(const CommandSpec& spec, DataContext& context) {
  if (!spec.is_write()) {
    return context.reply.error(
        "ERR the replies before this one have more than 1 GB; ask for less at a time");
  }
  auto unread = resp::ReplyBuffer::unread();
  resp::ReplyWriter writer(unread);
  DataContext unanswered{context.databases, context.database, context.clock,
                         context.args,      writer,           context.random_state};
  spec.data(unanswered);
  context.reply.error(
      "REPLYGONE the command was executed, but the replies before this one have more than 1 GB");
}

}  // namespace

void StateMachine::begin_entry(const raft::Entry& entry) {
  RAFTKV_CHECK(entry.index == applied_index_ + 1, "an entry was handed out of order");
  RAFTKV_CHECK(entry.time_us >= log_time_us_, "the log's clock ran backwards");
  log_time_us_ = entry.time_us;
  writes_in_entry_ = 0;
  ttls_before_entry_ = databases_.size_with_expiry();
  in_entry_ = true;
  emptying_ = nullptr;
  if (entry.kind == raft::EntryKind::kNoop && entry.payload) open_term(entry);
}

void StateMachine::end_entry(const raft::Entry& entry,
                             const data::Databases::OnExpired& on_expired) {
  if (data::is_due(databases_.earliest_expiry(), log_time_ms())) expire_due(on_expired);
  once_.expire(log_time_us_, kSessionsExpirePerEntry);
  applied_index_ = entry.index;
  in_entry_ = false;
  ++counter_.stats().entries_applied;
}

void StateMachine::expire_due(const data::Databases::OnExpired& on_expired) {
  KeyListener* told = listener();
  const size_t ttls = databases_.size_with_expiry();
  const size_t limit = kExpirePerEntry + (ttls - std::min(ttls, ttls_before_entry_));
  counter_.stats().expired_keys +=
      databases_.expire_due(log_time_ms(), limit, [&](uint32_t database, std::string_view key) {
        if (on_expired) on_expired(database, key);
        if (told) told->happened(database, EventClass::kExpired, "expired", key);
      });
}

void StateMachine::run(const CommandSpec& spec, DataContext& context, const ClientState* client) {
  CommandStats& stats = running_->of(spec);
  const std::string& out = context.reply.buffer().text();
  const size_t before = out.size();
  if (before > kUnsentBytesMax && spec.data != nullptr) [[unlikely]] {
    return run_unanswered(spec, context);
  }
  const uint64_t started = precise_clock_ns_ ? precise_clock_ns_() : 0;
  const uint64_t busy_before = busy_ns_;
  const bool counted = spec.data == nullptr && run_own(spec, context, client);
  if (spec.data != nullptr) spec.data(context);
  if (precise_clock_ns_) {
    const uint64_t took = precise_clock_ns_() - started;
    stats.add_time(took);
    busy_ns_ = busy_before + took;  // includes the command that RAFT.ONCE carries
    if (lent_) [[unlikely]] {
      lent_notes_.see(spec, context.args, took, client);
    } else {
      timing_.see(spec, context.args, took, client);
    }
  }
  ++stats.calls;
  RAFTKV_CHECK(out.size() > before, "a command gave no reply");
  if (out[before] == '-') {
    ++stats.failed;
    if (!counted) running_->count_error(std::string_view(out).substr(before));
  } else if (spec.data == generic::flushall || spec.data == generic::flushdb) {
    emptying_ = &spec;
  }
  Stats& all = running_->stats();
  all.keyspace_hits += context.keyspace_hits;
  all.keyspace_misses += context.keyspace_misses;
}

void StateMachine::run_write(const CommandSpec& spec, Args args, uint32_t database,
                             resp::ReplyWriter& reply, const ClientState* client) {
  DataContext context{databases_, database, data::Clock::at(log_time_ms()), args, reply};
  context.listener = listener();
  // Reads within a transaction run only on the leader, so they must not count: otherwise the random
  // numbers of later writes would differ between replicas.
  context.random_state = spec.is_write()
                             ? DataContext::random_state_at(applied_index_ + 1, ++writes_in_entry_)
                             : random_state_of_read();
  // For a write, only the keys that it changes count as accessed.
  const data::AccessScope uses(access_meter_, log_time_ms(), !spec.is_write());
  const auto [busy_before, apply_before] = std::pair(busy_ns_, apply_ns_);
  databases_.run_write([&] { run(spec, context, client); });
  apply_ns_ = apply_before + (busy_ns_ - busy_before);  // RAFT.ONCE may have come here, too
  ++running_->stats().commands_applied;
}

bool StateMachine::try_write(const CommandSpec& spec, Args args, uint32_t database,
                             data::TimeMs time, uint64_t writes, resp::ReplyWriter& reply) {
  DataContext context{databases_, database, {std::min(log_time_ms(), time), time}, args, reply};
  context.random_state = DataContext::random_state_at(applied_index_ + 1, writes + 1);
  databases_.run_write([&] { spec.data(context); });
  return !context.clock.unsettled;
}

bool StateMachine::run_read(const CommandSpec& spec, Args args, uint32_t database,
                            data::Clock clock, resp::ReplyWriter& reply,
                            const ClientState* client) {
  DataContext context{databases_, database, clock, args, reply};
  context.listener = listener();
  const data::AccessScope uses(access_meter_, clock.now, client == nullptr || !client->no_touch);
  context.random_state = random_state_of_read();
  run(spec, context, client);
  return !context.clock.unsettled;
}

uint64_t StateMachine::random_state_of_read() {
  return DataContext::random_state_at(read_seed_, ++reads_);
}

void StateMachine::count_script(const CommandSpec& spec, Args args, std::string_view reply,
                                uint64_t took_ns, const ClientState& client) {
  counter_.count_call(spec, reply);
  counter_.of(spec).add_time(took_ns);
  timing_.see(spec, args, took_ns, &client);
}

KeyListener* StateMachine::listener() {
  if (lent_) return lent_notes_.wants_events() ? &lent_notes_ : nullptr;
  return tracked_ || settings_.events.any() ? listener_ : nullptr;
}

void StateMachine::tell_lent_events() {
  if (listener_ != nullptr) lent_notes_.tell_events(*listener_);
}

void StateMachine::lend() {
  RAFTKV_CHECK(!lent_, "the dataset was lent twice");
  lent_settings_ = settings_;
  lent_notes_.begin(listener_ != nullptr, tracked_, timing_.from_ns());
  lent_ = true;
  running_ = &counter_beside_;
}

void StateMachine::take_back() {
  RAFTKV_CHECK(lent_, "the dataset was not lent");
  lent_ = false;
  static_cast<SharedValues&>(settings_) = lent_settings_;
  running_ = &counter_;
  counter_.take(counter_beside_);
  lent_notes_.tell_slow(timing_);
}

}  // namespace raftkv::server
