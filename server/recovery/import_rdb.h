// --import_rdb: an RDB file becomes the first state of a new cluster.
//
// Each founder checks its file and stores the digest in its identity. The cluster is founded only
// if all have the same digest (server/peer/founding.h). Then each writes the data as the snapshot
// of index 1 and term 1, and only after that it takes part in Raft. So that snapshot is committed:
// no voter is without it.
//
// The snapshot depends only on the file and the founders, and not on a node's clock. Keys that have
// expired are in it, and the first leader deletes them.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/error.h"
#include "server/cluster/cluster_identity.h"
#include "server/recovery/load_meter.h"
#include "storage/data/cluster_version.h"
#include "storage/data/databases.h"
#include "storage/snapshot/snapshot_loader.h"

namespace raftkv::server {

struct Dump;

struct ImportRdbOptions {
  std::string file;  // empty: none is given
  std::string data_dir;
  uint64_t node_id = 0;
  ClusterFlags flags{};
  uint32_t databases = data::Databases::kDefaultCount;
  uint32_t cluster_version = data::newest_cluster_version();
  uint32_t shard = 1;  // the file must be of this one; a cluster without shards is shard 1
  // May refuse the import before the directory is tied to the file. May be empty.
  std::function<Result<>(const std::string& data_dir, uint64_t file_bytes)> check_room{};
  // The content of `file`, if the caller has read it. Only for a single founder.
  Dump* loaded = nullptr;
  std::shared_ptr<LoadMeter> meter = std::make_shared<LoadMeter>();
  // Receives what load_snapshot() would return for the new snapshot, once that is durable. May be
  // empty.
  std::function<void(storage::LoadedSnapshot)> on_imported{};
};

struct ImportRdbReport {
  bool ignored = false;      // a file is given, but this node joins, or has its data already
  bool has_cluster = false;  // the directory had one before this call
  uint64_t keys = 0;         // that this call has imported
};

// raftkv-recover leaves its file in the data directory, so that the settings need not change.
// Returns the path of that file, which counts instead of --import_rdb; empty if there is none.
std::string staged_dump(const std::string& data_dir);
// Deletes that file, unless the directory has yet to import it.
void remove_imported_dump(const std::string& data_dir);

// Call this at each start, before the directory is opened. It does the steps that are due, blocks
// until they are durable, and logs its progress. After a crash, call it again.
//
// It refuses a directory that has founded a cluster without a file. It also refuses a file that is
// damaged or has data that RaftKV can't hold, and then creates nothing. The error is one line for
// the operator.
Result<ImportRdbReport> import_rdb(ImportRdbOptions options);

}  // namespace raftkv::server
