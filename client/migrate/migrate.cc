#include "client/migrate/migrate.h"

#include <fmt/format.h>

#include <algorithm>
#include <list>
#include <ranges>
#include <thread>

#include "base/check.h"
#include "base/plural.h"
#include "base/printable_key.h"
#include "client/migrate/by_psync.h"
#include "client/migrate/by_scan.h"
#include "client/migrate/fence.h"
#include "client/migrate/migration.h"
#include "client/migrate/users_and_functions.h"

namespace raftkv::client {
namespace {

// All nodes of a cluster report its id as their replication id.
Result<> check_not_own_source(const Shards& shards, Target& target) {
  const auto ours = RAFTKV_TRY(target.call({"INFO", "replication"}));
  const InfoText info(ours.text);
  const RedisSource& source = shards[0].server;
  if (source.info().text("master_replid") != info.text("master_replid")) return {};
  return source.error(
      "is part of the target cluster. Nothing was changed. Point --from at the Redis server that "
      "you want to migrate.");
}

Result<> check_no_libraries(Target& target) {
  if (RAFTKV_TRY(target.call({"FUNCTION", "LIST"})).elements.empty()) return {};
  return std::unexpected(
      "the cluster must not contain function libraries, because the migration copies the source's "
      "libraries. Delete them with FUNCTION FLUSH. Nothing was changed.");
}

// FLUSHALL does not empty a cluster that has a change stream. Older releases reply with an error.
std::string change_stream_advice(Target& target) {
  const auto list = target.call({"RAFT.CHANGES", "LIST"});
  if (!list || list->elements.empty()) return "";
  return fmt::format(
      "\nThe change stream {} counts as a key. Before a migration, delete its rule with "
      "'raftkv-cli changes delete' and the stream with DEL. Create it again after the cutover.",
      printable_key(list->elements[0].field("stream").text));
}

// The cluster would refuse to begin, too, but with the advice to delete its data.
Result<> check_no_cutover_done(Shards& shards, Target& target) {
  for (Shard& shard : shards) {
    if (!is_fenced(shard.server)) continue;
    return shard.server.error(
        "was fenced by an earlier cutover. The target of that cutover now holds the current data, "
        "so the source must stay fenced. Nothing was changed.\n"
        "Reset min-replicas-to-write on the source only if that cutover failed and the migration "
        "was aborted.");
  }
  // A cutover with --writers_stopped leaves no fence.
  const auto keyspace = target.keyspace();
  if (!keyspace) return without_value(keyspace);
  if (key_count(*keyspace) == 0) return check_no_libraries(target);
  return std::unexpected(
      fmt::format("a migration requires an empty cluster, but this cluster contains {}. If you "
                  "have already cut over, the migration is complete and the cluster holds the only "
                  "current copy of the data. Nothing was changed.{}",
                  plural(key_count(*keyspace), "key"), change_stream_advice(target)));
}

// Another address than that of the migration must be a successor, as after a failover.
Result<> check_same_source(const Shards& shards, const std::string& name,
                           const ImportStatus& running) {
  const auto continues = [&](const Shard& shard) { return running.progress.is_history_of(shard); };
  if (name == running.source || std::ranges::all_of(shards, continues)) return {};
  return std::unexpected(
      fmt::format("a migration from {0} is already in progress, and {1} does not share that "
                  "server's replication history. Nothing was changed.\n"
                  "Use --from {0}, or cancel that migration with 'raftkv-cli migrate abort'.",
                  running.source, name));
}

// Fails if another process keeps the migration going. Takes a few heartbeats to find out.
// `new_primary`: the source is now at an address that the other process can't find, so that process
// is replaced if it waits.
Result<> check_not_running(Target& target, bool new_primary) {
  for (const Deadline deadline = Clock::now() + 2 * kMigrationSilence; Clock::now() < deadline;) {
    const auto import = RAFTKV_TRY(target.running_import());
    if (import.idle >= kMigrationSilence || (new_primary && !import.progress.trouble.empty()))
      return {};
    // Polls: only the time since its last heartbeat shows whether the other process lives.
    std::this_thread::sleep_for(kHeartbeatInterval / 10);
  }
  return std::unexpected(
      "another 'raftkv-cli migrate' process is already running. Check its progress with "
      "'raftkv-cli migrate status', or stop it before starting a new one.");
}

void warn_of_min_replicas(Shards& shards, Reporter& reporter) {
  for (Shard& shard : shards) {
    // INFO has this field only if min-replicas-to-write is in effect.
    if (!shard.server.info().number("min_slaves_good_slaves") || is_fenced(shard.server)) continue;
    reporter.warn(shard.server
                      .error("has min-replicas-to-write set, and counts this process as a healthy "
                             "replica. To keep the same level of protection, increase the setting "
                             "by 1 while the migration is running")
                      .error()
                      .text);
  }
}

// Only informs, so it ignores errors.
void warn_of_stray_keys(const RedisSource::Options& source, Reporter& reporter) {
  auto shards = open_shards(source);
  if (!shards) return;
  for (Shard& shard : *shards) {
    const uint64_t keys = count_stray_keys(shard).value_or(0);
    if (keys == 0) continue;
    reporter.warn(
        fmt::format("skipped {} on {}. Stray keys are in slots that belong to another primary, so "
                    "clients cannot read them",
                    plural(keys, "stray key"), shard.server.options().address.to_string()));
  }
}

// The migration into one target. With several shards, each has one, and a thread for it.
struct MigrationPart {
  MigrationPart(Target of, Reporter& shared)
      : target(std::move(of)),
        own_reporter(target.is_shard() ? shared.for_shard(target.shard()) : nullptr),
        migration(target, own_reporter ? *own_reporter : shared) {}

