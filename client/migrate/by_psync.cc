// Copies and follows a source as its replica.
#include <fmt/format.h>

#include <algorithm>
#include <list>
#include <thread>
#include <utility>

#include "base/error.h"
#include "client/migrate/migration.h"
#include "client/migrate/source/replication_link.h"
#include "client/migrate/stream_applier.h"

namespace raftkv::client {
namespace {

using Start = ReplicationLink::Start;

// At offset 0 the server would take this process for a replica that has caught up, although that
// acknowledges nothing. A message advances the offset, and changes no data. If it is refused, the
// server's next PING does the same.
void advance_replication_offset(RedisSource& server) {
  static_cast<void>(server.call({"PUBLISH", "raftkv-cli migrate", ""}));
}

class PsyncRun {
 public:
  PsyncRun(LiveMigration& migration, Shards& shards, const std::string& spool_dir)
      : migration_(migration),
        progress_(migration.progress()),
        shards_(shards),
        spool_dir_(spool_dir) {
    const auto is_known = [this](const Shard& one) {
      return progress_.positions.contains(one.name());
    };
    const bool resumes = !progress_.by_scan && std::ranges::all_of(shards, is_known);
    for (Shard& shard : shards) {
      const Progress::Position from =
          resumes ? progress_.positions[shard.name()] : Progress::Position();
      feeds_.emplace_back(shard, ReplicationLink::Position{from.id, from.offset}, spool_dir);
    }
  }

  Result<Interruption> run() {
    size_t copies = 0;
    for (Feed& feed : feeds_) {
      const Start start = feed.link.start();
      if (start == Start::kForbidden)
        return Interruption{.reason = feed.link.end()->reason, .psync_forbidden = true};
      if (start == Start::kFailed) return interruption_of(feed);
      if (start != Start::kCopy) continue;
      ++copies;
      if (feed.link.position().offset == 0) advance_replication_offset(feed.shard.server);
    }
    if (copies == 0) {
      progress_.trouble.clear();
      migration_.reporter().result("goes on where the migration has stopped");
      return follow_stream();
    }
    if (progress_.following) {
      migration_.reporter().warn(
          "the source can't continue where the migration has stopped, so all keys are copied "
          "again (a larger repl-backlog-size there bridges longer interruptions)");
    }
    if (copies == feeds_.size()) return copy_and_follow();
    request_remaining_copies();
    return run();
  }

 private:
  struct Feed {
    Feed(Shard& of, ReplicationLink::Position from, const std::string& spool_dir)
        : shard(of), name(of.name()), link(of.server.options(), std::move(from), spool_dir) {}

    Shard& shard;
    std::string name;
    ReplicationLink link;
    std::optional<StreamApplier> applier;
    uint64_t probe = 0;   // an offset that had been received at lag_probed_at_
    bool answers = true;  // the connection of `shard` is usable
  };

  Result<Interruption> interruption_of(const Feed& feed) {
    const ReplicationLink::End end = *feed.link.end();
    if (end.fatal) return std::unexpected(end.reason);
    return migration_.interrupt(end.reason);
  }

  // A new copy replaces all keys, so the primaries that could continue must send theirs, too. The
  // progress stays as it is, and with it the old copy, until all files have arrived.
  void request_remaining_copies() {
    for (auto feed = feeds_.begin(); feed != feeds_.end(); ++feed) {
      if (feed->link.start() != Start::kContinue) continue;
      Shard& shard = feed->shard;
      feed = feeds_.emplace(feeds_.erase(feed), shard, ReplicationLink::Position(), spool_dir_);
    }
  }

  Result<Interruption> start_over(std::string reason) {
    RAFTKV_TRY(migration_.begin_copy(false, 0));
    return migration_.interrupt(std::move(reason));
  }

  // Returns a feed that has ended without its RDB file, or null once all files are complete.
  Result<const Feed*> wait_for_files() {
    progress_.trouble = "the source sends a new copy";
    migration_.send();
    for (const Feed& feed : feeds_) {
      for (;;) {
        const bool ended = feed.link.end().has_value();
        if (feed.link.has_whole_rdb()) break;
        if (ended) return &feed;
        RAFTKV_TRY(migration_.writer().status());
        // Polls two threads: that of the link, and that of the writer.
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
      }
    }
    return nullptr;
  }

  Result<Interruption> copy_and_follow() {
    // A complete copy stays until the next one has arrived: the source may die of its fork.
    if (progress_.following) {
      const auto failed = RAFTKV_TRY(wait_for_files());
      if (failed != nullptr) {
        auto interruption = interruption_of(*failed);
        if (interruption) interruption->during_copy = true;
        return interruption;
      }
    }
    RAFTKV_TRY(migration_.begin_copy(false, migration_.target().expected_keys(shards_)));
    // FLUSHALL only if an earlier copy may have left keys: each flush records an event that alarms
    // the operator.
    if (std::exchange(progress_.has_written, true)) migration_.add(0, {{"FLUSHALL"}});
    for (Feed& feed : feeds_) {
      const auto loaded = load(feed);
      if (loaded) continue;
      const bool cut_off = feed.link.end() && feed.link.rdb().unread() == 0;
      if (cut_off && migration_.writer().status()) return interruption_of(feed);
      return std::unexpected(loaded.error());
    }
    for (const Feed& feed : feeds_) {
      const ReplicationLink::Position position = feed.link.position();
      progress_.positions[feed.name] = {.id = position.id, .offset = position.offset};
    }
    RAFTKV_TRY(migration_.end_copy());
    return follow_stream();
  }

