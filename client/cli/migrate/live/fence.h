// Makes the source refuse writes, by a min-replicas-to-write that it can never reach. Unlike a
// pause this does not end by itself. Unlike REPLICAOF it works in a cluster, and keeps the
// replication link alive.
#pragma once

#include <string>
#include <vector>

#include "client/cli/migrate/source/shards.h"

namespace raftkv::client {

class Fence {
 public:
  explicit Fence(Shards& shards) : shards_(shards) {}

  // Reads the present settings, and tries whether they may be changed. Call this first.
  OrError<> prepare();
  // After an error, some shards may be fenced.
  OrError<> raise();
  OrError<> lower();
  // Writes the settings to the configuration files, so that they survive a restart.
  OrError<> persist();
  // The command that lowers the fence at a primary.
  std::string undo_command() const;

 private:
  Shards& shards_;
  std::vector<std::string> before_;  // for each shard
};

}  // namespace raftkv::client
