// The parts of Host (server/command/core/host.h) that a replica provides. The server and the
// simulator share them. Main thread, without the consensus lock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "server/command/core/cluster_state.h"
#include "server/command/core/command_services.h"
#include "server/command/core/dataset_view.h"
#include "server/replica/replica.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {

// Holds the replica of a node. A node binds its ports before it recovers its log, so objects that
// are older than the replica refer to this. They must not use the replica while the slot is empty.
using ReplicaSlot = std::unique_ptr<Replica>;

// A subclass adds what the replica does not know: the shard ID, and the members' addresses.
class ReplicaClusterState : public ClusterState {
 public:
  explicit ReplicaClusterState(const ReplicaSlot& replica) : replica_(replica) {}

  uint64_t self_id() const override { return replica_->options().raft.id; }
  raft::Status raft_status() const override { return replica_->consensus().status(); }
  MembershipStatus membership() const override { return replica_->members().status(); }
  VersionStatus versions() const override { return replica_->versions().status(); }
  int64_t clock_skew_us() const override { return replica_->clock_sync().skew_us(); }
  std::span<const ShardLink> shard_links() const override { return replica_->gossip().links(); }
  bool transfer_leadership(uint64_t target) override {
    return replica_->leadership().transfer(target);
  }
  bool transferring_leadership() const override { return replica_->leadership().transferring(); }

 protected:
  const ReplicaSlot& replica_;
};

class ReplicaDatasetView final : public DatasetView {
 public:
  explicit ReplicaDatasetView(const ReplicaSlot& replica) : replica_(replica) {}

  const data::Databases& databases() const override { return replica_->state().databases(); }
  uint32_t database_count() const override { return replica_->state().database_count(); }
  uint64_t applied_index() const override { return replica_->state().applied_index(); }
  uint64_t log_time_us() const override { return replica_->state().log_time_us(); }
  bool loading() const override { return replica_->dataset().loading(); }
  MemoryStats memory() const override;
  SessionStats sessions() const override;
  ScriptStats script_stats() const override { return replica_->state().script_stats(); }
  std::string import_source() const override {
    return replica_->state().in_import_mode() ? replica_->state().import().source() : "";
  }
  ShardStatus shard() const override;
  std::vector<ChangeStreamStatus> change_streams() const override {
    return replica_->state().change_streams(replica_->consensus().log_now_ms());
  }
  EventClasses notified_events() const override { return replica_->state().settings().events; }

 private:
  const ReplicaSlot& replica_;
};

class ReplicaCommandServices final : public CommandServices {
 public:
  explicit ReplicaCommandServices(const ReplicaSlot& replica) : replica_(replica) {}

  acl::Access& access() override { return replica_->access(); }
  Subscriptions& subscriptions() override { return replica_->pub_sub().subscriptions(); }
  Tracking& tracking() override { return replica_->observers().tracking(); }
  Monitors& monitors() override { return replica_->monitors(); }
  ClientPause& client_pause() override { return replica_->pause(); }
  CommandTiming& command_timing() override { return replica_->state().timing(); }
  size_t blocked_client_count() const override { return replica_->blocked_count(); }
  ObservedKeys observed_keys() const override;
  std::vector<ExternalReplicaStatus> external_replicas() const override {
    return replica_->feed().replicas();
  }
  const RunningScript* running_script() const override {
    return replica_->executor().scripts().running();
  }
  void kill_script() override { replica_->executor().scripts().kill(); }
  void set_active_expiry(bool on) override { replica_->executor().set_active_expiry(on); }

 private:
  const ReplicaSlot& replica_;
};

}  // namespace raftkv::server
