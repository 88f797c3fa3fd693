// The server's side of ReplicaPorts: it passes the replica's output to network and disk, and
// reports the replica's events to the operator. replica_ports.h says which thread calls what, and
// under which lock.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "server/health/event_watch.h"
#include "server/process/cluster_bootstrap.h"
#include "server/process/enrollment.h"
#include "server/process/graceful_shutdown.h"
#include "server/process/loop/system_clocks.h"
#include "server/process/node_persistence.h"
#include "server/process/node_storage.h"
#include "server/process/remote_servers.h"
#include "server/process/status_service.h"
#include "server/replica/core/replica_ports.h"
#include "storage/data/primitives/allocate.h"

namespace raftkv::server {

class ReplicaEnvironment final : public ReplicaPorts, public ReplicaEvents {
 public:
  // The references must outlive this object.
  ReplicaEnvironment(const Config& config, uv_loop_t* loop, PeerLoop& peer_loop,
                     const ReplicaSlot& replica, NodeStorage& storage, NodePersistence& persistence,
                     PeerNetwork& peers, ClientPorts& client_ports, Authentication& authentication,
                     StatusService& status, const ClusterBootstrap& bootstrap,
                     Enrollment& enrollment, const GracefulShutdown& shutdown, EventWatch& watch,
                     EventReporter& events);

  Mutex& consensus_lock() const override { return peer_loop_.lock(); }
  raft::MonotonicUs now_monotonic_us() override { return monotonic_clock_us(); }
  uint64_t now_wall_us() override { return wall_clock_us(); }
  size_t dataset_heap_bytes() const override { return data::heap_bytes(); }
  size_t measure_fragmented_bytes() override { return measure_fragmentation(); }

  void send(raft::Message message) override {
    consensus_lock().assert_held();
    peers_.send(message);
  }
  void load_snapshot(const raft::SnapshotMeta& meta) override { storage_.snapshots().load(meta); }
  void send_snapshot(raft::NodeId to, const raft::SnapshotMeta& meta) override {
    storage_.snapshots().send(to, meta);
  }
  void send_to_shard(const ShardNode& to, std::string envelope) override {
    peers_.shards().send(to.peer_host, to.peer_port, std::move(envelope));
  }
  bool on_process_message(raft::NodeId from, std::string_view message, uint64_t waited_us) override;
  bool clients_at_safe_point() const override { return client_ports_.at_safe_point(); }
  std::string why_rejected_by_members() const override {
    return bootstrap_.why_rejected_by_members();
  }
  std::string why_peers_impossible() const override {
    return authentication_.why_peers_impossible();
  }
  Member reached(const Member& logged) const override { return peers_.reached(logged); }
  std::shared_ptr<RemoteServer> connect_to(const RemoteServer::Target& target) override {
    return remote_servers_.connect(loop_, target);
  }

  void persist(raft::DiskWrite write) override {
    consensus_lock().assert_held();
    storage_.persist(std::move(write));
  }
  bool disk_full() const override { return storage_.disk_full(); }
  bool has_room_for_users() const override {
    return storage_.log().takes_small_writes() && !files_lost();
  }
  bool files_lost() const override { return storage_.files_lost(); }
  bool has_valid_aof() const override {
    return persistence_.dumps() && persistence_.dumps()->has_valid_aof();
  }

  void membership_changed(const MembershipStatus& membership,
                          const std::vector<Member>& members) override;
  void on_divergence(const DigestDifference& difference) override {
    storage_.record_difference(difference);
  }
  void cluster_is_newer(uint32_t version) override;
  void flush_applied(const Flush& flush) override;

  ReplicaEvents& event_log() override { return *this; }
  void leadership_changed(const raft::Status& status) override;
  void digests_undecided(raft::Index index) override;
  void log_poison_recovery(const std::string& what) override;
  void log_external_replica(bool warning, const std::string& what) override;
  void messages_lost(const std::string& from, size_t subscribers) override;
  void memory_limit_changed(raft::NodeId member, uint64_t bytes) override;
  void command_timed_out(const ClientState& client) override;
  void refused_for_size(const ClientState& client, std::string_view error) override;
  void log_clock_reset(int64_t forward_ms) override;
  void log_change_rule_warning(const std::string& what) override;
  void log_script_message(int level, std::string_view text) override;

 private:
  void compare_with_flags();
  void report_own_state(MembershipState now);

  const Config& config_;
  uv_loop_t* const loop_;
  PeerLoop& peer_loop_;
  const ReplicaSlot& replica_;
  NodeStorage& storage_;
  NodePersistence& persistence_;
  PeerNetwork& peers_;
  ClientPorts& client_ports_;
  Authentication& authentication_;
  StatusService& status_;
  const ClusterBootstrap& bootstrap_;
  Enrollment& enrollment_;
  const GracefulShutdown& shutdown_;
  EventWatch& watch_;
  EventReporter& events_;

  MembershipState own_state_ = MembershipState::kVoter;  // as last reported
  bool compared_with_flags_ = false;

  RemoteServers remote_servers_;
  uint64_t script_lines_second_ = 0;  // monotonic
  uint64_t script_lines_ = 0;         // logged in that second
};

}  // namespace raftkv::server
