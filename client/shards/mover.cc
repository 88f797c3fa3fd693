#include "client/shards/mover.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <random>
#include <thread>

#include "base/shard/replacement.h"
#include "client/shards/grants.h"

namespace raftkv::client {
namespace {

// Each attempt costs a snapshot of the source.
constexpr int kMigrationAttemptsMax = 10;
// A mover that runs and reaches its target is seldom silent for so long.
constexpr auto kMoverSilence = 3 * kHeartbeatInterval;

bool has_epoch(const ShardAdmin& shard, const SlotSet& slots, uint64_t epoch) {
  return (slots - shard.record().topology.slots.slots_at(epoch)).empty();
}

}  // namespace

std::string move_text(const SlotMove& move) {
  return fmt::format("shard {} -> {}  slots {}", move.from, move.to, slots_text(move.slots));
}

// --- checks --------------------------------------------------------------------------------------

Result<> Mover::check(const MovePlan& plan) {
  if (plan.empty()) return {};
  RAFTKV_TRY(Spool().open(options_.spool_dir));
  std::map<uint32_t, int64_t> incoming_bytes;
  for (const SlotMove& move : plan) {
    const auto from = deployment_.serving(move.from);
    const auto to = deployment_.serving(move.to);
    if (!from || !to) return without_value(from ? to : from);
    ShardAdmin& source = **from;
    ShardAdmin& target = **to;
    Result<> may = check_clocks_agree(source, target);
    if (may) may = check_compatible(target, source);
    incoming_bytes[move.to] += source.report().used_memory /
                               std::max<int64_t>(source.record().owned().size(), 1) *
                               static_cast<int64_t>(move.slots.size());
    if (may && target.report().refuses_imports) {
      may = target.error(
          "has a node with too little free disk space to import slots; enlarge its disk, and see "
          "raftkv-cli doctor");
    }
    if (may && !options_.force) may = check_room(target, incoming_bytes[move.to]);
    if (!may) return may;
  }
  return check_no_other_mover({});
}

// This only saves time: the target itself refuses the batch that passes its limit.
Result<> Mover::check_room(ShardAdmin& target, int64_t bytes) const {
  const ShardReport& report = target.report();
  // The keys of an interrupted migration go before the new ones come.
  const bool has_hidden_keys = report.record.trimming || !report.record.importing.empty();
  const int64_t needed = bytes + (has_hidden_keys ? 0 : report.used_memory);
  if (report.maxmemory == 0 || needed <= report.maxmemory / 10 * 9) return {};
  const auto policy = target.setting("maxmemory-policy");
  if (!policy || (policy->starts_with("allkeys-") && bytes <= report.maxmemory / 10 * 9))
    return without_value(policy);
  return target.error(fmt::format(
      "would need about {}, more than 90 % of its maxmemory of {}. Raise that, or move fewer "
      "slots. If these slots have less data than the average, give --force",
      memory_text(needed), memory_text(report.maxmemory)));
}

// `own`: the slots of this process's last attempt.
Result<> Mover::check_no_other_mover(const SlotSet& own) {
  for (auto& [number, shard] : deployment_.shards()) {
    const auto has_no_mover = [&own](const ShardReport& report) {
      return report.record.importing.empty() || report.record.importing == own ||
             std::chrono::milliseconds(report.import_idle_ms) >= kMoverSilence;
    };
    if (!shard || has_no_mover(shard->report())) continue;
    // Only the time since its last heartbeat shows whether the other process lives.
    RAFTKV_TRY(shard->wait_until(
        has_no_mover, 2 * kMoverSilence,
        "is importing slots from another raftkv-cli shards. Wait until that is done, or stop it; "
        "raftkv-cli shards abort ends its migration"));
  }
  return {};
}

// --- one move ------------------------------------------------------------------------------------

Result<MoveOutcome> Mover::move(const SlotMove& move) {
  const Clock::time_point begun = Clock::now();
  const auto source = deployment_.serving(move.from);
  const auto target = deployment_.serving(move.to);
  if (!source || !target) return std::unexpected((source ? target : source).error());
  MoveOutcome outcome;
  if (auto done = hand_over(move, **source, **target, outcome); !done)
    return std::unexpected(move_text(move) + ": " + done.error().text);
  // The target takes the slots only from the source's gossip.
  const auto has_heard = [&](const ShardReport& report) {
    return (move.slots & report.record.importing).empty();
  };
  Result<> done = refresh_patiently(**source);
  if (done) done = refresh_patiently(**target);
  if (done) {
    done = (*target)->wait_until(
        has_heard, std::chrono::seconds(options_.patience_s),
        "has not heard of that yet; check that the two shards reach each other's peer ports");
  }
  if (!done) {
    return std::unexpected(move_text(move) + ": they are handed off, and will be served, but " +
                           done.error().text);
  }
  outcome.took = std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - begun);
  return outcome;
}

