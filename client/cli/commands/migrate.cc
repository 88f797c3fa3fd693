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
  flags.texts("skip_key", &skip.keys,
              "leave out the key with this name; \\xNN stands for any byte");
  flags.toggle("skip_unsupported", &skip.unsupported, "leave out all keys that RaftKV can't hold");
}

void declare_skipped_users_and_functions(Flags& flags, SkipRules& skip) {
  flags.texts("skip_user", &skip.users, "do not copy this ACL user");
  flags.toggle("skip_users", &skip.all_users, "do not copy any ACL user");
  flags.toggle("skip_functions", &skip.functions, "do not copy the function libraries");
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
               "a folder with room for the source's RDB file and for its writes during the copy");
    declare_skipped_keys(flags, plan_.skip);
    declare_skipped_users_and_functions(flags, plan_.skip);
    flags.toggle(
        "copy_again", &plan_.copy_again,
        "replace the copy that an earlier run has made, even if the source has lost its keys");
    flags.toggle("dry_run", &dry_run_, "check and show what would be replaced, and change nothing");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter(console, common.command);
    const auto source = source_flags_.options();
    if (!source) return reporter.fail(source.error(), kExitUsage);
    plan_.source = *source;
    if (dry_run_) {
      return print_copies(console, common, preview_migration(nodes, plan_, reporter), true,
                          fate_of);
    }
    const Result<> done = run_migration(nodes, plan_, reporter);
    return done ? kExitOk : reporter.fail(done.error());
  }

 private:
  static std::string fate_of(const CopyReport& copy) {
    return fmt::format("the cluster's {} would {} the source's present state, with about {}",
                       plural(copy.keys, "key"), copy.resumes ? "catch up with" : "be replaced by",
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
          target.labeled(fmt::format("migration from {}, by {}\n{}", import->source,
                                     progress.by_scan ? "SCAN" : "PSYNC", progress.text())));
    }
    if (import->idle < kMigrationSilence) return progress.trouble.empty() ? kExitOk : kExitFailed;
    return reporter.fail(target.labeled(fmt::format(
        "nothing has arrived for {} s, so this may be out of date. See the output of raftkv-cli "
        "migrate; if it does not run, start it again",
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
                 "do not fence the source: all programs that write to it have been stopped");
    flags.toggle("compare_all", &plan_.compare_all,
                 "compare and repair all keys while the writes are stopped");
    declare_skipped_users_and_functions(flags, plan_.skip);
    flags.toggle("reverse", &reverse_,
                 "compare all keys first, and afterwards make the old server a replica of the "
                 "cluster. That replaces its data");
    flags.toggle("dry_run", &plan_.dry_run,
                 "check and name the keys that the cluster would lack, and change nothing");
    flags.text("reverse_to", &reverse_to_,
               "host:port at which it reaches the cluster (default: the leader)");
    flags.text("reverse_user", &reverse_user_, "the user as which it logs in there");
    flags.text("reverse_password_file", &reverse_password_file_,
               "a file whose first line is the password for that. The old server stores it");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter(console, common.command);
    plan_.source = [this](const std::string& recorded) { return source_flags_.options(recorded); };
    plan_.timeout = common.timeout();
    if (reverse_) {
      const auto reverse = reverse_plan(common);
      if (!reverse) return reporter.fail(reverse.error(), kExitUsage);
      plan_.reverse = *reverse;
    }
    const Result<> done = run_cutover(nodes, plan_, reporter);
    if (plan_.dry_run) return preview(console, common, done);
    if (done) return kExitOk;
    const Error& error = done.error();
    if (error.code == ErrorCode::kOutcomeUnknown) return reporter.fail(error, kExitUnknown);
    return reporter.fail(error, error.code == ErrorCode::kRefused ? kExitUsage : kExitFailed);
  }

 private:
  int preview(const Console& console, const CommonFlags& common, const Result<>& checked) const {
    if (!checked) return report_error(console, common, checked.error().text);
    console.out(
        common.json
            ? dump({{"ok", true}, {"dry_run", true}, {"replaces_source", reverse_}})
            : fmt::format(
                  "The cluster would take over, and the source {}.\nNothing was changed.\n",
                  reverse_ ? "would replace its data by the cluster's" : "would keep its data"));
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
                 "show what the cluster would be left with, and change nothing");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter(console, common.command);
    auto targets = Target::open_all(nodes, common.timeout());
    if (dry_run_) {
      return print_copies(console, common,
                          targets ? preview_abort(*targets) : std::unexpected(targets.error()),
                          false, fate_of);
    }
    if (!targets) return reporter.fail(targets.error());
    const auto complete = abort_migration(*targets);
    if (!complete && complete.error().code == ErrorCode::kOther)
      return reporter.fail(complete.error());
    if (!complete)
      return report_failure(console, common, complete.error(),
                            "the migration may or may not have ended");
    reporter.result(fmt::format(
        "The migration has ended, and the cluster takes writes. It keeps {}, and the\n"
        "users and functions. FLUSHALL and FUNCTION FLUSH make room for another migration.",
        *complete ? "the keys that it has" : "an INCOMPLETE copy of the keys"));
    return kExitOk;
  }

 private:
  static std::string fate_of(const CopyReport& copy) {
    return fmt::format(
        "the cluster would keep {} copy with {}, and get no more writes of the source",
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
    const auto source = source_flags_.options();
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
      {"migrate", "copy a running Redis or Valkey, and follow its writes",
       "Needs an empty cluster, which refuses other writes until migrate cutover or migrate\n"
       "abort. Runs until then. After an interruption, run it again.",
       make_command<MigrateCommand>},
      {"migrate status", "the progress of a migration",
       "Exits with 1 if no migration runs, or if it has lost its source or is silent.",
       make_command<MigrateStatusCommand>},
      {"migrate cutover", "move the writes from the source to the cluster",
       "Pauses the writes at the source, waits for the last ones, fences the source, and ends\n"
       "import mode. If it fails, the source accepts writes again.",
       make_command<CutoverCommand>},
      {"migrate abort", "end a migration without a cutover",
       "Changes nothing at the source. The cluster keeps the keys that it has.",
       make_command<MigrateAbortCommand>},
      {"compare", "compare the keys of a Redis with the cluster's",
       "Compares the type, value and TTL of every key, even during a migration. Exits with 1 and\n"
       "names the first differences, if there are any.",
       make_command<CompareCommand>},
  };
}

}  // namespace raftkv::client
