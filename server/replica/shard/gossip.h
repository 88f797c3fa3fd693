// The leaders of all shards tell each other their topology, the version of their shared state and
// their health, twice a second and after each change. What is newer enters the receiver's log. Only
// committed state leaves a shard (docs/internals/shards.md). Main thread only.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/replica/execute/executor.h"
#include "server/replica/group/shard_peers.h"
#include "server/replica/shard/revert_check.h"
#include "server/replica/shard/rival_clusters.h"
#include "server/replica/shard/shared_state.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {

class Gossip {
 public:
  Gossip(Consensus& consensus, const StateMachine& state, const Members& members, ShardPeers& peers,
         Executor& executor, const Gates& gates, ReadBarrier& barrier)
      : consensus_(consensus),
        state_(state),
        shard_(state.shard()),
        members_(members),
        peers_(peers),
        executor_(executor),
        revert_check_(consensus, shard_, gates, barrier),
        rivals_(consensus, shard_, peers) {}

  void begin_leading() { revert_check_.begin_leading(); }
  void on_foreign(const ShardPeers::Foreign& foreign);

  // Each takes the message after its type.
  void on_topology(const ShardPeers::Received& received, std::string_view bytes);
  void on_log_position(const ShardPeers::Received& received, std::string_view bytes);
  void on_leader_hint(ShardPeer from, std::string_view bytes);
  void on_shared_state_request(ShardPeer from);
  void on_shared_state(ShardPeer from, std::string_view bytes);

  // For a leader, before it proposes: executes what it has learned.
  void write();
  // After the commits of a turn.
  void send();
  raft::MonotonicUs next_deadline() const;

  // The first shard that is not known to have committed this version of the shared state; 0 if all
  // have. Only a leader hears from the others.
  uint32_t shard_without(uint64_t shared_version) const;
  // Empty unless this node leads.
  std::vector<ShardContact> contacts() const;
  // True unless this leader has watched the shard for kSilentShardUs, and neither it nor a shard
  // that it hears has heard from that shard in this time.
  bool may_be_running(uint32_t shard) const;
  // The error for a HANDOFF to a shard that has not reported hearing this one within
  // kSilentShardUs, and so might never learn of it. Otherwise empty.
  std::string handoff_obstacle(uint32_t target) const;
  // Describes slots that have no owner or two. Empty if there are none, or this node does not lead.
  std::string slot_conflict() const;
  // The cause is unknown if the shard serves, or if it is neither stored nor seen by this process.
  Suspension suspension() const;
  // Empty if the other shards let this one raise its cluster version to `version`, which all its
  // members support; else the error for RAFT.UPGRADE FINISH. A dry run assumes that the others
  // finish before shard 1.
  std::string upgrade_obstacle(uint32_t version, bool dry_run = false) const;

  // True for some seconds after a group that this one does not list has said that another group
  // stands for this shard. Such a claim can't be verified, so it does not enter the log.
  bool is_disputed() { return disputed_until_us_ != 0 && !dispute_has_ended(); }

  // The host's view of the health of all shards. A leader gossips the summary of its own.
  void set_links(std::vector<ShardLink> links) { links_ = std::move(links); }
  std::span<const ShardLink> links() const { return links_; }
  // Null if the host has given none.
  const ShardSummary* own_summary() const;

 private:
  // A leader with a shard's grant, at an address that the topology lacks. Either the shard has
  // moved, or this is a copy of its disks.
  struct NewAddress {
    ShardNode node{};
    raft::MonotonicUs heard_us = 0;
    raft::MonotonicUs refused_us = 0;  // since when a listed address is heard, too; 0: none is
  };
  struct Contact {
    raft::MonotonicUs heard_us = 0;       // 0: never in this term
    bool due = false;                     // it gets the topology before the next interval
    uint64_t shared_state_wanted_by = 0;  // the id of its node; 0: by none
    // The rest is what the group with this grant has sent.
    ShardGrant grant{};
    ShardGrant own_grant{};  // that it lists for this shard
    uint64_t shared_version = 0;
    uint64_t heard_shards = 0;       // see Gossip::heard_shards()
    raft::MonotonicUs hears_us = 0;  // when it last reported hearing this shard; 0: never
    SlotSet owned{};
    // Its last sender. The topology names another leader if the shard was reverted.
    uint64_t node = 0;
    raft::MonotonicUs listed_address_us = 0;  // when it was last heard from a listed address
    std::optional<NewAddress> new_address{};
    std::optional<ShardNode> hinted_leader{};  // gets the next topology; has only a peer address
    std::optional<ShardSummary> summary{};
    // These two wait for the log.
    std::optional<Topology> topology{};
    std::optional<SharedState> shared_state{};
  };
  // An import at another shard whose mover is gone.
  struct AbandonedImport {
    SlotSet slots;
    uint64_t epoch = 0;
  };

  bool is_active() const { return shard_.is_connected() && executor_.is_ready_leader(); }
  bool is_committed() const { return state_.databases().undo().is_committed(shard_.changed_at()); }
  bool is_silent(uint32_t shard) const;
  uint64_t silent_us(uint32_t shard) const;
  uint64_t heard_shards() const;
  bool hears_no_shard() const;
  bool has_partners() const;
  bool has_passed_revert_check() const;
  bool may_report_rules() const;
  void note_suspension(Suspension suspension);
  void dispute(std::string reason);
  bool dispute_has_ended();
  bool is_outdated();
  void check_coverage();
  void forget_outdated();
  void send_leader_hint(uint32_t shard, const ShardNode& node, const Topology& theirs);
  bool admit_new_address(uint32_t shard, const ShardNode& node);
  void on_unlisted_topology(const ShardPeers::Received& received, const ShardNode& node,
                            const Topology& theirs);
  void write_news(uint32_t sender, bool disk_full);
  void skip_lost_versions();
  void write_settled();
  void write_own_report();
  void write_commands(const std::vector<std::vector<std::string>>& commands);
  std::string topology_message() const;

  Consensus& consensus_;
  const StateMachine& state_;
  const ShardState& shard_;
  const Members& members_;
  ShardPeers& peers_;
  Executor& executor_;
  RevertCheck revert_check_;
  RivalClusters rivals_;

  std::vector<ShardLink> links_;
  Suspension suspension_;
  ShardGrant suspended_grant_{};             // that this group had at the time
  raft::MonotonicUs disputed_until_us_ = 0;  // 0: there is no dispute
  std::string dispute_reason_;
  ShardGrant disputed_grant_{};  // that this group had at the time

  // All of these are of one term.
  raft::Term term_ = 0;
  raft::MonotonicUs began_us_ = 0;
  std::array<Contact, kShardsMax + 1> contacts_{};  // by shard number
  ShardGrant highest_grant_{};  // for this shard's number, that another shard has told of
  bool has_news_ = false;       // a contact may have something for the log
  std::optional<AbandonedImport> abandoned_;
  bool is_superseded_ = false;  // waits for the log
  SlotSet unowned_;
  SlotSet owned_twice_;
  raft::MonotonicUs coverage_us_ = 0;  // when one of these two sets last changed
  uint64_t sent_revision_ = 0;         // ShardState::revision()
  raft::MonotonicUs send_us_ = 0;
  raft::MonotonicUs report_us_ = 0;
  raft::MonotonicUs request_us_ = 0;  // the shared state is not requested again before this
};

}  // namespace raftkv::server
