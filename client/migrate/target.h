// The cluster that a migration writes to, and its import mode. Each of several shards is a target
// of its own, which gets the keys of its slots.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/shard/slots.h"
#include "client/cluster_client.h"
#include "client/migrate/progress.h"
#include "client/migrate/source/shards.h"
#include "client/transfer/batch_writer.h"

namespace raftkv::client {

inline constexpr char kSlotsMovedError[] =
    "slots have moved on the source since the keys were copied. Wait for 'raftkv-cli migrate' to "
    "copy all keys again, then rerun this command. If copying does not start, restart the "
    "migration";
inline constexpr char kNoMigrationError[] =
    "no migration is in progress: the cluster is not in import mode";

struct TargetLimits {
  uint64_t databases = 0;
  uint64_t entry_bytes = 0;  // max_entry_bytes
};

struct ImportStatus {
  std::string token;  // only its holder can write
  std::string source;
  Progress progress;
  std::chrono::milliseconds idle{0};  // since the last batch

  bool is_stalled() const { return idle > std::chrono::seconds(10); }
};

// Not thread-safe.
class Target {
 public:
  // Each call is retried for up to `timeout`, so it survives a failover.
  Target(std::vector<Address> nodes, std::chrono::milliseconds timeout);
  Target(Target&&) = default;
  // Returns a Target with its own connections, for another thread.
  Target clone() const { return clone(timeout_); }
  Target clone(std::chrono::milliseconds timeout) const;
  // The shards of `nodes` that have slots, by number; or just the single shard.
  static Result<std::vector<Target>> open_all(const std::vector<Address>& nodes,
                                              std::chrono::milliseconds timeout);

  bool is_shard() const { return shard_ != 0; }
  uint32_t shard() const { return shard_; }
  const SlotSet& slots() const { return slots_; }
  // "shard 2: " before the text; only the text if there are no shards.
  std::string labeled(std::string_view text) const;
  template <typename T>
  Result<T> labeled(Result<T> result) const {
    if (!result) result.error().text = labeled(result.error().text);
    return result;
  }
  bool wants(std::string_view key) const { return !is_shard() || slots_.contains(key_slot(key)); }
  // Removes the servers that have none of its slots.
  Result<Shards> own_sources(Result<Shards> shards) const;
  // About how many of their keys it wants.
  uint64_t expected_keys(const Shards& shards) const;
  // After a stop is requested, each BatchWriter of this target or of a clone fails.
  void stop_with(std::stop_token stop) { stop_ = std::move(stop); }
  std::unique_ptr<BatchWriter> make_writer(std::string token) const {
    return std::make_unique<BatchWriter>(nodes_, timeout_, std::move(token), stop_);
  }

  ClusterClient& client(uint32_t database = 0);
  // Sends a command to the leader. It must be idempotent: it is retried after an unknown outcome.
  Result<Reply> call(std::vector<std::string> args, uint32_t database = 0);

  // The leader's settings, as they were at the first call.
  Result<TargetLimits> limits();
  // The leader's databases that have keys, and their number of keys: a reply to INFO keyspace.
  Result<InfoText> keyspace();
  // Calls `visit` with each page of a SCAN of `database`. `options` follow the cursor.
  Result<> scan(uint32_t database, const std::vector<std::string>& options,
                const std::function<Result<>(std::vector<std::string>)>& visit);

  // Nothing if the cluster is not in import mode.
  Result<std::optional<ImportStatus>> import();
  // Like import(), but it is an error if no import runs.
  Result<ImportStatus> running_import();
  // Sends RAFT.IMPORT BEGIN, and returns the new token, which permits writes in import mode.
  // `previous`: the token of the import to take over; empty to begin a new import.
  Result<std::string> begin(const std::string& source, const std::string& previous);
  // Fails if the copy is complete, and a shard has another history and much fewer keys, as after a
  // restart without data. Call it with newly opened shards, before anything is copied from them.
  Result<> check_source_intact(const Shards& shards, const Progress& progress);
  // Waits until the cluster has all that the shards had written at the time of this call. By SCAN
  // that is only what the notifications have named.
  Result<ImportStatus> catch_up(Shards& shards, std::chrono::milliseconds limit);

 private:
  std::vector<Address> nodes_;
  std::chrono::milliseconds timeout_;
  uint32_t shard_ = 0;
  SlotSet slots_ = SlotSet::all();
  std::stop_token stop_;
  std::optional<TargetLimits> limits_;
  std::map<uint32_t, ClusterClient> clients_;  // by database
};

}  // namespace raftkv::client
