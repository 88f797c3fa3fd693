// INFO's sections about the cluster: Replication, Cluster, Raft.

#include <algorithm>

#include "base/machine_id.h"
#include "server/command/cluster/cluster_view.h"
#include "server/command/cluster/member_context.h"
#include "server/command/info/info.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {
namespace {

const char* role_text(raft::Role role) {
  switch (role) {
    case raft::Role::kFollower:
      return "follower";
    case raft::Role::kPreCandidate:
      return "precandidate";
    case raft::Role::kCandidate:
      return "candidate";
    case raft::Role::kLeader:
      return "leader";
  }
  return "unknown";
}

const ClusterViewNode* find_node(const ClusterView& view, uint64_t id) {
  const auto found = std::ranges::find(view.nodes, id, &ClusterViewNode::id);
  return found == view.nodes.end() ? nullptr : &*found;
}

// Like Redis, this lists only connected replicas. The section "Raft" lists the others, too.
void write_replicas(const ClusterView& view, const raft::Status& status, InfoText& text) {
  const auto active = [](const raft::PeerStatus& peer) { return peer.active; };
  text.field("connected_slaves", std::ranges::count_if(status.peers, active));
  int number = 0;
  for (const raft::PeerStatus& peer : status.peers) {
    const ClusterViewNode* node = find_node(view, peer.id);
    if (!peer.active || !node) continue;
    text.field(fmt::format("slave{}", number++),
               fmt::format("ip={},port={},state=online,offset={},lag={}", node->host, node->port,
                           peer.match, peer.silent_us / 1'000'000));
  }
}

// Lists the Redis or Valkey servers that follow by SYNC or PSYNC. They are not shown as "slaveN",
// because clients would then read from them, and a Sentinel might promote one.
void write_external_replicas(const CommandServices& services, InfoText& text) {
  const std::vector<ExternalReplicaStatus> replicas = services.external_replicas();
  text.field("external_replicas", replicas.size());
  int number = 0;
  for (const ExternalReplicaStatus& replica : replicas) {
    text.field(fmt::format("external_replica{}", number++),
               fmt::format("ip={},port={},state={},offset={},lag_bytes={}", replica.host,
                           replica.port, replica.state, replica.offset, replica.lag_bytes));
  }
}

void write_master(const Address& master, const Host& host, InfoText& text) {
  if (!master.host.empty()) {
    text.field("master_host", master.host);
    text.field("master_port", master.port);
    text.field("master_link_status", "up");
    text.field("master_last_io_seconds_ago", 0);  // a silent leader is soon forgotten
  } else {
    text.field("master_link_status", "down");
    text.field("master_last_io_seconds_ago", -1);
  }
  text.field("master_sync_in_progress", 0);
  text.field("slave_read_repl_offset", host.dataset.applied_index());
  text.field("slave_repl_offset", host.dataset.applied_index());
  text.field("slave_priority", 100);
  text.field("slave_read_only", 1);
  text.field("replica_announced", 1);
  text.field("connected_slaves", 0);
}

// Bucket i counts syncs shorter than 100 us * 2^i; the last bucket counts all longer ones.
std::string histogram_text(const std::vector<uint64_t>& counts) {
  std::string text;
  for (size_t i = 0; i < counts.size(); ++i) {
    if (i > 0) text += ',';
    if (i + 1 == counts.size()) {
      text += fmt::format("more={}", counts[i]);
    } else {
      text += fmt::format("{}us={}", uint64_t{100} << i, counts[i]);
    }
  }
  return text;
}

const char* membership_state_text(MembershipState self) {
  switch (self) {
    case MembershipState::kVoter:
      return "voter";
    case MembershipState::kLearner:
      return "learner";
    case MembershipState::kLeaving:
      return "leaving";
    case MembershipState::kWaiting:
      return "waiting";
    case MembershipState::kRemoved:
      return "removed";
  }
  return "unknown";
}

void write_shard(const ShardStatus& shard, InfoText& text) {
  const ShardRecord& record = shard.record;
  // The last shard has got the slots of the others, so this also matters for its backup.
  if (record.number != 0) {
    text.field("raft_shard_gained_time_ms",
               record.topology.slots.newest(record.owned()).handoff_ms);
  }
  if (shard.phase == ShardPhase::kSingle) return;
  text.field("raft_shard", shard.number);
  text.field("raft_shard_phase", name_of(shard.phase));
  text.field("raft_shard_outdated", record.replaced ? 1 : 0);
  text.field("raft_cluster_id", record.topology.cluster_id);
  text.field("raft_shard_slots", record.topology.slots.slots_of(shard.number).size());
  text.field("raft_shard_importing_slots", record.importing.size());
  text.field("raft_shard_cleaning", record.cleaning ? 1 : 0);
  text.field("raft_shard_shared_version", record.shared_version);
  text.field("raft_shard_machine", machine_id());  // raftkv-cli doctor adds up maxmemory by it
  if (shard.phase == ShardPhase::kWaiting || shard.phase == ShardPhase::kDetached) return;
  for (const uint32_t number : record.topology.live_shards()) {
    const ShardInfo& info = *record.topology.find(number);
    const auto address = [](const ShardNode& node) {
      return fmt::format("{}:{}", node.client_host, node.client_port);
    };
    std::string nodes;
    for (const ShardNode& node : info.nodes) nodes += (nodes.empty() ? "" : ";") + address(node);
    text.field(fmt::format("raft_shard{}", number),
               fmt::format("shard_id={},slots={},leader={},nodes={}", info.shard_id,
                           record.topology.slots.slots_of(number).text(';'),
                           address(info.leader_node()), nodes));
  }
}

void write_raft_members(const ClusterState& cluster, InfoText& text) {
  const MembershipStatus membership = cluster.membership();
  const std::vector<Member>& members = cluster.members();
  text.field("raft_members", members.size());
  text.field("raft_voters", std::ranges::count(members, MemberRole::kVoter, &Member::role));
  text.field("raft_membership", membership_state_text(membership.self));
  text.field("raft_membership_index", membership.index);
  text.field("raft_membership_phase", membership_phase_text(membership));
  int number = 0;
  for (const Member& member : members) {
    text.field(
        fmt::format("raft_member{}", number++),
        fmt::format("id={},role={},addr={},peer_addr={}", member.id, member_role_text(member.role),
                    client_endpoint(member).to_string(), peer_endpoint(member).to_string()));
  }
}

// The text of an error may have several lines, but a field of INFO has only one.
std::string one_line(std::string text) {
  std::ranges::replace_if(text, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  return text;
}

void write_raft_snapshots(const Host& host, InfoText& text) {
  const SnapshotStatus snapshots = host.persistence.snapshot_status();
  text.field("raft_snapshots_taken", snapshots.saves);
  text.field("raft_snapshots_failed", snapshots.failures);
  text.field("raft_snapshots_installed", snapshots.installs);
  text.field("raft_snapshot_bytes", snapshots.bytes);
  text.field("raft_snapshot_in_progress", snapshots.in_progress || snapshots.requested ? 1 : 0);
  text.field("raft_snapshot_last_error", one_line(snapshots.error));
  const raft::Status status = host.cluster.raft_status();
  text.field("raft_repairing", status.repairing ? 1 : 0);
}

void write_raft_backups(const BackupsStatus& backups, InfoText& text) {
  const auto age = [](std::optional<uint64_t> s) { return s ? static_cast<int64_t>(*s) : -1; };
  text.field("raft_backup_first_time", backups.first_unix_s);
  text.field("raft_backup_age_seconds", age(backups.newest(&BackupStatus::age_s)));
  text.field("raft_backup_verified_age_seconds",
             age(backups.newest(&BackupStatus::verified_age_s)));
  const BackupStatus* longest = backups.longest();
  text.field("raft_backup_window_seconds", longest ? age(longest->window_s) : -1);
  text.field("raft_backup_gaps", longest ? longest->gaps : 0);
  text.field("raft_backups_expected", std::ranges::count_if(backups.all, &BackupStatus::max_age_s));
  text.field("raft_backups_failing", std::ranges::count_if(backups.all, &BackupStatus::is_failing));
  for (size_t i = 0; const BackupStatus& backup : backups.all) {
    text.field(
        fmt::format("raft_backup{}", i++),
        fmt::format("age={},max_age={},verified_age={},window={},gaps={},failing={:d},location={}",
                    age(backup.age_s), backup.max_age_s, age(backup.verified_age_s),
                    age(backup.window_s), backup.gaps, backup.is_failing(), backup.location));
  }
}

void write_raft_digests(const Persistence& persistence, InfoText& text) {
  const DigestStatus digests = persistence.digest_status();
  text.field("raft_digest_in_progress", digests.in_progress ? 1 : 0);
  text.field("raft_digest_checks", digests.checks);
  text.field("raft_digest_last_index", digests.last_index);
  text.field("raft_digest_last_value",
             digests.last_index == 0 ? "" : digest_text(digests.last_value));
  text.field("raft_digest_last_ok_index", digests.last_ok_index);
  text.field("raft_digest_last_ok_time", digests.last_ok_wall_us / 1'000'000);
  text.field("raft_digest_mismatches", digests.mismatches);
  text.field("raft_digest_last_mismatch", one_line(digests.last_mismatch));
  text.field("raft_digest_skipped", digests.skipped);
  text.field("raft_digest_undecided", digests.undecided);
}

void write_raft_peers(const ClusterView& view, const raft::Status& status, InfoText& text) {
  int number = 0;
  for (const raft::PeerStatus& peer : status.peers) {
    const ClusterViewNode* node = find_node(view, peer.id);
    text.record(fmt::format("raft_peer{}", number++), {"raft_peer", std::to_string(peer.id)},
                {{"id", peer.id},
                 {"addr", node ? client_address(*node) : ""},
                 {"role", peer.learner ? "learner" : "voter"},
                 {"match", peer.match},
                 {"next", peer.next},
                 {"lag", status.last - std::min(status.last, peer.match)},
                 {"active", uint64_t{peer.active}},
                 {"silent_ms", peer.silent_us / 1000},
                 {"inflight", peer.inflight_messages}});
  }
}

}  // namespace

std::string digest_text(const data::Keyspace::Digest& digest) {
  return fmt::format("{:016x}{:016x}", digest.high, digest.low);
}

void write_info_replication(const InfoSource& source, InfoText& text) {
  const Host& host = source.host;
  const raft::Status status = host.cluster.raft_status();
  if (const std::optional<Address> master = shown_master(host, source.client)) {
    text.field("role", "slave");
    write_master(*master, host, text);
  } else {
    text.field("role", "master");
    write_replicas(view_cluster(host, source.client), status, text);
  }
  write_external_replicas(host.services, text);
  const DiskStats disk = host.persistence.disk();
  text.field("master_failover_state",
             status.transfer_target != 0 ? "failover-in-progress" : "no-failover");
  text.field("master_replid", host.cluster.shard_id());
  text.field("master_replid2", std::string(40, '0'));
  text.field("master_repl_offset", status.commit);
  text.field("second_repl_offset", -1);
  text.field("repl_backlog_active", 1);
  text.field("repl_backlog_size", disk.log_bytes);
  text.field("repl_backlog_first_byte_offset", disk.first_index);
  text.field(
      "repl_backlog_histlen",
      disk.first_index == 0 ? 0 : status.last + 1 - std::min(status.last + 1, disk.first_index));
}

void write_info_cluster(const InfoSource& source, InfoText& text) {
  text.field("cluster_enabled", source.client.standalone ? 0 : 1);
}

void write_info_raft(const InfoSource& source, InfoText& text) {
  Host& host = source.host;
  const raft::Status status = host.cluster.raft_status();
  const ClusterView view = view_cluster(host, source.client);
  const DiskStats disk = host.persistence.disk();
  const Stats& stats = host.node.stats();
  text.field("raft_node_id", host.cluster.self_id());
  text.field("raft_shard_id", host.cluster.shard_id());
  const VersionStatus versions = host.cluster.versions();
  text.field("raft_cluster_version", versions.cluster);
  text.field("raft_cluster_version_supported", versions.own);
  text.field("raft_import_source", host.dataset.import_source());
  write_shard(host.dataset.shard(), text);
  write_raft_members(host.cluster, text);
  text.field("raft_role", role_text(status.role));
  text.field("raft_term", status.term);
  text.field("raft_leader_id", status.leader);
  text.field("raft_leader_addr", view.has_leader ? client_address(*view.leader()) : "");
  text.field("raft_commit_index", status.commit);
  text.field("raft_applied_index", host.dataset.applied_index());
  text.field("raft_last_index", status.last);
  text.field("raft_last_term", status.last_term);
  text.field("raft_durable_index", status.durable);
  text.field("raft_snapshot_index", host.persistence.snapshot_index());
  text.field("raft_first_index", disk.first_index);
  write_raft_snapshots(host, text);
  write_raft_backups(host.persistence.backups(), text);
  write_raft_digests(host.persistence, text);
  text.field("raft_log_bytes", disk.log_bytes);
  text.field("raft_disk_full", disk.full ? 1 : 0);
  text.field("raft_log_time_ms", host.dataset.log_time_us() / 1000);
  text.field("raft_clock_skew_ms", host.cluster.clock_skew_us() / 1000);
  text.field("raft_syncs", disk.syncs);
  text.field("raft_sync_us_last", disk.last_sync_us);
  text.field("raft_sync_histogram", histogram_text(disk.sync_histogram));
  text.field("raft_entries_applied", stats.entries_applied);
  text.field("raft_commands_applied", stats.commands_applied);
  const SessionStats sessions = host.dataset.sessions();
  text.field("raft_sessions", sessions.count);
  text.field("raft_session_bytes", sessions.bytes);
  text.field("raft_once_duplicates", stats.once_duplicates);
  text.field("raft_elections_started", status.elections_started);
  text.field("raft_leader_changes", status.leader_changes);
  if (status.role == raft::Role::kLeader) write_raft_peers(view, status, text);
}

}  // namespace raftkv::server
