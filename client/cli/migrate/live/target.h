// The cluster that a migration writes to, and its import mode.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/migrate/live/progress.h"
#include "client/cli/migrate/source/shards.h"
#include "client/cluster_client.h"

namespace raftkv::client {

struct ImportStatus {
  std::string token;  // only its holder can write
  std::string source;
  Progress progress;
  std::chrono::milliseconds idle{0};  // since the last batch

  // A running migration sends a batch each second, also if the source has no writes.
  bool is_stalled() const { return idle > std::chrono::seconds(10); }
};

// Not thread-safe.
class Target {
 public:
  // Each call is retried for up to `timeout`, so it survives a failover.
  Target(std::vector<Address> nodes, std::chrono::milliseconds timeout);
  // Returns a Target with its own connections, for another thread.
  Target clone() const { return {nodes_, timeout_}; }

  ClusterClient& client(uint32_t database = 0);
  // Sends a command to the leader. It must be idempotent: it is retried after an unknown outcome.
  OrError<Reply> call(std::vector<std::string> args, uint32_t database = 0);

  // Nothing if the cluster is not in import mode.
  OrError<std::optional<ImportStatus>> import();
  // Like import(), but it is an error if no import runs.
  OrError<ImportStatus> running_import();
  // Sends RAFT.IMPORT BEGIN, and returns the new token, which permits writes in import mode.
  // `previous`: the token of the import to take over; empty to begin a new import.
  OrError<std::string> begin(const std::string& source, const std::string& previous);
  // Waits until the cluster has all that the shards had written at the time of this call. By SCAN
  // that is only what the notifications have named.
  OrError<ImportStatus> catch_up(Shards& shards, std::chrono::milliseconds limit);

 private:
  std::vector<Address> nodes_;
  std::chrono::milliseconds timeout_;
  std::map<uint32_t, ClusterClient> clients_;  // by database
};

}  // namespace raftkv::client
