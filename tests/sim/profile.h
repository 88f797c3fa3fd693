// The properties of a simulated cluster that follow from its seed: its size, its network, disks and
// clocks, and how often each fault happens.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "storage/data/cluster_version.h"
#include "tests/sim/containers.h"
#include "tests/sim/sim_node.h"
#include "tests/sim/world.h"

namespace raftkv::sim {

// Digests of change streams after each entry would take most of the time.
inline constexpr uint64_t kDigestStrideWithChanges = 8;

struct ApplicationProfile {
  size_t writers = 2;  // the other clients wait for elements of the queue
  bool sorted_queue = false;
  ContainerProfile containers{};
};

// A chance is the probability that a fault begins within a tenth of a second, unless its comment
// says otherwise.
struct Profile {
  size_t nodes = 3;
  size_t clients = 4;
  size_t keys = 3;
  double readers = 0.25;       // chance that a client only reads
  double musing_readers = 0;   // chance that such a client waits for long between its pipelines
  double musing_writers = 0;   // the same for a client that also writes
  uint64_t musing_us_max = 0;  // the longest such wait; 0: drawn for each client
  // Chance that a writing client does only watched transfers, and waits for long between the reads
  // and the writes.
  double bankers = 0;
  double mortals = 0;     // chance that a client only sets and reads keys that expire
  bool caches = false;    // memory is short, and clients write keys that may be evicted
  bool tracking = false;  // one more client has a client-side cache
  bool users = false;     // four more clients change users, and log in as them
  double restless = 0;    // chance, before each pipeline, that a writing client changes its node
  bool change_streams = false;  // further clients set rules, and read their streams
  bool only_cache = false;      // any key may be evicted, so the other workloads are left out
  bool liveness = false;        // a phase with persistent faults follows (sim_cluster_liveness.cc)
  uint64_t duration_us = 8'000'000;
  std::optional<ApplicationProfile> applications;  // replaces the load of strings

  // --- the network
  double loss = 0;  // of a message
  double duplicate = 0;
  uint64_t delay_us_max = 500;
  double slow_links = 0;  // chance that a link is slower than the others in one direction
  double late = 0;        // chance that a message arrives so late that its term may be over
  double reorder = 0;     // chance that a message takes up to 20 times as long
  double partitions = 0;
  double hunts = 0;       // for a while, each node that becomes leader is cut off
  double forsakings = 0;  // leadership is handed over, and then the old leader hears nothing
  // One node hears nothing of the leader and wants to lead. The others restart, or stop for a
  // while, and then lose the leader, too: they must still keep what they promised it.
  double coups = 0;
  double companions = 0;  // chance that other nodes, a minority, are cut off along with a leader
  // Chance in each hundredth of a second: if the home node leads, it loses leadership, else it gets
  // leadership back.
  double returns = 0;
  // When the home node gets leadership back, the nodes that were cut off along with it stay cut off
  // (estranged). When it hands over leadership, it hears nothing from then on (deaf_returns).
  double estranged = 0;
  double deaf_returns = 0;
  double goes_willingly = 0.4;  // chance that it is asked to hand over, and not cut off
  // Extra delay of messages to the home node, and the chance that one arrives so late that its term
  // may be over.
  uint64_t home_delay_us = 0;
  double home_late = 0;
  uint64_t leader_delay_us = 0;  // extra delay of messages to any leader

  // --- processes
  double crashes = 0;
  double stuns = 0;             // a leader is cut off, and stopped in the middle of a turn
  double crashes_at_write = 0;  // the node ends shortly after its next write was handed to its disk
  double pauses = 0;
  double slow_phases = 0;  // a node's load, replay, snapshot installation or freeing stalls
  double slow_nodes = 0;   // chance that a node takes many times as long for each turn
  // Chance, for each other node, that it gets the report that a node is down.
  double down_reports = 0;
  double false_down_reports = 0;  // the leader is reported down although it runs

  // --- clocks
  double clock_jumps = 0;                  // of the wall clock
  uint64_t wall_error_us_max = 5'000'000;  // of each wall clock, before it jumps
  // The most by which the rate of a node's monotonic clock may differ from the simulated time.
  int32_t clock_drift_ppm_max = 20'000;

  // --- disks
  double disk_full = 0;      // for a while
  double disk_hangs = 0;     // for a while
  double failed_syncs = 0;   // the process ends
  double damage = 0;         // chance that a crash damages the disk, if the others can repair it
  double lost_files = 0;     // chance that the transfer of a snapshot breaks off
  double flipped_files = 0;  // chance that a bit of the snapshot is flipped on the way

  // --- members
  double transfers = 0;
  double changes = 0;
  double wipes = 0;       // a node's disk is gone for good; a node with a new id replaces it
  size_t spares = 0;      // nodes that may be added
  double reuses = 0;      // chance, at each change, that a new node takes the id of a removed one
  size_t voters_min = 3;  // the operator keeps so many
  bool connections = false;  // a message needs a connection that both nodes have accepted
  double moves = 0;          // a member gets another address
  double edited_flags = 0;   // a node restarts with other nodes in its list
  double relocations = 0;    // all nodes restart at new addresses, which only their lists have
  // The first members begin with the release before. This is the chance that a node is restarted
  // with the other release, and that the leader is asked to finish the upgrade.
  double upgrades = 0;
  uint32_t old_version = data::newest_cluster_version() - 1;  // of the release before

  NodeProfile node;

  // Whether a fault of this profile can make a replica's clock fall behind by more than its rate.
  // The clock stands still in a process that is stopped, and a message that is late brings an old
  // time of the leader's clock.
  bool disturbs_clocks() const;
  // Of each 500 seeds, the first 400 give worlds with a load of strings, the last 15 of them with
  // overtaken snapshots. The next 60 give worlds of applications, and the last 40 worlds with
  // connections. So a range of seeds chooses a family.
  static Profile of_seed(uint64_t seed);
  // The same world with change streams.
  static Profile with_changes(uint64_t seed);
  // The same world with the liveness phase.
  static Profile with_liveness(uint64_t seed);
};

}  // namespace raftkv::sim
