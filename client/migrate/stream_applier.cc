#include "client/migrate/stream_applier.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <map>
#include <utility>

#include "base/printable_key.h"

namespace raftkv::client {
namespace {

// A batch ends with the first write or transaction that reaches this size.
constexpr uint64_t kBatchBytes = uint64_t{256} << 10;
// A larger transaction is split over several batches, and a larger write is copied by value.
constexpr uint64_t kAtomicBytesMax = uint64_t{4} << 20;
// After a batch that has taken longer, the next one has half as many writes.
constexpr std::chrono::seconds kSlowBatchTime{2};

std::string unknown_keys_text(const Arguments& words) {
  return "could not determine the keys written by " + printable_key(words[0]);
}

// True if the server turns a sparse HyperLogLog into a dense one at another size than RaftKV.
bool has_other_hll_limit(RedisSource& server) {
  const auto setting = server.call({"CONFIG", "GET", "hll-sparse-max-bytes"});
  return setting && setting->elements.size() == 2 && setting->elements[1].text != "3000";
}

// True if the server may give a new Bloom filter another size than RaftKV. Before Redis 8, these
// settings are arguments of the module.
bool has_other_bloom_defaults(RedisSource& server) {
  for (const auto& [name, usual] : {std::pair("bf-error-rate", "0.01"),
                                    {"bf-initial-size", "100"},
                                    {"bf-expansion-factor", "2"}}) {
    const auto setting = server.call({"CONFIG", "GET", name});
    if (setting && setting->elements.size() == 2 && setting->elements[1].text != usual) return true;
  }
  const auto modules = server.call({"MODULE", "LIST"});
  return modules && std::ranges::any_of(modules->elements, [](const Reply& module) {
           const std::vector<Reply>& fields = module.elements;  // name, ver, path, args
           return fields.size() >= 8 && fields[1].text == "bf" && !fields[7].elements.empty();
         });
}

// True if the server has Valkey's module for JSON. Unlike Redis's, it drops the TTL of a document
// whose root is set.
bool has_valkey_json(RedisSource& server) {
  const auto info = server.call({"INFO", "modules"});
  return info && info->text.contains("module:name=json,");
}

// Gives each key of a set or map the database that `move` returns, or removes it for nothing.
template <typename Keys>
void move_keys(Keys& keys, const auto& move) {
  Keys moved;
  while (!keys.empty()) {
    auto node = keys.extract(keys.begin());
    DatabaseKey* key = nullptr;
    if constexpr (requires { node.key(); }) {
      key = &node.key();
    } else {
      key = &node.value();
    }
    const std::optional<uint32_t> database = move(key->database);
    key->database = database.value_or(0);
    if (database) moved.insert(std::move(node));
  }
  keys = std::move(moved);
}

}  // namespace

StreamApplier::StreamApplier(LiveMigration& migration, Shard& shard, bool of_several)
    : migration_(migration),
      shard_name_(shard.name()),
      slots_(shard.slots),
      is_one_of_several_shards_(of_several),
      traits_{.has_other_hll_limit = has_other_hll_limit(shard.server),
              .has_other_bloom_defaults = has_other_bloom_defaults(shard.server),
              .has_valkey_json = has_valkey_json(shard.server)},
      source_(shard.server.options()),
      last_parsed_{.words = {}, .database = position().database, .end_offset = position().offset} {
  if (of_several) source_.load_ranges(shard.server);
  // The source has accepted these writes, under limits of its own.
  parser_.set_limits({.bulk_bytes_max = std::numeric_limits<int64_t>::max() / 2,
                      .request_bytes_max = std::numeric_limits<size_t>::max() / 2});
}

bool StreamApplier::wants_bytes() const {
  return unreplayable_.empty() &&
         (last_parsed_.end_offset - position().offset < kBatchBytes || batch_size() == 0);
}

Result<> StreamApplier::receive(std::string_view bytes) {
  input_ += bytes;
  std::string_view rest = input_;
  for (;;) {
    const resp::ParseStatus status = parser_.parse(rest);
    if (status == resp::ParseStatus::kNeedMore) break;
    if (status == resp::ParseStatus::kError) {
      return std::unexpected("could not parse the replication stream: " + parser_.error());
    }
    rest.remove_prefix(parser_.consumed());
    last_parsed_.end_offset += parser_.consumed();
    if (status == resp::ParseStatus::kRequest) {
      add_write({parser_.args().begin(), parser_.args().end()});
    }
  }
  input_.erase(0, input_.size() - rest.size());
  return {};
}

void StreamApplier::add_write(Arguments words) {
  ReplayRule rule = replay_rule(words, traits_);
  if (is_one_of_several_shards_ && unreplayable_.empty()) unreplayable_ = rule.cross_shard_change;
  if (rule.selected_database) last_parsed_.database = *rule.selected_database;
  if (rule.in_transaction.has_value()) last_parsed_.in_transaction = *rule.in_transaction;
  const uint64_t begin = writes_.empty() ? position().offset : writes_.back().end_offset;
  const TargetLimits& limits = migration_.limits();
  Write& write = writes_.emplace_back(last_parsed_);
  write.by_value = rule.action == Action::kCopyKeys || write.database >= limits.databases ||
                   write.end_offset - begin > std::min(kAtomicBytesMax, limits.entry_bytes / 4);
  if (rule.has_unreplicated_effects) {
    migration_.reporter().warn(
        "clients are running BITFIELD with OVERFLOW FAIL on the source. If all operations in such "
        "a call fail, the source pads the key with zeros but does not replicate the change. To "
        "copy this padding, run the cutover with --compare_all");
  }
  write.words = std::move(words);
  write.rule = std::move(rule);
}

Result<bool> StreamApplier::apply_some() {
  if (values_.empty() && Clock::now() >= next_dump_at_) dump_stale_keys();
  const bool value_is_due = !values_.empty() && values_.front().dump.offset <= position().offset;
  const size_t count = value_is_due ? 0 : batch_size();
  if (!value_is_due && count == 0) return false;
  const Result<> committed = value_is_due ? commit_values() : commit_writes(count);
  if (!committed) return std::unexpected(committed.error());
  return true;
}

// How many writes the next batch has. It ends where a value is due, and else between transactions.
size_t StreamApplier::batch_size() const {
  const uint64_t begin = position().offset;
  const uint64_t atomic_bytes = std::min(kAtomicBytesMax, migration_.limits().entry_bytes / 4);
  size_t count = 0;
  for (size_t i = 0; i < writes_.size(); ++i) {
    const Write& write = writes_[i];
    const uint64_t bytes = write.end_offset - begin;
    if (!values_.empty() && write.end_offset >= values_.front().dump.offset) return i + 1;
    if (bytes > atomic_bytes) return count != 0 ? count : i + 1;
    if (write.in_transaction) continue;
    count = i + 1;
    if (bytes >= kBatchBytes || count >= batch_writes_max_) break;
  }
  return count;
}

// If the cluster refuses some of the writes, it applies none, and they are sent again without
// those.
Result<> StreamApplier::commit_writes(size_t count) {
  const Progress before = migration_.progress();
  for (;;) {
    std::map<size_t, Write*> by_index;
    for (size_t i = 0; i < count; ++i) {
      if (const auto index = add_to_batch(writes_[i])) by_index[*index] = &writes_[i];
    }
    position().offset = writes_[count - 1].end_offset;
    position().database = writes_[count - 1].database;
    const Clock::time_point begun = Clock::now();
    Result<> committed = migration_.commit();
    if (committed) {
      batch_writes_max_ = Clock::now() - begun > kSlowBatchTime
                              ? count / 2
                              : std::max(batch_writes_max_, 2 * count);
      migration_.count_writes(by_index.size());
      writes_.erase(writes_.begin(), writes_.begin() + static_cast<ptrdiff_t>(count));
      return {};
    }
    migration_.progress() = before;
    if (migration_.writer().may_have_hit_a_limit()) {
      return lighten_batch(count) && migration_.discard_failed_batch() ? Result<>() : committed;
    }
    const std::vector<size_t> refused = migration_.writer().take_refused();
    if (refused.empty()) return committed;
    for (const size_t index : refused) {
      const auto write = by_index.find(index);
      if (write == by_index.end() || write->second->by_value) return committed;
      write->second->by_value = true;
      migration_.reporter().warn(
          fmt::format("some {} commands fail in RaftKV, so the affected keys are recopied from the "
                      "source instead",
                      printable_key(write->second->words[0])));
    }
  }
}

// A batch is one item, whose time and memory are limited, and a short write can cost much of
// both. Makes the next batch smaller than `count` writes, or else has them copied by value. False
// if neither is left to try.
bool StreamApplier::lighten_batch(size_t count) {
  batch_writes_max_ = count / 2;
  if (batch_size() < count) return true;
  batch_writes_max_ = 1;  // a long transaction may follow a short one
  if (batch_size() < count) return true;
  bool changed = false;
  for (size_t i = 0; i < count; ++i) changed |= !std::exchange(writes_[i].by_value, true);
  return changed;
}

// Returns the write's index in the batch, or nothing if it is not replayed.
std::optional<size_t> StreamApplier::add_to_batch(const Write& write) {
  const Arguments& words = write.words;
  const ReplayRule& rule = write.rule;
  if (rule.action == Action::kSkip) return std::nullopt;
  Progress& progress = migration_.progress();
  const auto listed = [this](const std::string& name) { return is_listed(name); };
  if (rule.action == Action::kFlushAll || rule.action == Action::kFlushDatabase) {
    follow_database_command(write);
    const bool has_database = write.database < migration_.limits().databases;
    if (!has_database && rule.action == Action::kFlushDatabase) return std::nullopt;
    return migration_.add(has_database ? write.database : 0, {{words[0]}});
  }
  if (!is_wanted(write)) return std::nullopt;
  if (rule.action == Action::kSwapDatabases && !write.by_value) {
    follow_database_command(write);
  } else if (write.by_value || std::any_of(words.begin() + 1, words.end(), listed)) {
    if (progress.needs_comparison) return std::nullopt;
    const auto keys = source_.keys_of(words);
    if (!keys || keys->empty() || recopy_rule_of(write).may_write_other_keys) {
      migration_.require_comparison(keys ? unknown_keys_text(words) : keys.error().text);
      return std::nullopt;
    }
    if (write.by_value || std::ranges::any_of(*keys, listed, &KeyReader::KeyArgument::name)) {
      mark_stale(write, *keys);
      return std::nullopt;
    }
  }
  if (rule.groups == ReplayRule::Groups::kCreates ||
      (rule.groups == ReplayRule::Groups::kMoves && progress.group_changes != 0)) {
    ++progress.group_changes;
  }
  for (const std::string& key : rule.keys_to_persist) {
    migration_.add(write.database, std::vector<std::string_view>{"PERSIST", key});
  }
  return migration_.add(write.database, std::vector<std::string_view>(words.begin(), words.end()));
}

// False if the write is for another shard of the cluster, or for a stray key, such as the DEL at
// its expiry. In a Redis Cluster all keys of a write are in one slot.
bool StreamApplier::is_wanted(const Write& write) {
  if (!is_one_of_several_shards_) return true;
  const auto key = source_.first_key_of(write.words);
  if (key && *key) return slots_.contains(key_slot(**key)) && migration_.target().wants(**key);
  migration_.require_comparison(key ? unknown_keys_text(write.words) : key.error().text);
  return false;
}

// True if a key of this name is stale or skipped in any database.
bool StreamApplier::is_listed(const std::string& name) const {
  const Progress& progress = migration_.progress();
  if (progress.skip.names_key(name)) return true;
  const auto& stale = position().stale;
  if (stale.empty() && progress.skipped.empty()) return false;
  const DatabaseKey first{name, 0};
  const auto in_stale = stale.lower_bound(first);
  const auto in_skipped = progress.skipped.lower_bound(first);
  return (in_stale != stale.end() && in_stale->first.name == name) ||
         (in_skipped != progress.skipped.end() && in_skipped->name == name);
}

// Requires a successful source_.keys_of(), which fetches the command's description.
RecopyRule StreamApplier::recopy_rule_of(const Write& write) const {
  const std::string& name = write.words[0];
  return recopy_rule(write.words, source_.usual_name(name), source_.may_name_database(name));
}

void StreamApplier::mark_stale(const Write& write,
                               const std::vector<KeyReader::KeyArgument>& keys) {
  auto& stale = position().stale;
  const Progress& progress = migration_.progress();
  const RecopyRule rule = recopy_rule_of(write);
  for (const auto& [name, read_only] : keys) {
    // A key may be skipped for its size, so that each DUMP would block the source for long.
    const bool stays_skipped = !rule.only_deletes && progress.skip.names_key(name) &&
                               progress.skipped.contains({name, write.database});
    if (!read_only && !stays_skipped) stale.try_emplace({name, write.database}, write.end_offset);
  }
  if (const auto database = rule.destination_database) {
    stale.try_emplace({keys.back().name, *database}, write.end_offset);
  }
}

// Applies FLUSHALL, FLUSHDB or SWAPDB to the lists of stale and skipped keys.
void StreamApplier::follow_database_command(const Write& write) {
  const auto move = [&write](uint32_t database) {
    return database_after(write.words, write.database, database);
  };
  move_keys(position().stale, move);
  move_keys(migration_.progress().skipped, move);
}

// Dumps the keys that have been stale for the longest time, at most one batch from each database.
void StreamApplier::dump_stale_keys() {
  std::vector<std::pair<uint64_t, const DatabaseKey*>> oldest_first;
  for (const auto& [key, since] : position().stale) oldest_first.emplace_back(since, &key);
  std::ranges::sort(oldest_first);
  std::map<uint32_t, Arguments> by_database;
  for (const auto& [since, key] : oldest_first) by_database[key->database].push_back(key->name);
  const Clock::time_point begun = Clock::now();
  for (const auto& [database, names] : by_database) {
    auto dumps = source_.dump_some(database, names);
    if (!dumps) {
      migration_.reporter().warn(dumps.error().text + "; retrying");
      next_dump_at_ = Clock::now() + std::chrono::seconds(1);
      return;
    }
    for (size_t i = 0; i < dumps->size(); ++i) {
      values_.push_back({{names[i], database}, std::move((*dumps)[i])});
    }
  }
  // DUMP blocks the source, so it gets at most a quarter of the time, however hot a large key is.
  next_dump_at_ = Clock::now() + 3 * (Clock::now() - begun);
}

// Writes the values that are due at the current position.
Result<> StreamApplier::commit_values() {
  for (; !values_.empty() && values_.front().dump.offset <= position().offset;
       values_.pop_front()) {
    const auto& [key, dump] = values_.front();
    // After a failover of the source, the same offset may stand for other writes. The key stays
    // stale then, and is dumped again.
    if (dump.replication_id != position().id || dump.offset != position().offset) continue;
    // The key may have been flushed, or moved to another database.
    if (!position().stale.contains(key)) continue;
    // The key stays stale until its last slice, in case this process dies before.
    RAFTKV_TRY(migration_.write_dump(key, dump));
    position().stale.erase(key);
  }
  return migration_.commit();
}

}  // namespace raftkv::client
