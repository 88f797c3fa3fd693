// Machines that all have the same settings but for their name, as in a StatefulSet. Each runs the
// production Joiner and JoinHandler, and a replica once it has an id. A violated invariant throws
// std::runtime_error.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/cluster/join_handler.h"
#include "server/cluster/joiner.h"
#include "tests/sim/sim_node.h"

namespace raftkv::sim {

class NamedCluster {
 public:
  static constexpr size_t kMachines = 5;
  static constexpr size_t kFounders = 3;  // the first machines; they are in --peers

  // No machine runs yet, and --bootstrap allows a founding.
  explicit NamedCluster(uint64_t seed);
  ~NamedCluster();

  void set_verbose() { trace_.turn_on(); }
  void pass(uint64_t us) { world_.run_until(world_.now_us() + us); }
  void set_bootstrap(bool allowed) { bootstrap_ = allowed; }
  // Each of these does nothing if the machine is in that state already.
  void start(size_t machine);
  void crash(size_t machine);
  void wipe(size_t machine);  // also ends its process

  // Crashes, partitions, removals, and wipes that leave a quorum its disks.
  void random_fault();
  // Ends the faults, and does what the documentation asks of an operator.
  void heal();
  // Empty if the first `count` machines are the voters, and have all acknowledged writes.
  std::string unhealed(size_t count);

  struct Totals {
    uint64_t acknowledged = 0;
    uint64_t clusters_stored = 0;  // also those that never had a quorum
    uint64_t replacements = 0;
    uint64_t set_aside = 0;
  };
  const Totals& totals() const { return totals_; }

 private:
  // A data directory. If its replica leads, a client writes to it.
  struct Directory final : server::SessionOwner {
    void output_ready() override {}
    void may_resume() override {}
    void end_write();

    storage::Identity identity;
    std::unique_ptr<SimNode> node;  // null until it has a cluster
    server::Session* session = nullptr;
    uint64_t key = 0;  // of the write in flight
  };
  struct Machine {
    Directory* directory = nullptr;
    std::optional<server::Joiner> joiner;  // while the process runs
    uint64_t life = 0;
    bool was_removed = false;
  };
  using Answers = std::vector<server::Joiner::Answer>;

  Directory* new_directory();
  SimNode* replica_of(size_t machine) const;  // null unless it runs
  std::optional<size_t> machine_of(const std::string& shard_id, uint64_t id) const;
  uint64_t delay_us();
  bool reaches(size_t from, size_t to);

  void ask(size_t machine);
  server::Joiner::Answer answer(size_t machine, const std::string& join_request);
  server::JoinHandler handler(size_t machine) const;
  void decide(size_t machine, const Answers& answers);
  void enroll(size_t machine, storage::Identity identity);
  void route(size_t from, const std::string& shard_id, raft::Message message);
  void carry(size_t from, const std::string& shard_id, SnapshotTransfer transfer);
  void after_turn(SimNode& node);
  void write_tick();

  bool keeps_quorum(const raft::Membership& membership, size_t without) const;
  bool may_wipe(size_t machine);
  void remove(size_t machine);

  World world_;
  Trace trace_{world_};
  std::deque<Directory> directories_;  // never removed: events refer to them
  std::vector<Machine> machines_{kMachines};
  std::set<std::pair<size_t, size_t>> cut_;
  bool bootstrap_ = true;
  bool faults_ = false;
  bool wiped_early_ = false;
  std::string shard_id_;                           // of the cluster that has had a leader
  raft::Index committed_members_ = 0;              // the index of the newest committed membership
  std::vector<raft::MembershipAt> in_force_;       // on some node, at some time
  std::map<std::string, std::set<uint64_t>> ids_;  // that were stored, by cluster
  std::vector<uint64_t> acknowledged_;
  uint64_t last_key_ = 0;
  Totals totals_;
};

}  // namespace raftkv::sim
