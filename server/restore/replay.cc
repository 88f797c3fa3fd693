#include "server/restore/replay.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <chrono>
#include <optional>
#include <set>
#include <thread>
#include <variant>

#include "base/check.h"
#include "server/replica/apply/entry_replayer.h"
#include "server/replica/format/digest_codec.h"
#include "storage/data/cluster_version.h"
#include "storage/snapshot/snapshot_directory.h"

namespace raftkv::server {
namespace {

using Failure = std::unexpected<Error>;

// How far past the restore target the log is searched for decisions about earlier entries (skipped
// poison commands, digest verdicts). Only entries that were in flight, and those of elections, lie
// between a command and the decision to skip it.
constexpr raft::Index kLookAheadEntries = 100'000;

// What later log entries have decided about the replayed ones: which poison commands are skipped,
// and which digest the dataset must have.
struct LoggedSkipsAndVerdict {
  std::set<CommandPosition> skipped;
  // The last digest that the cluster agreed on. Earlier ones are not checked, because each digest
  // walks the whole dataset.
  DigestVerdict verdict;
};

Result<LoggedSkipsAndVerdict> find_skips_and_verdict(const History& history, raft::Index base,
                                                     raft::Index target, uint32_t shard) {
  LoggedSkipsAndVerdict decisions;
  raft::Index read = base;
  if (base == target) return decisions;
  const raft::Index last = std::min(
      {history.last_contiguous_index(base), history.committed(), target + kLookAheadEntries});
  const auto walked = history.walk(base, last, [&](const raft::Entry& entry) {
    read = entry.index;
    print_progress("entries checked", read - base, last - base);
    if (entry.kind != raft::EntryKind::kInternal || !entry.payload) return true;
    const InternalEntry what = decode_internal_entry(*entry.payload);
    if (const auto* skip = std::get_if<PoisonDecision>(&what))
      decisions.skipped.insert(skip->command);
    const auto* verdict = std::get_if<DigestVerdict>(&what);
    if (verdict != nullptr && verdict->digest && verdict->index <= target)
      decisions.verdict = *verdict;
    // This release can't read what comes after an upgrade that it does not know.
    const auto* upgrade = std::get_if<Upgrade>(&what);
    return upgrade == nullptr || upgrade->version <= data::newest_cluster_version();
  });
  if (read >= target) return decisions;
  if (walked)
    return Failure(
        fmt::format("a newer release is required to replay the log from entry {} onward", read));
  return Failure(fmt::format("{}. To restore the data up to that point, use {}",
                             walked.error().text, before_index_flags(shard, read + 1)));
}

class Replay final : private ReplayObserver {
 public:
  Replay(OfflineState& state, LoggedSkipsAndVerdict decisions)
      : state_(state),
        machine_(state.machine),
        replayer_(state.machine, *this),
        decisions_(std::move(decisions)) {}

  // Applies `entry` to the state machine. False on failure; error() says why.
  bool apply(const raft::Entry& entry) {
    if (entry.term < state_.term || entry.time_us < machine_.log_time_us()) {
      return fail(
          fmt::format("log entry {} is inconsistent with the preceding state", entry.index));
    }
    state_.term = entry.term;
    machine_.advance_to(entry);
    constexpr size_t kFreeingSteps = 32;
    machine_.databases().work_slice(kFreeingSteps);
    if (entry.kind == raft::EntryKind::kInternal) return apply_internal(entry);
    if (entry.kind != raft::EntryKind::kCommands) return true;
    const Result<> replayed = replayer_.replay_commands(entry);
    return replayed.has_value() || fail(fmt::format("{}; use a newer release to replay entry {}",
                                                    replayed.error().text, entry.index));
  }
  const std::string& error() const { return error_; }
  raft::Index compared_index() const { return compared_index_; }

 private:
  bool begin_command(CommandPosition position) override {
    return !decisions_.skipped.contains(position);
  }

