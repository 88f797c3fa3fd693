#include "client/migrate/by_psync.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>
#include <utility>

namespace raftkv::client {
namespace {

using Start = ReplicationLink::Start;

// At offset 0 the server would take this process for a replica that has caught up, although that
// acknowledges nothing. A message advances the offset, and changes no data. If it is refused, the
// server's next PING does the same.
void advance_replication_offset(RedisSource& server) {
  static_cast<void>(server.call({"PUBLISH", "raftkv-cli migrate", ""}));
}

MigrationEvent new_copy_because(const std::string& cause) {
  return {MigrationEvent::Kind::kUnreplayable, cause + ", so all keys must be copied again"};
}

}  // namespace

Result<MigrationEvent> PsyncTasks::connect() {
  // Copies by value and the cutover need the offset of the stream, but RaftKV's INFO has a log
  // index.
  if (const RedisSource& source = shards_.front().server;
      !source.info().text("raftkv_version").empty()) {
    return MigrationEvent{
        MigrationEvent::Kind::kPsyncForbidden,
        source.error("is a RaftKV node, so PSYNC cannot be used for the migration").error().text};
  }
  const auto is_known = [this](const Shard& one) { return progress_.covers_slots_of(one); };
  const bool resumes =
      progress_.following && !progress_.by_scan && std::ranges::all_of(shards_, is_known);
  for (Shard& shard : shards_) {
    const Progress::Position from =
        resumes ? progress_.positions[shard.name()] : Progress::Position();
    feeds_.emplace_back(shard, ReplicationLink::Position{from.id, from.offset}, spool_dir_);
  }
  return collect_answers();
}

Result<MigrationEvent> PsyncTasks::request_remaining_copies() {
  for (auto feed = feeds_.begin(); feed != feeds_.end(); ++feed) {
    if (feed->link.start() != Start::kContinue) continue;
    Shard& shard = feed->shard;
    feed = feeds_.emplace(feeds_.erase(feed), shard, ReplicationLink::Position(), spool_dir_);
  }
  return collect_answers();
}

Result<MigrationEvent> PsyncTasks::collect_answers() {
  MigrationEvent answers{MigrationEvent::Kind::kAnswered};
  for (Feed& feed : feeds_) {
    const Start start = feed.link.start();
    if (start == Start::kForbidden)
      return MigrationEvent{MigrationEvent::Kind::kPsyncForbidden, feed.link.end()->reason};
    if (start == Start::kFailed) return interruption_of(feed);
    feed.id = feed.link.position().id;
    ++(start == Start::kCopy ? answers.copies : answers.continuations);
    if (start == Start::kCopy && feed.link.position().offset == 0)
      advance_replication_offset(feed.shard.server);
  }
  return answers;
}

Result<MigrationEvent> PsyncTasks::interruption_of(const Feed& feed) {
  const ReplicationLink::End end = *feed.link.end();
  if (end.fatal) return std::unexpected(end.reason);
  return migration_.interrupt(end.reason);
}

Result<MigrationEvent> PsyncTasks::wait_for_files() {
  progress_.trouble = "the source is performing a full resync";
  migration_.send();
  for (const Feed& feed : feeds_) {
    for (;;) {
      const bool ended = feed.link.end().has_value();
      if (feed.link.has_whole_rdb()) break;
      if (ended) return interruption_of(feed);
      RAFTKV_TRY(migration_.writer().status());
      // Polls two threads: that of the link, and that of the writer.
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
  }
  return MigrationEvent();
}

Result<MigrationEvent> PsyncTasks::copy() {
  RAFTKV_TRY(migration_.begin_copy(false, migration_.target().expected_keys(shards_)));
  migration_.add(0, {{"FLUSHALL"}});  // an earlier copy may have left keys
  for (Feed& feed : feeds_) {
    const auto loaded = load(feed);
    if (loaded) continue;
    const bool cut_off = feed.link.end() && feed.link.rdb().unread() == 0;
    if (cut_off && migration_.writer().status()) return interruption_of(feed);
    return std::unexpected(loaded.error());
  }
  for (const Feed& feed : feeds_) {
    const ReplicationLink::Position position = feed.link.position();
    progress_.positions[feed.name] = {
        .id = feed.id, .offset = position.offset, .epoch = feed.shard.epoch};
  }
  RAFTKV_TRY(migration_.end_copy());
  return MigrationEvent();
}

// Sends the keys of the source's RDB file to the cluster. Expired keys are sent, too, because a
// PERSIST for them may follow in the replication stream.
Result<> PsyncTasks::load(Feed& feed) {
  storage::RdbReader reader(feed.link.rdb(), {.report_unsupported = true});
  for (;;) {
    const auto item = reader.next();
    if (!item) return std::unexpected("could not read the source's RDB file: " + item.error().text);
    if (*item == storage::RdbReader::Item::kEnd) {
      if (!reader.warning().empty()) migration_.reporter().warn(std::string(reader.warning()));
      return {};
    }
    const bool is_key = *item == storage::RdbReader::Item::kKey ||
                        *item == storage::RdbReader::Item::kUnsupportedKey;
    if (is_key && !(feed.shard.owns(reader.key()) && migration_.target().wants(reader.key())))
      continue;
    if (*item == storage::RdbReader::Item::kUnsupportedKey) {
      const DatabaseKey key{std::string(reader.key()), reader.database()};
      const std::string why = fmt::format("RaftKV cannot store keys {}", reader.value());
      RAFTKV_TRY(migration_.skip_key(key, why));
    }
    if (*item == storage::RdbReader::Item::kModuleData) {
      migration_.reporter().warn(
          fmt::format("skipped the auxiliary (non-key) data of module {}", reader.name()));
    }
    if (*item != storage::RdbReader::Item::kKey) continue;
    ++progress_.keys_copied;
    RAFTKV_TRY(migration_.write_key(current_rdb_key(reader)));
    RAFTKV_TRY(migration_.writer().status());
  }
}

Result<MigrationEvent> PsyncTasks::follow() {
  progress_.trouble.clear();
  const bool of_several = feeds_.size() > 1 || migration_.target().is_shard();
  for (Feed& feed : feeds_) {
    if (!feed.applier) feed.applier.emplace(migration_, feed.shard, of_several);
  }
  for (;;) {
    bool moved = false;
    for (Feed& feed : feeds_) {
      const bool ended = feed.link.end().has_value();
      RAFTKV_TRY(read_some(feed));
      // The link goes on with a demoted primary, but only its successor knows the slots and epoch.
      if (feed.shard.in_cluster && feed.link.position().id != feed.id)
        return migration_.interrupt("a failover occurred on the source");
      if (const std::string& cause = feed.applier->unreplayable(); !cause.empty())
        return new_copy_because(cause);
      const auto applied = RAFTKV_TRY(feed.applier->apply_some());
      if (ended && !applied) return interruption_of(feed);
      moved |= applied;
    }
    if (Clock::now() >= slots_check_at_ && have_slots_moved())
      return new_copy_because("slots have moved on the source");
    migration_.keep_alive();
    RAFTKV_TRY(migration_.writer().status());
    measure_lag();
    // Polls, because a spool file has no event for new bytes. Short: a cutover waits for it.
    if (!moved) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    // Each batch carries the lists of keys. So long lists make the batches fewer and larger.
    constexpr size_t kListedKeyBytesPerMs = 4096;
    const auto has_backlog = [](Feed& feed) { return feed.link.stream().unread() != 0; };
    if (moved && std::ranges::none_of(feeds_, has_backlog)) {
      // Limits the rate of batches, and waits for no event.
      std::this_thread::sleep_for(
          std::chrono::milliseconds(progress_.listed_key_bytes() / kListedKeyBytesPerMs));
    }
  }
}

// Hands the applier as much of the shard's replication stream as it wants, or as has arrived.
Result<> PsyncTasks::read_some(Feed& feed) {
  while (feed.link.stream().unread() != 0 && feed.applier->wants_bytes()) {
    const auto bytes = RAFTKV_TRY(feed.link.stream().read(buffer_.data(), buffer_.size()));
    RAFTKV_TRY(feed.applier->receive({buffer_.data(), bytes}));
  }
  // Store the current replication id: after a failover at the source, the new id is valid for the
  // earlier offsets, too. The new primary also has a new epoch.
  progress_.positions[feed.name].id = feed.shard.in_cluster ? feed.id : feed.link.position().id;
  progress_.positions[feed.name].epoch = feed.shard.epoch;
  return {};
}

// The streams do not show that a slot has moved to a primary that is not followed. Nor does Redis 7
// replicate the deletion of the keys of a slot that was taken from it.
bool PsyncTasks::have_slots_moved() {
  slots_check_at_ = Clock::now() + std::chrono::seconds(1);
  bool have_moved = false;
  for (Feed& feed : feeds_) {
    if (!feed.answers) continue;
    const auto changed = has_moved_slots(feed.shard);
    feed.answers = changed.has_value();
    have_moved |= changed.value_or(false);
  }
  return have_moved;
}

// Updates lag_ms, the time from receiving an offset to its commit.
void PsyncTasks::measure_lag() {
  const bool reached = std::ranges::all_of(feeds_, [this](const Feed& feed) {
    return progress_.positions[feed.name].offset >= feed.probe;
  });
  const auto waited_ms =
      static_cast<uint64_t>((Clock::now() - lag_probed_at_) / std::chrono::milliseconds(1));
  progress_.lag_ms = reached ? waited_ms : std::max(progress_.lag_ms, waited_ms);
  if (!reached) return;
  lag_probed_at_ = Clock::now();
  for (Feed& feed : feeds_) feed.probe = feed.link.received_offset();
}

}  // namespace raftkv::client
