// The data directory: its lock, and the identity of the node and of the cluster that it stores.
#pragma once

#include <string>
#include <utility>

#include "base/error.h"
#include "raft/node.h"
#include "server/settings/config.h"
#include "storage/log/identity.h"

namespace raftkv::server {

class DataDirectory {
 public:
  // `config` must outlive this object.
  explicit DataDirectory(Config& config) : config_(config) {}

  // --- main thread ---------------------------------------------------------------------------

  // Creates or opens the directory. From then on, the cluster's id and its first membership in the
  // configuration are those of the directory. The errors are one line for the operator.
  Result<> open();
  // Fails if the log has entries, but neither the identity nor the log names the members.
  Result<> check_members_are_stored(const raft::RecoveredState& recovered) const;
  // Records that the directory is an old copy (raft::Status::rolled_back), so that open() refuses
  // it while it belongs to this cluster. A new leader would not notice it.
  void mark_as_rolled_back() const;
  [[noreturn]] void exit_as_rolled_back() const;
  // The main thread's copy of the id in identity(), which needs no lock.
  const std::string& shard_id() const { return shard_id_; }
  void set_shard_id(std::string id) { shard_id_ = std::move(id); }

  // --- under the consensus lock, once the loops run ------------------------------------------

  const storage::Identity& identity() const { return directory_.identity; }
  // Durable when it returns. The process exits if that fails.
  void store_identity(storage::Identity identity);

 private:
  Config& config_;
  storage::OpenedDirectory directory_;
  std::string shard_id_;
};

}  // namespace raftkv::server
