// What a replica needs from its host: network, disk, clocks and the event log.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "base/mutex.h"
#include "base/shard/topology.h"
#include "raft/node.h"
#include "server/command/core/command.h"
#include "server/command/core/host.h"
#include "server/replica/core/remote_server.h"
#include "server/replica/core/replica_events.h"
#include "server/replica/format/digest_codec.h"
#include "server/replica/format/flush.h"

namespace raftkv::server {

class ReplicaPorts {
 public:
  virtual ~ReplicaPorts() = default;
  // Guards the Raft core (shared_core.h) and the connections to the peers. send() and persist() are
  // called under it, and disk_full(), files_lost() and now_monotonic_us() may be; other threads
  // call these five, too. All other functions are called by the main thread, without the lock.
  virtual Mutex& consensus_lock() const { return consensus_lock_; }
  virtual void send(raft::Message message) = 0;
  // Submits the write to the log writer. When it is durable, the host calls
  // SharedCore::persisted().
  virtual void persist(raft::DiskWrite persist) = 0;
  // Handles a node report or a Sentinel message that `from` has sent outside of Raft, and that
  // arrived `waited_us` ago. True if it was understood.
  virtual bool on_process_message(raft::NodeId from, std::string_view message, uint64_t waited_us) {
    (void)from, (void)message, (void)waited_us;
    return false;
  }
  // False while a leadership transfer must wait, because it would close connections in the middle
  // of a transaction or pipeline. The host limits the wait, and runs a turn when it is over.
  virtual bool clients_at_safe_point() const { return true; }
  // True if the disk is full or nearly so, and no new write should be accepted. Called for each
  // write.
  virtual bool disk_full() const { return false; }
  // While disk_full(): true if the disk's reserve still has room for a change of users or of the
  // topology. A password must remain revocable, because its abuse may be what has filled the disk.
  virtual bool has_room_for_users() const { return false; }
  // True if disk_full() is true because files that a restart needs were deleted.
  virtual bool files_lost() const { return false; }
  // True if a Redis would take its append-only files for current, although writes do not reach
  // them.
  virtual bool has_valid_aof() const { return false; }
  // Work takes no time in the simulator, which uses these two to make it last. A host that has
  // postponed work must run a turn when the work may continue.
  virtual bool postpones_replay() const { return false; }
  virtual bool postpones_freeing() const { return false; }
  // data::heap_bytes() if no other replica shares the process, and otherwise 0.
  virtual size_t dataset_heap_bytes() const { return 0; }
  // measure_fragmentation() if no other replica shares the process, and otherwise 0.
  virtual size_t measure_fragmented_bytes() { return 0; }
  // Why this node can't take part: it waits for other founders, or another member refuses its
  // connections. Empty if neither is the case.
  virtual std::string why_rejected_by_members() const { return ""; }
  // Why this node can't have peers. Empty if it can.
  virtual std::string why_peers_impossible() const { return ""; }
  // Returns the member `logged`, as the log has it, with its current addresses, for redirects.
  virtual Member reached(const Member& logged) const { return logged; }
  // Sends bytes for Replica::on_shard_message() of a node in another shard. They may be lost or
  // late, but must not arrive twice.
  virtual void send_to_shard(const ShardNode& /*to*/, std::string /*envelope*/) {}
  // For MIGRATE. Null if the host can't have another such connection.
  virtual std::shared_ptr<RemoteServer> connect_to(const RemoteServer::Target&) { return nullptr; }
  virtual raft::MonotonicUs now_monotonic_us() = 0;
  virtual uint64_t now_wall_us() = 0;
  virtual ReplicaEvents& event_log() = 0;
  // Called in the first turn, when the membership changes (before anything is sent to the new
  // members), and when it is committed.
  virtual void membership_changed(const MembershipStatus& status,
                                  const std::vector<Member>& members) = 0;
  // After Replica::install(), once the old data are freed: loads the file of this snapshot, and
  // passes the state to Replica::loaded().
  virtual void load_snapshot(const raft::SnapshotMeta& meta) { (void)meta; }
  // Sends the snapshot's file to `to`. The result goes to DatasetLifecycle::snapshot_sent().
  virtual void send_snapshot(raft::NodeId to, const raft::SnapshotMeta& meta) = 0;
  // This replica's dataset differs from that of a majority, so it answers and applies nothing from
  // now on. Before this returns, the host must record durably that the next start discards the log
  // (LogStore::discard_log()) before it reads anything from it. The host stops the replica as soon
  // as DatasetLifecycle::may_be_discarded().
  virtual void on_divergence(const DigestDifference& difference) = 0;
  // The cluster has a version that this node does not support, so the replica applies nothing more.
  // The host stops it, and keeps its data for a newer release.
  virtual void cluster_is_newer(uint32_t version) {
    die("this host does not support cluster version " + std::to_string(version));
  }
  // Reports that this node has applied an entry with FLUSHALL or FLUSHDB. Called before any
  // snapshot of the flushed data begins.
  virtual void flush_applied(const Flush& flush) { (void)flush; }

 private:
  mutable Mutex consensus_lock_;
};

}  // namespace raftkv::server
