#include "server/process/replica_environment.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sysexits.h>
#include <utility>

#include "server/command/core/local_text.h"
#include "server/command/info/info.h"
#include "server/process/restart_process.h"

namespace raftkv::server {

ReplicaEnvironment::ReplicaEnvironment(const Config& config, uv_loop_t* loop, PeerLoop& peer_loop,
                                       const ReplicaSlot& replica, NodeStorage& storage,
                                       NodePersistence& persistence, PeerNetwork& peers,
                                       ClientPorts& client_ports, Authentication& authentication,
                                       StatusService& status, const ClusterBootstrap& bootstrap,
                                       MembershipWatch& membership, EventWatch& watch,
                                       EventReporter& events)
    : config_(config),
      loop_(loop),
      peer_loop_(peer_loop),
      replica_(replica),
      storage_(storage),
      persistence_(persistence),
      peers_(peers),
      client_ports_(client_ports),
      authentication_(authentication),
      status_(status),
      bootstrap_(bootstrap),
      membership_(membership),
      watch_(watch),
      events_(events) {}

bool ReplicaEnvironment::on_process_message(raft::NodeId from, std::string_view message,
                                            uint64_t waited_us) {
  if (authentication_.on_side_message(from, message)) return true;
  if (status_.monitor().on_side_message(from, message, waited_us)) return true;
  auto& sentinel = client_ports_.sentinel();
  return sentinel && sentinel->on_side_message(from, message);
}

void ReplicaEnvironment::leadership_changed(const raft::Status& status) {
  LOG(INFO) << "term " << status.term << ": " << raft::role_name(status.role)
            << (status.leader == 0 ? std::string(", no leader known")
                                   : fmt::format(", leader {}", status.leader))
            << ", last index " << status.last << ", commit " << status.commit;
}

void ReplicaEnvironment::digests_undecided(raft::Index index) {
  const DigestStatus& own = replica_->digests().status();
  events_.report(
      Severity::kError, "data",
      fmt::format("THE DATA OF THE NODES DIFFER: at index {} no majority has the same. This node's "
                  "digest is {}. Nobody can tell whose data are right, so all nodes go on: compare "
                  "raft_digest_last_value in the INFO of all nodes, and replace those whose data "
                  "you do not trust",
                  index, own.last_index == index ? digest_text(own.last_value) : "not known"));
}

void ReplicaEnvironment::cluster_is_newer(uint32_t version) {
  exit_because(fmt::format("the cluster has version {}, but this node supports only up to {}, so "
                           "it exits. Its data are unharmed: start it with the release that the "
                           "other nodes run",
                           version, config_.replica.cluster_version_max),
               EX_CONFIG);  // packaging/raftkv.service does not restart it then
}

void ReplicaEnvironment::flush_applied(const Flush& flush) {
  persistence_.flushes().on_flush(flush);
  // Only the leader reports a flush, so that it appears once, and not when it is replayed at
  // startup.
  if (replica_->consensus().leading() && flush.index > replica_->dataset().load_until()) {
    watch_.on_flush(upper_word(flush.command->name), flush.client, flush.index,
                    replica_->monotonic_us());
  }
}

void ReplicaEnvironment::log_poison_recovery(const std::string& what) {
  events_.report(Severity::kWarning, "data", what);
}

void ReplicaEnvironment::log_external_replica(bool warning, const std::string& what) {
  events_.report(warning ? Severity::kWarning : Severity::kNote, "replicas", what);
}

void ReplicaEnvironment::messages_lost(const std::string& from, size_t subscribers) {
  events_.report(
      Severity::kWarning, "members",
      fmt::format("messages that were published on {} did not arrive, so this node has "
                  "disconnected its subscribers ({}); check that node and the network to it",
                  from, subscribers));
}

void ReplicaEnvironment::command_timed_out(const ClientState& client) {
  events_.report(Severity::kWarning, "data",
                 fmt::format("A command of the client {} was stopped after --main_thread_busy_ms, "
                             "and has changed nothing.",
                             acl::Audit::client_label(client)));
}

void ReplicaEnvironment::log_script_message(int level, std::string_view text) {
  constexpr size_t kBytesMax = 1024;
  constexpr int kWarning = 3;
  constexpr int kNotice = 2;
  // A flood would make the journal drop lines of the audit trail, or a rotation delete them.
  constexpr uint64_t kLinesPerSecondMax = 100;
  if (level < kNotice && !VLOG_IS_ON(1)) return;
  const uint64_t second = replica_->monotonic_us() / 1'000'000;
  if (std::exchange(script_lines_second_, second) != second) script_lines_ = 0;
  if (++script_lines_ > kLinesPerSecondMax) {
    LOG_EVERY_T(WARNING, 10) << "scripts log more than " << kLinesPerSecondMax
                             << " lines a second; the others are dropped";
    return;
  }
  text = text.substr(0, kBytesMax);
  if (level >= kWarning) {
    LOG(WARNING) << "script: " << text;
  } else if (level == kNotice) {
    LOG(INFO) << "script: " << text;
  } else {
    VLOG(1) << "script: " << text;
  }
}

}  // namespace raftkv::server