  bool apply_internal(const raft::Entry& entry) {
    const InternalEntry what = replayer_.replay_internal(entry);
    const auto* check = std::get_if<DigestCheck>(&what);
    if (check == nullptr || entry.index != decisions_.verdict.index) return true;
    compared_index_ = entry.index;
    const Digest own = check->with_sessions ? machine_.digest()
                                            : machine_.databases().digest(machine_.log_time_ms());
    if (own == decisions_.verdict.digest) return true;
    return fail(
        fmt::format("at index {}, the replayed data does not match the cluster's digest. Either "
                    "the archive contains files from two different Raft logs, or the snapshot came "
                    "from a node with corrupt data",
                    entry.index));
  }

  bool fail(std::string why) {
    error_ = std::move(why);
    return false;
  }

  OfflineState& state_;
  StateMachine& machine_;
  EntryReplayer replayer_;
  const LoggedSkipsAndVerdict decisions_;
  raft::Index compared_index_ = 0;
  std::string error_;
};

std::string why_unreachable(const History& history, raft::Index target, uint32_t shard) {
  std::optional<raft::Index> base;
  for (const storage::ArchivedSnapshot& one : history.bases()) {
    if (one.id.index <= target) base = one.id.index;
  }
  const std::string text = fmt::format("cannot restore {} to the point just before index {}",
                                       history.path(), target + 1);
  if (history.bases().empty()) return text + ": there is no snapshot";
  if (!base)
    return fmt::format("{}: the oldest snapshot is at index {}", text,
                       history.bases().front().id.index);
  const raft::Index missing = history.last_contiguous_index(*base) + 1;
  return fmt::format(
      "{}: {} entry {}. To restore the data up to that point, use {}", text,
      missing > history.end() ? "the log ends before" : "the log has a gap starting at", missing,
      before_index_flags(shard, missing));
}

}  // namespace

Result<std::unique_ptr<OfflineState>> load_state(const storage::ArchivedSnapshot& snapshot,
                                                 const std::string& shard_id) {
  auto state = std::make_unique<OfflineState>();
  if (snapshot.id.index == 0) return state;
  auto file = storage::open_snapshot_file(snapshot.path);
  if (!file) return Failure(file.error().text);
  storage::SnapshotLoader loader(*std::move(file), snapshot.id, shard_id, [] {});
  while (!loader.done()) {
    print_progress("keys loaded", loader.progress().keys, loader.progress().keys_total);
    // Polls the loader's thread instead of joining it, in order to show progress.
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  auto taken = loader.take();
  auto loaded = taken ? decode_loaded_state(*std::move(taken)) : Failure(taken.error().text);
  if (!loaded)
    return Failure(fmt::format("could not use {}: {}", snapshot.path, loaded.error().text));
  state->machine.restore(*std::move(loaded));
  state->term = snapshot.id.term;
  return state;
}

Result<OfflineReplayResult> replay_to(const History& history, raft::Index target, uint32_t shard) {
  std::vector<std::string> problems = history.problems();
  bool reachable = false;
  for (auto base = history.bases().rbegin(); base != history.bases().rend(); ++base) {
    const raft::Index index = base->id.index;
    if (index > target || history.last_contiguous_index(index) < target) continue;
    reachable = true;
    auto decisions = find_skips_and_verdict(history, index, target, shard);
    if (!decisions) {
      problems.push_back(decisions.error().text);
      break;
    }
    if (history.is_remote() && index != 0)
      fmt::print(stderr, "downloading {}\n", history.with_stored_names(base->path));
    const auto fetched = history.fetch(*base);
    auto state =
        fetched ? load_state(*base, history.snapshots_shard_id()) : Failure(fetched.error());
    if (!state) {
      problems.push_back(history.with_stored_names(state.error().text));
      continue;
    }
    Replay replay(**state, *std::move(decisions));
    const auto walked = history.walk(index, target, [&](const raft::Entry& entry) {
      print_progress("entries replayed", entry.index - index, target - index);
      return replay.apply(entry);
    });
    if (!walked) return Failure(walked.error());
    if (!replay.error().empty()) return Failure(replay.error());
    RAFTKV_CHECK((*state)->machine.applied_index() <= target,
                 "the replay went past the restore target");
    history.release();
    return OfflineReplayResult{*std::move(state), replay.compared_index(), std::move(problems)};
  }
  if (!reachable) problems.insert(problems.begin(), why_unreachable(history, target, shard));
  return Failure(fmt::format("{}", fmt::join(problems, ". ")));
}

}  // namespace raftkv::server
