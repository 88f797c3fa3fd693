// migrate, migrate status, migrate cutover, migrate abort, compare.
#include "client/migrate/migrate.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/plural.h"
#include "client/cli/commands/commands.h"
#include "client/cli/flags/password.h"
#include "client/cli/flags/source_flags.h"
#include "client/cli/output/console_reporter.h"
#include "client/cli/output/json_text.h"
#include "client/migrate/comparer.h"
#include "client/migrate/cutover.h"

namespace raftkv::client {
namespace {

void declare_skipped_keys(Flags& flags, SkipRules& skip) {
  flags.texts("skip_key", &skip.keys, "skip the key with this name; use \\xNN to escape any byte");
  flags.toggle("skip_unsupported", &skip.unsupported, "skip all keys that RaftKV does not support");
}

void declare_skipped_users_and_functions(Flags& flags, SkipRules& skip) {
  flags.texts("skip_user", &skip.users, "do not copy this ACL user");
  flags.toggle("skip_users", &skip.all_users, "do not copy any ACL users");
  flags.toggle("skip_functions", &skip.functions, "do not copy the function libraries");
}

// With --json, the steps are described on standard error, so that standard output is only JSON.
ConsoleReporter step_reporter(Console console, const CommonFlags& common) {
  if (common.json) console.out = console.err;
  return {std::move(console), common.command};
}

// Prints the outcome of a command whose steps `reporter` has described. Returns the exit code.
int conclude(const Console& console, const CommonFlags& common, ConsoleReporter& reporter,
             const Result<>& done, int code_on_failure = kExitFailed) {
  const int exit_code = done ? kExitOk : reporter.fail(done.error(), code_on_failure);
  if (common.json) {
    console.out(done ? dump({{"ok", true}}) : dump({{"ok", false}, {"error", done.error().text}}));
  }
  return exit_code;
}

// Prints the outcome of a dry run. `fate` completes "slots 0-99: ...".
int print_copies(const Console& console, const CommonFlags& common,
                 const Result<std::vector<CopyReport>>& copies, bool knows_source,
                 const std::function<std::string(const CopyReport&)>& fate) {
  if (!copies) return report_error(console, common, copies.error().text);
  nlohmann::json objects = nlohmann::json::array();
  std::string text;
  for (const CopyReport& copy : *copies) {
    nlohmann::json& object = objects.emplace_back(nlohmann::json{
        {"slots", copy.slots.text()}, {"keys", copy.keys}, {"complete", copy.complete}});
    if (copy.shard != 0) object["shard"] = copy.shard;
    if (knows_source) object.update({{"source_keys", copy.source_keys}, {"resumes", copy.resumes}});
    text += fmt::format("slots {}: {}\n", copy.slots.text(), fate(copy));
  }
  console.out(common.json ? dump({{"ok", true}, {"dry_run", true}, {"copies", objects}})
                          : text + "Nothing was changed.\n");
  return kExitOk;
}

class MigrateCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    source_flags_.declare(flags, /*required=*/true);
    flags.text("spool_dir", &plan_.spool_dir,
               "directory for temporary files; it needs enough free space for the source's RDB "
               "file and the writes that arrive during the copy");
    declare_skipped_keys(flags, plan_.skip);
    declare_skipped_users_and_functions(flags, plan_.skip);
    flags.toggle("copy_again", &plan_.copy_again,
                 "discard the keys copied by an earlier run and copy them again, even if the "
                 "source appears to have lost its data");
    flags.toggle("dry_run", &dry_run_,
                 "run the checks and show what would be replaced, without changing anything");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter = step_reporter(console, common);
    const auto source = source_flags_.options(console.err);
    if (!source) return reporter.fail(source.error(), kExitUsage);
    plan_.source = *source;
    if (dry_run_) {
      return print_copies(console, common, preview_migration(nodes, plan_, reporter), true,
                          fate_of);
    }
    return conclude(console, common, reporter, run_migration(nodes, plan_, reporter));
  }

 private:
  static std::string fate_of(const CopyReport& copy) {
    return fmt::format("the cluster's {} would {} the source's current data (about {})",
                       plural(copy.keys, "key"),
                       copy.resumes ? "be brought up to date with" : "be replaced by",
                       plural(copy.source_keys, "key"));
  }

