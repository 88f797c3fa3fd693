// Fences the source: makes it refuse writes, by a min-replicas-to-write that it can never reach.
// Unlike a pause this does not expire. Unlike REPLICAOF it works in a cluster, and keeps the
// replication link alive.
#pragma once

#include <string>
#include <vector>

#include "base/error.h"
#include "client/migrate/source/shards.h"

namespace raftkv::client {

// True if a cutover has fenced `server`. False also if the server does not tell.
bool is_fenced(RedisSource& server);

class Fence {
 public:
  explicit Fence(Shards& shards);

  // Reads the current settings, and checks that they may be changed. Call this first.
  Result<> prepare();
  // Makes each primary of the source refuse writes. After an error, some may be fenced already.
  Result<> raise();
  // Fails unless each shard is still a primary, and has the fence that raise() has set.
  Result<> check();
  // Restores min-replicas-to-write on each shard. Fails, and leaves a shard alone, if another
  // cutover has fenced it.
  Result<> lower();
  // True if prepare() has found the fence of another cutover.
  bool was_already_raised() const { return was_already_raised_; }
  // Writes the settings to the configuration files, so that they survive a restart.
  Result<> persist();
  // Returns the command that removes the fence from a primary.
  std::string undo_command() const;

 private:
  Shards& shards_;
  const std::string value_;                   // random, so that each cutover knows its own fence
  std::vector<std::string> original_values_;  // for each shard
  bool was_already_raised_ = false;
};

}  // namespace raftkv::client
