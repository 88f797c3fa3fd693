// Copies and follows a source as its replica.
#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <thread>
#include <utility>

#include "client/cli/migrate/live/migration.h"
#include "client/cli/migrate/live/slices.h"
#include "client/cli/migrate/live/stream_applier.h"
#include "client/cli/migrate/skipped_data.h"
#include "client/cli/migrate/source/replication_link.h"

namespace raftkv::client {
namespace {

using Start = ReplicationLink::Start;

class PsyncRun {
 public:
  PsyncRun(Migration& migration, Shards& shards, const std::string& spool_dir)
      : migration_(migration), progress_(migration.progress()), shards_(shards) {
    const auto is_known = [this](const Shard& one) {
      return progress_.positions.contains(one.name());
    };
    const bool resumes = std::ranges::all_of(shards, is_known);
    for (const Shard& shard : shards) {
      const Progress::Position from =
          resumes ? progress_.positions[shard.name()] : Progress::Position();
      feeds_.emplace_back(shard, ReplicationLink::Position{from.id, from.offset}, spool_dir);
    }
  }

  OrError<Interruption> run(bool may_copy) {
    size_t copies = 0;
    for (Feed& feed : feeds_) {
      const Start start = feed.link.start();
      if (start == Start::kForbidden)
        return Interruption{.reason = feed.link.end()->reason, .psync_forbidden = true};
      if (start == Start::kFailed) return interruption_of(feed);
      if (start == Start::kCopy) ++copies;
    }
    if (copies == 0) {
      progress_.trouble.clear();
      migration_.reporter().result("goes on where the migration has stopped");
      return follow_stream();
    }
    if (!may_copy) {
      return std::unexpected(
          "this server can't continue the migration that has begun. Start again with the old "
          "--from, or run raftkv-cli migrate abort");
    }
    if (progress_.following) {
      migration_.reporter().warn(
          "the source can't continue where the migration has stopped, so all keys are copied "
          "again (a larger repl-backlog-size there bridges longer interruptions)");
    }
    if (copies < feeds_.size()) return start_over("one primary needs a new copy");
    return copy_and_follow();
  }

 private:
  struct Feed {
    Feed(const Shard& shard, ReplicationLink::Position from, const std::string& spool_dir)
        : name(shard.name()), link(shard.server.options(), std::move(from), spool_dir) {}

    std::string name;
    ReplicationLink link;
    std::optional<StreamApplier> applier;
    uint64_t probe = 0;  // an offset that had been received at lag_probed_at_
  };

  OrError<Interruption> interruption_of(const Feed& feed) {
    const ReplicationLink::End end = *feed.link.end();
    if (end.fatal) return std::unexpected(end.reason);
    return migration_.interrupt(end.reason);
  }

  OrError<Interruption> start_over(std::string reason) {
    const auto begun = migration_.begin_copy(false, 0);
    if (!begun) return std::unexpected(begun.error());
    return migration_.interrupt(std::move(reason));
  }

  OrError<Interruption> copy_and_follow() {
    const auto begun = migration_.begin_copy(false, key_count(shards_));
    if (!begun) return std::unexpected(begun.error());
    // FLUSHALL only if an earlier copy may have left keys: each flush records an event that alarms
    // the operator.
    if (std::exchange(progress_.has_written, true)) migration_.add(0, {{"FLUSHALL"}});
    for (Feed& feed : feeds_) {
      const auto loaded = load(feed.link.rdb());
      if (loaded) continue;
      const bool cut_off = feed.link.end() && feed.link.rdb().unread() == 0;
      if (cut_off && migration_.writer().status()) return interruption_of(feed);
      return std::unexpected(loaded.error());
    }
    for (const Feed& feed : feeds_) {
      const ReplicationLink::Position position = feed.link.position();
      progress_.positions[feed.name] = {.id = position.id, .offset = position.offset};
    }
    if (const auto ended = migration_.end_copy(); !ended) return std::unexpected(ended.error());
    return follow_stream();
  }

