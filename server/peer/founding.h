// Cluster bootstrap: checks that two nodes belong to the same cluster, or may found one together.
//
// A cluster is founded by all listed nodes, not by a quorum: a quorum of empty nodes can't know
// whether the missing node has data. An empty node connects to the other listed nodes, but sends no
// Raft message. When all of them have answered as empty nodes with the same list, it stores their
// incarnations as the founders. A node that was slower, or has crashed, finds its own incarnation
// in the hello of a founder that has finished, and stores the same. So nothing but the incarnation
// must be durable before a node answers, and a replaced data directory is never taken for a
// founder. Founders that begin with a file (server/recovery/import_rdb.h) must all have the same.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/peer/hello.h"
#include "server/peer/peer_error.h"
#include "server/stats/member.h"

namespace raftkv::server {

// Hashes the ids and addresses of the --cluster list, for Hello::list_digest. Never 0.
uint64_t list_digest(const std::vector<Member>& listed);

// Why the senders of two hellos are not of one cluster, as a refusal. None if they are, or will be
// once it is founded.
PeerError cluster_mismatch(const Hello& theirs, const Hello& own);

// Refuses a dialler whose --cluster_name is not `own_name`. Members of one cluster may lack the
// name, so that a running cluster can get one node by node.
PeerError cluster_name_mismatch(const Hello& theirs, const std::string& own_name,
                                const std::string& own_shard_id);

// Refuses member `id` because its data directory was wiped or replaced.
PeerError replaced_directory_refusal(uint64_t id);

// The refusal of a node that is dialled as `id`, but has no id yet (server/cluster/joiner.h).
PeerError empty_directory_refusal(uint64_t id);

}  // namespace raftkv::server
