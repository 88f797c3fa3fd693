// migrate: copies a running Redis into the cluster, and follows it until the cutover.
// migrate status, migrate abort.
#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "client/cli/commands.h"
#include "client/cli/failure.h"
#include "client/cli/migrate/live/migration.h"
#include "client/cli/migrate/live/users_and_functions.h"
#include "client/cli/migrate/source/source_flags.h"

namespace raftkv::client {
namespace {

class MigrateCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    source_flags_.declare(flags, /*required=*/true);
    flags.text("spool_dir", &spool_dir_,
               "a folder with room for the source's RDB file and for its writes during the copy");
    flags.toggle("skip_users", &skip_users_, "do not copy the ACL users");
    flags.toggle("skip_functions", &skip_functions_, "do not copy the function libraries");
  }

  int run(const Console& console, const std::vector<Address>& nodes, const CommonFlags&) override {
    Reporter reporter(console, "migrate");
    const auto source = source_flags_.options();
    if (!source) return reporter.fail(source.error(), kExitUsage);
    auto shards = open_primaries(*source);
    if (!shards) return reporter.fail(shards.error());
    Target target(nodes, source->timeout);
    const auto running = target.import();
    if (!running) return reporter.fail(running.error());
    // A --from that differs from the running migration's may only resume by partial resync, as
    // after a failover. It must not start a full copy.
    allows_full_copy_ = !*running || (*running)->source == source_name(*source);
    Migration migration(target, reporter);
    const auto begun =
        migration.begin(*running ? (*running)->source : source_name(*source), *running);
    if (!begun) return reporter.fail(begun.error());
    OrError<> done = prepare(migration, *shards);
    if (done) done = replicate_source(migration, *std::move(shards));
    return report_migration_end(migration, done.error());
  }

 private:
  // Runs the steps that can fail early, before the keys are copied.
  OrError<> prepare(Migration& migration, Shards& shards) const {
    Progress& progress = migration.progress();
    Target& target = migration.target();
    progress.skip_users = skip_users_;
    progress.skip_functions = skip_functions_;
    if (!skip_users_) {
      auto names = new_users(shards, target);
      if (!names) return std::unexpected(names.error());
      progress.users.merge(*names);
    }
    OrError<> done = migration.commit();
    if (!allows_full_copy_) return done;
    if (done && !skip_users_)
      done = copy_users(shards, target, progress.users, migration.reporter());
    if (done && !skip_functions_) done = copy_functions(shards, target);
    return done;
  }

  // Copies the source and follows its writes, reconnecting as needed. Returns only with an error;
  // after a cutover or an abort that is NOIMPORT.
  OrError<> replicate_source(Migration& migration, Shards shards) const {
    Reporter& reporter = migration.reporter();
    // Each full sync makes the source fork, so the retries are limited.
    constexpr int kFailedCopiesMax = 5;
    int failed_copies = 0;
    for (bool by_scan = false;;) {
      const auto ended = by_scan
                             ? follow_by_scan(migration, shards)
                             : follow_by_psync(migration, shards, spool_dir_, allows_full_copy_);
      if (!ended) return std::unexpected(ended.error());
      if (ended->psync_forbidden && !allows_full_copy_) return std::unexpected(ended->reason);
      if (ended->psync_forbidden) {
        by_scan = true;
        reporter.warn(ended->reason +
                      "\nSo the keys are copied by SCAN and keyspace notifications. That can miss "
                      "changes, so writes will stop while the cutover compares all keys.");
        continue;
      }
      failed_copies = ended->during_copy ? failed_copies + 1 : 0;
      if (failed_copies == kFailedCopiesMax) {
        return std::unexpected(ended->reason +
                               ", again and again during the copy. Its log says why");
      }
      reporter.warn(ended->reason + "; connecting again");

      if (auto found = reconnect(migration, shards); !found) return found;
    }
  }

  // Waits until the source is back. For a Redis Cluster, asks each former primary in turn for the
  // current ones.
  static OrError<> reconnect(Migration& migration, Shards& shards) {
    for (size_t attempt = 0;; ++attempt) {
      if (auto committed = migration.commit(); !committed) return committed;
      // Backoff: a source that is down refuses at once, so the retries would spin.
      std::this_thread::sleep_for(std::chrono::milliseconds(500));
      auto found = open_primaries(shards[attempt % shards.size()].server.options());
      if (found) {
        shards = *std::move(found);
        return {};
      }
      migration.reporter().warn(found.error());
    }
  }

  static int report_migration_end(Migration& migration, const std::string& error) {
    if (!error.contains("NOIMPORT")) {
      return migration.reporter().fail(
          error +
          "\nThe cluster stays in import mode. Run this command again to go on, or "
          "raftkv-cli migrate abort.");
    }
    migration.reporter().result(
        "done here: a cutover, an abort or another raftkv-cli migrate has taken over");
    return kExitOk;
  }

  SourceFlags source_flags_;
  std::string spool_dir_ = "/var/tmp";
  bool skip_users_ = false;
  bool skip_functions_ = false;
  bool allows_full_copy_ = true;
};

class MigrateStatusCommand : public CliCommand {
 public:
  void declare(Flags&) override {}

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    Reporter reporter(console, "migrate status");
    const auto import =
        Target(nodes, std::chrono::milliseconds(common.timeout_ms)).running_import();
    if (!import) return reporter.fail(import.error());
    const Progress& progress = import->progress;
    if (common.json) {
      nlohmann::json object = nlohmann::json::parse(progress.encode());
      object.update({{"source", import->source}, {"idle_ms", import->idle.count()}});
      reporter.result(object.dump());
    } else {
      reporter.result(fmt::format("migration from {}, by {}\n{}", import->source,
                                  progress.by_scan ? "SCAN" : "PSYNC", progress.text()));
    }
    if (!import->is_stalled()) return progress.trouble.empty() ? kExitOk : kExitFailed;
    return reporter.fail(fmt::format(
        "nothing has arrived for {} s. If raftkv-cli migrate does not run, start it again",
        import->idle.count() / 1000));
  }
};

class MigrateAbortCommand : public CliCommand {
 public:
  void declare(Flags&) override {}

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    Reporter reporter(console, "migrate abort");
    Target target(nodes, std::chrono::milliseconds(common.timeout_ms));
    const auto import = target.running_import();
    if (!import) return reporter.fail(import.error());
    const Result ended =
        target.client().command({"RAFT.IMPORT", "END", import->token}, Retry::kSafe);
    if (!ended)
      return report_failure(console, common.json, "migrate abort", ended.error(),
                            "the migration may or may not have ended");
    reporter.result(fmt::format(
        "The migration has ended, and the cluster takes writes. It keeps {}, and the\n"
        "users and functions. FLUSHALL and FUNCTION FLUSH make room for another migration.",
        import->progress.following ? "the keys that it has" : "an INCOMPLETE copy of the keys"));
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
