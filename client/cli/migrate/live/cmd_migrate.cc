// migrate: copies a running Redis into the cluster, and follows it until the cutover.
// migrate status, migrate abort.
#include <fmt/format.h>

#include <algorithm>
#include <list>
#include <mutex>
#include <nlohmann/json.hpp>
#include <ranges>
#include <thread>

#include "base/error.h"
#include "client/cli/commands.h"
#include "client/cli/failure.h"
#include "client/cli/migrate/live/fence.h"
#include "client/cli/migrate/live/migration.h"
#include "client/cli/migrate/live/users_and_functions.h"
#include "client/cli/migrate/source/source_flags.h"

namespace raftkv::client {
namespace {

// A migrate that runs and reaches the cluster is seldom silent for so long.
constexpr auto kSilence = 3 * kHeartbeatInterval;

// All nodes of a cluster report its id as their replication id.
Result<> check_not_own_source(const Shards& shards, Target& target) {
  const auto ours = RAFTKV_TRY(target.call({"INFO", "replication"}));
  const InfoText info(ours.text);
  const RedisSource& source = shards[0].server;
  if (source.info().text("master_replid") != info.text("master_replid")) return {};
  return source.error(
      "is this cluster itself. Nothing was changed. Give --from the address of the Redis to copy.");
}

// The cluster would refuse to begin, too, but with the advice to delete its data.
Result<> check_no_cutover_done(Shards& shards, Target& target) {
  for (Shard& shard : shards) {
    if (!is_fenced(shard.server)) continue;
    return shard.server.error(
        "is fenced: a cutover has been done, so the current data is in the cluster that has taken "
        "over, and the source must stay fenced. Nothing was changed.\nOnly if the cutover has "
        "failed and the migration was aborted, set the source's min-replicas-to-write back.");
  }
  // A cutover with --writers_stopped leaves no fence.
  const auto keyspace = target.keyspace();
  if (!keyspace || key_count(*keyspace) == 0) return without_value(keyspace);
  return std::unexpected(fmt::format(
      "a migration needs a cluster without keys, and this one has {}. If a cutover has been done, "
      "they are the only current data, and the migration is complete. Nothing was changed.",
      key_count(*keyspace)));
}

// Another address than that of the migration must be a successor, as after a failover.
Result<> check_same_source(const Shards& shards, const std::string& name,
                           const ImportStatus& running) {
  const auto continues = [&](const Shard& shard) { return running.progress.is_history_of(shard); };
  if (name == running.source || std::ranges::all_of(shards, continues)) return {};
  return std::unexpected(fmt::format(
      "a migration from {0} has begun, and {1} is not a successor of that server. Nothing was "
      "changed.\nGive --from {0}, or end that migration with raftkv-cli migrate abort.",
      running.source, name));
}

// Fails if another process keeps the migration going. Takes a few heartbeats to find out.
// `new_primary`: the source is now at an address that the other process can't find, so that process
// is replaced if it waits.
Result<> check_not_running(Target& target, bool new_primary) {
  for (const Deadline deadline = Clock::now() + 2 * kSilence; Clock::now() < deadline;) {
    const auto import = RAFTKV_TRY(target.running_import());
    if (import.idle >= kSilence || (new_primary && !import.progress.trouble.empty())) return {};
    // Polls: only the time since its last heartbeat shows whether the other process lives.
    std::this_thread::sleep_for(kHeartbeatInterval / 10);
  }
  return std::unexpected(
      "another raftkv-cli migrate is running, and goes on. See raftkv-cli migrate status. To "
      "replace it, stop it first.");
}

void warn_of_min_replicas(Shards& shards, Reporter& reporter) {
  for (Shard& shard : shards) {
    // INFO has this field only if min-replicas-to-write is in effect.
    if (!shard.server.info().number("min_slaves_good_slaves") || is_fenced(shard.server)) continue;
    reporter.warn(
        shard.server
            .error(
                "has min-replicas-to-write, and counts this process as a good replica. To keep its "
                "protection, raise the setting by 1 while the migration follows")
            .error()
            .text);
  }
}

// The migration into one target. With several shards, each has one, and a thread for it.
struct MigrationPart {
  MigrationPart(Target of, const Console& shared, std::mutex& console_mutex)
      : target(std::move(of)), console(shared) {
    if (!target.is_shard()) return;
    for (auto* print : {&console.out, &console.err}) {
      *print = [this, &console_mutex, plain = *print](std::string_view text) {
        const std::lock_guard lock(console_mutex);
        plain(target.labeled(text));
      };
    }
    console.err_is_terminal = false;  // the shards would overwrite each other's line
  }

