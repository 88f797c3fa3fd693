// The Host of a simulated node. The replica provides the same parts as in the server. A simulated
// process has no list of clients, no settings and no files.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "server/command/core/host.h"
#include "server/replica/replica_views.h"
#include "tests/sim/world.h"

namespace raftkv::sim {

class SimHost final : private server::ReplicaClusterState,
                      private server::ClientRegistry,
                      private server::Settings,
                      private server::NodeControl {
 public:
  // The references must outlive this object.
  SimHost(const World& world, const server::ReplicaSlot& replica, const std::string& shard_id,
          const std::string& run_id, server::Stats& stats)
      : ReplicaClusterState(replica),
        world_(world),
        shard_id_(shard_id),
        run_id_(run_id),
        stats_(stats) {}
  SimHost(const SimHost&) = delete;
  SimHost& operator=(const SimHost&) = delete;

  server::Host& get() { return host_; }

 private:
  // ClusterState
  const std::string& shard_id() const override { return shard_id_; }
  const std::vector<server::Member>& members() const override { return replica_->members().all(); }

  // ClientRegistry
  void for_each(const std::function<void(const server::ClientState&)>&) const override {}
  const server::ClientState* find(uint64_t) const override { return nullptr; }
  size_t count() const override { return 0; }
  bool kill(uint64_t) override { return false; }

  // Settings
  std::vector<server::Setting> matching(const server::SettingFilter&) const override { return {}; }
  server::NumericSettings numbers() const override { return {}; }
  std::expected<void, server::SettingError> change(
      std::span<const server::SettingChange> changes) override {
    if (changes.empty()) return {};
    return std::unexpected(server::SettingError{changes.front().name, "no settings here"});
  }

  // NodeControl
  const std::string& run_id() const override { return run_id_; }
  uint64_t wall_us() const override { return world_.now_us(); }
  uint64_t monotonic_us() const override { return world_.now_us(); }
  uint64_t started_monotonic_us() const override { return 0; }
  server::Stats& stats() override { return stats_; }
  const server::EventLog& events() const override { return events_; }
  void request_shutdown(const server::ShutdownRequest&) override {}

  const World& world_;
  const std::string& shard_id_;
  const std::string& run_id_;
  server::Stats& stats_;
  server::EventLog events_;
  server::ReplicaDatasetView dataset_{replica_};
  server::ReplicaCommandServices services_{replica_};
  server::Persistence persistence_;
  server::Host host_{.cluster = *this,
                     .dataset = dataset_,
                     .services = services_,
                     .clients = *this,
                     .settings = *this,
                     .persistence = persistence_,
                     .node = *this};
};

}  // namespace raftkv::sim