  Target target;
  std::unique_ptr<Reporter> own_reporter;
  LiveMigration migration;
  Shards sources;
  std::optional<ImportStatus> running;  // before this process has begun
};

Result<> check_may_migrate(MigrationPart& part, const RedisSource::Options& source) {
  part.sources = RAFTKV_TRY(part.target.own_sources(open_primaries(source)));
  const bool is_single = !part.sources.front().in_cluster;
  if (is_single && part.target.is_shard()) {
    return part.sources.front().server.error(
        "is not a Redis Cluster, so its writes may span slots and cannot be distributed across "
        "shards. Nothing was changed.\n"
        "Migrate into a single-shard cluster. After the cutover, run 'raftkv-cli shards add', then "
        "'raftkv-cli shards rebalance'.");
  }
  part.running = RAFTKV_TRY(part.target.import());
  RAFTKV_TRY(check_not_own_source(part.sources, part.target));
  if (!part.running) return check_no_cutover_done(part.sources, part.target);
  const std::string name = source_name(source);
  RAFTKV_TRY(check_same_source(part.sources, name, *part.running));
  return check_not_running(part.target, is_single && name != part.running->source);
}

// Runs the steps that can fail early, before the keys are copied. `all`: the whole source, whose
// users and libraries this part copies; null for the other parts.
Result<> prepare_part(const MigratePlan& plan, MigrationPart& part, Shards* all) {
  LiveMigration& migration = part.migration;
  Progress& progress = migration.progress();
  Target& target = migration.target();
  if (plan.copy_again) {
    RAFTKV_TRY(migration.begin_copy(progress.by_scan, 0));
  }
  // Before the users and functions are copied: a source without its data has lost them, too.
  RAFTKV_TRY(target.check_source_intact(part.sources, progress));
  progress.skip.merge(plan.skip);
  if (all == nullptr) return migration.commit();
  Shards& shards = *all;
  if (!progress.skip.all_users) {
    auto names = RAFTKV_TRY(new_users(shards, target, progress.skip));
    progress.users.merge(names);
  }
  RAFTKV_TRY(migration.commit());
  if (!progress.skip.all_users)
    RAFTKV_TRY(copy_users(shards, target, progress.users, progress.skip, migration.reporter()));
  return progress.skip.functions ? Result<>() : copy_functions(shards, target);
}

// Waits until the source is back, and its slots have not moved for `settling_time`. For a Redis
// Cluster, asks each former primary in turn for the current ones.
Result<> reconnect(LiveMigration& migration, Shards& shards, Clock::duration settling_time) {
  const auto owns_same_slots = [](const Shard& one, const Shard& other) {
    return one.slots == other.slots && one.epoch == other.epoch;
  };
  std::optional<Deadline> settled_at;
  for (size_t attempt = 0;; ++attempt) {
    RAFTKV_TRY(migration.commit());
    // Backoff: a source that is down refuses at once, so the retries would spin.
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
    auto found = migration.target().own_sources(
        open_primaries(shards[attempt % shards.size()].server.options()));
    if (!found) {
      settled_at.reset();
      migration.progress().trouble = found.error().text;
      migration.reporter().warn(found.error().text);
      continue;
    }
    if (!settled_at || !std::ranges::equal(shards, *found, owns_same_slots))
      settled_at = Clock::now() + settling_time;
    shards = *std::move(found);
    if (Clock::now() >= *settled_at)
      return migration.target().check_source_intact(shards, migration.progress());
  }
}

// Performs the tasks of a MigrationMachine.
class MigrationLoop {
 public:
  MigrationLoop(LiveMigration& migration, Shards shards, const std::string& spool_dir)
      : migration_(migration), shards_(std::move(shards)), spool_dir_(spool_dir) {}

