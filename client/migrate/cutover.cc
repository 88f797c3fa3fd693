#include "client/migrate/cutover.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <list>
#include <ranges>
#include <span>

#include "base/check.h"
#include "base/plural.h"
#include "base/shard/topology.h"
#include "client/migrate/consumer_groups.h"
#include "client/migrate/cutover_machine.h"
#include "client/migrate/fence.h"
#include "client/migrate/migration.h"
#include "client/migrate/users_and_functions.h"
#include "client/transfer/skipped_data.h"

namespace raftkv::client {
namespace {

// Before the first shard leaves import mode, the others log this token. It proves to a later run
// that a cutover found all copies complete, and it is void once any shard has been replaced.
Result<std::string> cutover_token(Target& first) {
  const Reply state = RAFTKV_TRY(first.call({"RAFT.SHARD", "STATE"}));
  const auto record = RAFTKV_TRY(ShardRecord::decode(state.field("record").text));
  uint64_t grants = 0;
  for (const auto& [number, shard] : record.topology.shards) {
    if (!record.topology.slots.slots_of(number).empty()) grants ^= shard.grant.token;
  }
  return fmt::format("cutover-{:016x}", grants);
}

std::unexpected<Error> left_import_error(const Target& target) {
  return std::unexpected<Error>(fmt::format(
      "shard {} is not in import mode, and there is no record of a cutover with the current "
      "shards. If a shard was replaced, it may lack keys. Nothing was changed.\n"
      "Run 'raftkv-cli migrate abort'. If clients already write to this cluster, keep its data, "
      "and find the missing keys with 'raftkv-cli compare'. Otherwise, start the migration again.",
      target.shard()));
}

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
  bool has_taken_over() const { return writer_.has_value() || has_logged_cutover_; }
  bool has_skipped_a_key() const {
    return !import_.progress.skipped.empty() || (writer_ && writer_->has_skipped_a_key());
  }

  Result<> check_complete() {
    const Progress& progress = import_.progress;
    if (!progress.following) {
      return std::unexpected(
          fmt::format("the copy is not complete.\n"
                      "Status: {}\n"
                      "Wait until 'raftkv-cli migrate status' reports 'following'.",
                      progress.text()));
    }
    const auto is_new = [&](const Shard& one) { return !progress.covers_slots_of(one); };
    if (!progress.by_scan && std::ranges::any_of(shards_, is_new))
      return std::unexpected(kSlotsMovedError);
    return target_.check_source_intact(shards_, progress);
  }

  // By SCAN there is nothing to wait for, because complete() compares all keys.
  Result<> catch_up(std::chrono::milliseconds limit) {
    if (import_.progress.by_scan) return {};
    const auto now = target_.catch_up(shards_, limit);
    if (!now) return std::unexpected(now.error().text + ". Increase --wait_ms to allow more time");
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

  Result<> log_cutover(const std::string& token) {
    has_logged_cutover_ = true;
    return without_value(
        target_.call({"RAFT.IMPORT", "BEGIN", token, import_.source, import_.token}));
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
    progress.trouble =
        "copying was stopped for a cutover; if the cutover failed, run 'raftkv-cli migrate' again";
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
      reporter_.progress(fmt::format("comparing  {}", plural(keys += compared.count, "key")));
      repaired += compared.differences.size();
      return migration.repair(compared);
    };
    RAFTKV_TRY(compare_all(shards_, target_, repair));
    reporter_.result(target_.labeled(
        fmt::format("Compared {} and repaired {}.", plural(keys, "key"), repaired)));
    return {};
  }

