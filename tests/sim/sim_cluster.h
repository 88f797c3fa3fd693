// A whole cluster in one process: nodes, the network between them, clients, faults and checks, all
// from one seed.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/accounts.h"
#include "tests/sim/appends.h"
#include "tests/sim/applications.h"
#include "tests/sim/cached.h"
#include "tests/sim/changes/change_streams.h"
#include "tests/sim/client_cache.h"
#include "tests/sim/counters.h"
#include "tests/sim/deadlines.h"
#include "tests/sim/leader_clocks.h"
#include "tests/sim/once_counters.h"
#include "tests/sim/own_keys.h"
#include "tests/sim/profile.h"
#include "tests/sim/registers.h"
#include "tests/sim/safety.h"
#include "tests/sim/sim_client.h"
#include "tests/sim/sim_node.h"
#include "tests/sim/sim_peers.h"
#include "tests/sim/trace.h"
#include "tests/sim/users.h"
#include "tests/sim/world.h"

namespace raftkv::sim {

class SimCluster {
 public:
  SimCluster(uint64_t seed, Profile profile);
  // One of several clusters in `world`, whose owner calls the steps of run() itself.
  SimCluster(World& world, Profile profile);
  ~SimCluster();

  // Runs clients and faults for the profile's duration. Then the faults end, and a majority must
  // make progress. Returns what went wrong, empty if nothing did.
  std::string run();

  struct Totals : ChangeTotals {
    uint64_t simulated_us = 0;
    uint64_t states = 0;  // states that were checked: one after each turn of a node
    // What clients did and got.
    uint64_t acknowledged = 0;
    uint64_t unknown = 0;
    uint64_t stalled = 0;    // of the unknown: undone by a leader that stayed the leader
    uint64_t timed_out = 0;  // of the refused: rolled back at the time limit
    uint64_t refused = 0;
    uint64_t once_retries = 0;     // commands in sessions that were sent again
    uint64_t once_duplicates = 0;  // of these, commands that had been executed before
    uint64_t judged = 0;           // operations on registers, judged as one history
    uint64_t undecided = 0;        // histories too large to be judged
    uint64_t large_reads = 0;      // of whole containers that no small encoding holds
    uint64_t served_waiters = 0;   // blocking pops that got an element after they had waited
    uint64_t deliveries = 0;       // of published messages
    uint64_t key_events = 0;       // keyspace notifications that were checked
    uint64_t invalidations = 0;    // of a client-side cache
    // What the cluster did.
    uint64_t leaders = 0;
    uint64_t evictions_under_lists = 0;
    uint64_t snapshots = 0;
    uint64_t installs = 0;
    uint64_t log_cuts = 0;
    uint64_t changes = 0;        // committed changes of the membership
    uint64_t repairs = 0;        // nodes whose damaged disk was repaired
    uint64_t digest_checks = 0;  // digests that were compared with a majority's
    uint64_t upgrades = 0;       // clusters whose version was raised
    uint64_t downgrades = 0;     // restarts with the release before
    // The faults.
    uint64_t messages = 0;  // all that were sent
    uint64_t lost = 0;      // dropped at random
    uint64_t duplicated = 0;
    uint64_t reordered = 0;
    uint64_t late = 0;     // delayed by up to several election timeouts
    uint64_t cut_off = 0;  // dropped by a partition
    uint64_t partitions = 0;
    uint64_t one_way = 0;  // of the partitions: those that cut one direction only
    uint64_t hunts = 0;
    uint64_t forsakings = 0;
    uint64_t coups = 0;
    uint64_t slumbers = 0;  // of the coups: those that stop nodes, but do not restart them
    uint64_t stuns = 0;
    uint64_t returns = 0;
    uint64_t crashes = 0;
    uint64_t crashes_at_write = 0;
    uint64_t down_reports = 0;
    uint64_t false_down_reports = 0;  // leaders that were reported down although they ran
    uint64_t pauses = 0;
    uint64_t clock_jumps = 0;
    uint64_t stopped_commands = 0;  // at a check point of the memory ceiling
    uint64_t full_disks = 0;
    uint64_t disk_hangs = 0;
    uint64_t slow_disks = 0;  // these three persist during the liveness phase
    uint64_t slow_links = 0;
    uint64_t starved_nodes = 0;
    uint64_t slow_successions = 0;  // leader changes while a voter was in a stalled SlowPhase
    uint64_t failed_syncs = 0;
    uint64_t flipped_bits = 0;   // on disks
    uint64_t damaged_files = 0;  // damaged snapshots that a starting node found
    uint64_t lost_files = 0;     // transfers of snapshots that broke off
    uint64_t flipped_files = 0;  // transfers in which a bit was flipped
    uint64_t transfers = 0;
    uint64_t wipes = 0;
    uint64_t reused_ids = 0;
    uint64_t moves = 0;
    uint64_t edited_flags = 0;
    uint64_t relocations = 0;
    uint64_t refused_peers = 0;
    // What shards did.
    uint64_t shard_messages = 0;
    uint64_t handoffs = 0;           // acknowledged ones
    uint64_t compared_handoffs = 0;  // of these, with the keys of source and target compared
    uint64_t refused_handoffs = 0;
    uint64_t dead_movers = 0;
    uint64_t finished_moves = 0;
    uint64_t repeated_attempts = 0;
    uint64_t added_shards = 0;
    uint64_t removed_shards = 0;
    uint64_t wrong_shards = 0;  // commands in sessions that went on to another shard
  };
  const Totals& totals() const { return totals_; }
  // Prints each event.
  void set_verbose() { trace_.turn_on(); }