  Target target;
  Console console;
  Reporter reporter{console, "migrate"};
  LiveMigration migration{target, reporter};
  Shards sources;
  std::optional<ImportStatus> running;  // before this process has begun
};

Result<> check_may_migrate(MigrationPart& part, const RedisSource::Options& source) {
  auto sources = RAFTKV_TRY(part.target.own_sources(open_primaries(source)));
  part.sources = std::move(sources);
  const bool is_single = part.sources.front().slots.empty();
  if (is_single && part.target.is_shard()) {
    return part.sources.front().server.error(
        "is not a Redis Cluster, so its writes may span slots, and can't be spread over shards. "
        "Nothing was changed.\nMigrate "
        "into a cluster with one shard. After the cutover: raftkv-cli shards add, and shards "
        "rebalance.");
  }
  const auto running = RAFTKV_TRY(part.target.import());
  part.running = running;
  RAFTKV_TRY(check_not_own_source(part.sources, part.target));
  if (!part.running) return check_no_cutover_done(part.sources, part.target);
  const std::string name = source_name(source);
  RAFTKV_TRY(check_same_source(part.sources, name, *part.running));
  return check_not_running(part.target, is_single && name != part.running->source);
}

class MigrateCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    source_flags_.declare(flags, /*required=*/true);
    flags.text("spool_dir", &spool_dir_,
               "a folder with room for the source's RDB file and for its writes during the copy");
    skip_.declare_for_keys(flags);
    skip_.declare_for_users_and_functions(flags);
    flags.toggle(
        "copy_again", &copy_again_,
        "replace the copy that an earlier run has made, even if the source has lost its keys");
  }

  int run(const Console& console, const std::vector<Address>& nodes, const CommonFlags&) override {
    Reporter reporter(console, "migrate");
    const auto source = source_flags_.options();
    if (!source) return reporter.fail(source.error().text, kExitUsage);
    auto shards = open_primaries(*source);
    if (!shards) return reporter.fail(shards.error().text);
    auto targets = Target::open_all(nodes, source->timeout);
    if (!targets) return reporter.fail(targets.error().text);
    std::mutex console_mutex;
    std::stop_source failure;
    std::list<MigrationPart> parts;
    for (Target& target : *targets) {
      target.stop_with(failure.get_token());
      MigrationPart& part = parts.emplace_back(std::move(target), console, console_mutex);
      if (const auto may = check_may_migrate(part, *source); !may)
        return part.reporter.fail(may.error().text);
    }
    warn_of_min_replicas(*shards, reporter);
    // All begin before the first library is copied, because each needs a cluster without any.
    for (MigrationPart& part : parts) {
      if (const auto begun = part.migration.begin(source_name(*source), part.running); !begun)
        return part.reporter.fail(begun.error().text);
    }
    for (MigrationPart& part : parts) {
      const auto ready = prepare(part, &part == &parts.front() ? &*shards : nullptr);
      if (!ready) return report_migration_end(part.migration, ready.error().text);
    }
    shards->clear();
    std::vector<std::jthread> threads;
    for (MigrationPart& part : parts) {
      threads.emplace_back([this, &part, &failure] {
        const Result<> ended = replicate_source(part.migration, std::move(part.sources));
        if (!failure.stop_requested() &&
            report_migration_end(part.migration, ended.error().text) != kExitOk)
          failure.request_stop();
      });
    }
    threads.clear();
    return failure.stop_requested() ? kExitFailed : kExitOk;
  }

 private:
  // Runs the steps that can fail early, before the keys are copied. `all`: the whole source, whose
  // users and libraries this part copies; null for the other parts.
  Result<> prepare(MigrationPart& part, Shards* all) const {
    LiveMigration& migration = part.migration;
    Progress& progress = migration.progress();
    Target& target = migration.target();
    if (copy_again_) {
      RAFTKV_TRY(migration.begin_copy(progress.by_scan, 0));
    }
    // Before the users and functions are copied: a source without its data has lost them, too.
    RAFTKV_TRY(target.check_source_intact(part.sources, progress));
    progress.skip.merge(skip_);
    if (all == nullptr) return migration.commit();
    Shards& shards = *all;
    if (!progress.skip.all_users) {
      auto names = RAFTKV_TRY(new_users(shards, target, progress.skip));
      progress.users.merge(names);
    }
    Result<> done = migration.commit();
    if (done && !progress.skip.all_users) {
      done = copy_users(shards, target, progress.users, progress.skip, migration.reporter());
    }
    if (done && !progress.skip.functions) done = copy_functions(shards, target);
    return done;
  }

  // Copies the source and follows its writes, reconnecting as needed. Returns only with an error;
  // after a cutover or an abort that is NOIMPORT.
  Result<> replicate_source(LiveMigration& migration, Shards shards) const {
    Reporter& reporter = migration.reporter();
    // Each full sync makes the source fork, so the retries are limited.
    constexpr int kFailedCopiesMax = 5;
    int failed_copies = 0;
    for (bool by_scan = false;;) {
      const auto ended = RAFTKV_TRY(by_scan ? follow_by_scan(migration, shards)
                                            : follow_by_psync(migration, shards, spool_dir_));
      if (ended.psync_forbidden) {
        by_scan = true;
        reporter.warn(ended.reason +
                      "\nSo the keys are copied by SCAN and keyspace notifications. That can miss "
                      "changes, so writes will stop while the cutover compares all keys.");
        continue;
      }
      failed_copies = ended.during_copy ? failed_copies + 1 : 0;
      if (failed_copies == kFailedCopiesMax) {
        return std::unexpected(ended.reason +
                               ", again and again during the copy. Its log says why");
      }
      reporter.warn(ended.reason + "; connecting again");

      RAFTKV_TRY(reconnect(migration, shards));
    }
  }

