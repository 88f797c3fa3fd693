#include "server/process/replica_environment.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sysexits.h>

#include <algorithm>
#include <utility>

#include "base/plural.h"
#include "server/command/cluster/member_context.h"
#include "server/command/core/local_text.h"
#include "server/command/info/info.h"
#include "server/process/restart_process.h"

namespace raftkv::server {
namespace {

bool same_addresses(const Member& a, const Member& b) {
  return client_endpoint(a) == client_endpoint(b) && peer_endpoint(a) == peer_endpoint(b);
}

std::string address_update_advice(const Member& wanted) {
  return fmt::format("raftkv-cli members update --id {} --client {} --peer {}", wanted.id,
                     client_endpoint(wanted).to_string(), peer_endpoint(wanted).to_string());
}

std::string member_list_text(const std::vector<Member>& members) {
  std::string text;
  for (const Member& member : members) {
    text += fmt::format("{}{} {} {}", text.empty() ? "" : ", ", member.id,
                        member_role_text(member.role), client_endpoint(member).to_string());
  }
  return text.empty() ? "none" : text;
}

}  // namespace

ReplicaEnvironment::ReplicaEnvironment(const Config& config, uv_loop_t* loop, PeerLoop& peer_loop,
                                       const ReplicaSlot& replica, NodeStorage& storage,
                                       NodePersistence& persistence, PeerNetwork& peers,
                                       ClientPorts& client_ports, Authentication& authentication,
                                       StatusService& status, const ClusterBootstrap& bootstrap,
                                       Enrollment& enrollment, const GracefulShutdown& shutdown,
                                       EventWatch& watch, EventReporter& events)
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
      enrollment_(enrollment),
      shutdown_(shutdown),
      watch_(watch),
      events_(events) {}

bool ReplicaEnvironment::on_process_message(raft::NodeId from, std::string_view message,
                                            uint64_t waited_us) {
  if (authentication_.on_side_message(from, message)) return true;
  if (status_.monitor().on_side_message(from, message, waited_us)) return true;
  return client_ports_.on_side_message(from, message);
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
      fmt::format(
          "THE NODES' DATA HAS DIVERGED: at index {}, no majority of the nodes has the same "
          "dataset digest. This node's digest is {}. There is no way to tell which data is "
          "correct, so all nodes keep running. Compare the INFO field raft_digest_last_value "
          "across all nodes, and replace the nodes whose data you do not trust",
          index, own.last_index == index ? digest_text(own.last_value) : "unknown"));
}

void ReplicaEnvironment::cluster_is_newer(uint32_t version) {
  exit_because(
      fmt::format(
          "the cluster version is {}, but this node supports only versions up to {}. Exiting; the "
          "data is intact. Unless this node has been removed from the cluster, start it with the "
          "release that the other nodes are running",
          version, config_.replica.cluster_version_max),
      EX_CONFIG);  // packaging/raftkv.service does not restart it then
}