  // --- the steps of run(), and what a world of shards looks at
  void start();
  // Ends the faults.
  void heal();
  // True if the members agree, and nothing is left to do.
  bool settled();
  void check_agreement();
  void sum_up();
  const std::string& failure() const { return failure_; }
  std::string states() const;
  const std::vector<std::unique_ptr<SimNode>>& nodes() const { return nodes_; }
  SimNode* leader();
  const raft::Membership& membership() const { return members_.membership; }
  const Safety& safety() const { return safety_; }
  std::function<void(SimNode&)> after_turn;
  std::function<void(SimNode&)> before_end;

 private:
  SimCluster(std::unique_ptr<World> own, World* shared, Profile profile);
  void add_client(std::vector<std::unique_ptr<Workload>> workloads, SimClient::Character character);
  void add_users_clients();
  void add_node(const std::vector<server::Member>& members, const server::Member& member,
                bool joins);
  void watch(SimNode& node);
  void play();
  void route(raft::Message message);
  // Whether the receiver accepts `message`. `incarnations`: of sender and receiver when it was
  // sent.
  bool may_hear(const SimNode& to, const SimNode& from, std::pair<uint64_t, uint64_t> incarnations,
                const raft::Message& message) const;
  void carry(SnapshotTransfer transfer);
  void carry_part(std::shared_ptr<SnapshotTransfer> transfer, uint64_t parts, uint64_t life);
  void change_members();
  void reuse_id();
  bool choose_change(const raft::Membership& membership, raft::NodeId leader,
                     raft::MemberChange& change);
  void follow_membership();
  // Whether the disk of `next` may be damaged without losing what is committed.
  bool may_damage(const SimNode& next) const;
  bool is_lost(const SimNode& node) const { return lost_.contains(node.id()); }
  bool all_sound() const;
  std::string unbounded_log() const;

  // --- sim_cluster_peers.cc
  void dial_tick();
  bool connected(uint64_t from, uint64_t to) const;
  void announce_move();
  void finish_moves();
  void edit_flags();
  void relocate();
  void store_addresses();
  void restart_sole_voter(SimNode& node);
  void check_refusal(const server::Hello& hello, const std::string& why);
  std::string missing_connection() const;

  // --- sim_cluster_upgrades.cc
  void change_release();
  void finish_upgrade();
  void end_too_old(SimNode& node);
  std::string check_new_command() const;

