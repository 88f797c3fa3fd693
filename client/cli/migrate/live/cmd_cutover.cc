// migrate cutover: moves the writes from the source to the cluster.
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <list>
#include <ranges>
#include <span>

#include "base/error.h"
#include "client/cli/commands.h"
#include "client/cli/migrate/live/consumer_groups.h"
#include "client/cli/migrate/live/fence.h"
#include "client/cli/migrate/live/migration.h"
#include "client/cli/migrate/live/reverse.h"
#include "client/cli/migrate/live/users_and_functions.h"
#include "client/cli/migrate/skipped_data.h"
#include "client/cli/migrate/source/source_flags.h"

namespace raftkv::client {
namespace {

struct CutoverPlan {
  int64_t wait_ms = 3000;
  bool writers_stopped = false;
  bool compare_all = false;
  SkipRules skip;  // besides those of the migration
  ReverseReplication reverse;
};

// The steps of a cutover that concern one target, of which each shard is one.
class CutoverPart {
 public:
  // `shards`: the primaries that have its slots.
  CutoverPart(Target target, Shards shards, ImportStatus import, Reporter& reporter)
      : target_(std::move(target)),
        shards_(std::move(shards)),
        import_(std::move(import)),
        reporter_(reporter) {}

  Target& target() { return target_; }
  const ImportStatus& import() const { return import_; }
  // True if it has ended raftkv-cli migrate.
  bool has_taken_over() const { return writer_.has_value(); }
  bool has_skipped_a_key() const {
    return !import_.progress.skipped.empty() || (writer_ && writer_->has_skipped_a_key());
  }

  Result<> check_complete() {
    const Progress& progress = import_.progress;
    if (!progress.following) return std::unexpected("the copy is not complete: " + progress.text());
    return target_.check_source_intact(shards_, progress);
  }

  // By SCAN there is nothing to wait for, because complete() compares all keys.
  Result<> catch_up(std::chrono::milliseconds limit) {
    if (import_.progress.by_scan) return {};
    const auto now = target_.catch_up(shards_, limit);
    if (!now) return std::unexpected(now.error().text + ". A larger --wait_ms gives it more time");
    import_ = *now;
    return {};
  }

  // Scans the cluster only if a stream with consumer groups may have been added since the last
  // call.
  Result<> list_streams() {
    const Progress& progress = import_.progress;
    if (progress.needs_comparison || progress.group_changes == listed_group_changes_) return {};
    auto found = RAFTKV_TRY(find_streams_with_groups(target_));
    streams_ = std::move(found);
    listed_group_changes_ = progress.group_changes;
    return {};
  }

  // Copies what the replication stream has not brought. The source must take no writes.
  Result<> complete(bool compares_all) {
    const Result<> done =
        compares_all || import_.progress.needs_comparison ? repair() : copy_groups();
    return done && writer_ ? writer_->commit() : done;
  }

  Result<Reply> end_import() {
    return target_.client().command({"RAFT.IMPORT", "END", import_.token}, Retry::kSafe);
  }

 private:
  // Takes the import over from raftkv-cli migrate, which then exits.
  Result<LiveMigration*> writer() {
    if (writer_) return &*writer_;
    writer_.emplace(target_, reporter_);
    RAFTKV_TRY(writer_->begin(import_.source, import_));
    import_.token = writer_->token();
    writer_->hide_progress();
    Progress& progress = writer_->progress();
    progress.trouble = "a cutover has taken over; if it has failed, run migrate again";
    // If this process dies, it may leave a part of a key.
    progress.require_comparison();
    return &*writer_;
  }

  Result<> copy_groups() {
    RAFTKV_TRY(list_streams());
    return copy_consumer_groups(shards_, target_, streams_, [this] { return writer(); });
  }

  // Compares all keys and copies those that differ.
  Result<> repair() {
    const auto writing = RAFTKV_TRY(writer());
    LiveMigration& migration = *writing;
    uint64_t keys = 0;
    uint64_t repaired = 0;
    const auto repair = [&](const BatchComparison& compared) {
      reporter_.progress(fmt::format("comparing  {} keys", keys += compared.count));
      repaired += compared.differences.size();
      return migration.repair(compared);
    };
    RAFTKV_TRY(compare_all(shards_, target_, repair));
    reporter_.result(
        target_.labeled(fmt::format("Compared all {} keys; {} needed a repair.", keys, repaired)));
    return {};
  }