Result<> Mover::hand_over(const SlotMove& move, ShardAdmin& source, ShardAdmin& target,
                          MoveOutcome& outcome) {
  const auto show = [&](const std::string& text) {
    reporter_.progress(move_text(move) + "  " + text);
  };
  for (int attempts = 1;; ++attempts) {
    RAFTKV_TRY(prepare(source, target, attempts == 1 ? SlotSet() : move.slots));
    MigrationAttempt attempt(source, target, move.slots, options_, show);
    const Result<> done = attempt.run(outcome);
    if (done) return done;
    if (auto known = refresh_patiently(source); !known)
      return std::unexpected(done.error().text + "; and " + known.error().text);
    if ((move.slots - source.record().topology.slots.slots_of(move.to)).empty()) return {};
    if (!is_listed(target.record(), source.record().topology))
      return target.error("has been replaced or removed meanwhile");
    if (attempt.epoch() != 0 && !has_epoch(source, move.slots, attempt.epoch()))
      return std::unexpected("raftkv-cli shards abort, or another mover, has ended the migration");
    const bool gives_up = attempt.is_hopeless() || attempts == kMigrationAttemptsMax;
    if (gives_up || !source.record().importing.empty()) {
      if (refresh_patiently(target) && target.record().importing == move.slots)
        static_cast<void>(abort_import(target));  // otherwise the shards end it by themselves
      if (gives_up) return done;
      // Two shards import from each other. Of their movers, the one that waits longer gives way.
      std::this_thread::sleep_for(std::chrono::milliseconds(std::random_device()() % 500));
    }
    reporter_.warn(
        fmt::format("{}: {}; attempt {} begins", move_text(move), done.error().text, attempts + 1));
  }
}

// Ends the imports that dead movers have left at the two shards.
Result<> Mover::prepare(ShardAdmin& source, ShardAdmin& target, const SlotSet& own) {
  Result<> done = refresh_patiently(source);
  if (done) done = refresh_patiently(target);
  // A third shard that is down does not matter.
  if (done) static_cast<void>(deployment_.refresh());
  if (done) done = check_no_other_mover(own);
  if (done) done = abort_import(source);
  if (done && target.record().importing != own) done = abort_import(target);
  return done;
}

Result<> Mover::refresh_patiently(ShardAdmin& shard) const {
  const Deadline deadline = Clock::now() + std::chrono::seconds(options_.patience_s);
  for (;;) {
    Result<> refreshed = shard.refresh();
    if (refreshed || Clock::now() >= deadline) return refreshed;
    // Backoff: a node that refuses the login does so at once.
    std::this_thread::sleep_for(kHeartbeatInterval);
  }
}

// --- ends ----------------------------------------------------------------------------------------

