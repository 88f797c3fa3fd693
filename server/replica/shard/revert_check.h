// Detects that all nodes of this shard were started from old copies of their disks. Raft cannot
// notice that, but the other shards remember a later state (docs/internals/shard-recovery.md).
// Main thread only.
#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/shard/fencing.h"
#include "server/replica/execute/executor.h"
#include "server/replica/group/shard_peers.h"

namespace raftkv::server {

class RevertCheck {
 public:
  struct Evidence {
    std::string text;  // for the operator
    bool from_listed_shard = false;
    ReadRound round = 0;
  };

  RevertCheck(const Consensus& consensus, const ShardState& shard, const Gates& gates,
              ReadBarrier& barrier)
      : consensus_(consensus), shard_(shard), gates_(gates), barrier_(barrier) {}

  void begin_leading();

  // The rest is only for a ready leader of a shard that has joined.

  // The kLogPosition message: the last position heard from `shard`, and optionally this shard's.
  std::string position_message(uint32_t shard, bool with_own) const;
  // Takes that message after its type, from a listed shard.
  void on_position(const ShardPeers::Received& received, std::string_view bytes);
  // `theirs` must list the sender.
  void on_topology(const ShardPeers::Received& received, const Topology& theirs);

  void forget_evidence() { evidence_.reset(); }
  bool has_evidence() const { return evidence_.has_value(); }
  // Nothing until a ReadIndex round has confirmed that this node still led when the evidence
  // arrived. A deposed leader is behind the other shards, too, although its shard is healthy.
  std::optional<Evidence> take_confirmed_evidence();

 private:
  struct Heard {
    uint64_t grant_token = 0;
    LeaderPosition position{};
  };

  LeaderPosition own_position() const;
  void suspect(const ShardPeers::Received& received, std::string_view text);

  const Consensus& consensus_;
  const ShardState& shard_;
  const Gates& gates_;
  ReadBarrier& barrier_;
  std::array<Heard, kShardsMax + 1> heard_{};  // by shard number

  // These are of one term.
  raft::Index term_start_ = 0;
  std::optional<Evidence> evidence_;
  // The shards that have accepted a position of this term. A revert needs a restart, so any newer
  // state that they report afterwards is from a running copy, which must not stop the original.
  std::bitset<kShardsMax + 1> accepted_by_;
};

}  // namespace raftkv::server