  Target target_;
  Shards shards_;
  ImportStatus import_;
  Reporter& reporter_;
  std::optional<LiveMigration> writer_;
  KeysByDatabase streams_;  // with consumer groups
  uint64_t listed_group_changes_ = 0;
};
using CutoverParts = std::list<CutoverPart>;

void persist_fence(Fence& fence, Reporter& reporter) {
  if (const auto done = fence.persist(); !done)
    reporter.warn(done.error().text + "\nSo it takes writes again after a restart.");
}

// The first shard has left import mode, and that is the decision. So the source stays fenced.
int end_other_imports(std::span<Target> others, Reporter& reporter) {
  for (Target& target : others) {
    const auto import = target.import();
    if (import && !*import) continue;
    Result<> done = without_value(import);
    if (done && !(*import)->progress.following)
      done = std::unexpected("its copy is no longer complete: " + (*import)->progress.text());
    if (done) done = without_value(target.call({"RAFT.IMPORT", "END", (*import)->token}));
    if (done) continue;
    return reporter.fail(target.labeled(done.error().text) +
                             "\nOther shards take writes already, so the source must stay fenced. "
                             "Run the cutover again.",
                         kExitUnknown);
  }
  return kExitOk;
}

class Cutover {
 public:
  Cutover(CutoverPlan& plan, Shards& shards, CutoverParts& parts, Reporter& reporter)
      : plan_(plan), shards_(shards), parts_(parts), reporter_(reporter), fence_(shards) {}

  int run(const CommonFlags& common) {
    if (const auto ready = prepare(common); !ready) return give_up(ready.error().text);
    const Clock::time_point begun = Clock::now();
    const int exit_code = switch_over();
    const auto took_ms = (Clock::now() - begun) / std::chrono::milliseconds(1);
    if (paused_) send_to_all({"CLIENT", "UNPAUSE"});
    if (exit_code != kExitOk) return exit_code;
    reporter_.result(fmt::format("RaftKV has all writes of {}, and takes writes now ({} ms).",
                                 import_.source, took_ms));
    for (const CutoverPart& part : parts_) {
      for (const DatabaseKey& key : part.import().progress.skipped)
        reporter_.warn("skipped: key " + key_in_database(key.name, key.database));
    }
    if (plan_.reverse.wanted()) return reverse();
    if (plan_.writers_stopped) return kExitOk;
    reporter_.result(fmt::format(
        "The source refuses writes with NOREPLICAS. To undo that, send to each primary: {}",
        fence_.undo_command()));
    persist_fence(fence_, reporter_);
    return kExitOk;
  }

 private:
  // Does all that takes time or may fail, while the source still takes writes.
  Result<> prepare(const CommonFlags& common) {
    const Progress& progress = import_.progress;
    skip_.merge(progress.skip);
    skip_.merge(plan_.skip);
    RAFTKV_TRY(for_each_part(&CutoverPart::check_complete));
    if (const auto can = plan_.writers_stopped ? Result<>() : fence_.prepare(); !can) {
      return std::unexpected(can.error().text +
                             "\nIf the source can't be fenced, stop all programs that write to it, "
                             "and add --writers_stopped.");
    }
    if (plan_.reverse.wanted()) {
      RAFTKV_TRY(plan_.reverse.prepare(shards_, target_, common));
      // No key may be missing, because the source will lose it, too.
      const auto found = RAFTKV_TRY(verify(shards_, target_, SkipRules(), reporter_));
      if (!found.differences.empty()) return std::unexpected(found.text());
    }
    RAFTKV_TRY(catch_up());
    RAFTKV_TRY(for_each_part(&CutoverPart::list_streams));
    if (!skip_.all_users) {
      auto names = RAFTKV_TRY(new_users(shards_, target_, skip_));
      names.insert(progress.users.begin(), progress.users.end());
      RAFTKV_TRY(copy_users(shards_, target_, names, skip_, reporter_));
    }
    return copy_libraries();
  }

