// Which shards a cluster has, and which of them owns each slot (docs/internals/shards.md). Each
// shard has a copy in its log. Copies are merged, so they converge in whatever order they meet.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"
#include "base/error.h"
#include "base/shard/slots.h"

namespace raftkv {

// Shards are numbered from 1 to this.
inline constexpr uint32_t kShardsMax = 32;
// The first cluster version whose topologies have predecessors and rule digests.
inline constexpr uint32_t kShardRecoveryVersion = 3;
// The first cluster version that stores why a shard has stopped serving.
inline constexpr uint32_t kStoredSuspensionVersion = 4;

struct Topology;

struct ShardNode {
  uint64_t id = 0;
  std::string client_host{};
  uint16_t client_port = 0;
  std::string peer_host{};
  uint16_t peer_port = 0;

  friend bool operator==(const ShardNode&, const ShardNode&) = default;
};

// Entitles one Raft group to a shard's number. The other shards issue it, and it is used for a
// single JOIN, so neither a setting nor a restored backup can give it to a second group.
struct ShardGrant {
  uint64_t generation = 0;  // how often the number has been granted before
  uint64_t token = 0;       // random; orders the grants of concurrent operators

  friend auto operator<=>(const ShardGrant&, const ShardGrant&) = default;
};

// Of two versions, the one with the higher grant wins, and then the one with the higher revision.
struct ShardInfo {
  ShardGrant grant{};
  std::string shard_id{};
  // Only the shard itself raises the revision, when it changes one of the fields below.
  uint64_t revision = 0;
  bool left = false;  // it owns no slot, and will never take one again
  uint64_t term = 0;
  uint64_t leader = 0;
  std::vector<ShardNode> nodes{};  // sorted by id; never empty
  uint64_t rules_digest = 0;       // digest_of_rules() for its change streams; 0: never reported

  const ShardNode* find(uint64_t id) const;
  // The last known leader; any node if that is not a member.
  const ShardNode& leader_node() const;

  friend bool operator==(const ShardInfo&, const ShardInfo&) = default;
};

// Of two versions, the one with the higher epoch wins. Only the owner raises the epoch.
struct SlotOwner {
  uint32_t shard = 0;  // 0: none
  uint64_t epoch = 0;
  int64_t handoff_ms = 0;  // Unix time at which the previous owner gave the slot up; 0: never

  friend bool operator==(const SlotOwner&, const SlotOwner&) = default;
};

class SlotMap {
 public:
  struct Range {
    SlotRange slots;
    SlotOwner owner;

    friend bool operator==(const Range&, const Range&) = default;
  };

  // In ascending order, with all slots. Neighbours differ in their SlotOwner.
  const std::vector<Range>& ranges() const { return ranges_; }
  const SlotOwner& at(uint16_t slot) const;
  SlotSet slots_of(uint32_t shard) const;
  // The slots that have exactly this epoch.
  SlotSet slots_at(uint64_t epoch) const;
  // The highest epoch, and the latest handoff, among `slots`. Its `shard` is 0.
  SlotOwner newest(const SlotSet& slots) const;

  void assign(const SlotSet& slots, const SlotOwner& owner);
  // If the epochs of a slot are equal, this map wins.
  void merge(const SlotMap& other);

  friend bool operator==(const SlotMap&, const SlotMap&) = default;

 private:
  friend struct Topology;
  template <typename OwnerOf>
  void rebuild(OwnerOf owner_of);

  std::vector<Range> ranges_{{.slots = {0, kSlotCount - 1}, .owner = {}}};
};

// The nodes of other clusters that may still serve the same slots, because this cluster was
// restored to take their place. Of two versions, the one with the higher generation wins; versions
// of the same generation are united.
struct Predecessors {
  static constexpr size_t kNodesMax = 1024;

  struct Node {
    std::string cluster_id{};
    Address peer{};
    bool superseded = false;  // the operator has asked that its cluster stop serving

    friend auto operator<=>(const Node&, const Node&) = default;
  };

  uint64_t generation = 0;  // how often the operator has cleared the list
  std::set<Node> nodes{};

  bool contains(std::string_view cluster_id) const;
  bool supersedes(std::string_view cluster_id) const;
  // These two add no nodes beyond kNodesMax.
  void add(const Topology& cluster, bool superseded);
  void merge(const Predecessors& other);