  // --- sim_cluster_liveness.cc
  enum class Succession : uint8_t;
  void check_liveness();
  SimClient& add_probe(uint64_t think_us_max);
  bool check_slow_phase();
  bool enter_phase(SimNode& follower, SlowPhase phase);
  Succession draw_succession(SlowPhase phase);
  void depose(SimNode& old, SimNode& slow, Succession how);
  bool check_succession(SimNode& slow, SlowPhase phase);
  bool leave_behind(SimNode& follower);
  void slow_down(SimNode& node, uint64_t common_sync_us);
  void starve(SimNode& node, uint64_t pause_us);
  bool run_until(const std::function<bool()>& done, const char* what);
  bool await_service(const char* what);
  bool is_stable();
  bool check_transfer();
  bool check_failover();
  bool check_damaged_snapshot();
  std::vector<raft::NodeId> running_voters() const;

  // --- sim_cluster_faults.cc
  void fault_tick();
  void fault_of(SimNode& node);
  void crash(SimNode& node);
  void report_down(const SimNode& node);
  void report_leader_down();
  void pause(SimNode& node);
  void wipe(SimNode& node);
  void disk_faults(SimNode& node);
  bool is_leader(uint64_t id);
  void partition();
  void isolate(const SimNode& node);
  void hunt_leader();
  void hunt_tick();
  void forsake_leader();
  void stun_leader();
  void deafen(uint64_t id);
  void coup();
  void forget_promises(uint64_t leader, uint64_t pretender);
  void sleep_over_promises(uint64_t leader, uint64_t pretender);
  void return_tick();
  void estrange();
  void mend();
  void tell_cuts(const char* why) const;

  std::vector<std::unique_ptr<Workload>> draw_workloads(uint64_t client,
                                                        const SimClient::Character& character);
  void fail(std::string what);
  void check_progress();
  bool agreed() const;
  bool counts(const SimNode& node) const;  // it is up, and a member
  bool finished() const;
  std::string check_values(SimNode& node);

  const std::unique_ptr<World> own_world_;  // null if the world is shared
  World& world_;
  Trace trace_;
  Profile profile_;
  std::vector<std::unique_ptr<SimNode>> nodes_;
  std::vector<std::unique_ptr<SimClient>> clients_;
  CounterHistory counters_;
  UserHistory users_;
  OnceHistory once_;
  AppendHistory appends_;
  DeadlineHistory deadlines_;
  RegisterHistory registers_{world_};
  std::optional<Applications> applications_;
  std::optional<ChangeStreams> change_streams_;
  std::optional<SimPeers> peers_;
  Safety safety_;
  LeaderClocks leader_clocks_{world_, nodes_};
  std::set<std::pair<uint64_t, uint64_t>> cut_;  // from -> to
  bool cuts_in_flight_ = true;                   // a cut link also drops what is on its way
  uint64_t hunt_ends_us_ = 0;                    // until then each new leader is cut off
  uint64_t hunted_ = 0;
  uint64_t forsaken_ = 0;      // the leader that hears nothing once it has handed over leadership
  uint64_t coup_ends_us_ = 0;  // no other coup begins before
  uint64_t home_ = 0;          // the node to which leadership returns
  std::set<uint64_t> side_;    // the leader that was cut off last, and the nodes cut off with it
  std::map<std::pair<uint64_t, uint64_t>, uint64_t> link_delay_us_;
  bool faults_on_ = true;
  bool faults_persist_ = false;  // the liveness phase is in progress
  uint64_t served_since_us_ =
      0;                        // when the newest successful write and read of that phase were sent
  raft::MembershipAt members_;  // the newest committed one that any node knows
  std::set<uint64_t> were_added_;  // nodes that are or were members
  std::set<uint64_t> retired_;     // removed nodes
  std::set<uint64_t> lost_;        // nodes whose disk is gone
  std::set<uint64_t> never_new_;   // nodes that have run only the release before
  std::string failure_;
  Totals totals_;
};

}  // namespace raftkv::sim