  SourceFlags source_flags_;
  MigratePlan plan_;
  bool dry_run_ = false;
};

class MigrateStatusCommand : public CliCommand {
 public:
  void declare(Flags&) override {}

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter(console, common.command);
    auto targets = Target::open_all(nodes, common.timeout());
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
  int show(Target& target, ConsoleReporter& reporter, bool json) {
    const auto import = target.running_import();
    if (!import) return reporter.fail(target.labeled(import.error().text));
    const Progress& progress = import->progress;
    if (json) {
      nlohmann::json& object = objects_.emplace_back(nlohmann::json::parse(progress.encode()));
      object.update({{"source", import->source}, {"idle_ms", import->idle.count()}});
      if (target.is_shard()) object["shard"] = target.shard();
    } else {
      reporter.result(
          target.labeled(fmt::format("migration from {} using {}\n{}", import->source,
                                     progress.by_scan ? "SCAN" : "PSYNC", progress.text())));
    }
    if (import->idle < kMigrationSilence) return progress.trouble.empty() ? kExitOk : kExitFailed;
    return reporter.fail(target.labeled(
        fmt::format("no update for {} s, so this status may be out of date. Check the output of "
                    "the 'raftkv-cli migrate' process, and restart the process if it has stopped",
                    import->idle.count() / 1000)));
  }

  std::vector<nlohmann::json> objects_;
};

class CutoverCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    source_flags_.declare(flags, /*required=*/false);
    flags.number("wait_ms", &plan_.wait_ms, 1, 600'000,
                 "give up if the migration does not catch up within this many milliseconds");
    flags.toggle("writers_stopped", &plan_.writers_stopped,
                 "confirm that you have stopped all applications that write to the source, so that "
                 "the source does not need to be fenced");
    flags.toggle("compare_all", &plan_.compare_all,
                 "compare and repair all keys while writes are paused");
    declare_skipped_users_and_functions(flags, plan_.skip);
    flags.toggle("reverse", &reverse_,
                 "compare all keys first, and make the old server a replica of the cluster after "
                 "the cutover. This replaces the old server's data");
    flags.toggle("dry_run", &plan_.dry_run,
                 "run the checks and list the keys that would be missing from the cluster, without "
                 "changing anything");
    flags.text("reverse_to", &reverse_to_,
               "the cluster address that the old server replicates from, as host:port (default: "
               "the leader)");
    flags.text("reverse_user", &reverse_user_, "the ACL user that the old server authenticates as");
    flags.text("reverse_password_file", &reverse_password_file_,
               "read the password for --reverse_user from the first line of this file. The "
               "password is stored on the old server");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter = step_reporter(console, common);
    plan_.source = [this, &console](const std::string& recorded) {
      return source_flags_.options(console.err, recorded);
    };
    plan_.timeout = common.timeout();
    if (reverse_) {
      const auto reverse = reverse_plan(common);
      if (!reverse) return reporter.fail(reverse.error(), kExitUsage);
      plan_.reverse = *reverse;
    }
    const Result<> done = run_cutover(nodes, plan_, reporter);
    if (plan_.dry_run) return preview(console, common, done);
    return conclude(console, common, reporter, done, done ? kExitOk : exit_code_of(done.error()));
  }

 private:
  static int exit_code_of(const Error& error) {
    if (error.code == ErrorCode::kOutcomeUnknown) return kExitUnknown;
    return error.code == ErrorCode::kRefused ? kExitUsage : kExitFailed;
  }

  int preview(const Console& console, const CommonFlags& common, const Result<>& checked) const {
    if (!checked) return report_error(console, common, checked.error().text);
    console.out(common.json ? dump({{"ok", true}, {"dry_run", true}, {"replaces_source", reverse_}})
                            : fmt::format("The cluster would take over, and the source {}.\n"
                                          "Nothing was changed.\n",
                                          reverse_ ? "would replace its data with the cluster's"
                                                   : "would keep its data"));
    return kExitOk;
  }

  Result<ReversePlan> reverse_plan(const CommonFlags& common) const {
    const auto password = find_password(reverse_password_file_, {});
    if (!password) return std::unexpected("--reverse_password_file: " + password.error().text);
    auto tls = RAFTKV_TRY(common.tls.options());
    ReversePlan plan{.to = {}, .user = reverse_user_, .password = *password, .tls = std::move(tls)};
    if (reverse_to_.empty()) return plan;
    const auto address = parse_address(reverse_to_);
    if (!address) return std::unexpected("--reverse_to: " + address.error().text);
    plan.to = *address;
    return plan;
  }

  SourceFlags source_flags_;
  CutoverPlan plan_;
  bool reverse_ = false;
  std::string reverse_to_;
  std::string reverse_user_;
  std::string reverse_password_file_;
};

class MigrateAbortCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.toggle("dry_run", &dry_run_,
                 "show what data the cluster would keep, without changing anything");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter = step_reporter(console, common);
    auto targets = Target::open_all(nodes, common.timeout());
    if (dry_run_) {
      return print_copies(console, common,
                          targets ? preview_abort(*targets) : std::unexpected(targets.error()),
                          false, fate_of);
    }
    if (!targets) return conclude(console, common, reporter, std::unexpected(targets.error()));
    const auto complete = abort_migration(*targets);
    if (!complete && complete.error().code == ErrorCode::kOther)
      return conclude(console, common, reporter, std::unexpected(complete.error()));
    if (!complete)
      return report_failure(console, common, complete.error(),
                            "The migration may or may not have been aborted");
    reporter.result(
        fmt::format("The migration was aborted, and the cluster now accepts writes. It keeps {},\n"
                    "as well as the users and functions. Before starting another migration, run "
                    "FLUSHALL and FUNCTION FLUSH.",
                    *complete ? "the copied keys" : "an INCOMPLETE copy of the keys"));
    return conclude(console, common, reporter, {});
  }

 private:
  static std::string fate_of(const CopyReport& copy) {
    return fmt::format(
        "the cluster would keep {} copy of the data ({}) and stop receiving writes from the source",
        copy.complete ? "a" : "an INCOMPLETE", plural(copy.keys, "key"));
  }

  bool dry_run_ = false;
};

class CompareCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    source_flags_.declare(flags, /*required=*/true);
    declare_skipped_keys(flags, skip_);
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter(console, common.command);
    const auto source = source_flags_.options(console.err);
    if (!source) return reporter.fail(source.error().text, kExitUsage);
    const auto found = verify_all(nodes, *source, skip_, reporter);
    if (!found) return reporter.fail(found.error().text);
    if (common.json) {
      const nlohmann::json object = {{"equal", found->differences.empty()},
                                     {"keys", found->keys},
                                     {"changing", found->changing},
                                     {"late_ttls", found->late_ttls},
                                     {"lagging_groups", found->lagging_groups},
                                     {"skipped", found->skipped},
                                     {"differences", found->differences}};
      reporter.result(object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
    } else {
      reporter.result(found->text());
    }
    return found->differences.empty() ? kExitOk : kExitFailed;
  }

 private:
  SourceFlags source_flags_;
  SkipRules skip_;
};

}  // namespace

CliCommandSpecs migrate_commands() {
  return {
      {"migrate", "copy a running Redis or Valkey server and replicate its writes",
       "Requires an empty cluster. The command keeps running until you run 'raftkv-cli migrate\n"
       "cutover' or 'raftkv-cli migrate abort'. Until then, the cluster rejects writes from\n"
       "other clients. If the command is interrupted, run it again.",
       make_command<MigrateCommand>},
      {"migrate status", "show the progress of a migration",
       "Exits with code 1 if no migration is in progress, or if the migration has lost its\n"
       "connection to the source or stopped reporting progress.",
       make_command<MigrateStatusCommand>},
      {"migrate cutover", "switch writes from the source to the cluster",
       "Pauses writes on the source, waits for replication to catch up, fences the source, and\n"
       "ends import mode. If the cutover fails, the source accepts writes again.",
       make_command<CutoverCommand>},
      {"migrate abort", "abort a migration without a cutover",
       "Does not modify the source. The cluster keeps the keys copied so far.",
       make_command<MigrateAbortCommand>},
      {"compare", "compare the cluster's keys with a Redis or Valkey server",
       "Compares the type, value and TTL of every key; also works during a migration. If any\n"
       "keys differ, lists the first few differences and exits with code 1.",
       make_command<CompareCommand>},
  };
}

}  // namespace raftkv::client