  // Sends the keys of the source's RDB file to the cluster. Expired keys are sent, too, because a
  // PERSIST for them may follow in the replication stream.
  OrError<> load(Spool& rdb) {
    storage::RdbReader reader(rdb, {.report_unsupported = true});
    const Emit emit = [&](Words command) { migration_.add_and_send(reader.database(), command); };
    for (;;) {
      const auto item = reader.next();
      if (!item) return std::unexpected("the data of the source: " + item.error().text);
      if (*item == storage::RdbReader::Item::kEnd) return {};
      if (*item == storage::RdbReader::Item::kUnsupportedKey) {
        return std::unexpected(fmt::format("key {}: RaftKV can't hold keys {}",
                                           key_in_database(reader.key(), reader.database()),
                                           reader.value()));
      }
      if (*item == storage::RdbReader::Item::kModuleData) {
        migration_.reporter().warn(
            fmt::format("left out: data of the module {} that belongs to no key", reader.name()));
      }
      if (*item != storage::RdbReader::Item::kKey) continue;
      ++progress_.keys_copied;
      emit_key(current_rdb_key(reader), emit);
      if (auto status = migration_.writer().status(); !status) return status;
    }
  }

  OrError<Interruption> follow_stream() {
    for (Feed& feed : feeds_) {
      feed.applier.emplace(migration_, progress_.positions[feed.name], feeds_.size() > 1);
    }
    for (bool unsent = false;;) {
      bool moved = false;
      for (Feed& feed : feeds_) {
        const bool ended = feed.link.end().has_value();
        const auto read = read_some(feed);
        if (!read) return std::unexpected(read.error());
        if (const std::string& name = feed.applier->unsupported_command(); !name.empty()) {
          return start_over(name + " at one primary needs a new copy");
        }
        if (ended && !*read) return interruption_of(feed);
        moved |= *read;
      }
      unsent |= moved;
      if (migration_.writer().is_idle() && std::exchange(unsent, false)) migration_.send();
      migration_.keep_alive();
      if (auto status = migration_.writer().status(); !status)
        return std::unexpected(status.error());
      acknowledge_commits();
      // Polls, because a spool file has no event for new bytes. Short: a cutover waits for it.
      if (!moved) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }

  // Applies up to 64 KiB of the shard's replication stream. False if no bytes have arrived.
  OrError<bool> read_some(Feed& feed) {
    // Store the current replication id: after a failover at the source, the new id is valid for the
    // earlier offsets, too.
    progress_.positions[feed.name].id = feed.link.position().id;
    if (feed.link.stream().unread() == 0) return false;
    const auto bytes = feed.link.stream().read(buffer_.data(), buffer_.size());
    if (!bytes) return std::unexpected(bytes.error().text);
    const auto taken = feed.applier->apply_bytes({buffer_.data(), *bytes});
    if (!taken) return std::unexpected(taken.error());
    return true;
  }

  // Sets each source's REPLCONF ACK offset to what the cluster has committed. Also updates lag_ms,
  // the time from receiving an offset to its commit.
  void acknowledge_commits() {
    Progress committed = migration_.writer().committed();
    bool reached = true;
    for (Feed& feed : feeds_) {
      const uint64_t offset = committed.positions[feed.name].offset;
      if (offset != 0) feed.link.acknowledge(offset);
      reached &= offset >= feed.probe;
    }
    const auto waited_ms =
        static_cast<uint64_t>((Clock::now() - lag_probed_at_) / std::chrono::milliseconds(1));
    progress_.lag_ms = reached ? waited_ms : std::max(progress_.lag_ms, waited_ms);
    if (!reached) return;
    lag_probed_at_ = Clock::now();
    for (Feed& feed : feeds_) feed.probe = feed.link.received_offset();
  }

  Migration& migration_;
  Progress& progress_;
  Shards& shards_;
  std::deque<Feed> feeds_;
  std::string buffer_ = std::string(size_t{64} << 10, '\0');
  Clock::time_point lag_probed_at_ = Clock::now();
};

}  // namespace

OrError<Interruption> follow_by_psync(Migration& migration, Shards& shards,
                                      const std::string& spool_dir, bool may_copy) {
  return PsyncRun(migration, shards, spool_dir).run(may_copy);
}

}  // namespace raftkv::client
