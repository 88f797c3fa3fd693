// A host for local commands, and all of its parts. It consists of plain fields, which a test sets
// as needed. At first it is member 1 of three on ports 7001 to 7003, leader of term 5, with an
// empty keyspace.
#pragma once

#include <algorithm>
#include <expected>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/command/connection/access.h"
#include "server/command/connection/client_pause.h"
#include "server/command/connection/tracking.h"
#include "server/command/core/host.h"
#include "server/command/inspection/command_timing.h"
#include "server/command/inspection/monitors.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/stats/shard_status.h"

namespace raftkv::test {

class FakeHost : public server::ClusterState,
                 public server::DatasetView,
                 public server::CommandServices,
                 public server::ClientRegistry,
                 public server::Settings,
                 public server::Persistence,
                 public server::NodeControl,
                 public server::Host {
 public:
  FakeHost() : Host{*this, *this, *this, *this, *this, *this, *this} {
    for (uint64_t id = 1; id <= 3; ++id) {
      const auto port = static_cast<uint16_t>(7000 + id);
      members_field.push_back({.id = id,
                               .client_host = "127.0.0.1",
                               .client_port = port,
                               .peer_host = "127.0.0.1",
                               .peer_port = static_cast<uint16_t>(port + 10'000)});
    }
    status_field.id = 1;
    lead(1);
    status_field.term = 5;
  }

  // Sets the leader that this node knows of; 0: none. If it is the node itself, the other members
  // become its followers.
  void lead(uint64_t id) {
    status_field.leader = id;
    status_field.role = id == status_field.id ? raft::Role::kLeader : raft::Role::kFollower;
    status_field.peers.clear();
    if (status_field.role != raft::Role::kLeader) return;
    for (const server::Member& member : members_field) {
      if (member.id == status_field.id) continue;
      raft::PeerStatus peer;
      peer.id = member.id;
      peer.active = true;
      status_field.peers.push_back(peer);
    }
  }

  raft::Status raft_status() const override { return status_field; }
  uint64_t self_id() const override { return status_field.id; }
  const std::vector<server::Member>& members() const override { return members_field; }
  server::MembershipStatus membership() const override { return membership_field; }
  const std::string& shard_id() const override { return shard_id_field; }
  const std::string& run_id() const override { return run_id_field; }

  const data::Databases& databases() const override { return databases_field; }
  uint32_t database_count() const override { return databases_field.count(); }
  uint64_t applied_index() const override { return applied_field; }
  uint64_t log_time_us() const override { return log_time_us_field; }
  uint64_t snapshot_index() const override { return snapshot_field; }
  bool loading() const override { return loading_field; }
  server::MemoryStats memory() const override { return memory_field; }
  server::ShardStatus shard() const override { return {}; }
  server::Subscriptions& subscriptions() override { return *subscriptions_field; }
  server::Tracking& tracking() override { return *tracking_field; }

  server::Stats& stats() override { return stats_field; }
  const server::EventLog& events() const override { return events_field; }
  std::vector<server::Finding> cluster_findings() const override { return findings_field; }
  server::DiskStats disk() const override { return disk_field; }
  std::optional<server::PeerTraffic> peer_traffic() const override { return traffic_field; }

  uint64_t wall_us() const override { return wall_us_field; }
  uint64_t monotonic_us() const override { return monotonic_us_field; }
  uint64_t started_monotonic_us() const override { return started_us_field; }

  void for_each(const std::function<void(const server::ClientState&)>& visit) const override {
    for (const auto& [id, client] : clients_field) visit(client);
  }
  const server::ClientState* find(uint64_t id) const override {
    const auto found = clients_field.find(id);
    return found == clients_field.end() ? nullptr : &found->second;
  }
  size_t count() const override { return clients_field.size(); }
  size_t blocked_client_count() const override { return blocked_field; }
  bool kill(uint64_t id) override {
    if (clients_field.erase(id) == 0) return false;
    killed_field.push_back(id);
    return true;
  }

  server::ClientPause& client_pause() override { return pause_field; }
  server::Monitors& monitors() override { return monitors_field; }
  server::CommandTiming& command_timing() override { return timing_field; }

  server::acl::Access& access() override { return *access_field; }
  void require_password(std::string_view password) {
    access().set_passwords({.default_user_hashes = {server::acl::hash_password(password)}});
  }
  Result<std::string> read_acl_file() const override {
    return acl_file_field.empty() ? Settings::read_acl_file() : acl_file_field;
  }

  std::vector<server::Setting> matching(const server::SettingFilter& wanted) const override {
    std::vector<server::Setting> found = settings_field;
    std::erase_if(found, [&](const server::Setting& setting) { return !wanted(setting.name); });
    return found;
  }
  server::NumericSettings numbers() const override { return numbers_field; }
  std::expected<void, server::SettingError> change(
      std::span<const server::SettingChange> changes) override {
    for (const server::SettingChange& change : changes) {
      if (change.value != "bad") continue;
      return std::unexpected(
          server::SettingError{change.name, "argument couldn't be parsed into an integer"});
    }
    for (const server::SettingChange& change : changes) {
      for (server::Setting& setting : settings_field) {
        if (setting.name == change.name) setting.value = change.value;
      }
    }
    return {};
  }

  server::SnapshotStatus snapshot_status() const override { return snapshots_field; }
  server::DigestStatus digest_status() const override { return digests_field; }
  std::optional<server::LoadStatus> load_progress() const override { return load_field; }
  bool request_snapshot() override {
    ++snapshot_requests_field;
    return something_to_save_field;
  }

  Result<server::SnapshotFileInfo> snapshot_file() override { return snapshot_file_field; }
  Result<std::string> read_snapshot(uint64_t index, uint64_t term, uint64_t offset,
                                    uint64_t count) override {
    snapshot_reads_field.push_back({index, term, offset, count});
    return snapshot_bytes_field;
  }

  bool transfer_leadership(uint64_t target) override {
    transfers_field.push_back(target);
    return true;
  }
  void request_shutdown(const server::ShutdownRequest&) override { ++shutdowns_field; }

  raft::Status status_field;
  std::vector<server::Member> members_field;
  server::MembershipStatus membership_field;
  std::string shard_id_field = std::string(40, 'c');
  std::string run_id_field = std::string(40, 'd');
  data::Databases databases_field{1};
  data::Keyspace& keyspace_field = databases_field.at(0);
  uint64_t applied_field = 0;
  uint64_t log_time_us_field = 0;
  uint64_t snapshot_field = 0;
  bool loading_field = false;
  server::Subscriptions own_subscriptions;
  server::Subscriptions* subscriptions_field = &own_subscriptions;
  server::Tracking own_tracking;
  server::Tracking* tracking_field = &own_tracking;
  server::SnapshotStatus snapshots_field;
  server::DigestStatus digests_field;
  std::optional<server::LoadStatus> load_field;
  int snapshot_requests_field = 0;
  bool something_to_save_field = true;
  Result<server::SnapshotFileInfo> snapshot_file_field;
  Result<std::string> snapshot_bytes_field;
  std::vector<std::vector<uint64_t>> snapshot_reads_field;
  server::Stats stats_field;
  server::EventLog events_field;
  std::vector<server::Finding> findings_field;
  server::DiskStats disk_field;
  server::MemoryStats memory_field;
  std::optional<server::PeerTraffic> traffic_field;
  uint64_t wall_us_field = 1'700'000'000'123'456;
  uint64_t monotonic_us_field = 500'000'000;
  uint64_t started_us_field = 100'000'000;
  std::map<uint64_t, server::ClientState> clients_field;
  size_t blocked_field = 0;
  std::vector<uint64_t> killed_field;
  server::ClientPause pause_field;
  server::CommandTiming timing_field;
  server::Monitors monitors_field;
  server::acl::Users users_field;
  server::acl::Access own_access{users_field};
  server::acl::Access* access_field = &own_access;  // that of the replica, if there is one
  std::string acl_file_field;
  std::vector<server::Setting> settings_field;
  server::NumericSettings numbers_field{.client_port = 7001, .clients_max = 10'000};
  std::vector<uint64_t> transfers_field;
  int shutdowns_field = 0;
};

}  // namespace raftkv::test