  Target target_;
  Shards shards_;
  ImportStatus import_;
  Reporter& reporter_;
  std::optional<LiveMigration> writer_;
  KeysByDatabase streams_;  // with consumer groups
  uint64_t listed_group_changes_ = 0;
  bool has_logged_cutover_ = false;
};
using CutoverParts = std::list<CutoverPart>;

void persist_fence(Fence& fence, Reporter& reporter) {
  if (const auto done = fence.persist(); !done)
    reporter.warn(
        done.error().text +
        "\nThe fence was not persisted, so the source will accept writes again if it restarts.");
}

// The first shard has left import mode, and that is the decision. So the source stays fenced.
Result<> end_other_imports(std::span<Target> others) {
  const auto end_import = [](Target& target) -> Result<> {
    const auto import = RAFTKV_TRY(target.import());
    if (!import) return {};
    if (!import->progress.following)
      return std::unexpected(
          "the copy on this shard is no longer complete.\n"
          "Status: " +
          import->progress.text());
    return without_value(target.call({"RAFT.IMPORT", "END", import->token}));
  };
  for (Target& target : others) {
    const Result<> ended = target.labeled(end_import(target));
    if (ended) continue;
    return make_error(ErrorCode::kOutcomeUnknown,
                      ended.error().text +
                          "\nOther shards are already accepting writes, so the source must stay "
                          "fenced. Run the cutover again.");
  }
  return {};
}

// Performs the tasks of a CutoverMachine.
class Cutover {
 public:
  Cutover(const CutoverPlan& plan, Shards& shards, CutoverParts& parts, Reporter& reporter)
      : plan_(plan), shards_(shards), parts_(parts), reporter_(reporter), fence_(shards) {}

  Result<> run() {
    while (machine_.state() != CutoverState::kEnded) {
      const Result<> result = perform_task();
      machine_.step(result,
                    {.was_already_fenced = fence_.was_already_raised(),
                     .has_ended_migrate = std::ranges::any_of(parts_, &CutoverPart::has_taken_over),
                     .undo_command = fence_.undo_command()});
    }
    if (plan_.dry_run && machine_.outcome()) warn_of_losses();
    return machine_.outcome();
  }

 private:
  Result<> perform_task() {
    using enum CutoverState;
    switch (machine_.state()) {
      case kPreparing:
        RAFTKV_TRY(prepare());
        prepared_at_ = Clock::now();
        return {};
      case kPausing:
        // Since Redis 6.2. Without it the fence stops the writers, but with errors.
        send_to_all({"CLIENT", "PAUSE", std::to_string(2 * plan_.wait_ms), "WRITE"});
        return catch_up();
      case kFencing:
        return fence_.raise();
      case kCompleting:
        return complete();
      case kCheckingFence:
        return fence_.check();
      case kDeciding:
        return decide();
      case kEndingOthers:
        return end_others();
      case kInspecting:
        return check_still_importing();
      case kLoweringFence:
        return fence_.lower();
      case kUnpausing:
        send_to_all({"CLIENT", "UNPAUSE"});
        return {};
      case kAnnouncing:
        announce();
        return {};
      case kReversing:
        return reverse();
      case kPersistingFence:
        persist_fence(fence_, reporter_);
        return {};
      case kEnded:
        break;
    }
    die("a task was requested after the cutover ended");
  }

  void announce() {
    const auto took_ms = (Clock::now() - prepared_at_) / std::chrono::milliseconds(1);
    reporter_.result(fmt::format(
        "RaftKV has caught up with {} and is now accepting writes (the cutover took {} ms).",
        import_.source, took_ms));
    warn_of_skipped_keys();
    if (plan_.reverse || !machine_.may_have_fenced()) return;
    reporter_.result(
        fmt::format("The source now rejects writes with NOREPLICAS. To undo this, run the "
                    "following on each primary: {}",
                    fence_.undo_command()));
  }

  void warn_of_skipped_keys() {
    for (const CutoverPart& part : parts_) {
      for (const DatabaseKey& key : part.import().progress.skipped)
        reporter_.warn("skipped key " + key_in_database(key.name, key.database));
    }
  }

  void warn_of_losses() {
    warn_of_skipped_keys();
    if (plan_.reverse && skip_.functions)
      reporter_.warn(
          "--reverse will delete the function libraries on the source, because the migration skips "
          "them");
  }

