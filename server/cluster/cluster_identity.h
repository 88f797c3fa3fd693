// How a data directory becomes part of a cluster. The flags matter only until then: afterwards the
// shard ID and the first membership are read from the directory (storage/log/identity.h).
// These functions do no I/O, so that the simulator runs them.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/stats/member.h"
#include "storage/log/identity.h"

namespace raftkv::server {

// The incarnations of the data directories that have founded a cluster, by node id. They are
// random, so they tell two clusters apart even if both were given the same --shard_id.
using Founders = std::map<uint64_t, uint64_t>;

// What the flags say about the cluster.
struct ClusterFlags {
  std::vector<Member> listed{};  // --cluster, or this node alone, sorted by id; empty with --join
  std::string shard_id{};        // empty: not given
};

// The identity with which a node starts; the caller stores it if it differs from `stored`. A
// directory without a cluster joins the one that the flags name, or founds one if it is the only
// listed node. If others are listed it stays without a cluster until all of them have answered
// (server/peer/founding.h). The error says that the directory belongs to another cluster.
Result<storage::Identity> identity_at_start(storage::Identity stored, const ClusterFlags& flags);

// Returns the identity `empty`, which has no cluster yet, with the id and the founding members of a
// new cluster filled in. `founders` has all nodes in `flags.listed`.
storage::Identity founder_identity(storage::Identity empty, const ClusterFlags& flags,
                                   const Founders& founders);

// Returns the identity `joining` with its cluster's founders added, but without their addresses: a
// node that joins learns the members from the log.
storage::Identity joined_identity(storage::Identity joining, const Founders& founders);

// The first membership, sorted by id. Empty for a node that joins. Until the cluster is founded
// these are the listed nodes: the node exchanges no Raft message then, so it can't act on them.
std::vector<Member> first_members(const storage::Identity& identity,
                                  const std::vector<Member>& listed);

Founders founders_of(const storage::Identity& identity);

// The id of a cluster that was not given one: 40 hexadecimal characters.
std::string shard_id_of(const Founders& founders, std::string_view import_digest);
// The hash seed of the dataset that the founders import from an RDB file. Unlike the shard ID, it
// is never shown to clients.
uint64_t hash_seed_of(const Founders& founders);

// The identity of a new data directory: a random incarnation, and no cluster.
storage::Identity new_identity(uint64_t node_id);

// 40 random hexadecimal characters.
std::string random_hex40();

}  // namespace raftkv::server
