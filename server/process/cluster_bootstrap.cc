#include "server/process/cluster_bootstrap.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sysexits.h>

#include <functional>
#include <mutex>
#include <utility>

#include "server/process/loop/system_clocks.h"
#include "server/process/node_storage.h"
#include "server/process/restart_process.h"
#include "server/process/startup/disk_budget.h"
#include "server/process/startup/redis_data.h"
#include "server/recovery/dump_reader.h"
#include "server/settings/name_settings.h"

namespace raftkv::server {
namespace {

// After the founding, the restart for --import_rdb waits this long, so that the other founders can
// learn of the founding from this node's handshake. Else they would import only after this node.
constexpr uint64_t kDelayBeforeImportRestartUs = 400'000;

// "n2 (connection refused) and n3"; empty if no node is awaited.
std::string awaited_founders_text(const std::vector<PeerLinkStatus>& links) {
  std::string text;
  for (const PeerLinkStatus& link : links) {
    if (!link.awaited) continue;
    const std::string why =
        link.connected ? "it has not connected to this node" : link.last_error.message();
    text += fmt::format("{}n{}", text.empty() ? "" : " and ", link.id);
    if (!why.empty()) text += fmt::format(" ({})", why);
  }
  return text;
}

}  // namespace

ClusterBootstrap::ClusterBootstrap(const Config& config, PeerLoop& peer_loop,
                                   const ReplicaSlot& replica, DataDirectory& directory,
                                   const PeerNetwork& peers, EventReporter& events,
                                   ProcessStatus& process)
    : config_(config),
      peer_loop_(peer_loop),
      replica_(replica),
      directory_(directory),
      peers_(peers),
      events_(events),
      process_(process) {}

ImportRdbOptions ClusterBootstrap::import_options() const {
  const std::string staged = staged_dump(config_.data_dir);
  return {.file = staged.empty() ? config_.import_rdb : staged,
          .data_dir = config_.data_dir,
          .node_id = config_.node_id,
          .flags = {config_.members, config_.shard_id},
          .databases = config_.replica.databases,
          .cluster_version = config_.replica.cluster_version_max,
          .shard = config_.replica.shard,
          .check_room = check_room_for_new_log};
}

Result<> ClusterBootstrap::check_redis_files() const {
  const ImportRdbOptions options = import_options();
  return config_.redis.keeps_files && options.file.empty() ? check_redis_data(config_, options)
                                                           : Result<>();
}

Result<> ClusterBootstrap::import_dump(std::shared_ptr<LoadMeter> meter,
                                       std::function<void(storage::LoadedSnapshot)> on_imported) {
  ImportRdbOptions options = import_options();
  options.meter = std::move(meter);
  options.on_imported = std::move(on_imported);
  if (!options.file.empty()) {
    options.meter->report("preparing the import", 0, 0);
  } else if (config_.redis.keeps_files) {
    RAFTKV_TRY(adopt_redis_data(config_, options));
  } else {
    explain_native_start(config_);
  }
  RAFTKV_TRY(mark_redis_style(config_));
  const std::string advice = config_.import_rdb.empty() ? "" : advice_to_restore(config_);
  const auto imported = import_rdb(options);
  if (!imported) return make_error(imported.error().code, imported.error().text + advice);
  remove_imported_dump(config_.data_dir);
  if (config_.redis.keeps_files && !options.file.empty())
    RAFTKV_TRY(adopt_redis_data(config_, options));
  if (imported->ignored && config_.named() && !imported->has_cluster) {
    check_dump_for_founding(options);
  } else if (imported->ignored) {
    events_.report(Severity::kWarning, "data",
                   fmt::format("--import_rdb={} is ignored, because this node already belongs to a "
                               "cluster. Remove the setting. To restore from this file, all nodes "
                               "must start with empty data directories{}",
                               options.file, advice));
  }
  return {};
}

// Computes the digest of --import_rdb on a named node that may yet found a cluster. An error is
// only stored: the node may join a cluster instead, and then needs no file.
void ClusterBootstrap::check_dump_for_founding(const ImportRdbOptions& options) {
  const bool may_come = config_.bootstrap.starts_with('/');
  if (may_come || why_bootstrap_is_denied(config_.bootstrap, wall_clock_us() / 1'000'000).empty()) {
    import_digest_ = check_dump(options);
  } else {
    import_digest_ = std::unexpected("--bootstrap was not in effect when this node started");
  }
}

// Restarts the process once the cluster is founded and --import_rdb is pending. The import runs
// only at startup, and this replica has started with an empty log.
void ClusterBootstrap::restart_for_import() {
  const std::lock_guard lock(peer_loop_.lock());
  if (!directory_.identity().import_pending || process_.stopping) return;
  if (monotonic_clock_us() < founded_us_ + kDelayBeforeImportRestartUs) return;
  restart_as_planned("all initial members have the same --import_rdb file");
}

void ClusterBootstrap::add_peer_callbacks(PeerOptions& options) {
  options.on_founded = std::bind_front(&ClusterBootstrap::store_founding, this);
  options.on_joined = std::bind_front(&ClusterBootstrap::store_joining, this);
  options.on_claimed = std::bind_front(&ClusterBootstrap::exit_as_second_cluster, this);
}

void ClusterBootstrap::store_founding(const Founders& founders, const std::string& id) {
  directory_.store_identity(
      founder_identity(directory_.identity(), {config_.members, id}, founders));
  founded_us_ = monotonic_clock_us();
  peer_loop_.post([this, id] {
    directory_.set_shard_id(id);
    replica_->set_shard_id(id);
    process_.awaited_founders.clear();
    events_.report(Severity::kNote, "members",
                   fmt::format("The cluster has been bootstrapped with shard ID {}.", id));
  });
}

// Stores the identity of the cluster that this node has joined. If the node is one of its founders,
// it resets its identity and exits: it needs --cluster, because the log lacks the first membership.
// The reset is safe, because the node has exchanged no Raft message yet.
void ClusterBootstrap::store_joining(const Founders& founders) {
  const storage::Identity& own = directory_.identity();
  const auto self = founders.find(own.node_id);
  if (self == founders.end() || self->second != own.incarnation) {
    return directory_.store_identity(joined_identity(own, founders));
  }
  directory_.store_identity({.node_id = own.node_id, .incarnation = own.incarnation});
  exit_because(
      "this node is an initial member of its cluster; start it with --cluster instead of --join",
      EX_CONFIG);
}

void ClusterBootstrap::exit_as_second_cluster(uint64_t claimed_by) const {
  exit_because(
      fmt::format(
          "this node bootstrapped a single-node cluster with shard ID {0}, but node {1} lists it "
          "as a member of another cluster with the same shard ID. This node is exiting. Writes "
          "made on this node were not replicated to the other cluster. If this node lost its data "
          "directory, start it with --join, a new node ID and an empty directory, then run "
          "'raftkv-cli members replace --id {2}'. If the other cluster is obsolete, stop its nodes",
          directory_.identity().shard_id, claimed_by, config_.node_id),
      EX_CONFIG);
}

void ClusterBootstrap::watch_links() {
  const std::vector<PeerLinkStatus> links = peers_.link_status();
  std::vector<uint64_t> awaited;
  for (const PeerLinkStatus& link : links) {
    if (link.awaited) awaited.push_back(link.id);
    if (link.last_error.code != PeerError::Code::kDuplicate) continue;
    exit_because(
        fmt::format("node {} detected a second process running as node {}; one of the two "
                    "processes was started from a copy of the other's data directory. This process "
                    "is exiting, although it may be the original. If this process uses the copy "
                    "and has never served clients, leave it stopped. Otherwise, stop "
                    "both processes and run: raftkv-cli members replace --id {}",
                    link.id, config_.node_id, config_.node_id),
        EX_CONFIG);
  }
  process_.awaited_founders = awaited_founders_text(links);
  if (std::exchange(awaited_founders_, awaited) == awaited || awaited.empty()) return;
  LOG(INFO) << "all nodes in --cluster must be running to bootstrap the cluster; waiting for "
            << process_.awaited_founders;
}

// Also returns the reason for which a peer refuses this node's handshake: a node that was removed
// while it was down does not find that in its own log.
std::string ClusterBootstrap::why_rejected_by_members() const {
  if (!process_.enrollment.what.empty()) return process_.enrollment.what;
  if (!process_.awaited_founders.empty()) {
    return "the cluster has not been bootstrapped yet; waiting for " + process_.awaited_founders;
  }
  for (const PeerLinkStatus& link : peers_.link_status()) {
    if (!link.last_error.is_refusal()) continue;
    return fmt::format("the connection to node {} failed: {}", link.id, link.last_error.message());
  }
  return "";
}

}  // namespace raftkv::server
