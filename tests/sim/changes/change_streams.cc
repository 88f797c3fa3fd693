#include "tests/sim/changes/change_streams.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "server/command/core/pattern_results.h"
#include "server/replica/format/digest_codec.h"
#include "tests/sim/changes/change_clients.h"

namespace raftkv::sim {
namespace {

// No other workload has keys there, so it may be flushed.
constexpr uint32_t kFlushedDatabase = 10;

StreamPlan draw_stream_plan(Random& random, ChangeStreams::Setting setting, uint64_t number) {
  using enum ChangeStreams::Setting;
  StreamPlan plan{.tag = fmt::format("{{{}.{}}}", number, random.below(100)),
                  .sharded = setting == kShards};
  if (setting == kOnlyCache && random.chance(0.3)) {
    plan.flush_command = "FLUSHALL";
  } else if (setting == kOneShard && number != 0 && random.chance(0.5)) {
    plan.database = kFlushedDatabase;
    plan.flush_command = "FLUSHDB";
  }
  plan.permanent = setting == kOnlyCache || !plan.flush_command.empty() || random.chance(0.4);
  plan.trimmed_by_clients = plan.permanent && random.chance(0.4);
  return plan;
}

}  // namespace

ChangeStreams::ChangeStreams(Random& random, Setting setting, size_t maxmemory,
                             ChangeTotals& totals, const AddClient& add_client) {
  const auto add = [&](std::unique_ptr<Workload> workload, uint64_t fast_us, uint64_t slow_us) {
    std::vector<std::unique_ptr<Workload>> workloads;
    workloads.push_back(std::move(workload));
    add_client(std::move(workloads),
               {.wanders = 0.1, .think_us_max = random.chance(0.5) ? fast_us : slow_us});
  };
  for (const uint64_t count = random.between(1, 2); shadows_.size() < count;) {
    const StreamShadow& shadow = *shadows_.emplace_back(std::make_unique<StreamShadow>(
        draw_stream_plan(random, setting, shadows_.size()), maxmemory, totals));
    add(std::make_unique<RuleAdmin>(shadow), 30'000, 150'000);
    add(std::make_unique<ChangeMaker>(shadow, totals), 30'000, 100'000);
    add(std::make_unique<StreamReader>(shadow, totals), 100'000, 600'000);
    for (const char* group : {"first", "second"}) {
      if (random.chance(0.6))
        add(std::make_unique<GroupReader>(shadow, totals, group), 80'000, 600'000);
    }
  }
}

void ChangeStreams::after_turn(SimNode& node, const Safety& safety) {
  const server::StateMachine& replayed = replays_[node.shard()].state;
  while (replayed.applied_index() < safety.committed())
    apply(node.shard(), safety.committed_entry(replayed.applied_index() + 1));
  if (node.replica().executor().scripts().paused()) return;
  for (const auto& shadow : shadows_) shadow->check_numbers(node.replica().state());
}

void ChangeStreams::apply(uint32_t shard, const raft::Entry& entry) {
  server::StateMachine& state = replays_.at(shard).state;
  state.advance_to(entry);
  if (entry.kind == raft::EntryKind::kInternal) {
    const server::InternalEntry internal = server::decode_internal_entry(*entry.payload);
    if (const auto* upgrade = std::get_if<server::Upgrade>(&internal))
      state.databases().set_cluster_version(std::max(state.cluster_version(), upgrade->version));
    if (const auto* reset = std::get_if<server::ClockReset>(&internal))
      state.databases().set_unix_epoch(reset->unix_epoch);
  }
  if (entry.kind != raft::EntryKind::kCommands || !entry.payload) return;
  const auto tell_shadows = [&](auto step, auto... arguments) {
    // Until a further shard has joined, its record claims all slots.
    if (shard != 1 && state.shard().record().number == 0) return;
    for (const auto& shadow : shadows_) std::invoke(step, *shadow, state, arguments...);
  };
  state.set_replay_inputs({.time_us = entry.time_us, .seed = entry.index});
  auto unread = resp::ReplyBuffer::unread();
  for (server::PayloadReader reader(*entry.payload); !reader.done(); unread.clear()) {
    using enum server::PayloadReader::Record;
    if (const auto record = reader.next(); record == kReplayInputs) {
      state.set_replay_inputs(reader.replay_inputs());
    } else if (record == kExpiry) {
      state.expire(reader.expiry_limit());
      tell_shadows(&StreamShadow::after_expiry);
    } else if (record == kCommand) {
      resp::ReplyWriter reply(unread);
      server::PatternResults results(reader.pattern_results());
      state.run_write(*server::CommandTable::instance().resolve(reader.args()), reader.args(),
                      reader.database(), results, reply);
      tell_shadows(&StreamShadow::after_command, reader.args(), reader.database());
    }
  }
  tell_shadows(&StreamShadow::after_entry);
}

}  // namespace raftkv::sim
