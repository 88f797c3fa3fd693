#include "client/shards/resharder.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <random>

#include "base/plural.h"
#include "base/shard/replacement.h"
#include "client/shards/core/mover.h"
#include "client/shards/grants.h"
#include "client/transfer/spool.h"

namespace raftkv::client {

// --- checks --------------------------------------------------------------------------------------

Result<> Resharder::check(const MovePlan& plan) {
  if (plan.empty()) return {};
  RAFTKV_TRY(Spool().open(options_.spool_dir));
  RAFTKV_TRY(check_logins());
  RAFTKV_TRY(cluster_.check_coverage());
  std::map<uint32_t, int64_t> incoming_bytes;
  std::map<uint32_t, std::vector<ChangeRule>> incoming_rules;
  for (const SlotMove& move : plan) {
    const auto from = cluster_.serving(move.from);
    const auto to = cluster_.serving(move.to);
    if (!from || !to) return without_value(from ? to : from);
    ShardAdmin& source = **from;
    ShardAdmin& target = **to;
    RAFTKV_TRY(source.refresh());
    RAFTKV_TRY(target.refresh());
    RAFTKV_TRY(check_links(std::vector{&source}, std::vector{&target}));
    const GroupFacts source_facts = RAFTKV_TRY(source.facts());
    const GroupFacts target_facts = RAFTKV_TRY(target.facts());
    RAFTKV_TRY(check_no_migration(source_facts));
    RAFTKV_TRY(check_no_migration(target_facts));
    const auto rules = RAFTKV_TRY(rules_moving_with(source.report().change_rules, move.slots));
    std::ranges::copy(rules, std::back_inserter(incoming_rules[move.to]));
    RAFTKV_TRY(check_rule_limits(target.report().change_rules, incoming_rules[move.to],
                                 static_cast<uint64_t>(target.report().maxmemory)));
    Result<> may = check_clocks_agree(source.report(), target.report());
    if (may) may = check_compatible(target_facts, source_facts);
    incoming_bytes[move.to] += source.report().used_memory /
                               std::max<int64_t>(source.record().owned().size(), 1) *
                               static_cast<int64_t>(move.slots.size());
    if (may && source.report().refuses_copies) {
      may = source.error(
          "does not have enough free disk space for the snapshot that the move requires; add disk "
          "space on its leader");
    }
    if (may && target.report().refuses_imports) {
      may = target.error(
          "cannot import slots, because one of its nodes is low on disk space. Add disk space on "
          "that node, then run 'raftkv-cli doctor'");
    }
    if (may && !options_.force) may = check_room(target, incoming_bytes[move.to]);
    if (!may) return may;
  }
  return check_no_other_mover();
}

Result<> Resharder::check_logins() {
  ShardAdmin* const first = RAFTKV_TRY(cluster_.serving(1));
  for (auto& [number, shard] : cluster_.shards()) {
    if (cluster_.serving(number)) RAFTKV_TRY(check_links(std::vector{first}, std::vector{&*shard}));
  }
  return {};
}

// This only saves time: the target itself refuses the batch that passes its limit.
Result<> Resharder::check_room(ShardAdmin& target, int64_t bytes) const {
  const ShardReport& report = target.report();
  // The keys of an interrupted move go before the new ones come.
  const bool has_hidden_keys = report.record.cleaning || !report.record.importing.empty();
  const int64_t needed = bytes + (has_hidden_keys ? 0 : report.used_memory);
  if (report.maxmemory == 0 || needed <= report.maxmemory / 10 * 9) return {};
  const auto policy = target.setting("maxmemory-policy");
  const bool fits_after_eviction = bytes + report.protected_memory <= report.maxmemory / 10 * 9;
  if (!policy || (policy->starts_with("allkeys-") && fits_after_eviction))
    return without_value(policy);
  return target.error(fmt::format(
      "would need about {} of memory, which is more than 90% of its maxmemory ({}). Increase "
      "maxmemory, or move fewer slots. If these slots hold less data than average, use --force",
      memory_text(needed), memory_text(report.maxmemory)));
}

Result<> Resharder::check_no_other_mover() {
  const auto has_no_mover = [](const ShardReport& report) { return !has_other_mover(report, {}); };
  for (auto& [number, shard] : cluster_.shards()) {
    if (!shard || has_no_mover(shard->report())) continue;
    RAFTKV_TRY(shard->wait_until(has_no_mover, kOtherMoverWait.limit, kOtherMoverWait.missing));
  }
  return {};
}

// --- one move ------------------------------------------------------------------------------------

Result<MoveOutcome> Resharder::move(const SlotMove& move) {
  RAFTKV_TRY(cluster_.serving(move.from));
  const ShardAdmin* const target = RAFTKV_TRY(cluster_.serving(move.to));
  std::random_device random;
  Mover mover(move,
              {.patience = std::chrono::seconds(options_.patience_s), .timeout = target->timeout()},
              std::uniform_int_distribution<uint64_t>()(random));
  RAFTKV_TRY(run_mover_loop(std::bind_front(&Mover::next, &mover), cluster_, options_, reporter_));
  return mover.outcome();
}

// --- ends ----------------------------------------------------------------------------------------

Result<> Resharder::abort_import(ShardAdmin& target) {
  ImportAbort abort(target.number(), target.timeout());
  return run_mover_loop(std::bind_front(&ImportAbort::next, &abort), cluster_, options_, reporter_);
}

Result<SlotSet> Resharder::abort_all() {
  SlotSet aborted;
  for (auto& [number, shard] : cluster_.shards()) {
    if (!shard) continue;
    const SlotSet importing = shard->record().importing;
    RAFTKV_TRY(abort_import(*shard));
    aborted = aborted | (importing - shard->record().owned());
  }
  return aborted;
}

Result<> Resharder::settle() {
  RAFTKV_TRY(cluster_.refresh());
  if (cluster_.topology().cluster_id.empty()) return {};
  RAFTKV_TRY(cluster_.teach(cluster_.topology()));
  for (auto& [number, shard] : cluster_.shards()) {
    if (!shard || !shard->is_connected()) continue;
    bool cleaning = true;
    int64_t fewest_keys = INT64_MAX;
    const auto has_progressed = [&](const ShardReport& report) {
      cleaning = report.record.cleaning;
      if (!cleaning) return true;
      reporter_.progress(fmt::format("cleaning up shard {}: {} still stored", report.number,
                                     plural(report.keys, "key")));
      if (report.keys >= fewest_keys) return false;
      fewest_keys = report.keys;
      return true;
    };
    while (cleaning)
      RAFTKV_TRY(shard->wait_until(has_progressed, kCleanupWait.limit, kCleanupWait.missing));
  }
  return {};
}

// A target takes slots only from their source, so it would never get them from one that has left.
Result<> Resharder::check_last_handoffs(uint32_t number) {
  const SlotSet remaining = cluster_.topology().slots.slots_of(number);
  const auto has_heard = [&](const ShardReport& report) {
    return (report.record.topology.slots.slots_of(number) - remaining).empty();
  };
  for (auto& [other, shard] : cluster_.shards()) {
    if (other == number || !shard) continue;
    RAFTKV_TRY(shard->wait_until(
        has_heard, std::chrono::seconds(options_.patience_s),
        fmt::format("has not been notified of the last handoff from shard {0}. Keep shard {0} "
                    "running, and check that the two shards can reach each other's peer ports. If "
                    "shard {0} is lost, run 'raftkv-cli shards replace' first",
                    number)));
  }
  return {};
}

Result<> Resharder::retire(uint32_t number, bool dry_run) {
  Topology topology = cluster_.topology();
  const auto found = cluster_.shards().find(number);
  if (found != cluster_.shards().end() && found->second && found->second->is_connected()) {
    ShardAdmin& shard = *found->second;
    RAFTKV_TRY(check_no_other_mover());
    if (dry_run) return {};
    RAFTKV_TRY(abort_import(shard));
    RAFTKV_TRY(shard.call({"RAFT.SHARD", "LEAVE"}));
    RAFTKV_TRY(shard.refresh());
    topology.merge(shard.record().topology);
    cluster_.shards().erase(found);
  } else if (topology.is_live(number)) {
    return revoke(number, dry_run);
  }
  return dry_run ? Result<>() : cluster_.teach(topology);
}

// The first grant only ends all handoffs to the lost group. When each shard has accepted it, none
// has given that group a slot, and the second one can mark it as left.
Result<> Resharder::revoke(uint32_t number, bool dry_run) {
  std::vector<ShardAdmin*> others;
  for (auto& [other, shard] : cluster_.shards()) {
    if (other != number) others.push_back(RAFTKV_TRY(cluster_.serving(other)));
  }
  Topology topology = cluster_.topology();
  for (const bool left : {false, true}) {
    list_group(topology, number, {.left = left, .nodes = topology.find(number)->nodes},
               random_grant_token());
    RAFTKV_TRY(verify_grants(topology, {}, others));
    if (dry_run) break;
    RAFTKV_TRY(commit_grants(topology, {}, others));
  }
  return {};
}

}  // namespace raftkv::client
