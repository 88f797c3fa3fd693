// Queries all nodes in parallel for their own status and their view of the cluster.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/shard/topology.h"
#include "client/address.h"
#include "client/admin/event.h"
#include "client/admin/finding.h"
#include "client/admin/info_text.h"
#include "client/admin/known_error.h"
#include "client/admin/member_address_matcher.h"
#include "client/admin/members_view.h"
#include "client/connection.h"

namespace raftkv::client {

// A shard as one node knows it.
struct ListedShard {
  std::string shard_id;
  SlotSet slots;
  std::vector<Address> nodes;
};

// The shards in a reply to INFO raft, by number; empty for a cluster without shards.
std::map<uint32_t, ListedShard> listed_shards(const InfoText& info);

struct NodeStatus {
  explicit NodeStatus(Address at) : address(std::move(at)) {}

  Address address;
  std::string error;                        // why the node gave no answer; empty: it is up
  const KnownError* known_error = nullptr;  // the advice on `error`, if there is any
  bool refused = false;  // `error` is an error reply of the node, so its process runs
  uint64_t id = 0;       // 0: unknown. Other nodes tell the id of a node that is not up

  // Of a node that is up:
  std::string role;  // leader, follower, candidate, precandidate
  uint64_t term = 0;
  uint64_t leader_id = 0;  // 0: the node knows none
  uint64_t commit_index = 0;
  uint64_t applied_index = 0;
  uint64_t last_index = 0;
  uint64_t snapshot_index = 0;
  uint64_t keys = 0;
  std::string shard_id;
  std::string run_id;                      // changes at each start
  std::string member_state;                // voter, learner, leaving, removed, waiting
  uint64_t voters = 0;                     // 0: unknown
  uint64_t time_ms = 0;                    // Unix time, by its own clock
  std::map<uint64_t, uint64_t> peer_lags;  // of a leader: entries that each peer lacks, by its id

  struct Shard {
    uint32_t number = 0;      // 1 without shards; 0: the node has not answered INFO
    bool configured = false;  // false for an unsharded cluster
    std::optional<ShardPhase> phase;
    uint64_t gained_time_ms = 0;  // when it last gained a slot that it still owns
    std::map<uint32_t, ListedShard> all;
  } shard;
  struct Machine {
    std::string id;  // empty without shards
    uint64_t memory_bytes = 0;
    uint64_t maxmemory_bytes = 0;  // of this node
    uint64_t resident_bytes = 0;   // of this node
  } machine;
  struct Digests {
    bool in_progress = false;
    uint64_t last_index = 0;
    uint64_t last_ok_index = 0;  // of the newest digest on which the nodes have agreed
    uint64_t last_ok_time = 0;   // Unix time
    uint64_t mismatches = 0;
  } digests;
  uint64_t first_backup_time = 0;  // Unix time; 0: the cluster has never had a backup
  struct Backup {
    std::optional<uint64_t> age_s{};  // nothing: none is complete
    std::chrono::seconds max_age{0};  // 0: the cluster does not expect one
  };
  std::map<std::string, Backup> backups;  // by location

  InfoText info;                          // all its fields, to show them
  std::optional<MembersView> membership;  // as the node knows it
  std::vector<Finding> findings;          // as the node sees the cluster
  std::vector<Event> events;              // new ones; only with ShardProbe::Events::kFollow

  bool up() const { return error.empty(); }
  // 0 if there is no limit, or no backup at `location`.
  std::chrono::seconds backup_max_age(const std::string& location) const;
};

struct ClusterStatus {
  std::vector<NodeStatus> nodes;  // the given ones, then the other members that they named

  // The leader of the highest term that the nodes know of; 0: none known.
  uint64_t leader_id = 0;
  uint64_t members = 0;  // the number of voters that the nodes report, else the size of `nodes`
  uint64_t up = 0;       // voters that answer, except those that the leader can't reach

  bool healthy() const { return leader_id != 0 && up > members / 2 && !mixed(); }
  // Returns a finding if two nodes that answer belong to different clusters. The nodes can't detect
  // that themselves: each reports that it is healthy.
  std::optional<Finding> mixed() const;
  const NodeStatus* leader() const;  // null if it is not up, or was not asked
  // Returns the newest membership that any node has reported; null if none has.
  const MembersView* membership() const;
  // True if the node answers this client, but is partitioned from the leader.
  bool is_cut_off(const NodeStatus& node) const;
  // Returns how many entries the node is behind the leader: as the leader reports it, or else by
  // their last indexes. Nothing if it is unknown.
  std::optional<uint64_t> lag_of(const NodeStatus& node) const;
};

// Asks one shard repeatedly, over connections that stay open. `nodes` must not name an address
// twice.
class ShardProbe {
 public:
  enum class Events : uint8_t { kNone, kFollow };

  explicit ShardProbe(std::vector<Address> nodes, Events events = Events::kNone)
      : nodes_(std::move(nodes)), events_(events) {}

  void set_nodes(std::vector<Address> nodes) { nodes_ = std::move(nodes); }
  // Takes at most `timeout` for the given nodes, and as long again if they name other members.
  ClusterStatus ask(std::chrono::milliseconds timeout);

 private:
  // What the probe keeps of a node between two calls of ask().
  struct ProbedNode {
    std::optional<Connection> connection;
    int64_t seen_us = 0;  // the time of the last event that came over this connection
  };

  void ask_nodes(std::vector<NodeStatus>& nodes, size_t first, Deadline deadline);
  void ask_node(NodeStatus& node, ProbedNode& contact, Deadline deadline) const;
  void find_members(ClusterStatus& status);
  void forget_known_events(ClusterStatus& status);

  std::vector<Address> nodes_;
  Events events_;
  std::map<std::string, ProbedNode> contacts_;  // by address
  MemberAddressMatcher finder_;
  // The time of the last event of each process, by its run id. Within one process the times of
  // events only grow. After a restart they may not, because the clock may have been set back.
  std::map<std::string, int64_t> seen_us_;
};

// Asks one node about itself.
NodeStatus query_one(const Address& address, std::chrono::milliseconds timeout);
// Asks the cluster once.
ClusterStatus query_status(const std::vector<Address>& nodes, std::chrono::milliseconds timeout);

// Sets the fields of `node` from its `info`. Sets `error` if that is not from a RaftKV node.
void read_info(NodeStatus& node);
// "n1", or "?" if its id is unknown.
std::string node_display_name(const NodeStatus& node);
// Computes the other fields of `status` from its nodes.
void summarize(ClusterStatus& status);

}  // namespace raftkv::client