  // Returns why the migration has ended; after a cutover or an abort that is NOIMPORT.
  std::string run() {
    while (machine_.state() != MigrationState::kEnded) {
      const auto event = perform_task();
      const std::string warning = machine_.step(
          event ? *event : MigrationEvent{MigrationEvent::Kind::kFailed, event.error().text});
      if (!warning.empty()) migration_.reporter().warn(warning);
    }
    return machine_.reason();
  }

 private:
  static MigrationMachine::Copy copy_of(const Progress& progress) {
    using enum MigrationMachine::Copy;
    if (progress.following) return kComplete;
    if (!progress.by_scan && !progress.positions.empty()) return kOutdated;
    return progress.keys_expected != 0 ? kPartial : kNone;
  }

  Result<MigrationEvent> perform_task() {
    using enum MigrationState;
    switch (machine_.state()) {
      case kConnecting:
        return psync_.emplace(migration_, shards_, spool_dir_).connect();
      case kRequestingCopies:
        return psync_->request_remaining_copies();
      case kAwaitingFiles:
        return psync_->wait_for_files();
      case kCopying:
        return psync_->copy();
      case kResuming:
        migration_.reporter().result("resuming the migration where it left off");
        return MigrationEvent();
      case kFollowing:
        return psync_->follow();
      case kDiscardingCopy:
        RAFTKV_TRY(migration_.mark_incomplete());
        RAFTKV_TRY(migration_.interrupt(machine_.reason()));
        return MigrationEvent();
      case kScanning:
        psync_.reset();
        return scan_.emplace(migration_, shards_).copy();
      case kFollowingNotifications:
        return scan_->follow();
      case kReconnecting:
        psync_.reset();
        scan_.reset();
        RAFTKV_TRY(reconnect(migration_, shards_, machine_.settling_time()));
        return MigrationEvent();
      case kEnded:
        break;
    }
    die("a task was requested after the migration ended");
  }