  friend bool operator==(const Predecessors&, const Predecessors&) = default;
};

struct Topology {
  std::string cluster_id{};                // a random id; empty: there is no topology
  std::map<uint32_t, ShardInfo> shards{};  // by number, also those that have left
  SlotMap slots{};
  Predecessors predecessors{};

  const ShardInfo* find(uint32_t number) const;
  // The numbers of the shards that have not left.
  std::vector<uint32_t> live_shards() const;
  bool is_live(uint32_t number) const;
  // Takes what is newer in `other`, which must be of the same cluster. A shard uses
  // ShardRecord::merged_with() instead, which does not trust everything.
  void merge(const Topology& other);
  // Checks that it has a cluster ID and shard 1, and that each slot has an owner that has not left.
  Result<> validate() const;
  // A copy without the fields that this cluster version cannot store.
  Topology for_version(uint32_t cluster_version) const;

  // Lines of words:
  //   cluster_id ID
  //   shard NUMBER GENERATION TOKEN SHARD_ID REVISION LEFT TERM LEADER
  //   node ID CLIENT_HOST CLIENT_PORT PEER_HOST PEER_PORT      (of the shard above)
  //   rules DIGEST                                             (likewise; omitted if 0)
  //   slots FIRST LAST SHARD EPOCH HANDOFF_MS                  (ascending)
  //   predecessors GENERATION                                  (omitted if 0)
  //   predecessor CLUSTER_ID PEER_HOST PEER_PORT SUPERSEDED
  // An empty word is written as "-". decode() checks the form, and accepts parts of a topology.
  std::string encode() const;
  static Result<Topology> decode(std::string_view text);

  friend bool operator==(const Topology&, const Topology&) = default;
};

// The moment to which a restore has brought some slots.
struct RestoredSlots {
  SlotSet slots{};
  int64_t unix_ms = 0;  // 0: no archive had them

  friend bool operator==(const RestoredSlots&, const RestoredSlots&) = default;
};

// The replicated state of one shard. It is a part of its snapshots, and so of exports.
struct ShardRecord {
  static constexpr std::string_view kSnapshotPart = "shard";

  uint32_t number = 0;  // 0: the Raft group has never joined a cluster
  // The data were restored, or the group was replaced. The topology is frozen until the next JOIN,
  // and describes the data.
  bool detached = false;
  bool cleaning = false;  // there may be keys of slots that it neither owns nor imports
  // The version of its users, libraries and cluster-wide settings, which shard 1 counts; and the
  // version that it needs before it serves.
  uint64_t shared_version = 0;
  uint64_t required_version = 0;
  SlotSet importing{};
  uint64_t import_epoch = 0;
  // The shared version that last changed a library or a setting, and whether all shards are known
  // to have that version.
  uint64_t definitions_version = 0;
  bool definitions_settled = true;
  // These four are set only while it is detached.
  bool replaced = false;                  // it was replaced, superseded or reverted
  std::string suspension{};               // why, in one line: "CAUSE TEXT"; empty: not stored
  int64_t data_time_ms = 0;               // Unix time of its newest data; 0: not known
  std::vector<RestoredSlots> restored{};  // the slots for which all archives were searched
  // Its own entry always has the grant with which this group has joined.
  Topology topology{};

  // Requires a `number` other than 0.
  const ShardInfo& self() const { return topology.shards.at(number); }
  // All slots if `number` is 0. Keys of other slots are hidden from clients.
  SlotSet owned() const;
  // True if it has joined no cluster, or is shard 1, owns all slots, and all others have left.
  bool is_alone() const;

  // The topology after this shard has heard `other` from the shard `sender`, or from a client if
  // that is 0. Neither can change this shard's entry or take a slot from it. Only a slot's owner
  // can give it the slot, and a client can't change a grant.
  Topology merged_with(const Topology& other, uint32_t sender) const;

  // Empty if `number` is 0.
  std::string encode() const;
  static Result<ShardRecord> decode(std::string_view text);

  friend bool operator==(const ShardRecord&, const ShardRecord&) = default;
};

enum class ShardPhase : uint8_t {
  kSingle,    // the only shard: there are no rules about slots
  kWaiting,   // it has the setting `shard`, and has yet to join
  kDetached,  // it was restored, or another Raft group has replaced it
  kJoining,   // it waits for the users, libraries and settings
  kServing,
  kLeft,
};
// "single", "waiting" ...
std::string_view name_of(ShardPhase phase);
std::optional<ShardPhase> parse_shard_phase(std::string_view name);

}  // namespace raftkv
