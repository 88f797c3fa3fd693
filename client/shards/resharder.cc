#include "client/shards/resharder.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <random>

#include "client/shards/core/mover.h"
#include "client/shards/grants.h"
#include "client/transfer/spool.h"

namespace raftkv::client {

// --- checks --------------------------------------------------------------------------------------

Result<> Resharder::check(const MovePlan& plan) {
  if (plan.empty()) return {};
  RAFTKV_TRY(Spool().open(options_.spool_dir));
  std::map<uint32_t, int64_t> incoming_bytes;
  for (const SlotMove& move : plan) {
    const auto from = deployment_.serving(move.from);
    const auto to = deployment_.serving(move.to);
    if (!from || !to) return without_value(from ? to : from);
    ShardAdmin& source = **from;
    ShardAdmin& target = **to;
    RAFTKV_TRY(source.refresh());
    RAFTKV_TRY(target.refresh());
    Result<> may = check_clocks_agree(source.report(), target.report());
    if (may) may = check_compatible(target, source);
    incoming_bytes[move.to] += source.report().used_memory /
                               std::max<int64_t>(source.record().owned().size(), 1) *
                               static_cast<int64_t>(move.slots.size());
    if (may && source.report().refuses_copies) {
      may = source.error(
          "needs a snapshot for the move, which would leave its leader too little disk space for "
          "writes; enlarge its disk");
    }
    if (may && target.report().refuses_imports) {
      may = target.error(
          "has a node with too little free disk space to import slots; enlarge its disk, and see "
          "raftkv-cli doctor");
    }
    if (may && !options_.force) may = check_room(target, incoming_bytes[move.to]);
    if (!may) return may;
  }
  return check_no_other_mover();
}

// This only saves time: the target itself refuses the batch that passes its limit.
Result<> Resharder::check_room(ShardAdmin& target, int64_t bytes) const {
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

Result<> Resharder::check_no_other_mover() {
  const auto has_no_mover = [](const ShardReport& report) { return !has_other_mover(report, {}); };
  for (auto& [number, shard] : deployment_.shards()) {
    if (!shard || has_no_mover(shard->report())) continue;
    RAFTKV_TRY(shard->wait_until(has_no_mover, kOtherMoverWait.limit, kOtherMoverWait.missing));
  }
  return {};
}

// --- one move ------------------------------------------------------------------------------------

Result<MoveOutcome> Resharder::move(const SlotMove& move) {
  RAFTKV_TRY(deployment_.serving(move.from));
  const ShardAdmin* const target = RAFTKV_TRY(deployment_.serving(move.to));
  std::random_device random;
  Mover mover(move,
              {.patience = std::chrono::seconds(options_.patience_s), .timeout = target->timeout()},
              std::uniform_int_distribution<uint64_t>()(random));
  RAFTKV_TRY(
      run_mover_loop(std::bind_front(&Mover::next, &mover), deployment_, options_, reporter_));
  return mover.outcome();
}

// --- ends ----------------------------------------------------------------------------------------

Result<> Resharder::abort_import(ShardAdmin& target) {
  ImportAbort abort(target.number(), target.timeout());
  return run_mover_loop(std::bind_front(&ImportAbort::next, &abort), deployment_, options_,
                        reporter_);
}

Result<SlotSet> Resharder::abort_all() {
  SlotSet aborted;
  for (auto& [number, shard] : deployment_.shards()) {
    if (!shard) continue;
    const SlotSet importing = shard->record().importing;
    RAFTKV_TRY(abort_import(*shard));
    aborted = aborted | (importing - shard->record().owned());
  }
  return aborted;
}

Result<> Resharder::settle() {
  RAFTKV_TRY(deployment_.refresh());
  if (deployment_.topology().deployment.empty()) return {};
  RAFTKV_TRY(deployment_.teach(deployment_.topology()));
  for (auto& [number, shard] : deployment_.shards()) {
    if (!shard || !shard->is_connected()) continue;
    const auto has_trimmed = [this](const ShardReport& report) {
      if (!report.record.trimming) return true;
      reporter_.progress(fmt::format("shard {} deletes foreign keys, and has {} keys left",
                                     report.number, report.keys));
      return false;
    };
    RAFTKV_TRY(shard->wait_until(has_trimmed, kTrimWait.limit, kTrimWait.missing));
  }
  return {};
}

// A target takes slots only from their source, so it would never get them from one that has left.
Result<> Resharder::check_last_handoffs(uint32_t number) {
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

Result<> Resharder::retire(uint32_t number) {
  Topology topology = deployment_.topology();
  const auto found = deployment_.shards().find(number);
  if (found != deployment_.shards().end() && found->second && found->second->is_connected()) {
    ShardAdmin& shard = *found->second;
    RAFTKV_TRY(check_no_other_mover());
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
Result<> Resharder::revoke(uint32_t number) {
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
