#include "tests/sim/narrow_worlds.h"

#include <algorithm>
#include <iterator>

#include "tests/sim/extremes.h"

namespace raftkv::sim {

namespace {

constexpr double kShares[] = {0, 0.02, 0.1, 0.3};
constexpr uint64_t kDelaysUs[] = {2'000, 2'000, 20'000, 100'000};

// No process, disk or membership fails.
void spare_nodes(Random& random, Profile& profile) {
  profile.crashes = profile.crashes_at_write = profile.pauses = profile.slow_nodes = 0;
  profile.node.stops_in_turn = profile.node.absences = 0;
  profile.disk_full = profile.disk_hangs = profile.failed_syncs = profile.damage = 0;
  profile.changes = profile.wipes = 0;
  profile.node.disk.sync_us_max = random.between(200, 2'000);
  profile.node.disk.slow_chance = 0;
}

// Few faults happen besides those that the caller adds, and everything is fast, so that the wanted
// situation is frequent.
void draw_calm(Random& random, Profile& profile) {
  profile.delay_us_max = random.between(100, kDelaysUs[random.below(std::size(kDelaysUs))]);
  profile.node.turn_us_max = random.between(1, 200);
  profile.loss = profile.reorder = profile.slow_links = 0;
  profile.partitions = profile.hunts = profile.transfers = 0;
  if (random.chance(0.7)) spare_nodes(random, profile);
}

// A leader has been replaced and does not know it, while clients still read from it.
void draw_stale_leaders(Random& random, Faults& faults, Profile& profile) {
  draw_calm(random, profile);
  profile.readers = 0.6;
  profile.clients = random.between(4, 8);
  profile.hunts = 0.1 + faults.sometimes(0.2);
  profile.forsakings = 0.1 + faults.sometimes(0.3);
  profile.node.stops_in_turn = random.chance(0.4) ? 0.002 : 0;
  // Some links are slow, so that nodes get old messages.
  profile.slow_links = random.chance(0.5) ? 0.5 : 0;
}

// The same, but clients send so seldom that the old leader's last message is from before the
// election.
void draw_forsaken_leaders(Random& random, Profile& profile) {
  draw_calm(random, profile);
  profile.readers = 0.5;
  profile.musing_readers = 1;
  profile.musing_us_max = 100'000;
  profile.restless = 0.5;
  profile.clients = random.between(3, 6);
  profile.node.options.raft.heartbeat_us = random.between(50'000, 200'000);
  profile.forsakings = 0.1 + 0.1 * static_cast<double>(random.below(4));
}

// A leader is cut off and its process stopped, and another node is elected. When the old leader
// goes on, it is in the middle of a turn that began before, and finds the commands that clients
// have sent meanwhile.
void draw_stopped_leaders(Random& random, Profile& profile) {
  draw_calm(random, profile);
  spare_nodes(random, profile);
  profile.delay_us_max = 2'000;
  profile.stuns = 0.1;
  profile.readers = 0.6;
  profile.musing_readers = 0.8;
  profile.musing_us_max = 500'000;
  profile.clients = random.between(4, 8);
}

// Members are added and removed all the time, while leaders change, too.
void draw_changing_members(Random& random, Profile& profile) {
  draw_calm(random, profile);
  spare_nodes(random, profile);
  profile.nodes = std::clamp<size_t>(profile.nodes, 3, 5);
  profile.spares = 3;
  profile.changes = 0.7;
  profile.transfers = 0.05;
  profile.hunts = 0.05;
  profile.partitions = 0.05;
}

// A lease depends on promises that followers have not written down. Clients write seldom here:
// otherwise the node that wants to lead would lack an entry that the others have.
void draw_coups(Random& random, Profile& profile) {
  draw_calm(random, profile);
  profile.musing_readers = profile.musing_writers = 1;
  profile.musing_us_max = 2'000'000;
  profile.clients = random.between(1, 2);
  profile.coups = 0.5;
}

// One node leads again and again, each time for a short while. So replies to its messages of one
// term arrive in its next term, and clients that were idle meanwhile find the same leader again.
void draw_returning_leader(Random& random, Profile& profile) {
  draw_calm(random, profile);
  profile.readers = 0.4;
  profile.musing_readers = profile.musing_writers = random.chance(0.5) ? 0.6 : 0;
  profile.clients = random.between(2, 8);
  profile.returns = 0.02 + 0.02 * static_cast<double>(random.below(10));
  profile.companions = random.chance(0.5) ? 0.7 : 0;
  profile.late = kShares[random.below(std::size(kShares))];
  if (random.chance(0.5)) {
    // If the node is far away, it needs time until it has committed an entry.
    profile.home_delay_us = random.between(50'000, 350'000);
    profile.returns = 0.02;
  }
  // The log is cut while another node's log still contradicts it.
  server::SnapshotLimits& limits = profile.node.options.snapshots.limits;
  if (random.chance(0.5)) {
    profile.node.options.entries_inflight_max = random.between(8, 32);
    profile.node.disk.snapshot_us_max = 1'000;
    limits.log_entries = random.between(2, 6);
    limits.tail_entries = 0;
  }
}

// The entries that the leader appended with a minority are acknowledged late, by nodes that have
// heard nothing since: they stay cut off when the leader is connected again.
void draw_estranged(Random& random, Profile& profile) {
  spare_nodes(random, profile);
  profile.nodes = std::max<size_t>(profile.nodes, 5);
  profile.delay_us_max = 2'000;
  profile.home_delay_us = 0;
  profile.returns = 0.05;
  profile.companions = 0.9;
  profile.estranged = 0.8;
  profile.goes_willingly = 0.1;
  profile.readers = profile.musing_writers = 0.1;
  profile.late = 0;
  profile.home_late = 0.4;
}

// After the node has handed over leadership, it hears no more of the new leader, except for
// messages that were on their way.
void draw_deaf(Random& random, Profile& profile) {
  spare_nodes(random, profile);
  profile.deaf_returns = 0.7;
  profile.late = 0;
  profile.home_late = 0.4;
}

// The promises of followers are old when they reach the leader.
void draw_distant(Random& random, Profile& profile) {
  spare_nodes(random, profile);
  // With many nodes, one of them soon wants to lead.
  profile.nodes = std::max<size_t>(profile.nodes, 5);
  profile.delay_us_max = 2'000;
  profile.home_delay_us = 0;
  profile.leader_delay_us = random.between(150'000, 300'000);
  profile.returns = 0.03;
  profile.goes_willingly = 0.1;
  profile.late = 0;
}

// A client reads in one term of the leader, and writes in its next one. In between, another leader
// has changed the values.
void draw_bankers(Random& random, Profile& profile) {
  spare_nodes(random, profile);
  profile.nodes = std::max<size_t>(profile.nodes, 3);
  profile.clients = random.between(5, 8);
  profile.bankers = 0.5;
  profile.readers = profile.musing_writers = 0;
  profile.delay_us_max = 2'000;
  profile.home_delay_us = 0;
  profile.returns = 0.05 + 0.01 * static_cast<double>(random.below(5));
  profile.goes_willingly = 1;
  profile.late = 0;
}

// Clients write little, so the log's time stands still, and the clock of a new leader begins there.
void draw_mortals(Random& random, Profile& profile) {
  draw_bankers(random, profile);
  profile.bankers = 0;
  profile.mortals = 1;
  profile.clients = random.between(2, 4);
}

// Batches are large, and snapshots follow one another without a pause, so that the next one is due
// while the leader has writes in flight. Nodes restart from such snapshots.
void draw_frequent_snapshots(Random& random, Profile& profile) {
  draw_calm(random, profile);
  spare_nodes(random, profile);
  profile.clients = 8;
  profile.readers = profile.musing_readers = profile.musing_writers = 0;
  profile.crashes = 0.08;
  profile.node.turn_us_max = 3'000;
  server::ReplicaOptions& options = profile.node.options;
  options.apply_slice_us = 0;
  options.script_slice_us = 20;
  options.batch_bytes = size_t{1} << 20;
  options.queue_bytes_max = size_t{8} << 20;
  options.entries_inflight_max = 1;
  options.commit_delay_us_max = 5'000;
  profile.node.disk.snapshot_us_max = random.between(200, 5'000);
  options.snapshots.limits.log_bytes = 0;
  options.snapshots.limits.log_entries = random.between(1, 3);
  options.snapshots.limits.tail_entries = random.below(3);
}

void draw_kind_of_return(Random& random, Profile& profile) {
  draw_returning_leader(random, profile);
  const bool trusts_clocks = profile.node.read_mode == server::ReadMode::kLease;
  switch (random.below(trusts_clocks ? 10 : 8)) {
    case 0:
    case 1:
      return draw_bankers(random, profile);
    case 2:
    case 3:
    case 4:
      return draw_estranged(random, profile);
    case 5:
      return draw_deaf(random, profile);
    case 6:
      return draw_mortals(random, profile);
    case 8:
    case 9:
      return draw_distant(random, profile);
    default:
      return;
  }
}

}  // namespace

void draw_applications(Random& random, Profile& profile) {
  ApplicationProfile& load = profile.applications.emplace();
  load.writers = random.between(2, 4);
  load.sorted_queue = random.chance(0.3);
  load.containers.long_elements = random.chance(0.5);
  if (random.chance(0.5)) {
    load.containers.large = static_cast<ContainerType>(random.below(kContainerTypes));
  }
  profile.clients = load.writers + random.between(2, 4);
  profile.readers = profile.musing_writers = profile.bankers = 0;
  // The digest of containers after each entry takes long.
  profile.duration_us = 4'000'000;
  // Unlike consensus, published messages rely on connections that repeat nothing.
  profile.duplicate = 0;
  profile.node.options.maxmemory = Extremes::kMemoryBytesMax;
  profile.node.options.command_bytes_max = Extremes::kCommandBytesMax;
}

void draw_connections(Random& random, Profile& profile) {
  draw_changing_members(random, profile);
  profile.connections = true;
  profile.spares = random.between(3, 6);
  profile.reuses = 0.7;
  profile.crashes = 0.02;
  profile.clients = random.between(1, 3);
  profile.musing_readers = profile.musing_writers = 1;
  profile.musing_us_max = 300'000;
  profile.duration_us = 16'000'000;
  // Some nodes learn several changes at once from a snapshot. Others read them all in the log.
  profile.node.disk.snapshot_us_max = 5'000;
  profile.node.options.snapshots.limits.log_entries = random.between(3, 10);
  profile.node.options.snapshots.limits.tail_entries = random.chance(0.5) ? 0 : 100;
  // A voter may move only if the other voters are a majority.
  if (random.chance(0.3)) {
    profile.voters_min = 1;
    profile.nodes = 2;
    profile.node.read_mode = server::ReadMode::kLease;
    profile.clock_drift_ppm_max = Profile().clock_drift_ppm_max;
  } else {
    profile.moves = 0.2;
  }
  // After a relocation the nodes need correct lists to find each other.
  if (random.chance(0.3)) {
    profile.moves = 0;
    profile.relocations = 0.01;
  } else {
    profile.edited_flags = 0.05;
  }
}

void draw_overtaken_snapshots(Random& random, Profile& profile) {
  draw_calm(random, profile);
  spare_nodes(random, profile);
  profile.nodes = random.chance(0.5) ? 3 : 5;
  profile.clients = 8;
  profile.readers = profile.musing_readers = profile.musing_writers = 0;
  profile.bankers = profile.mortals = 0;
  profile.home_delay_us = profile.leader_delay_us = 0;
  profile.delay_us_max = random.between(1'000, 5'000);
  profile.reorder = 0.3;
  profile.duplicate = 0.2;
  profile.duration_us = 4'000'000;
  // Many small entries are on their way, each with the commit index of its time.
  server::ReplicaOptions& options = profile.node.options;
  options.entries_inflight_max = 32;
  options.batch_bytes = 1;
  options.commit_delay_us_max = 0;
  profile.node.disk.snapshot_us_max = random.between(500, 5'000);
  server::SnapshotLimits& limits = options.snapshots.limits;
  limits.log_entries = random.between(2, 6);
  limits.tail_entries = 0;
  limits.patience_us = 0;
}

void draw_narrow_world(Random& random, Faults& faults, Profile& profile) {
  if (random.chance(0.04)) return draw_frequent_snapshots(random, profile);
  const bool trusts_clocks = profile.node.read_mode == server::ReadMode::kLease;
  if (!random.chance(trusts_clocks ? 0.8 : 0.55)) return;
  switch (random.below(trusts_clocks ? 7 : 6)) {
    case 0:
      return draw_stale_leaders(random, faults, profile);
    case 1:
      if (trusts_clocks && profile.nodes > 2) return draw_coups(random, profile);
      return draw_forsaken_leaders(random, profile);
    case 2:
      return draw_changing_members(random, profile);
    case 6:
      return draw_stopped_leaders(random, profile);
    default:
      return draw_kind_of_return(random, profile);
  }
}

}  // namespace raftkv::sim