void ReplicaEnvironment::flush_applied(const Flush& flush) {
  persistence_.flushes().on_flush(flush);
  // Only the leader reports a flush, so that it appears once, and not when it is replayed at
  // startup.
  if (replica_->consensus().leading() && flush.index > replica_->dataset().load_until()) {
    if (auto& dumps = persistence_.dumps(); dumps && (flush.command->flags & kFlushesAllDatabases))
      dumps->on_flushall();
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
  events_.report(Severity::kWarning, "members",
                 fmt::format("messages published on {} were lost, so this node disconnected {}; "
                             "check that node and the network connection to it",
                             from, plural(subscribers, "subscriber")));
}

void ReplicaEnvironment::memory_limit_changed(raft::NodeId member, uint64_t bytes) {
  if (member == 0) {
    LOG(INFO) << "this node's maxmemory is the effective limit again";
    return;
  }
  LOG(WARNING) << "the effective maxmemory is " << human_bytes(bytes) << ", because node " << member
               << " reports a lower limit than this node's; set the same maxmemory on all nodes";
}

void ReplicaEnvironment::command_timed_out(const ClientState& client) {
  events_.report(Severity::kWarning, "data",
                 fmt::format("A command from client {} exceeded --main_thread_busy_ms, and was "
                             "aborted and rolled back.",
                             acl::Audit::client_label(client)));
}

void ReplicaEnvironment::refused_for_size(const ClientState& client, std::string_view error) {
  LOG_EVERY_T(WARNING, 1) << "a command from client " << acl::Audit::client_label(client)
                          << " was too large: " << error;
}

void ReplicaEnvironment::log_clock_reset(int64_t forward_ms) {
  events_.report(Severity::kWarning, "data",
                 fmt::format("Adjusting the cluster's time by {:+.1f} s to match the voters' "
                             "clocks. Remaining TTLs are preserved.",
                             static_cast<double>(forward_ms) / 1000));
}

void ReplicaEnvironment::log_change_rule_warning(const std::string& what) {
  events_.report(Severity::kWarning, "data", what);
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
    LOG_EVERY_T(WARNING, 10) << "scripts are logging more than " << kLinesPerSecondMax
                             << " lines per second; dropping the excess";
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

void ReplicaEnvironment::membership_changed(const MembershipStatus& membership,
                                            const std::vector<Member>& members) {
  using Phase = GracefulShutdown::Phase;
  const Phase phase = shutdown_.phase();
  // During shutdown no member is dialled any more.
  if (phase != Phase::kDraining && phase != Phase::kClosing)
    peers_.set_members(members, membership);
  peers_.refresh_member_addresses();
  if (phase == Phase::kDraining) return;
  if (!std::exchange(compared_with_flags_, true)) {
    compare_with_flags();
  } else if (membership.self != own_state_ && (membership.self == MembershipState::kLeaving ||
                                               membership.self == MembershipState::kRemoved)) {
    enrollment_.withdraw();
  }
  LOG(INFO) << fmt::format("Members as of log entry {} ({}): {}", membership.index,
                           membership_phase_text(membership), member_list_text(members));
  watch_.on_membership(membership, members, monotonic_clock_us());
  if (membership.self != own_state_) report_own_state(membership.self);
}

void ReplicaEnvironment::report_own_state(MembershipState now) {
  own_state_ = now;
  switch (now) {
    case MembershipState::kWaiting:
      if (config_.named()) break;
      LOG(INFO) << "this node is waiting to be added to the cluster with shard ID "
                << peers_.shard_id() << "; to add it, run: raftkv-cli members add --id "
                << config_.node_id << " --client " << config_.listen_host << ":"
                << config_.listen_port << " --peer " << config_.peer_host << ":"
                << config_.peer_port << " --nodes <existing members>";
      break;
    case MembershipState::kRemoved:
      events_.report(
          Severity::kWarning, "members",
          fmt::format(
              "node {} is no longer a member of the cluster, and now rejects commands with "
              "CLUSTERDOWN. {}",
              config_.node_id,
              config_.named()
                  ? "It will join as a new node when it is restarted"
                  : fmt::format("Stop it, and keep its data directory {} until 'raftkv-cli doctor' "
                                "reports that all is well. A new node must use a new ID",
                                config_.data_dir)));
      break;
    case MembershipState::kLearner:
      events_.report(Severity::kNote, "members",
                     "this node is now a learner: it replicates the log but does not vote yet");
      break;
    case MembershipState::kLeaving:
      events_.report(Severity::kNote, "members", "this node is being removed from the cluster");
      break;
    case MembershipState::kVoter:
      events_.report(Severity::kNote, "members", "this node is now a voter");
      break;
  }
}

// Warns if the flags name other members or addresses than the stored ones. The flags never change
// the members, but an operator who has edited them may expect that.
void ReplicaEnvironment::compare_with_flags() {
  const std::vector<Member>& stored = replica_->members().all();
  if (stored.empty() || config_.redis.only_standalone) return;
  const bool same = std::ranges::equal(
      stored, config_.members,
      [](const Member& a, const Member& b) { return a.id == b.id && same_addresses(a, b); });
  if (!config_.members.empty() && !same) {
    events_.report(
        Severity::kWarning, "members",
        fmt::format("The configured members ({}) differ from the membership stored on disk ({}). "
                    "The stored membership takes precedence; use 'raftkv-cli members' to change it",
                    member_list_text(config_.members), member_list_text(stored)));
  }
  const Member* known = replica_->members().find(config_.node_id);
  if (known == nullptr || same_addresses(config_.announced, *known)) return;
  const std::vector<Member> listed =
      config_.named() ? std::vector{config_.announced} : config_.members;
  const auto flagged = std::ranges::find(listed, config_.node_id, &Member::id);
  if (flagged != listed.end() && !same_addresses(*flagged, *known)) {
    events_.report(Severity::kWarning, "members",
                   fmt::format("This node's stored address is {} (peer address {}), which differs "
                               "from its configured address. If the node has moved, run: {}",
                               client_endpoint(*known).to_string(),
                               peer_endpoint(*known).to_string(), address_update_advice(*flagged)));
  } else if (known->client_port != config_.listen_port || known->peer_port != config_.peer_port) {
    LOG(WARNING) << "this node is listening on ports " << config_.listen_port << " and "
                 << config_.peer_port << ", but its stored address is "
                 << client_endpoint(*known).to_string() << " (peer address "
                 << peer_endpoint(*known).to_string()
                 << "). Unless these ports are forwarded, run: raftkv-cli members update --id "
                 << config_.node_id << " --client HOST:PORT --peer HOST:PORT";
  }
}

}  // namespace raftkv::server
