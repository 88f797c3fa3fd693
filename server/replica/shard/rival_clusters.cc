#include "server/replica/shard/rival_clusters.h"

#include <fmt/format.h>

#include "base/address.h"
#include "base/shard/fencing.h"
#include "base/wire.h"
#include "server/replica/format/side_message.h"
#include "server/stats/shard_link.h"

namespace raftkv::server {
namespace {

// How long a predecessor that does not answer is notified. Its machines are usually gone.
constexpr uint64_t kPredecessorPatienceUs = 30'000'000;
constexpr uint64_t kSupersededPatienceUs = uint64_t{24} * 3600 * 1'000'000;

}  // namespace

void RivalClusters::remember_predecessor() {
  if (shard_.phase() != ShardPhase::kDetached) return;
  if (predecessor_ != shard_.topology()) predecessor_ = shard_.topology();
  predecessor_seen_us_ = consensus_.monotonic_us();
}

std::string RivalClusters::notice(const std::string& receiver_cluster_id, bool is_reply) const {
  std::string message(1, static_cast<char>(SideMessageType::kRivalNotice));
  put_text(message, shard_.topology().encode());
  put_text(message, receiver_cluster_id);
  put_byte(message, is_reply ? 1 : 0);
  return message;
}

void RivalClusters::notify_predecessor() {
  const std::string& own_id = shard_.topology().cluster_id;
  const std::string& their_id = predecessor_.cluster_id;
  const uint64_t patience_us =
      supersedes(own_id, their_id) ? kSupersededPatienceUs : kPredecessorPatienceUs;
  if (their_id.empty() || their_id == own_id ||
      consensus_.monotonic_us() - predecessor_seen_us_ > patience_us) {
    return;
  }
  const std::string message = notice(their_id, false);
  for (const uint32_t number : predecessor_.live_shards()) {
    for (const ShardNode& node : predecessor_.find(number)->nodes) {
      const ShardInfo* successor = shard_.topology().find(number);
      const ShardNode* same = successor != nullptr ? successor->find(node.id) : nullptr;
      if (same == nullptr || *same != node) peers_.send(number, node, message);
    }
  }
}

bool RivalClusters::on_message(const ShardPeers::Foreign& foreign) {
  const std::string& own_id = shard_.topology().cluster_id;
  const Topology& theirs = foreign.topology;
  const auto [number, id] = foreign.from;
  const ShardNode& node = *theirs.find(number)->find(id);
  WireReader in(foreign.rest);
  // An unrelated cluster may have the predecessor's addresses by now.
  if (!foreign.is_gossip && in.text("cluster ID") != own_id) return false;
  if (foreign.is_gossip || in.byte("reply flag") == 0)
    peers_.send(number, node, notice(theirs.cluster_id, true));
  if (theirs.cluster_id == predecessor_.cluster_id) {
    predecessor_.merge(theirs);  // for the shards that were added after the backup
    predecessor_seen_us_ = consensus_.monotonic_us();
  }
  if (!theirs.slots.slots_of(number).empty()) {
    rivals_[number] = {consensus_.monotonic_us(),
                       fmt::format("shard {} of cluster {:.8} at {}", number, theirs.cluster_id,
                                   Address{node.client_host, node.client_port}.to_string())};
  }
  return supersedes(theirs.cluster_id, own_id);
}

std::string RivalClusters::conflict() const {
  std::string names;
  for (const auto& [number, rival] : rivals_) {
    if (consensus_.monotonic_us() - rival.heard_us < kSilentShardUs)
      names += (names.empty() ? "" : ", ") + rival.name;
  }
  return names.empty() ? "" : "Another cluster is serving the same slots: " + names + ".";
}

}  // namespace raftkv::server
