// The connections of raftkv-cli shards: to one shard, and to all shards of a cluster. Each error
// names its shard. Not thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "client/admin/info_text.h"
#include "client/cluster_client.h"
#include "client/shards/core/join_plan.h"
#include "client/shards/core/shard_report.h"

namespace raftkv::client {

// The clock of a ShardReport.
std::chrono::milliseconds monotonic_ms();
// A linearizable read, which any member answers. Needs the permission for RAFT.SHARD.
Result<ShardReport> read_shard_report(ClusterClient& shard);
// True even if the listening process is stalled. Sends nothing, and waits for up to kNodeTimeout.
bool accepts_connections(const Address& address);

class ShardAdmin {
 public:
  // Reads the report. Each call is retried for up to `timeout`, so it survives a failover.
  static Result<ShardAdmin> open(std::vector<Address> nodes, std::chrono::milliseconds timeout);

  // As of the last refresh().
  const ShardReport& report() const { return report_; }
  uint32_t number() const { return report_.number; }
  const ShardRecord& record() const { return report_.record; }
  bool is_connected() const { return report_.is_connected(); }
  std::vector<Address> nodes() const { return client_addresses(report_.self); }
  std::chrono::milliseconds timeout() const { return timeout_; }

  Result<> refresh();
  // Refreshes until `done` holds. `missing` completes "shard 2 ..." if it does not in time.
  Result<> wait_until(const std::function<bool(const ShardReport&)>& done,
                      std::chrono::milliseconds limit, std::string_view missing);
  // The command must be idempotent: it is retried after an unknown outcome.
  Result<Reply> call(std::vector<std::string> args);
  Result<> learn(const Topology& topology);
  Result<std::string> setting(const std::string& name);
  // The token of the import if the shard is the target of raftkv-cli migrate; else empty.
  Result<std::string> migration_token();
  // Leaves out the definitions of users and libraries.
  Result<GroupFacts> facts();

  ClusterClient& client() { return *client_; }
  std::unexpected<Error> error(std::string_view predicate) const {
    return report_.error(predicate);
  }

 private:
  ShardAdmin() = default;

  std::unique_ptr<ClusterClient> client_;
  std::chrono::milliseconds timeout_{0};
  ShardReport report_;
};

class ClusterAdmin {
 public:
  // Connects to the shard of `nodes`, and then to all shards that any of them lists. Fails only if
  // the first can't be asked. Does not wait for the shards in `lost` to start.
  static Result<ClusterAdmin> open(std::vector<Address> nodes, std::chrono::milliseconds timeout,
                                   std::set<uint32_t> lost = {});

  // What the connected shards know together. Empty for a group that has never joined.
  const Topology& topology() const { return topology_; }
  // By number, without those that have left. An error if the shard can't be asked, or if another
  // Raft group answers at its addresses.
  std::map<uint32_t, Result<ShardAdmin>>& shards() { return shards_; }
  // Not empty if `nodes` were of a group that was replaced or removed: a sentence that says so.
  const std::string& outdated_nodes() const { return outdated_nodes_; }
  // Fails unless the shard is listed, and serves.
  Result<ShardAdmin*> serving(uint32_t number);

  // Fails if `nodes` were of a restored shard. Its data lists the addresses of the cluster that was
  // backed up, which a command for a restore drill must not change.
  Result<> check_given_nodes() const { return given_nodes_; }
  // Fails if the shards that answer leave a slot without an owner, or own one twice. Waits for a
  // handoff that is on its way.
  Result<> check_coverage();

  // Reads the reports of the shards that could be asked again. Returns the first error.
  Result<> refresh();
  // Sends `topology` to all listed shards that could be asked, shard 1 first.
  Result<> teach(const Topology& topology);

 private:
  explicit ClusterAdmin(std::chrono::milliseconds timeout) : timeout_(timeout) {}

  Result<ShardAdmin> connect(uint32_t number) const;
  void discover();
  void skip_former_group(uint32_t number);

  std::chrono::milliseconds timeout_;
  std::set<uint32_t> lost_;
  Topology topology_;
  std::map<uint32_t, Result<ShardAdmin>> shards_;
  std::string outdated_nodes_;
  Result<> given_nodes_;
};

uint64_t random_grant_token();
// Hexadecimal digits.
std::string random_id(size_t digits);

}  // namespace raftkv::client
