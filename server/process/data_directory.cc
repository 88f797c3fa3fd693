#include "server/process/data_directory.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sysexits.h>
#include <xxhash.h>

#include <fstream>

#include "server/cluster/cluster_identity.h"
#include "server/command/cluster/member_context.h"
#include "server/process/restart_process.h"
#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

constexpr char kRolledBackFile[] = "/rolled-back";  // has the cluster's id

// Returns an incarnation (the random id of a data directory) whose low bits are a hash of the
// node's name. Otherwise machines cloned from a node that has not joined yet would share one
// incarnation, and all would get the same node id.
uint64_t incarnation_for(const std::string& name, const storage::Identity& empty) {
  constexpr uint64_t kNameBits = 0xffff;
  const uint64_t tag = XXH3_64bits(name.data(), name.size()) & kNameBits;
  if ((empty.incarnation & kNameBits) == tag) return empty.incarnation;
  return (new_identity(empty.node_id).incarnation & ~kNameBits) | tag;
}

}  // namespace

Result<> DataDirectory::open() {
  auto directory =
      RAFTKV_TRY(storage::open_data_directory(config_.data_dir, new_identity(config_.node_id)));
  directory_ = std::move(directory);
  auto identity = identity_at_start(directory_.identity, {config_.members, config_.shard_id});
  if (!identity) {
    return std::unexpected(
        fmt::format("the data directory {} {}", config_.data_dir, identity.error().text));
  }
  if (config_.named() && !identity->has_cluster()) {
    identity->incarnation = incarnation_for(config_.node_name, *identity);
  }
  if (*identity != directory_.identity) {
    RAFTKV_TRY(storage::rewrite_identity(config_.data_dir, *identity));
    directory_.identity = *std::move(identity);
  }
  config_.replica.raft.bootstrap =
      bootstrap_membership(first_members(directory_.identity, config_.members));
  config_.replica.snapshots.shard_id = shard_id_ = directory_.identity.shard_id;
  if (std::string id; std::ifstream(config_.data_dir + kRolledBackFile) >> id && id == shard_id_) {
    exit_as_rolled_back();
  }
  return {};
}

void DataDirectory::mark_as_rolled_back() const {
  const auto written =
      storage::replace_file(config_.data_dir + kRolledBackFile, shard_id_ + "\n", 0600);
  if (!written) LOG(ERROR) << written.error();
}

void DataDirectory::exit_as_rolled_back() const {
  exit_because(
      fmt::format("the data directory {0} is missing writes that node {1} acknowledged: either it "
                  "is an outdated copy, such as a restored volume snapshot, or the disk lost "
                  "synced data. Exiting without changing any data. Start the node with its most "
                  "recent data directory if that still exists. Otherwise, add the node back as a "
                  "new member with an empty directory: raftkv-cli members replace --id {1}",
                  config_.data_dir, config_.node_id),
      EX_CONFIG);
}

// Refuses a log whose members are stored nowhere: taking them from the flags could lose data.
Result<> DataDirectory::check_members_are_stored(const raft::RecoveredState& recovered) const {
  const bool stored = !first_members(directory_.identity, {}).empty() ||
                      recovered.snapshot.index != 0 || !recovered.memberships.empty();
  if (stored || recovered.last_index == 0 || config_.may_join()) return {};
  return std::unexpected(
      fmt::format("the data directory {} contains a log but no membership information. If this "
                  "node was being added, restart it with --join",
                  config_.data_dir));
}

// Blocks the loop for a sync, which delays nobody: this node serves nothing yet.
void DataDirectory::store_identity(storage::Identity identity) {
  directory_.identity = std::move(identity);
  if (auto stored = storage::rewrite_identity(config_.data_dir, directory_.identity); !stored) {
    exit_because(stored.error().text + ". Restart this node once the problem is fixed", EX_IOERR);
  }
}

}  // namespace raftkv::server