  LiveMigration& migration_;
  Shards shards_;
  const std::string& spool_dir_;
  MigrationMachine machine_{copy_of(migration_.progress())};
  std::optional<PsyncTasks> psync_;
  std::optional<ScanTasks> scan_;
};

// `ended`: why the part has stopped. That is no error if somebody else has taken over.
Result<> outcome_of(MigrationPart& part, const Error& ended) {
  if (!part.migration.writer().was_taken_over()) {
    return std::unexpected(
        part.target.labeled(ended.text) +
        "\nThe cluster remains in import mode. Fix the cause and rerun 'raftkv-cli migrate' to "
        "resume, or cancel the migration with 'raftkv-cli migrate abort'.");
  }
  part.migration.reporter().result(
      "finished: the migration was cut over or aborted, or another 'raftkv-cli migrate' process "
      "has taken over");
  return {};
}

// Predicts the answers to PSYNC. A backlog may overflow before the migration starts.
bool can_resume(const Shards& sources, const Progress& progress) {
  return !progress.by_scan && std::ranges::all_of(sources, [&](const Shard& source) {
    if (!progress.covers_slots_of(source)) return false;
    const Progress::Position& position = progress.positions.at(source.name());
    const InfoText& info = source.server.info();
    return position.is_continued_by(source.server) && info.number("repl_backlog_active") == 1 &&
           info.number("repl_backlog_first_byte_offset") <= position.offset + 1;
  });
}

Result<CopyReport> report_copy(Target& target, const std::optional<ImportStatus>& running) {
  const auto keyspace = RAFTKV_TRY(target.labeled(target.keyspace()));
  return CopyReport{.shard = target.shard(),
                    .slots = target.slots(),
                    .keys = key_count(keyspace),
                    .complete = running && running->progress.following};
}

}  // namespace

Result<> run_migration(const std::vector<Address>& nodes, const MigratePlan& plan,
                       Reporter& reporter) {
  auto shards = RAFTKV_TRY(open_primaries(plan.source));
  auto targets = RAFTKV_TRY(Target::open_all(nodes, plan.source.timeout));
  std::stop_source failure;
  std::list<MigrationPart> parts;
  for (Target& target : targets) {
    target.stop_with(failure.get_token());
    MigrationPart& part = parts.emplace_back(std::move(target), reporter);
    RAFTKV_TRY(part.target.labeled(check_may_migrate(part, plan.source)));
  }
  warn_of_min_replicas(shards, reporter);
  if (shards.front().in_cluster) warn_of_stray_keys(plan.source, reporter);
  // All begin before the first library is copied, because each needs a cluster without any.
  for (MigrationPart& part : parts)
    RAFTKV_TRY(part.target.labeled(part.migration.begin(source_name(plan.source), part.running)));
  for (MigrationPart& part : parts) {
    const auto ready = prepare_part(plan, part, &part == &parts.front() ? &shards : nullptr);
    if (!ready) return outcome_of(part, ready.error());
  }
  shards.clear();
  Result<> first_failure;
  std::vector<std::jthread> threads;
  for (MigrationPart& part : parts) {
    threads.emplace_back([&plan, &part, &failure, &first_failure] {
      const std::string ended =
          MigrationLoop(part.migration, std::move(part.sources), plan.spool_dir).run();
      if (failure.stop_requested()) return;
      const Result<> outcome = outcome_of(part, ended);
      if (!outcome && failure.request_stop()) first_failure = outcome;
    });
  }
  threads.clear();
  return first_failure;
}

Result<std::vector<CopyReport>> preview_migration(const std::vector<Address>& nodes,
                                                  const MigratePlan& plan, Reporter& reporter) {
  auto targets = RAFTKV_TRY(Target::open_all(nodes, plan.source.timeout));
  std::vector<CopyReport> copies;
  for (Target& found : targets) {
    MigrationPart part(std::move(found), reporter);
    Target& target = part.target;
    RAFTKV_TRY(target.labeled(check_may_migrate(part, plan.source)));
    if (part.running && !plan.copy_again)
      RAFTKV_TRY(target.labeled(target.check_source_intact(part.sources, part.running->progress)));
    if (copies.empty()) {
      Progress progress = part.running ? part.running->progress : Progress();
      progress.skip.merge(plan.skip);
      auto all = RAFTKV_TRY(open_primaries(plan.source));
      RAFTKV_TRY(copy_users_and_functions(all, target, progress.users, progress.skip, reporter,
                                          /*dry_run=*/true));
    }
    auto copy = RAFTKV_TRY(report_copy(target, part.running));
    copy.source_keys = target.expected_keys(part.sources);
    copy.resumes =
        copy.complete && !plan.copy_again && can_resume(part.sources, part.running->progress);
    copies.push_back(std::move(copy));
  }
  return copies;
}

Result<std::vector<CopyReport>> preview_abort(std::span<Target> targets) {
  std::vector<CopyReport> copies;
  for (Target& target : targets) {
    const auto import = RAFTKV_TRY(target.labeled(target.import()));
    if (!import) continue;
    auto copy = RAFTKV_TRY(report_copy(target, import));
    copies.push_back(std::move(copy));
  }
  if (copies.empty()) return std::unexpected(kNoMigrationError);
  return copies;
}

Result<bool> abort_migration(std::span<Target> targets) {
  // Asks all shards before the first one changes. A replaced shard has left import mode early.
  const auto copies = RAFTKV_TRY(preview_abort(targets));
  // A cutover begins with the first shard. So it can tell an interrupted abort from its own work.
  for (Target& target : std::views::reverse(targets)) {
    const auto import = RAFTKV_TRY(target.labeled(target.import()));
    if (import) RAFTKV_TRY(target.call({"RAFT.IMPORT", "END", import->token}));
  }
  return copies.size() == targets.size() && std::ranges::all_of(copies, &CopyReport::complete);
}

}  // namespace raftkv::client