  // The steps that change nothing.
  Result<> check() {
    skip_.merge(import_.progress.skip);
    skip_.merge(plan_.skip);
    if (parts_.size() > 1) token_ = RAFTKV_TRY(cutover_token(target_));
    RAFTKV_TRY(for_each_part(&CutoverPart::check_complete));
    if (const auto can = plan_.writers_stopped ? Result<>() : fence_.prepare(); !can) {
      return std::unexpected(can.error().text +
                             "\nIf the source cannot be fenced, stop all applications that write "
                             "to it, then rerun the cutover with --writers_stopped.");
    }
    if (plan_.reverse) {
      reverse_to_ = RAFTKV_TRY(check_reversible(*plan_.reverse, shards_, target_));
      // No key may be missing, because the source will lose it, too.
      const auto found = RAFTKV_TRY(verify(shards_, target_, SkipRules(), reporter_));
      if (!found.differences.empty()) return std::unexpected(found.text());
    }
    return catch_up();
  }

  Result<> prepare() {
    RAFTKV_TRY(check());
    if (!plan_.dry_run) RAFTKV_TRY(for_each_part(&CutoverPart::list_streams));
    return copy_users_and_functions(shards_, target_, import_.progress.users, skip_, reporter_,
                                    plan_.dry_run);
  }

  // The source takes no writes now.
  Result<> complete() {
    RAFTKV_TRY(catch_up());
    RAFTKV_TRY(
        for_each_part([this](CutoverPart& part) { return part.complete(plan_.compare_all); }));
    if (plan_.reverse && parts_.front().has_skipped_a_key())
      return std::unexpected("--reverse would delete the skipped keys on the source");
    if (!skip_.functions) RAFTKV_TRY(copy_functions(shards_, target_));
    // Last, because the fence does not stop a resharding.
    return check_slots_stable(shards_);
  }

  Result<> decide() {
    for (CutoverPart& part : parts_ | std::views::drop(1)) RAFTKV_TRY(part.log_cutover(token_));
    return without_value(parts_.front().end_import());
  }

  Result<> end_others() {
    std::vector<Target> others;
    for (CutoverPart& part : parts_ | std::views::drop(1)) others.push_back(part.target().clone());
    return end_other_imports(others);
  }

  Result<> check_still_importing() {
    const auto import = RAFTKV_TRY(target_.import());
    return import ? Result<>() : make_error(ErrorCode::kCancelled, kNoMigrationError);
  }

  // Stops at the first error.
  Result<> for_each_part(const std::function<Result<>(CutoverPart&)>& step) {
    for (CutoverPart& part : parts_) RAFTKV_TRY(part.target().labeled(step(part)));
    return {};
  }

  Result<> catch_up() {
    return for_each_part([this](CutoverPart& part) {
      return part.catch_up(std::chrono::milliseconds(plan_.wait_ms));
    });
  }

  // Sends `command` to each primary of the source, and ignores errors.
  void send_to_all(const std::vector<std::string>& command) {
    for (Shard& shard : shards_) static_cast<void>(shard.server.call(command));
  }

  // Makes the source a replica of the cluster, and removes its fence: a replica refuses writes
  // anyway, and REPLICAOF NO ONE is then enough to go back.
  Result<> reverse() {
    RedisSource& server = shards_[0].server;
    Result<> done = start_reverse_replication(*plan_.reverse, server, reverse_to_);
    if (done && machine_.may_have_fenced()) done = fence_.lower();
    persist_fence(fence_, reporter_);
    RAFTKV_TRY(done);
    RAFTKV_TRY(wait_for_reverse_link(server, reverse_to_));
    reporter_.result(
        fmt::format("The source is now a replica of {}. To roll back, stop all applications that "
                    "write to RaftKV, then run REPLICAOF NO ONE and CONFIG REWRITE on the source. "
                    "Without CONFIG REWRITE, the source will become a replica again when it "
                    "restarts, and any new writes will be lost",
                    reverse_to_.to_string()));
    return {};
  }

