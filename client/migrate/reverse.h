// cutover --reverse: makes the old server a replica of the cluster, so that a rollback is possible.
#pragma once

#include <optional>
#include <string>

#include "base/error.h"
#include "client/migrate/target.h"

namespace raftkv::client {

struct ReversePlan {
  std::optional<Address> to;  // at which the old server reaches the cluster; nothing: the leader
  std::string user;           // empty: the default user
  std::string password;
  TlsOptions tls;  // of the cluster
};

// Checks before the cutover for anything that would make the next function fail. Returns the
// address that the old server is to follow.
Result<Address> check_reversible(const ReversePlan& plan, Shards& shards, Target& target);
// Returns when `server` has become a replica of `primary`.
Result<> start_reverse_replication(const ReversePlan& plan, RedisSource& server,
                                   const Address& primary);
// Waits until its replication link is up. Fails after the timeout of `server` without progress.
Result<> wait_for_reverse_link(RedisSource& server, const Address& primary);

}  // namespace raftkv::client