  // Sends the keys of the source's RDB file to the cluster. Expired keys are sent, too, because a
  // PERSIST for them may follow in the replication stream.
  Result<> load(Feed& feed) {
    storage::RdbReader reader(feed.link.rdb(), {.report_unsupported = true});
    for (;;) {
      const auto item = reader.next();
      if (!item) return std::unexpected("the data of the source: " + item.error().text);
      if (*item == storage::RdbReader::Item::kEnd) return {};
      const bool is_key = *item == storage::RdbReader::Item::kKey ||
                          *item == storage::RdbReader::Item::kUnsupportedKey;
      if (is_key && !(feed.shard.owns(reader.key()) && migration_.target().wants(reader.key())))
        continue;
      if (*item == storage::RdbReader::Item::kUnsupportedKey) {
        const DatabaseKey key{std::string(reader.key()), reader.database()};
        RAFTKV_TRY(migration_.skip_key(key, reader.value()));
      }
      if (*item == storage::RdbReader::Item::kModuleData) {
        migration_.reporter().warn(
            fmt::format("left out: data of the module {} that belongs to no key", reader.name()));
      }
      if (*item != storage::RdbReader::Item::kKey) continue;
      ++progress_.keys_copied;
      RAFTKV_TRY(migration_.write_key(current_rdb_key(reader)));
      RAFTKV_TRY(migration_.writer().status());
    }
  }

  Result<Interruption> follow_stream() {
    const bool of_several = feeds_.size() > 1 || migration_.target().is_shard();
    for (Feed& feed : feeds_) feed.applier.emplace(migration_, feed.shard, of_several);
    for (;;) {
      bool moved = false;
      for (Feed& feed : feeds_) {
        const bool ended = feed.link.end().has_value();
        RAFTKV_TRY(read_some(feed));
        if (const std::string& name = feed.applier->unsupported_command(); !name.empty()) {
          return start_over(name + " at one primary needs a new copy");
        }
        const auto applied = RAFTKV_TRY(feed.applier->apply_some());
        if (ended && !applied) return interruption_of(feed);
        moved |= applied;
      }
      watch_slots();
      migration_.keep_alive();
      RAFTKV_TRY(migration_.writer().status());
      measure_lag();
      // Polls, because a spool file has no event for new bytes. Short: a cutover waits for it.
      if (!moved) std::this_thread::sleep_for(std::chrono::milliseconds(1));
      // Each batch carries the lists of keys. So long lists make the batches fewer and larger.
      constexpr size_t kListedKeyBytesPerMs = 4096;
      const auto has_backlog = [](Feed& feed) { return feed.link.stream().unread() != 0; };
      if (moved && std::ranges::none_of(feeds_, has_backlog)) {
        std::this_thread::sleep_for(
            std::chrono::milliseconds(progress_.listed_key_bytes() / kListedKeyBytesPerMs));
      }
    }
  }

  // Hands the applier as much of the shard's replication stream as it wants, or as has arrived.
  Result<> read_some(Feed& feed) {
    while (feed.link.stream().unread() != 0 && feed.applier->wants_bytes()) {
      const auto bytes = RAFTKV_TRY(feed.link.stream().read(buffer_.data(), buffer_.size()));
      RAFTKV_TRY(feed.applier->receive({buffer_.data(), bytes}));
    }
    // Store the current replication id: after a failover at the source, the new id is valid for the
    // earlier offsets, too.
    progress_.positions[feed.name].id = feed.link.position().id;
    return {};
  }

  // The streams do not show that a slot has moved to a primary that is not followed.
  void watch_slots() {
    if (Clock::now() < slots_check_at_) return;
    slots_check_at_ = Clock::now() + std::chrono::seconds(1);
    bool have_moved = false;
    for (Feed& feed : feeds_) {
      if (!feed.answers) continue;
      const auto changed = has_other_slots(feed.shard);
      feed.answers = changed.has_value();
      have_moved |= changed.value_or(false);
    }
    progress_.trouble = have_moved ? kSlotsMovedError : "";
    if (have_moved) migration_.reporter().warn(kSlotsMovedError);
  }

  // Updates lag_ms, the time from receiving an offset to its commit.
  void measure_lag() {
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

  LiveMigration& migration_;
  Progress& progress_;
  Shards& shards_;
  const std::string& spool_dir_;
  std::list<Feed> feeds_;
  std::string buffer_ = std::string(size_t{64} << 10, '\0');
  Clock::time_point slots_check_at_;
  Clock::time_point lag_probed_at_ = Clock::now();
};

}  // namespace

Result<Interruption> follow_by_psync(LiveMigration& migration, Shards& shards,
                                     const std::string& spool_dir) {
  // Copies by value and the cutover need the offset of the stream, but RaftKV's INFO has a log
  // index.
  if (const RedisSource& source = shards.front().server;
      !source.info().text("raftkv_version").empty()) {
    return Interruption{
        .reason = source.error("is a RaftKV, which can't be followed by PSYNC").error().text,
        .psync_forbidden = true};
  }
  return PsyncRun(migration, shards, spool_dir).run();
}

}  // namespace raftkv::client
