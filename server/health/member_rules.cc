// Findings about one member, from its own report.
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "base/plural.h"
#include "server/command/info/info.h"
#include "server/health/fitness_rating.h"
#include "server/health/rules.h"

namespace raftkv::server {

namespace {

constexpr uint64_t kFragmentedBytesMin = uint64_t{64} << 20;
// A follower that lacks more log entries than this is reported as lagging.
constexpr uint64_t kLagEntriesMax = 100'000;
// A follower that has lagged for longer than this is reported, even if it lacks only a few entries.
constexpr uint64_t kBehindSecondsMax = 10;
// Snapshots are reported as missing if the log exceeds both this multiple of snapshot_log_bytes, or
// of the data if they are larger, and kLogBytesMin. A smaller excess is normal while the log is
// kept for new members.
constexpr uint64_t kLogToSnapshotThresholdRatioMax = 4;
constexpr uint64_t kLogBytesMin = uint64_t{4} << 30;
// How long a finding remains after a member's data were found to differ from the others'.
constexpr uint64_t kDivergenceWarningSeconds = 7 * 86'400;
// A TLS certificate causes a warning this long before it expires. Automatic renewal usually begins
// 30 days before expiry, so by then it has been failing for long.
constexpr uint64_t kExpiryWarningSeconds = 14 * 86'400;

// True if `value` exceeds 90 % of `limit`; a `limit` of 0 means none.
bool is_near_limit(uint64_t value, uint64_t limit) {
  return limit != 0 && value > limit / 10 * 9;
}

// Returns 0 if the node has not reported the setting.
uint64_t numeric_setting(const NodeReport& report, std::string_view name) {
  const auto found = report.settings.find(name);
  return found == report.settings.end() ? 0 : std::strtoull(found->second.c_str(), nullptr, 10);
}

std::string disk_contents_text(const NodeReport& report) {
  return report.disk_contents.empty() ? "" : fmt::format(" Disk usage: {}.", report.disk_contents);
}

// True if something other than the file system's free space must be preventing writes.
bool is_full_despite_free_space(const NodeReport& report) {
  return report.disk_full && report.free_bytes > report.needed_bytes;
}

std::string advice_on_freeing_space(const NodeReport& report) {
  return fmt::format(
      "{} or delete other files, but do not delete anything in the log or snapshots "
      "directories.{} See *A disk is full* in docs/operating/troubleshooting.md.",
      is_full_despite_free_space(report) ? "Raise the limit" : "Enlarge the disk",
      report.flush_index == 0 ? ""
                              : " The node is keeping data so that a flush can be undone; to "
                                "discard that data, run 'CONFIG SET flush_keep_s 0'.");
}

std::string advice_on_lag(const ClusterStatus& cluster) {
  const bool cause_is_known = std::ranges::any_of(cluster.members, [](const MemberStatus& member) {
    return member.report && !member.report->transfer_error.empty();
  });
  return fmt::format(
      "Do not stop another node until this node has caught up.{}",
      cause_is_known
          ? ""
          : " If it does not catch up, its disk, CPU or network is too slow for the write rate.");
}

void diagnose_disk(bool leads, const std::string& who, const NodeReport& report, uint64_t id,
                   std::vector<Finding>& all) {
  if (report.disk_full) {
    all.push_back(unwritable_disk_finding(id, report, leads));
  } else if (report.free_bytes != 0 && report.free_bytes < kLowDiskBytes) {
    all.push_back({Severity::kWarning, Rule::kDiskSpace, id,
                   fmt::format("{} has {} of free disk space, below the warning threshold of {}. "
                               "The node needs {} free to accept writes.{}",
                               who, human_bytes(report.free_bytes), human_bytes(kLowDiskBytes),
                               human_bytes(report.needed_bytes), disk_contents_text(report)),
                   advice_on_freeing_space(report)});
  }
  if (report.preserved_files.empty()) return;
  all.push_back(
      {Severity::kNote, Rule::kDiskSpace, id,
       fmt::format("Old data that {} has set aside takes {}.", who, report.preserved_files),
       "The node never deletes these copies. Delete those that you no longer need."});
}

// Slowness is a warning if it is severe, or if it affects clients because the node leads.
void diagnose_speed(const ClusterStatus& cluster, const MemberStatus& member,
                    std::vector<Finding>& all) {
  const NodeReport& report = *member.report;
  // Releases before 1.2 report only their latest syncs, and their slow disks prevent elections.
  const NodeSpeed speed = report.speed.value_or(
      NodeSpeed{.sync_us = report.sync_p99_us >= kSevereLatencyUs ? report.sync_p99_us : 0});
  const std::string who = node_name(member.id);
  const std::optional<Resource> slowest = bottleneck(member, cluster);
  const auto add = [&](Resource resource, Rule rule, bool severe, std::string what,
                       std::string advice) {
    const bool slows_clients = member.id == cluster.leader && slowest == resource;
    if (slows_clients)
      advice += " If leadership does not move by itself, run 'raftkv-cli transfer'.";
    all.push_back({severe || slows_clients ? Severity::kWarning : Severity::kNote, rule, member.id,
                   std::move(what), std::move(advice)});
  };
  const bool starved = speed.cpu_wait_percent >= kStarvedPercent;
  if (starved) {
    add(Resource::kCpu, Rule::kCpuSlow,
        slowest == Resource::kCpu || speed.cpu_wait_percent >= 2 * kStarvedPercent,
        fmt::format("{} is starved of CPU time: it waits to be scheduled {}% of the time.", who,
                    speed.cpu_wait_percent),
        "Check the node's CPU limit, other processes on its machine, and steal time.");
  }
  // Waits for a CPU also inflate the measured syncs and round trips.
  const bool slow_syncs = speed.sync_us >= kSevereLatencyUs;
  if (slow_syncs ||
      (!starved && std::max(speed.sync_us, report.sync_minute_p99_us) > kSlowSyncUs)) {
    const bool typical = speed.sync_us > kSlowSyncUs;
    add(Resource::kDisk, Rule::kDiskSlow, slow_syncs,
        fmt::format("The disk on {} is slow: {} fsync latency is {} ms.", who,
                    typical ? "typical" : "p99",
                    (typical ? speed.sync_us : report.sync_minute_p99_us) / 1000),
        "Check the disk's load and IOPS limit (iostat -x). Every write and election waits for an "
        "fsync on a quorum of nodes. On a dedicated SSD, an fsync takes a few milliseconds.");
  }
  const bool distant = speed.quorum_round_trip_us >= kSevereLatencyUs;
  if (!starved && member.role != MemberRole::kLearner &&
      (distant || slowest == Resource::kNetwork)) {
    add(Resource::kNetwork, Rule::kLinkSlow,
        distant &&
            2 * speed.quorum_round_trip_us / 1000 >= numeric_setting(report, "election_timeout_ms"),
        fmt::format("The network between {} and the other voters is slow: a round trip to a quorum "
                    "takes {} ms.",
                    who, speed.quorum_round_trip_us / 1000),
        "Unless distance explains this, check the node's network for congestion and packet loss. "
        "Keep election_timeout_ms at several times the round trip.");
  }
  if (report.link_flaps && !starved) {
    add(Resource::kNetwork, Rule::kLink, true,
        fmt::format("{} keeps losing contact with the leader.", who),
        "Check the node's network for packet loss, a flapping link or an MTU mismatch.");
  }
}

void diagnose_snapshots(const std::string& who, const NodeReport& report, uint64_t id,
                        std::vector<Finding>& all) {
  if (!report.damaged_snapshot.empty()) {
    all.push_back({Severity::kNote, Rule::kSnapshot, id,
                   fmt::format("A snapshot on {} was damaged, and was renamed to snapshots/{}.",
                               who, report.damaged_snapshot),
                   "The node replaces the snapshot automatically. Check that machine's disk and "
                   "kernel log, then delete the file."});
  }
  if (!report.transfer_error.empty()) {
    all.push_back({Severity::kWarning, Rule::kSnapshot, id,
                   fmt::format("{} could not send its snapshot to {}.", who, report.transfer_error),
                   "The receiver cannot catch up until this error is fixed. The transfer is "
                   "retried automatically."});
  }
  if (!report.dump_problem.empty()) {
    all.push_back({Severity::kWarning, Rule::kSnapshot, id,
                   fmt::format("The dump or the append-only files on {} are outdated: {}.", who,
                               report.dump_problem),
                   "Fix the cause and run SAVE. Until then, do not back up these files or start "
                   "Redis from them. The node's own data is not affected."});
  }
  if (!report.snapshot_error.empty()) {
    all.push_back(
        {Severity::kWarning, Rule::kSnapshot, id,
         fmt::format("The last snapshot on {} failed: {}.", who, report.snapshot_error),
         "The node retries automatically. Its log keeps growing until a snapshot succeeds."});
  } else if (report.log_bytes > kLogBytesMin &&
             report.log_bytes / kLogToSnapshotThresholdRatioMax >
                 std::max(report.snapshot_log_bytes, report.memory_bytes)) {
    all.push_back({Severity::kWarning, Rule::kSnapshot, id,
                   fmt::format("{} has not taken a snapshot for a long time: a restart would have "
                               "to replay {} of log.",
                               who, human_bytes(report.log_bytes)),
                   fmt::format("To take a snapshot, send BGSAVE to the client port of n{}.", id)});
  }
}

void diagnose_process(const std::string& who, const NodeReport& report, uint64_t id,
                      std::vector<Finding>& all) {
  if (!report.reload_error.empty()) {
    all.push_back(
        {Severity::kWarning, Rule::kReload, id,
         fmt::format("{} could not reload its configuration: {}.", who, report.reload_error),
         "Fix the file and reload again. Until then, the node may fail to restart."});
  }
  if (!report.log_problem.empty()) {
    all.push_back(
        {Severity::kWarning, Rule::kLogOutput, id,
         fmt::format("The log output of {} {}. The data is not affected.", who, report.log_problem),
         "Check the program that reads the node's stderr (journald or the container runtime), or "
         "the disk that holds its log file."});
  }
  if (!report.replica_problem.empty()) {
    all.push_back({Severity::kWarning, Rule::kExternalReplica, id,
                   fmt::format("The external replica {}.", report.replica_problem),
                   "Do not switch applications to that server until it has all the data."});
  }
  if (report.rejected_replicaof) {
    all.push_back(
        {Severity::kWarning, Rule::kExternalReplica, id,
         fmt::format("A client has sent REPLICAOF to {}, which cannot follow another server. If "
                     "Sentinel has promoted a replica, both servers now accept writes.",
                     who),
         "Run SENTINEL REMOVE <master-name> on each Sentinel, and direct all clients to one "
         "server. The other server may have writes that this one lacks. This warning clears "
         "5 minutes after the last REPLICAOF."});
  }
  if (is_near_limit(report.resident_bytes, report.usable_bytes)) {
    all.push_back(
        {Severity::kWarning, Rule::kProcessMemory, id,
         fmt::format("The process on {} is using {} of the {} of memory available to it. If it "
                     "needs more, the kernel will kill it.",
                     who, human_bytes(report.resident_bytes), human_bytes(report.usable_bytes)),
         "Add memory to the machine, or delete data and decrease maxmemory."});
  }
  if (report.fragmented_bytes > std::max(report.memory_bytes / 2, kFragmentedBytesMin)) {
    all.push_back(
        {Severity::kNote, Rule::kFragmentation, id,
         fmt::format("The heap on {} is fragmented: {} is wasted in partially filled memory pages.",
                     who, human_bytes(report.fragmented_bytes)),
         "The node reclaims this memory automatically. If the fragmentation persists for several "
         "minutes, restart the node."});
  }
  if (is_near_limit(report.clients, clients_max(report))) {
    all.push_back(
        {Severity::kWarning, Rule::kClients, id,
         fmt::format("{} has {}; maxclients is {}.", who,
                     plural(report.clients, "client connection"), clients_max(report)),
         "Look for clients that leak connections (CLIENT LIST), or increase maxclients."});
  }
  if (report.rejects_clients) {
    all.push_back({Severity::kNote, Rule::kClients, id,
                   fmt::format("In the last minute, {} rejected client connections.", who),
                   "Check maxclients, the open-file limit and protected mode on that node."});
  }
  if (report.drops_clients) {
    all.push_back({Severity::kNote, Rule::kClients, id,
                   fmt::format("In the last minute, {} disconnected a client whose requests or "
                               "unread replies exceeded a limit.",
                               who),
                   "The node's log identifies the client and the limit. See *Limits for clients* "
                   "in docs/operating/configuration.md."});
  }
}

void diagnose_certificate(uint64_t now_s, const std::string& who, const NodeReport& report,
                          uint64_t id, std::vector<Finding>& all) {
  if (!report.tls_error.empty()) {
    all.push_back({Severity::kWarning, Rule::kTlsFiles, id,
                   fmt::format("{} could not load its TLS files: {}.", who, report.tls_error),
                   "The node is still using the previously loaded files. Fix the files before the "
                   "node restarts."});
  }
  if (!report.tls_missing_host.empty()) {
    all.push_back({Severity::kWarning, Rule::kCertificateHost, id,
                   fmt::format("{}'s certificate is not valid for {}, so clients that are "
                               "redirected to that host reject it.",
                               who, report.tls_missing_host),
                   "Install a certificate that lists this host as a subject alternative name; the "
                   "node reloads the file automatically."});
  }
  if (report.tls_expiry_s == 0 || report.tls_expiry_s > now_s + kExpiryWarningSeconds) return;
  const bool expired = report.tls_expiry_s <= now_s;
  const std::string time = duration_text(
      (expired ? now_s - report.tls_expiry_s : report.tls_expiry_s - now_s) * 1'000'000);
  const bool own = report.tls_expiring_authority.empty();
  const std::string which = own ? who + "'s certificate"
                                : fmt::format("The CA certificate {}, which {} relies on,",
                                              report.tls_expiring_authority, who);
  all.push_back({expired ? Severity::kError : Severity::kWarning, Rule::kCertificate, id,
                 expired
                     ? fmt::format("{} expired {} ago, so TLS connections that depend on it fail.",
                                   which, time)
                     : fmt::format("{} expires in {}.", which, time),
                 own ? "Replace the node's tls_cert_file; the node reloads the file automatically."
                     : "Renew the CA certificate, and update it on the node (tls_ca_cert_file or "
                       "tls_cert_file) and on the clients. If the certificate is no longer used, "
                       "remove it. See *New certificates* in docs/operating/security.md."});
}

}  // namespace

std::string member_lag_text(const MemberStatus& member) {
  std::string time = member.behind_s == 0 ? "" : duration_text(member.behind_s * 1'000'000);
  if (member.behind.value_or(0) == 0) return time;
  return fmt::format("{} log {}{}{}", *member.behind, *member.behind == 1 ? "entry" : "entries",
                     time.empty() ? "" : " and ", time);
}

uint64_t clients_max(const NodeReport& report) {
  return numeric_setting(report, "maxclients");
}

Finding unwritable_disk_finding(uint64_t id, const NodeReport& report, bool leads) {
  if (report.files_lost) {
    return {Severity::kError, Rule::kLostData, id,
            fmt::format("Files in {}'s data directory were deleted or damaged, or the volume is no "
                        "longer available{}.",
                        node_name(id), leads ? ": writes are refused" : ""),
            "Do not restart the node: its data may exist only in memory. First save the data with "
            "'raftkv-cli export --out dump.rdb'. Then see *When files were deleted* in "
            "docs/operating/recovery.md."};
  }
  const std::string remedy =
      is_full_despite_free_space(report)
          ? fmt::format(
                "The node resumes automatically once it can write. The file system has {} free, so "
                "a disk quota or a lack of inodes (df -i) may be the cause.",
                human_bytes(report.free_bytes))
          : fmt::format(
                "The node resumes automatically once {} of disk space is free (currently {}).",
                human_bytes(report.needed_bytes), human_bytes(report.free_bytes));
  return {leads ? Severity::kError : Severity::kWarning, Rule::kDiskFull, id,
          fmt::format("The disk on {} is full or nearly full{}.{}", node_name(id),
                      leads ? ": writes are refused" : "", disk_contents_text(report)),
          remedy + " " + advice_on_freeing_space(report)};
}

std::set<uint64_t> loaded_members(const ClusterStatus& cluster) {
  std::set<uint64_t> ids;
  for (const MemberStatus& member : cluster.members) {
    // A new node is not loading until it has received a snapshot.
    if (member.report && !member.report->loading && member.report->applied != 0 &&
        member.behind_s <= kBehindSecondsMax)
      ids.insert(member.id);
  }
  return ids;
}

void diagnose_member(const ClusterStatus& cluster, const MemberStatus& member,
                     std::vector<Finding>& all) {
  if (!member.answers) return;
  const std::string who = node_name(member.id);
  const bool lags =
      member.behind.value_or(0) > kLagEntriesMax || member.behind_s > kBehindSecondsMax;
  if (member.report && member.report->hangs_for_us != 0) {
    all.push_back(
        {Severity::kWarning, Rule::kMainThread, member.id,
         fmt::format("The main thread on {} has been hung for {}. The node still votes and stores "
                     "log entries, but cannot serve clients or become the leader.",
                     who, duration_text(member.report->hangs_for_us)),
         "Restart the node, using kill -9 if it does not stop. No data will be lost."});
  } else if (auto disk = diagnose_hanging_disk(member)) {
    all.push_back(std::move(*disk));
  } else if (member.report && member.report->loading) {
    all.push_back({Severity::kWarning, Rule::kLoading, member.id,
                   fmt::format("{} is loading its data.", who),
                   "Do not stop another node until loading has finished."});
  } else if (member.report && member.report->repairing) {
    all.push_back({Severity::kWarning, Rule::kRepairing, member.id,
                   fmt::format("{} is recovering its data from the other nodes, and cannot become "
                               "the leader until it has finished.",
                               who),
                   "Do not stop another node until recovery has finished."});
  } else if (lags && !(member.report && member.report->disk_full)) {
    all.push_back({Severity::kWarning, Rule::kBehind, member.id,
                   fmt::format("{} is {} behind.", who, member_lag_text(member)),
                   advice_on_lag(cluster)});
  }
  if (!member.report) return;
  const NodeReport& report = *member.report;
  diagnose_disk(member.id == cluster.leader, who, report, member.id, all);
  diagnose_speed(cluster, member, all);
  diagnose_snapshots(who, report, member.id, all);
  diagnose_process(who, report, member.id, all);
  diagnose_certificate(cluster.now_s, who, report, member.id, all);
  if (report.differed_s != 0 && cluster.now_s < report.differed_s + kDivergenceWarningSeconds) {
    const uint64_t ago_s = cluster.now_s - std::min(cluster.now_s, report.differed_s);
    all.push_back(
        {Severity::kNote, Rule::kDiffered, member.id,
         fmt::format("{}'s data diverged from the other nodes {} ago and was replaced.", who,
                     duration_text(ago_s * 1'000'000)),
         "To find the cause, run a memory test on that machine and check its kernel log."});
  }
}

}  // namespace raftkv::server
