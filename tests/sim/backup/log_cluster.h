// A cluster as a backup sees it: one committed log, of which each node has a part. The state after
// an entry is a digest of all entries up to it.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "client/backup/backup_ports.h"
#include "tests/sim/backup/scheduler.h"

namespace raftkv::sim::backup {

inline const std::string kShardId(40, 'c');

// Never 0.
uint64_t digest_after(uint64_t digest, const raft::Entry& entry);

class LogCluster {
 public:
  static constexpr uint16_t kNodes = 3;
  struct Node {
    bool up = true;
    bool cut_off = false;  // it answers, but gets no entries
    uint64_t run = 0;      // a restart breaks its connections
    raft::Index first = 1;
    raft::Index last = 0;
  };

  // No archive gets the first entry, so each state needs a snapshot.
  explicit LogCluster(const Scheduler& scheduler) : scheduler_(scheduler) {
    elect(0);
    commit("founded");
  }

  // The port of a node's address is its number.
  static Address address(uint16_t node) { return {"node", node}; }
  Node& node(uint16_t number) { return nodes_.at(number); }
  bool leads(uint16_t number) const;
  // Also ends the faults of that node.
  void elect(uint16_t number);
  // Does nothing without a leader.
  void commit(std::string payload);

  raft::Index last() const { return log_.size(); }
  const raft::Entry& entry(raft::Index index) const { return log_.at(index - 1); }
  uint64_t digest(raft::Index index) const { return digests_.at(index - 1); }
  // 0 if no entry has that time.
  raft::Index index_at(uint64_t time_us) const;
  // The newest digest check up to `index`; 0: none.
  raft::Index last_check(raft::Index index) const;

  client::ClusterStatus status() const;
  client::LogPart read(uint16_t node, raft::Index index, size_t entries) const;
  // RAFT.BACKUP, at the leader.
  client::Reply execute(const std::vector<std::string>& arguments);

 private:
  const Scheduler& scheduler_;
  std::array<Node, kNodes> nodes_;
  uint16_t leader_ = 0;
  raft::Term term_ = 0;
  std::vector<raft::Entry> log_;
  std::vector<uint64_t> digests_;
  std::vector<raft::Index> checks_{0};
  std::map<std::string, std::chrono::seconds> max_ages_;
  uint64_t failed_us_ = 0;
};

}  // namespace raftkv::sim::backup