  int switch_over() {
    Result<> done = stop_writes();
    if (done) done = catch_up();
    if (done && target_.is_shard()) done = check_no_slot_moves();
    if (done)
      done = for_each_part([this](CutoverPart& part) { return part.complete(plan_.compare_all); });
    if (done && plan_.reverse.wanted() && parts_.front().has_skipped_a_key()) {
      done = std::unexpected("--reverse would delete the skipped keys at the source");
    }
    if (done) done = copy_libraries();
    if (done && fenced_) done = fence_.check();
    if (done) {
      const Result<Reply> ended = parts_.front().end_import();
      if (ended) {
        std::vector<Target> others;
        for (CutoverPart& part : parts_ | std::views::drop(1))
          others.push_back(part.target().clone());
        const int exit_code = end_other_imports(others, reporter_);
        if (exit_code != kExitOk && fenced_) persist_fence(fence_, reporter_);
        return exit_code;
      }
      if (ended.error().code == ErrorCode::kOutcomeUnknown) {
        return reporter_.fail(
            ended.error().text +
                "\nThe source stays fenced. If raftkv-cli migrate status still "
                "shows the migration, run the cutover again. Otherwise it is done.",
            kExitUnknown);
      }
      done = std::unexpected(ended.error().text);
    }
    return give_up(done.error().text);
  }

  // Reports a failed cutover. Lets the source take writes again only if the cluster is still in
  // import mode: after another cutover has succeeded, both would take writes.
  int give_up(const std::string& error) {
    if (const auto import = target_.import(); import && !*import) {
      return reporter_.fail(
          "Meanwhile another cutover, or an abort, has ended the migration, and the cluster takes "
          "writes. After a cutover the source must stay fenced. Only after an abort, set its "
          "min-replicas-to-write back.");
    }
    if (!fenced_ && fence_.was_already_raised()) {
      return reporter_.fail(
          fmt::format("{}\nAnother cutover has fenced the source. Wait until it has ended. Only if "
                      "raftkv-cli migrate status then still shows the migration, undo it by: {}",
                      error, fence_.undo_command()));
    }
    if (!fenced_) return reporter_.fail(error + "\nThe cutover has not taken place.");
    Result<> lowered = without_value(target_.running_import());
    if (lowered) lowered = fence_.lower();
    if (lowered) {
      return reporter_.fail(
          fmt::format("{}\nThe source takes the writes again.{}", error,
                      std::ranges::any_of(parts_, &CutoverPart::has_taken_over)
                          ? " Start raftkv-cli migrate again before the next cutover."
                          : ""));
    }
    return reporter_.fail(
        fmt::format("{}\nThe source may still be fenced ({}). Only if no other cutover runs, and "
                    "raftkv-cli migrate status still shows the migration, undo that by: {}",
                    error, lowered.error().text, fence_.undo_command()),
        kExitUnknown);
  }

  // Stops the source's writes: CLIENT PAUSE WRITE (Redis 6.2 and later; not after a copy by SCAN),
  // then the Fence. Paused clients wait, so they get their first error only once the cluster takes
  // writes, and none if the cutover fails.
  Result<> stop_writes() {
    if (plan_.writers_stopped) return {};
    if (!import_.progress.by_scan) {
      paused_ = true;
      send_to_all({"CLIENT", "PAUSE", std::to_string(2 * plan_.wait_ms), "WRITE"});
      RAFTKV_TRY(catch_up());
    }
    fenced_ = true;
    return fence_.raise();
  }

  // Stops at the first error.
  Result<> for_each_part(const std::function<Result<>(CutoverPart&)>& step) {
    for (CutoverPart& part : parts_) {
      if (const auto done = step(part); !done)
        return std::unexpected(part.target().labeled(done.error().text));
    }
    return {};
  }

  Result<> catch_up() {
    return for_each_part([this](CutoverPart& part) {
      return part.catch_up(std::chrono::milliseconds(plan_.wait_ms));
    });
  }

  // A key of a slot that Redis is moving may be at a primary that its shard does not follow.
  Result<> check_no_slot_moves() {
    for (Shard& shard : shards_) {
      const auto nodes = RAFTKV_TRY(shard.server.call({"CLUSTER", "NODES"}));
      if (nodes.text.contains("->-"))
        return shard.server.error("is moving a slot; let that finish first");
    }
    return {};
  }

  Result<> copy_libraries() {
    return skip_.functions ? Result<>() : copy_functions(shards_, target_);
  }

  // Sends `command` to each primary of the source, and ignores errors.
  void send_to_all(const std::vector<std::string>& command) {
    for (Shard& shard : shards_) static_cast<void>(shard.server.call(command));
  }