// The source's map ends the import in any case: by a higher epoch, or by a handoff that has won.
Result<> Mover::abort_import(ShardAdmin& target) {
  const ShardRecord record = target.record();
  if (record.importing.empty()) return {};
  const auto found = RAFTKV_TRY(
      deployment_.serving(record.topology.slots.at(record.importing.ranges()[0].first).shard));
  ShardAdmin& source = *found;
  Result<> done = source.refresh();
  if (done && has_epoch(source, record.importing, record.import_epoch)) {
    const auto raised = source.call({"RAFT.SHARD", "MIGRATE", record.importing.text()});
    done = source.refresh();
    if (done && has_epoch(source, record.importing, record.import_epoch))
      done = without_value(raised);
  }
  if (done) done = target.learn(source.record().topology);
  if (!done) return done;
  return target.wait_until(
      [&record](const ShardReport& now) {
        return now.record.import_epoch != record.import_epoch ||
               now.record.importing != record.importing;
      },
      target.timeout(),
      "has not heard of a handoff; check that the shards reach each other's peer ports");
}

Result<SlotSet> Mover::abort_all() {
  SlotSet aborted;
  for (auto& [number, shard] : deployment_.shards()) {
    if (!shard) continue;
    const SlotSet importing = shard->record().importing;
    RAFTKV_TRY(abort_import(*shard));
    aborted = aborted | (importing - shard->record().owned());
  }
  return aborted;
}

Result<> Mover::settle() {
  RAFTKV_TRY(deployment_.refresh());
  if (deployment_.topology().deployment.empty()) return {};
  RAFTKV_TRY(deployment_.teach(deployment_.topology()));
  for (auto& [number, shard] : deployment_.shards()) {
    if (!shard || !shard->is_connected()) continue;
    RAFTKV_TRY(shard->wait_for_trim([this, &admin = *shard] {
      reporter_.progress(fmt::format("shard {} deletes foreign keys, and has {} keys left",
                                     admin.number(), admin.report().keys));
    }));
  }
  return {};
}

// A target takes slots only from their source, so it would never get them from one that has left.
Result<> Mover::check_last_handoffs(uint32_t number) {
  const SlotSet remaining = deployment_.topology().slots.slots_of(number);
  const auto has_heard = [&](const ShardReport& report) {
    return (report.record.topology.slots.slots_of(number) - remaining).empty();
  };
  for (auto& [other, shard] : deployment_.shards()) {
    if (other == number || !shard) continue;
    RAFTKV_TRY(shard->wait_until(
        has_heard, std::chrono::seconds(options_.patience_s),
        fmt::format("has not heard of the last handoff from shard {}. Keep that shard running, and "
                    "check that the two reach each other's peer ports. If it is lost, run "
                    "raftkv-cli shards replace first",
                    number)));
  }
  return {};
}

Result<> Mover::retire(uint32_t number) {
  Topology topology = deployment_.topology();
  const auto found = deployment_.shards().find(number);
  if (found != deployment_.shards().end() && found->second && found->second->is_connected()) {
    ShardAdmin& shard = *found->second;
    RAFTKV_TRY(check_no_other_mover({}));
    RAFTKV_TRY(abort_import(shard));
    RAFTKV_TRY(shard.call({"RAFT.SHARD", "LEAVE"}));
    RAFTKV_TRY(shard.refresh());
    topology.merge(shard.record().topology);
    deployment_.shards().erase(found);
  } else if (topology.is_live(number)) {
    return revoke(number);
  }
  return deployment_.teach(topology);
}

// The first grant only ends all handoffs to the lost group. When each shard has accepted it, none
// has given that group a slot, and the second one can mark it as left.
Result<> Mover::revoke(uint32_t number) {
  std::vector<ShardAdmin*> others;
  for (auto& [other, shard] : deployment_.shards()) {
    if (other != number) others.push_back(RAFTKV_TRY(deployment_.serving(other)));
  }
  Topology topology = deployment_.topology();
  for (const bool left : {false, true}) {
    list_with_new_grant(topology, number, {.left = left, .nodes = topology.find(number)->nodes});
    RAFTKV_TRY(verify_grants(topology, {}, others));
    RAFTKV_TRY(commit_grants(topology, {}, others));
  }
  return {};
}

}  // namespace raftkv::client
