// cutover --reverse: makes the old server a replica of the cluster, so that a rollback is possible.
#pragma once

#include <string>

#include "base/error.h"
#include "client/cli/cli.h"
#include "client/cli/migrate/live/target.h"

namespace raftkv::client {

class ReverseReplication {
 public:
  void declare(Flags& flags);
  bool wanted() const { return wanted_; }
  // Checks before the cutover for anything that would make start() fail.
  Result<> prepare(Shards& shards, Target& target, const CommonFlags& common);
  // Returns when the server has become a replica.
  Result<> start(RedisSource& server) const;
  // Waits until its replication link is up, for at most the timeout of `server`.
  Result<> wait_for_link(RedisSource& server) const;
  const Address& primary() const { return primary_; }

 private:
  bool wanted_ = false;
  std::string to_;
  std::string user_;
  std::string password_file_;
  std::string password_;
  Address primary_;
  bool tls_ = false;
};

}  // namespace raftkv::client