  // Makes the source a replica of the cluster, and removes its fence: a replica refuses writes
  // anyway, and REPLICAOF NO ONE is then enough to go back.
  int reverse() {
    RedisSource& server = shards_[0].server;
    Result<> done = plan_.reverse.start(server);
    if (done && fenced_) done = fence_.lower();
    persist_fence(fence_, reporter_);
    if (done) done = plan_.reverse.wait_for_link(server);
    if (!done)
      return reporter_.fail("the cutover is done, but not --reverse: " + done.error().text);
    reporter_.result(
        fmt::format("The source is a replica of {} now. To go back: stop the writers, and send "
                    "it REPLICAOF NO ONE and CONFIG REWRITE. Without the latter, it follows the "
                    "cluster again after a restart, and loses its writes",
                    plan_.reverse.primary().to_string()));
    return kExitOk;
  }

  CutoverPlan& plan_;
  Shards& shards_;
  CutoverParts& parts_;
  // Of the first part, which also has the users.
  Target& target_ = parts_.front().target();
  const ImportStatus& import_ = parts_.front().import();
  Reporter& reporter_;
  Fence fence_;
  SkipRules skip_;
  bool paused_ = false;
  bool fenced_ = false;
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
    plan_.skip.declare_for_users_and_functions(flags);
    plan_.reverse.declare(flags);
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    Reporter reporter(console, "migrate cutover");
    auto targets = Target::open_all(nodes, std::chrono::milliseconds(common.timeout_ms));
    if (!targets) return reporter.fail(targets.error().text);
    const auto first = targets->front().import();
    if (!first) return reporter.fail(first.error().text);
    if (!*first) return finish_interrupted(*targets, reporter);
    const std::optional<ImportStatus>& import = *first;
    const auto source = source_flags_.options(import->source);
    if (!source) return reporter.fail(source.error().text, kExitUsage);
    // A migration by SCAN has no replication id that would reveal a wrong --from, and the cutover
    // would copy that server's keys. So the address must be the same.
    if (import->progress.by_scan && source_name(*source) != import->source) {
      return reporter.fail("--from: the migration is from " + import->source, kExitUsage);
    }
    auto shards = open_primaries(*source);
    if (!shards) return reporter.fail(shards.error().text);
    const auto is_followed = [&](const Shard& one) { return import->progress.is_history_of(one); };
    if (import->progress.following && source_name(*source) != import->source &&
        std::ranges::none_of(*shards, is_followed)) {
      return reporter.fail("--from: the migration is from " + import->source, kExitUsage);
    }
    CutoverParts parts;
    for (const Target& found : *targets) {
      Target target = found.clone(source->timeout);
      auto running = target.running_import();
      auto sources =
          running ? target.own_sources(open_primaries(*source)) : std::unexpected(running.error());
      if (!sources) return reporter.fail(target.labeled(sources.error().text));
      parts.emplace_back(std::move(target), *std::move(sources), *std::move(running), reporter);
    }
    return Cutover(plan_, *shards, parts, reporter).run(common);
  }

 private:
  int finish_interrupted(std::vector<Target>& targets, Reporter& reporter) {
    std::string source;
    for (Target& target : targets) {
      const auto import = target.import();
      if (!import) return reporter.fail(target.labeled(import.error().text));
      if (*import) source = (*import)->source;
    }
    if (source.empty()) return reporter.fail(kNoMigrationError);
    if (const auto kept = plan_.writers_stopped ? Result<>() : keep_fence(source, reporter);
        !kept) {
      return reporter.fail(fmt::format(
          "{}\nShard {} has left the migration, and others have not. Nothing was changed. If a "
          "cutover was interrupted, stop all programs that write to the source, and add "
          "--writers_stopped. If that shard was replaced, it lacks keys: run raftkv-cli migrate "
          "abort, and begin again.",
          kept.error().text, targets.front().shard()));
    }
    const int exit_code = end_other_imports(targets, reporter);
    if (exit_code == kExitOk)
      reporter.result("An interrupted cutover is complete now: all shards take writes.");
    return exit_code;
  }

  // Only the fence proves that a cutover has begun, and that the source has no newer writes.
  Result<> keep_fence(const std::string& name, Reporter& reporter) {
    const auto source = RAFTKV_TRY(source_flags_.options(name));
    auto shards = RAFTKV_TRY(open_primaries(source));
    for (Shard& shard : shards) {
      if (!is_fenced(shard.server)) return shard.server.error("is not fenced");
    }
    Fence fence(shards);
    persist_fence(fence, reporter);
    return {};
  }

  SourceFlags source_flags_;
  CutoverPlan plan_;
};

}  // namespace

std::unique_ptr<CliCommand> make_migrate_cutover_command() {
  return std::make_unique<CutoverCommand>();
}

}  // namespace raftkv::client
