#include "client/shards/migration_attempt.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace raftkv::client {
namespace {

using std::chrono::milliseconds;

constexpr int64_t kClockDifferenceMsMax = 100;
// The pause ends with the handoff, so these limits matter only if that does not come.
constexpr milliseconds kHandoffPauseMin{100};
constexpr milliseconds kHandoffPauseMax{1000};
constexpr int kHandoffPausesMax = 10;

milliseconds time_since(Clock::time_point begun) {
  return std::chrono::duration_cast<milliseconds>(Clock::now() - begun);
}

// Bounds of the shard's time minus that of this process. Also refreshes the shard.
Result<std::pair<int64_t, int64_t>> clock_offset_bounds(ShardAdmin& shard) {
  const auto now_ms = [] { return time_since(Clock::time_point()).count(); };
  const int64_t before = now_ms();
  RAFTKV_TRY(shard.refresh());
  return std::pair(shard.report().time_ms - now_ms(), shard.report().time_ms - before);
}

}  // namespace

Result<> check_clocks_agree(ShardAdmin& source, ShardAdmin& target) {
  const auto ours = clock_offset_bounds(source);
  const auto theirs = clock_offset_bounds(target);
  if (!ours || !theirs) return without_value(ours ? theirs : ours);
  const int64_t apart = std::max(theirs->first - ours->second, ours->first - theirs->second);
  if (apart <= kClockDifferenceMsMax) return {};
  return target.error(fmt::format(
      "has a clock that is {} ms {} that of shard {}, so TTLs would change. At most {} ms are "
      "allowed: synchronize the machines' clocks, and see raftkv-cli doctor",
      apart, theirs->first > ours->second ? "ahead of" : "behind", source.number(),
      kClockDifferenceMsMax));
}

Result<> MigrationAttempt::run(MoveOutcome& outcome) {
  const std::string token = random_id(16);
  RAFTKV_TRY(begin_import(token));
  BatchWriter writer(target_.nodes(), std::chrono::seconds(options_.patience_s), token);
  Result<> done = copy_and_hand_off(writer, outcome);
  hopeless_ |= writer.is_out_of_room();
  return done;
}

Result<> MigrationAttempt::begin_import(const std::string& token) {
  const auto raised = RAFTKV_TRY(source_.call({"RAFT.SHARD", "MIGRATE", slots_.text()}));
  epoch_ = static_cast<uint64_t>(raised.integer);
  Result<> done = source_.refresh();
  if (done) done = target_.learn(source_.record().topology);
  // That has ended an earlier import of these slots, whose keys must go first.
  if (done) done = target_.wait_for_trim([this] { show_("waits until foreign keys are deleted"); });
  if (!done) return done;
  grant_ = target_.record().self().grant;
  const Result<Reply> begun = target_.client().command(
      {"RAFT.SHARD", "IMPORT", token, slots_.text(), std::to_string(epoch_)}, Retry::kSafe);
  if (begun) return {};
  hopeless_ = begun.error().code == ErrorCode::kErrorReply;
  return target_.error("does not begin the import: " + begun.error().text);
}

Result<> MigrationAttempt::copy_and_hand_off(BatchWriter& writer, MoveOutcome& outcome) {
  RAFTKV_TRY(source_.refresh());
  leader_ = source_.nodes().front();
  SlotLink link;
  RAFTKV_TRY(link.start(leader_, slots_, options_.spool_dir));
  SlotCopier copier(link, writer);
  const uint64_t expected = static_cast<uint64_t>(source_.report().keys) * slots_.size() /
                            std::max<size_t>(source_.record().owned().size(), 1);
  show_("waits for a snapshot");
  const auto keys = RAFTKV_TRY(copier.copy_snapshot([&](uint64_t copied) {
    show_(fmt::format("copying {} %, {} keys", copied * 100 / std::max(expected, copied + 1),
                      copied));
  }));
  outcome.keys = keys;
  Result<> done = writer.drain();
  if (done) done = check_clocks_agree(source_, target_);
  return done ? follow(link, copier, outcome) : done;
}

// A round of catch_up() takes about as long as the pause would. So the writes are paused only after
// a short round. What counts as short grows with time, or a slow disk would prevent any handoff.
Result<> MigrationAttempt::follow(SlotLink& link, SlotCopier& copier, MoveOutcome& outcome) {
  auto leader = Connection::connect(leader_, Clock::now() + source_.timeout());
  if (!leader) return source_.error("can't be reached: " + leader.error().text);
  const Clock::time_point begun = Clock::now();
  Clock::time_point gained_at = begun;
  uint64_t least_behind = UINT64_MAX;
  for (int pauses = 0; pauses < kHandoffPausesMax;) {
    const Clock::time_point round_begun = Clock::now();
    const auto caught_up = RAFTKV_TRY(copier.catch_up());
    const milliseconds round = time_since(round_begun);
    const uint64_t behind = link.writes().unread();
    show_(fmt::format("catching up, {} behind", memory_text(static_cast<int64_t>(behind))));
    if (std::exchange(least_behind, std::min(least_behind, behind)) > behind)
      gained_at = Clock::now();
    if (time_since(gained_at) > std::chrono::seconds(options_.patience_s)) break;
    if (!caught_up ||
        round > std::min(milliseconds(10) + time_since(begun) / 10, kHandoffPauseMax / 2)) {
      continue;
    }
    const milliseconds pause = std::max(4 * round, kHandoffPauseMin) * (1 << pauses++);
    const Clock::time_point paused_at = Clock::now();
    const auto done = try_handoff(*leader, link, copier, std::min(pause, kHandoffPauseMax));
    outcome.longest_pause =
        std::max(outcome.longest_pause, std::min({time_since(paused_at), pause, kHandoffPauseMax}));
    if (!done || *done) return without_value(done);
  }
  hopeless_ = true;
  return target_.error(fmt::format(
      "does not catch up with the writes to these slots, and is {} behind. Move fewer slots at a "
      "time, or when there are fewer writes; raftkv-cli doctor shows a slow disk",
      memory_text(static_cast<int64_t>(link.writes().unread()))));
}

// False if the pause was too short. These commands go to the leader that has the link, and are
// never repeated: a ClusterClient would pause the writes again and again.
Result<bool> MigrationAttempt::try_handoff(Connection& leader, const SlotLink& link,
                                           SlotCopier& copier, milliseconds pause) {
  Reply reply;
  const auto ask = [&](const std::vector<std::string>& command) -> Result<bool> {
    leader.append(command);
    const auto received = leader.receive(Clock::now() + pause + source_.timeout());
    if (!received) return source_.error("does not answer: " + received.error().text);
    reply = *received;
    if (!reply.is_error() || reply.text.starts_with("TRYAGAIN ")) return !reply.is_error();
    return source_.error(fmt::format("fails at RAFT.SHARD {}: {}", command[1], reply.text));
  };
  const auto paused = ask({"RAFT.SHARD", "PAUSE", std::to_string(pause.count())});
  if (!paused || !*paused) return paused;
  RAFTKV_TRY(copier.finish_at(static_cast<uint64_t>(reply.integer)));
  return ask({"RAFT.SHARD", "HANDOFF", slots_.text(), std::to_string(epoch_),
              std::to_string(target_.number()), std::to_string(grant_.token), link.replication_id(),
              std::to_string(copier.offset())});
}

}  // namespace raftkv::client
