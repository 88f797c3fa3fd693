#include "tests/sim/sim_totals.h"

#include <fmt/format.h>

#include <iterator>
#include <utility>

namespace raftkv::sim {

namespace {

using Totals = SimCluster::Totals;

struct Count {
  uint64_t Totals::* value;
  const char* name;
};
// One line of the text each.
constexpr Count kClients[] = {
    {&Totals::acknowledged, "commands acknowledged"},
    {&Totals::unknown, "of unknown outcome"},
    {&Totals::stalled, "after a stalled commit"},
    {&Totals::refused, "refused"},
    {&Totals::timed_out, "at the time limit"},
    {&Totals::once_retries, "retries in sessions"},
    {&Totals::once_duplicates, "answered from what was kept"},
    {&Totals::judged, "operations judged as a history"},
    {&Totals::undecided, "histories undecided"},
    {&Totals::large_reads, "reads of large containers"},
    {&Totals::served_waiters, "pops served after waiting"},
    {&Totals::deliveries, "published messages delivered"},
    {&Totals::key_events, "keyspace notifications"},
    {&Totals::invalidations, "invalidations"},
};
constexpr Count kCluster[] = {
    {&Totals::leaders, "leaders"},
    {&Totals::evictions_under_lists, "evictions beside protected keys"},
    {&Totals::snapshots, "snapshots taken"},
    {&Totals::installs, "installed"},
    {&Totals::log_cuts, "log cuts"},
    {&Totals::changes, "memberships"},
    {&Totals::repairs, "repairs"},
    {&Totals::upgrades, "finished upgrades"},
    {&Totals::downgrades, "restarts with the release before"},
    {&Totals::transfers, "hand-overs asked for"},
    {&Totals::digest_checks, "digests compared"},
    {&Totals::moves, "moves to other addresses"},
    {&Totals::edited_flags, "restarts with an edited list"},
    {&Totals::relocations, "moves of all nodes at once"},
    {&Totals::refused_peers, "handshakes refused"},
};
constexpr Count kMessages[] = {
    {&Totals::messages, "messages"},
    {&Totals::lost, "lost"},
    {&Totals::duplicated, "duplicated"},
    {&Totals::reordered, "out of order"},
    {&Totals::late, "late by election timeouts"},
    {&Totals::slow_links, "nodes with persistently slow links"},
    {&Totals::cut_off, "behind a partition"},
    {&Totals::partitions, "partitions"},
    {&Totals::one_way, "one-way"},
    {&Totals::hunts, "that followed the leader"},
    {&Totals::forsakings, "leaders deaf after a hand-over"},
    {&Totals::coups, "leaders whose followers forgot them"},
    {&Totals::slumbers, "or were asleep when they heard of them"},
    {&Totals::stuns, "leaders cut off and stopped"},
    {&Totals::returns, "hand-overs to who led before"},
};
constexpr Count kProcesses[] = {
    {&Totals::crashes, "crashes"},
    {&Totals::crashes_at_write, "at a write"},
    {&Totals::starved_nodes, "starved of CPU time"},
    {&Totals::slow_successions, "leader changes during a slow phase"},
    {&Totals::down_reports, "reports that a peer is down"},
    {&Totals::false_down_reports, "running leaders reported down"},
    {&Totals::pauses, "pauses"},
    {&Totals::clock_jumps, "jumps of wall clocks"},
    {&Totals::stopped_commands, "commands stopped at a check point"},
};
constexpr Count kDisks[] = {
    {&Totals::full_disks, "full disks"},
    {&Totals::slow_disks, "persistently slow"},
    {&Totals::disk_hangs, "hung disks"},
    {&Totals::failed_syncs, "failed syncs"},
    {&Totals::flipped_bits, "flipped bits"},
    {&Totals::damaged_files, "damaged snapshots met"},
    {&Totals::lost_files, "broken transfers of snapshots"},
    {&Totals::flipped_files, "damaged on the way"},
    {&Totals::wipes, "disks gone for good"},
    {&Totals::reused_ids, "new nodes under old ids"},
};
constexpr Count kShards[] = {
    {&Totals::shard_messages, "messages between shards"},
    {&Totals::handoffs, "handoffs"},
    {&Totals::compared_handoffs, "with their keys compared"},
    {&Totals::refused_handoffs, "refused"},
    {&Totals::dead_movers, "movers that died"},
    {&Totals::finished_moves, "that finished"},
    {&Totals::repeated_attempts, "repeated attempts"},
    {&Totals::added_shards, "shards added"},
    {&Totals::removed_shards, "removed"},
    {&Totals::wrong_shards, "replies WRONGSHARD"},
};
constexpr Count kChangeStreams[] = {
    {&Totals::start_events, "start"},
    {&Totals::end_events, "end"},
    {&Totals::put_events, "put"},
    {&Totals::del_events, "del"},
    {&Totals::expired_events, "expired"},
    {&Totals::evicted_events, "evicted"},
    {&Totals::flush_events, "flush"},
    {&Totals::gap_events, "gap"},
    {&Totals::read_events, "events read by XREAD"},
    {&Totals::read_jumps, "jumps"},
    {&Totals::group_events, "events read by groups"},
    {&Totals::announced_gaps, "losses announced by a gap"},
    {&Totals::full_streams, "writes refused by KEEP"},
    {&Totals::refused_forgeries, "forgeries refused"},
    {&Totals::moved_rules, "rules moved"},
    {&Totals::outdated_handoffs, "handoffs refused because of a rule"},
};

template <typename Do>
void for_each_count(Do&& act) {
  for (const auto& count : kClients) act(count);
  for (const auto& count : kCluster) act(count);
  for (const auto& count : kMessages) act(count);
  for (const auto& count : kProcesses) act(count);
  for (const auto& count : kDisks) act(count);
  for (const auto& count : kShards) act(count);
  for (const auto& count : kChangeStreams) act(count);
}

constexpr size_t kTimes = 2;  // the fields that are no counts: simulated_us and states
static_assert((std::size(kClients) + std::size(kCluster) + std::size(kMessages) +
               std::size(kProcesses) + std::size(kDisks) + std::size(kShards) +
               std::size(kChangeStreams) + kTimes) *
                      sizeof(uint64_t) ==
                  sizeof(Totals),
              "a count is missing");

template <size_t N>
std::string line(const char* head, const Count (&counts)[N], const Totals& totals) {
  std::string text = head;
  const char* separator = ": ";
  for (const Count& count : counts) {
    text += fmt::format("{}{} {}", std::exchange(separator, ", "), totals.*count.value, count.name);
  }
  return text + "\n";
}

}  // namespace

void add(SimCluster::Totals& sum, const SimCluster::Totals& totals) {
  sum.simulated_us += totals.simulated_us;
  sum.states += totals.states;
  for_each_count([&](const Count& count) { sum.*count.value += totals.*count.value; });
}

std::string to_text(const SimCluster::Totals& totals) {
  return fmt::format("{:.2f} simulated hours, {} states checked\n",
                     static_cast<double>(totals.simulated_us) / 3.6e9, totals.states) +
         line("clients", kClients, totals) + line("cluster", kCluster, totals) +
         line("network", kMessages, totals) + line("processes", kProcesses, totals) +
         line("disks", kDisks, totals) +
         (totals.shard_messages != 0 ? line("shards", kShards, totals) : "") +
         (totals.start_events != 0 ? line("change streams", kChangeStreams, totals) : "");
}

}  // namespace raftkv::sim
