// The discovery protocol: what a node with --node_name asks its peers, and what they answer. The
// node that asks is in joiner.h, and the one that answers in join_handler.h. A join request needs
// no membership, only the cluster's secret (server/peer/handshake.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/stats/member.h"
#include "storage/log/identity.h"

namespace raftkv::server {

// The most addresses in --peers. An answer must have room for as many founders.
inline constexpr size_t kPeersMax = 9;

// A node's description of itself, which is the whole join request.
struct NodeDescription {
  std::string name{};  // empty without --node_name
  Member member{};     // only the addresses, and the id if the node has a cluster
  uint64_t incarnation = 0;
  std::string shard_id{};  // empty: its data directory is empty
  // A hash of the node's --peers, while it has no data and may found a cluster. Otherwise 0.
  uint64_t peers_digest = 0;
  std::string import_digest{};  // Identity::import_digest
  // Of an empty node: the cluster that it asks to be added to, which is the only one that its
  // peers named in the last round. Empty: it only asks who is there.
  std::string chosen_shard_id{};
  bool stays_learner = false;  // the leader must not promote it automatically

  friend bool operator==(const NodeDescription&, const NodeDescription&) = default;
};

struct JoinReply {
  enum class Verdict : uint8_t {
    kEmpty,      // the sender has no cluster
    kNoLeader,   // the sender has a cluster, but knows no leader
    kAskLeader,  // `text` is the leader's peer address
    kFounder,    // the asker is one of `founders`
    // Only a leader gives these:
    kWait,          // the asker must ask again; `text` says why
    kMember,        // the asker has `id` in a committed membership
    kRemoved,       // the asker's removal is committed
    kOtherCluster,  // the asker's data directory belongs to another cluster
  };

  NodeDescription from{};
  Verdict verdict = Verdict::kEmpty;
  std::string text{};
  uint64_t id = 0;
  std::vector<storage::Founder> founders{};
};

// A release may append fields, so the decoders ignore bytes after the last one that they know.
std::string encode_join_request(const NodeDescription& description);
Result<NodeDescription> decode_join_request(std::string_view bytes);
std::string encode_join_reply(const JoinReply& answer);
Result<JoinReply> decode_join_reply(std::string_view bytes);

}  // namespace raftkv::server
