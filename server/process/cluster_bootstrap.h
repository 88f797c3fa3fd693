// Cluster bootstrap: the node imports a dump, founds the cluster with the other nodes in --cluster,
// or joins one. The peer transport decides (server/peer/founding.h), and this class stores the
// result. Main thread, without the consensus lock, except for the transport's callbacks.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/error.h"
#include "server/cluster/cluster_identity.h"
#include "server/health/process_status.h"
#include "server/process/data_directory.h"
#include "server/process/loop/event_reporter.h"
#include "server/process/loop/peer_loop.h"
#include "server/process/peer_network.h"
#include "server/recovery/import_rdb.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"

namespace raftkv::server {

class ClusterBootstrap {
 public:
  // The references must outlive this object.
  ClusterBootstrap(const Config& config, PeerLoop& peer_loop, const ReplicaSlot& replica,
                   DataDirectory& directory, const PeerNetwork& peers, EventReporter& events,
                   ProcessStatus& process);

  // Call this before the data directory is opened. Blocks until the file in --import_rdb is read.
  // Without such a file it imports the data of a Redis that this node replaces. The error is one
  // line for the operator. ImportRdbOptions describes the arguments.
  Result<> import_dump(std::shared_ptr<LoadMeter> meter,
                       std::function<void(storage::LoadedSnapshot)> on_imported);
  // Fails if import_dump() would refuse Redis's files. Blocks, and changes nothing.
  Result<> check_redis_files() const;
  // The digest of --import_rdb on a named node without an id. An error only prevents founding a
  // cluster.
  const Result<std::string>& import_digest() const { return import_digest_; }
  void add_peer_callbacks(PeerOptions& options);

  // Call these two twice a second. The first logs the founders that this node waits for, and exits
  // if another process runs as this node. The second restarts the process when an import is due.
  void watch_links();
  void restart_for_import();
  // See ReplicaPorts::why_rejected_by_members().
  std::string why_rejected_by_members() const;

 private:
  ImportRdbOptions import_options() const;
  void check_dump_for_founding(const ImportRdbOptions& options);

  // Under the consensus lock, in the main thread or in the standby.
  void store_founding(const Founders& founders, const std::string& id);
  void store_joining(const Founders& founders);
  void exit_as_second_cluster(uint64_t claimed_by) const;

  const Config& config_;
  PeerLoop& peer_loop_;
  const ReplicaSlot& replica_;
  DataDirectory& directory_;
  const PeerNetwork& peers_;
  EventReporter& events_;
  ProcessStatus& process_;

  Result<std::string> import_digest_;
  std::vector<uint64_t> awaited_founders_;  // as last logged
  uint64_t founded_us_ = 0;                 // by this process; under the consensus lock
};

}  // namespace raftkv::server