  // Waits until the source is back. For a Redis Cluster, asks each former primary in turn for the
  // current ones.
  static Result<> reconnect(LiveMigration& migration, Shards& shards) {
    for (size_t attempt = 0;; ++attempt) {
      RAFTKV_TRY(migration.commit());
      // Backoff: a source that is down refuses at once, so the retries would spin.
      std::this_thread::sleep_for(std::chrono::milliseconds(500));
      auto found = migration.target().own_sources(
          open_primaries(shards[attempt % shards.size()].server.options()));
      if (found) {
        shards = *std::move(found);
        return migration.target().check_source_intact(shards, migration.progress());
      }
      migration.reporter().warn(found.error().text);
    }
  }

  static int report_migration_end(LiveMigration& migration, const std::string& error) {
    if (!migration.writer().was_taken_over()) {
      return migration.reporter().fail(error +
                                       "\nThe cluster stays in import mode. When the cause is "
                                       "removed, raftkv-cli migrate goes on. "
                                       "raftkv-cli migrate abort ends the migration.");
    }
    migration.reporter().result(
        "done here: a cutover, an abort or another raftkv-cli migrate has taken over");
    return kExitOk;
  }

  SourceFlags source_flags_;
  std::string spool_dir_ = "/var/tmp";
  SkipRules skip_;
  bool copy_again_ = false;
};

class MigrateStatusCommand : public CliCommand {
 public:
  void declare(Flags&) override {}

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    Reporter reporter(console, "migrate status");
    auto targets = Target::open_all(nodes, std::chrono::milliseconds(common.timeout_ms));
    if (!targets) return reporter.fail(targets.error().text);
    int exit_code = kExitOk;
    for (Target& target : *targets)
      exit_code = std::max(exit_code, show(target, reporter, common.json));
    if (!objects_.empty())
      reporter.result(
          (targets->front().is_shard() ? nlohmann::json{{"shards", objects_}} : objects_[0])
              .dump());
    return exit_code;
  }

 private:
  int show(Target& target, Reporter& reporter, bool json) {
    const auto import = target.running_import();
    if (!import) return reporter.fail(target.labeled(import.error().text));
    const Progress& progress = import->progress;
    if (json) {
      nlohmann::json& object = objects_.emplace_back(nlohmann::json::parse(progress.encode()));
      object.update({{"source", import->source}, {"idle_ms", import->idle.count()}});
      if (target.is_shard()) object["shard"] = target.shard();
    } else {
      reporter.result(
          target.labeled(fmt::format("migration from {}, by {}\n{}", import->source,
                                     progress.by_scan ? "SCAN" : "PSYNC", progress.text())));
    }
    if (import->idle < kSilence) return progress.trouble.empty() ? kExitOk : kExitFailed;
    return reporter.fail(target.labeled(fmt::format(
        "nothing has arrived for {} s, so this may be out of date. See the output of raftkv-cli "
        "migrate; if it does not run, start it again",
        import->idle.count() / 1000)));
  }

  std::vector<nlohmann::json> objects_;
};

class MigrateAbortCommand : public CliCommand {
 public:
  void declare(Flags&) override {}

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    Reporter reporter(console, "migrate abort");
    auto targets = Target::open_all(nodes, std::chrono::milliseconds(common.timeout_ms));
    if (!targets) return reporter.fail(targets.error().text);
    std::optional<bool> complete;
    // A cutover begins with the first shard. So it can tell an interrupted abort from its own work.
    for (Target& target : std::views::reverse(*targets)) {
      const auto import = target.import();
      if (!import) return reporter.fail(target.labeled(import.error().text));
      if (!*import) continue;
      complete = complete.value_or(true) && (*import)->progress.following;
      const Result<Reply> ended =
          target.client().command({"RAFT.IMPORT", "END", (*import)->token}, Retry::kSafe);
      if (!ended)
        return report_failure(console, common.json, "migrate abort", ended.error(),
                              "the migration may or may not have ended");
    }
    if (!complete) return reporter.fail(kNoMigrationError);
    reporter.result(fmt::format(
        "The migration has ended, and the cluster takes writes. It keeps {}, and the\n"
        "users and functions. FLUSHALL and FUNCTION FLUSH make room for another migration.",
        *complete ? "the keys that it has" : "an INCOMPLETE copy of the keys"));
    return kExitOk;
  }
};

}  // namespace

std::unique_ptr<CliCommand> make_migrate_command() {
  return std::make_unique<MigrateCommand>();
}

std::unique_ptr<CliCommand> make_migrate_status_command() {
  return std::make_unique<MigrateStatusCommand>();
}

std::unique_ptr<CliCommand> make_migrate_abort_command() {
  return std::make_unique<MigrateAbortCommand>();
}

}  // namespace raftkv::client