  const CutoverPlan& plan_;
  Shards& shards_;
  CutoverParts& parts_;
  // Of the first part, which also has the users.
  Target& target_ = parts_.front().target();
  const ImportStatus& import_ = parts_.front().import();
  Reporter& reporter_;
  Fence fence_;
  SkipRules skip_;
  std::string token_;  // cutover_token()
  Address reverse_to_;
  Clock::time_point prepared_at_;
  CutoverMachine machine_{{.dry_run = plan_.dry_run,
                           .writers_stopped = plan_.writers_stopped,
                           .by_scan = import_.progress.by_scan,
                           .reverse = plan_.reverse.has_value()}};
};

// Only the fence proves that the source has no newer writes.
Result<> keep_fence(const CutoverPlan& plan, const std::string& name, Reporter& reporter) {
  const auto source = RAFTKV_TRY(plan.source(name));
  auto shards = RAFTKV_TRY(open_primaries(source));
  for (Shard& shard : shards) {
    if (!is_fenced(shard.server)) return shard.server.error("is not fenced");
  }
  Fence fence(shards);
  if (!plan.dry_run) persist_fence(fence, reporter);
  return {};
}

Result<> finish_interrupted(const CutoverPlan& plan, std::vector<Target>& targets,
                            Reporter& reporter) {
  std::string source;
  for (Target& target : targets) {
    const auto import = RAFTKV_TRY(target.labeled(target.import()));
    if (!import) continue;
    if (import->token != RAFTKV_TRY(cutover_token(targets.front())))
      return left_import_error(targets.front());
    source = import->source;
  }
  if (source.empty()) return std::unexpected(kNoMigrationError);
  if (const auto kept = plan.writers_stopped ? Result<>() : keep_fence(plan, source, reporter);
      !kept) {
    return std::unexpected(fmt::format(
        "{}\n"
        "Shard {} has left import mode, but other shards have not. Nothing was changed. Stop all "
        "applications that write to the source, then rerun the cutover with --writers_stopped.",
        kept.error().text, targets.front().shard()));
  }
  if (plan.dry_run) return {};
  RAFTKV_TRY(end_other_imports(targets));
  reporter.result("Completed an interrupted cutover: all shards are now accepting writes.");
  return {};
}

// Fails unless `source` is that of the migration, or its successor.
Result<Shards> open_migrated_source(const RedisSource::Options& source,
                                    const ImportStatus& import) {
  if (source_name(source) == import.source) return open_primaries(source);
  const auto refusal =
      make_error(ErrorCode::kRefused,
                 "--from does not match the running migration, whose source is " + import.source);
  // A migration by SCAN has no replication id that would reveal a wrong --from, and the cutover
  // would copy that server's keys. So the address must be the same.
  if (import.progress.by_scan) return refusal;
  auto shards = RAFTKV_TRY(open_primaries(source));
  const auto is_followed = [&](const Shard& one) { return import.progress.is_history_of(one); };
  if (import.progress.following && std::ranges::none_of(shards, is_followed)) return refusal;
  return shards;
}

}  // namespace

Result<> run_cutover(const std::vector<Address>& nodes, const CutoverPlan& plan,
                     Reporter& reporter) {
  auto targets = RAFTKV_TRY(Target::open_all(nodes, plan.timeout));
  const auto import = RAFTKV_TRY(targets.front().import());
  if (!import) return finish_interrupted(plan, targets, reporter);
  const auto source = plan.source(import->source);
  if (!source) return make_error(ErrorCode::kRefused, source.error().text);
  auto shards = RAFTKV_TRY(open_migrated_source(*source, *import));
  CutoverParts parts;
  for (const Target& found : targets) {
    Target target = found.clone(source->timeout);
    auto running = RAFTKV_TRY(target.labeled(target.import()));
    if (!running) return left_import_error(target);
    auto sources = RAFTKV_TRY(target.labeled(target.own_sources(open_primaries(*source))));
    parts.emplace_back(std::move(target), std::move(sources), *std::move(running), reporter);
  }
  return Cutover(plan, shards, parts, reporter).run();
}

}  // namespace raftkv::client
