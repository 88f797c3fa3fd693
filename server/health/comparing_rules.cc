// Findings that follow from comparing the members' reports.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <functional>
#include <map>

#include "base/plural.h"
#include "server/command/info/info.h"
#include "server/health/rules.h"

namespace raftkv::server {

namespace {

// Wall clocks this far apart cause a warning. With NTP they differ by some milliseconds.
constexpr int64_t kClockSkewWarningUs = 500'000;
// The cluster's time causes a warning if it is this far from the voters' wall clocks. A smaller
// error is corrected gradually (slewed) within a minute.
constexpr int64_t kClusterTimeOffUs = 5'000'000;

// For these settings the leader's value takes precedence: the leader applies it before a command
// enters the log, or writes it into the log. For all other settings each node uses its own value.
constexpr std::array<std::string_view, 8> kSettingsTakenFromLeader = {
    "digest_interval_s", "heartbeat_ms",        "max_entry_bytes", "session_replies",
    "session_ttl_s",     "session_reply_bytes", "sessions_max",    "sessions_bytes_max"};

using MemberStatuses = std::vector<const MemberStatus*>;

// The members that answer and have sent a report.
MemberStatuses reporting_members(const ClusterStatus& cluster) {
  MemberStatuses members;
  for (const MemberStatus& member : cluster.members) {
    if (member.answers && member.report) members.push_back(&member);
  }
  return members;
}

// Reports the largest FLUSHALL or FLUSHDB that can still be undone. The severity is only kNote,
// because most flushes are intended, and the finding stays for long.
void diagnose_flushes(const MemberStatuses& members, std::vector<Finding>& all) {
  const auto member = std::ranges::max_element(
      members, {}, [](const MemberStatus* one) { return one->report->flush_keys; });
  if (member == members.end() || (*member)->report->flush_index == 0) return;
  const NodeReport& report = *(*member)->report;
  all.push_back(
      {Severity::kNote, Rule::kFlush, 0,
       fmt::format("A flush deleted {} {} ago, at log index {}.", plural(report.flush_keys, "key"),
                   duration_text(report.flush_age_s * 1'000'000), report.flush_index),
       fmt::format("If that was a mistake, run on the machine of {}: raftkv-cli restore {} "
                   "--before_index {} --out undo.rdb && raftkv-cli import undo.rdb "
                   "(docs/operating/deleted-by-mistake.md).",
                   node_name((*member)->id), report.data_dir, report.flush_index)});
}

std::string describe_late_backup(const BackupStatus& backup) {
  std::string text =
      backup.age_s ? fmt::format("The backup at {} is {} old, and only {} are allowed.",
                                 backup.location, duration_text(*backup.age_s * 1'000'000),
                                 duration_text(backup.max_age_s * 1'000'000))
                   : fmt::format("Nothing can be restored from the backup at {}.", backup.location);
  if (backup.problem.empty()) return text;
  return fmt::format("{} The last error was: {}.", text, backup.problem);
}

Finding describe_failing_backup(const BackupStatus& backup) {
  const auto warning = [&](std::string what, std::string_view advice) -> Finding {
    return {Severity::kWarning, Rule::kBackup, 0, std::move(what),
            fmt::format("{} If this backup was ended on purpose: raftkv-cli backup end --to {}",
                        advice, backup.location)};
  };
  constexpr std::string_view kReadOutput =
      "Check that raftkv-cli backup runs, and read its output: journalctl -u raftkv-backup.";
  if (backup.is_late()) return warning(describe_late_backup(backup), kReadOutput);
  if (!backup.failure.empty()) {
    return warning(
        fmt::format("The backup at {} has failed its verification: {}.", backup.location,
                    backup.failure),
        "Let raftkv-cli backup take a new snapshot, then run raftkv-cli backup verify again.");
  }
  if (!backup.lost_age_s) {
    return warning(fmt::format("The backup at {} has reported errors for {}. The last one was: {}.",
                               backup.location, duration_text(backup.problem_age_s * 1'000'000),
                               backup.problem),
                   kReadOutput);
  }
  return {Severity::kWarning, Rule::kBackup, 0,
          fmt::format("The backup at {} has lost files within its retention period. The newest "
                      "moment that can no longer be restored is at least {} old.",
                      backup.location, duration_text(*backup.lost_age_s * 1'000'000)),
          fmt::format("raftkv-cli backup list {0} shows what remains. Check for an expiry rule or "
                      "a cleanup job that deletes files there, and put the files back if you can. "
                      "To accept the loss, run raftkv-cli backup end --to {0}; the next backup "
                      "registers the location again.",
                      backup.location)};
}

void diagnose_backup(const ClusterStatus& cluster, std::vector<Finding>& all) {
  // Backups that may get older than this are periodic, so gaps between them are normal.
  constexpr uint64_t kContinuousMaxAgeS = 3600;
  // A node without a leader gets no reports.
  if (cluster.leader == 0) return;
  // The archiver's reports are writes, so a leader that refuses writes gets none either.
  const bool gets_reports = std::ranges::none_of(cluster.members, [&](const MemberStatus& member) {
    return member.id == cluster.leader && member.report && member.report->disk_full;
  });
  for (const BackupStatus& backup : cluster.backups.all) {
    if (backup.is_late() && !gets_reports) continue;
    if (backup.is_failing()) {
      all.push_back(describe_failing_backup(backup));
    } else if (backup.gaps != 0 && backup.continuous_s && backup.max_age_s != 0 &&
               backup.max_age_s < kContinuousMaxAgeS) {
      all.push_back(
          {Severity::kNote, Rule::kBackup, 0,
           fmt::format("The backup at {} reaches back {}, but has {}. The newest ended {} ago.",
                       backup.location, duration_text(backup.window_s.value_or(0) * 1'000'000),
                       plural(backup.gaps, "gap"), duration_text(*backup.continuous_s * 1'000'000)),
           "raftkv-cli backup list shows the periods that can be restored."});
    }
  }
}

void diagnose_voters(const ClusterStatus& cluster, std::vector<Finding>& all) {
  const auto votes = [](const MemberStatus& member) { return member.role != MemberRole::kLearner; };
  const auto voters = static_cast<size_t>(std::ranges::count_if(cluster.members, votes));
  if (cluster.changing) {
    // After a start, only a leader can tell that the last change was committed.
    if (cluster.leader == 0) return;
    all.push_back({Severity::kNote, Rule::kChanging, 0, "A membership change is in progress.", ""});
    return;
  }
  if (cluster.members.size() == 1 && cluster.listed_nodes > 1) {
    all.push_back(
        {Severity::kNote, Rule::kAlone, 0,
         fmt::format("{} is the only member, although its --cluster lists {} nodes.",
                     node_name(cluster.self), cluster.listed_nodes),
         "That flag applies only at the first start. Start the other nodes with --join and "
         "empty data directories, and run raftkv-cli members add."});
  }
  if (voters % 2 == 0 && voters != 0) {
    all.push_back({Severity::kNote, Rule::kEvenVoters, 0,
                   fmt::format("{} voters survive the loss of no more nodes than {} would.", voters,
                               voters - 1),
                   "Add or remove one."});
  }
  std::map<std::string, std::vector<uint64_t>> machines;
  for (const MemberStatus& member : cluster.members) {
    if (votes(member) && member.report && !member.report->machine.empty()) {
      machines[member.report->machine].push_back(member.id);
    }
  }
  const size_t may_fail = (voters - std::min<size_t>(voters, 1)) / 2;
  for (const auto& [machine, ids] : machines) {
    if (ids.size() < 2 || ids.size() <= may_fail) continue;
    const bool everyone = ids.size() == voters;
    all.push_back({Severity::kNote, Rule::kOneMachine, 0,
                   fmt::format("{} run on one machine: if it fails, nothing can be {}.",
                               everyone ? "All voters" : node_names(ids),
                               everyone ? "read or written" : "written"),
                   "That is fine for a trial. Otherwise give each node a machine of its own."});
  }
}

// Warns of voters that can't reach each other. Writes need only the connections to the leader, but
// an election needs those between the followers, too.
void diagnose_links(const ClusterStatus& cluster, const MemberStatuses& members,
                    std::vector<Finding>& all) {
  const auto matters = [&cluster](uint64_t id) {
    const auto member = std::ranges::find(cluster.members, id, &MemberStatus::id);
    return member != cluster.members.end() && member->answers &&
           member->role != MemberRole::kLearner;
  };
  std::string text;
  for (const MemberStatus* member : members) {
    std::vector<uint64_t> unreachable_peers = member->report->unreachable_peers;
    std::erase_if(unreachable_peers, std::not_fn(matters));
    if (unreachable_peers.empty() || !matters(member->id)) continue;
    text += fmt::format("{}{} can't reach {}", text.empty() ? "" : "; ", node_name(member->id),
                        node_names(unreachable_peers));
  }
  if (text.empty()) return;
  all.push_back({Severity::kWarning, Rule::kLink, 0,
                 text + ". If the leader fails, the others may be unable to elect a new one.",
                 "Check that these nodes reach each other's peer ports and have the same "
                 "--cluster_secret_file. Their logs say why they have no connection."});
}

void compare_releases(const MemberStatuses& members, std::vector<Finding>& all) {
  const MemberStatus* first = nullptr;
  for (const MemberStatus* member : members) {
    if (member->report->release.empty()) continue;
    if (first == nullptr) first = member;
    if (member->report->release == first->report->release) continue;
    all.push_back(
        {Severity::kNote, Rule::kReleases, 0,
         fmt::format("{} runs release {}, {} runs {}.", node_name(first->id),
                     first->report->release, node_name(member->id), member->report->release),
         "Install the same release on all nodes."});
    return;
  }
}

void diagnose_upgrade(const ClusterStatus& cluster, std::vector<Finding>& all) {
  const VersionStatus& versions = cluster.versions;
  std::vector<uint64_t> newer;
  std::vector<uint64_t> others;
  for (const auto& [id, supported] : versions.supported) {
    (supported > versions.cluster ? newer : others).push_back(id);
  }
  if (versions.cluster == 0 || newer.empty()) return;
  for (const ShardLink& link : other_shards(cluster)) {
    if (link.current() != nullptr && link.summary->supported_version > versions.cluster) continue;
    return all.push_back(
        {Severity::kNote, Rule::kUpgrade, 0,
         fmt::format("An upgrade is unfinished: shard {} has cluster version {}, and not all nodes "
                     "of shard {} are known to support a newer one.",
                     cluster.shard.number, versions.cluster, link.shard),
         "Start the new release on all nodes of all shards. Then: raftkv-cli upgrade finish"});
  }
  all.push_back(
      {Severity::kNote, Rule::kUpgrade, 0,
       fmt::format("An upgrade is unfinished: the cluster has version {}, and {} could use a newer "
                   "one. New commands are refused, and each node can still roll back.",
                   versions.cluster, others.empty() ? "all nodes" : node_names(newer)),
       fmt::format("{}: raftkv-cli upgrade finish",
                   others.empty() ? "To keep the new release"
                                  : "Start the new release on " + node_names(others) + ". Then")});
}

// The eviction policy is replicated, so it is not compared: a member with another value only lags.
constexpr std::string_view kEvictionPolicySetting = "maxmemory-policy";

void compare_settings(const MemberStatuses& members, std::vector<Finding>& all) {
  // Name -> value -> the members that have it.
  std::map<std::string, std::map<std::string, std::vector<uint64_t>>> settings;
  for (const MemberStatus* member : members) {
    for (const auto& [name, value] : member->report->settings) {
      settings[name][value].push_back(member->id);
    }
  }
  for (const auto& [name, values] : settings) {
    if (values.size() < 2 || name == kEvictionPolicySetting) continue;
    std::string text;
    for (const auto& [value, ids] : values) {
      text += fmt::format("{}{} on {}", text.empty() ? "" : ", ", value, node_names(ids));
    }
    // Differing access settings get a warning: after a failover, the new leader may refuse clients.
    const bool access = name == "requirepass" || name == "protected-mode" || name.contains("tls");
    const bool leaders =
        std::ranges::find(kSettingsTakenFromLeader, name) != kSettingsTakenFromLeader.end();
    all.push_back(
        {access ? Severity::kWarning : Severity::kNote, Rule::kSettings, 0,
         fmt::format("The setting {} is not the same on all nodes: {}.", name, text),
         fmt::format("Give it the same value everywhere: {}.",
                     leaders ? "the leader's value takes precedence" : "each node uses its own")});
  }
}

void compare_clocks(const MemberStatuses& members, std::vector<Finding>& all) {
  MemberStatuses by_clock;
  for (const MemberStatus* member : members) {
    if (member->report->wall_us != 0) by_clock.push_back(member);
  }
  if (by_clock.size() < 2) return;
  std::ranges::sort(by_clock, {}, &MemberStatus::clock_us);
  // The median clock is the reference, assuming that most clocks are right.
  const MemberStatus& right = *by_clock[(by_clock.size() - 1) / 2];
  for (const MemberStatus* member : by_clock) {
    const int64_t ahead_us = member->clock_us - right.clock_us;
    if (std::abs(ahead_us) < kClockSkewWarningUs) continue;
    all.push_back({Severity::kWarning, Rule::kClock, member->id,
                   fmt::format("The clock of {} is {:.1f} s {} that of {}.", node_name(member->id),
                               static_cast<double>(std::abs(ahead_us)) / 1e6,
                               ahead_us > 0 ? "ahead of" : "behind", node_name(right.id)),
                   "Synchronize the clocks with NTP (timedatectl). The cluster's time follows the "
                   "clocks of a quorum."});
  }
}

// Reports the followers that can't proxy clients to the leader. One finding names them all, because
// the cause is usually at the leader.
void diagnose_proxies(const ClusterStatus& cluster, const MemberStatuses& members,
                      std::vector<Finding>& all) {
  std::vector<uint64_t> failing;
  const NodeReport* last = nullptr;
  for (const MemberStatus* member : members) {
    if (member->report->proxy_error.empty() || member->report->leader != cluster.leader) continue;
    failing.push_back(member->id);
    last = &*member->report;
  }
  if (failing.empty() || cluster.leader == 0) return;
  const std::string leader = node_name(cluster.leader);
  all.push_back(
      {Severity::kError, Rule::kProxy, failing.size() == 1 ? failing[0] : 0,
       fmt::format("{} can't open a new connection to the leader, {}, for the clients of the "
                   "standalone port ({}).",
                   node_names(failing), leader, last->proxy_error),
       last->proxy_lacks_secret
           ? "Give all nodes the same --cluster_secret_file (compare with sha256sum). No restart "
             "is needed."
           : fmt::format("Let new connections through to the peer port of {}: check the firewalls "
                         "and that node's log.",
                         leader)});
}

// Warns of nodes on which the user `operator` can log in, and of nodes that serve the network
// without a password. One finding names all of the latter, because nodes are usually set up alike.
void diagnose_access(const MemberStatuses& members, std::vector<Finding>& all) {
  std::vector<uint64_t> open;
  for (const MemberStatus* member : members) {
    if (member->report->open_to_network) open.push_back(member->id);
    if (!member->report->admits_operator) continue;
    all.push_back(
        {Severity::kWarning, Rule::kOperator, member->id,
         fmt::format("The user operator can log in on the machine of {}, with all permissions.",
                     node_name(member->id)),
         "If nobody is locked out any more, remove the file operator_password from its data "
         "directory, and send the node SIGHUP."});
  }
  if (open.empty()) return;
  const bool one = open.size() == 1;
  all.push_back({Severity::kWarning, Rule::kOpen, one ? open[0] : 0,
                 fmt::format("{} {} everybody in {} network read and delete all data: no password "
                             "is required, and protected mode is off.",
                             node_names(open), one ? "lets" : "let", one ? "its" : "their"),
                 "Set a password (--requirepass_file)."});
}

// Reports nodes whose open-file limit is too low for maxclients: one finding for all nodes that
// have the same two limits.
void diagnose_open_files(const MemberStatuses& members, std::vector<Finding>& all) {
  std::map<std::pair<uint64_t, uint64_t>, std::vector<uint64_t>> short_of_files;
  for (const MemberStatus* member : members) {
    const uint64_t fit = member->report->clients_max_by_fd_limit;
    const uint64_t wanted = clients_max(*member->report);
    if (fit != 0 && fit < wanted) short_of_files[{fit, wanted}].push_back(member->id);
  }
  for (const auto& [clients, ids] : short_of_files) {
    all.push_back(
        {Severity::kNote, Rule::kOpenFiles, ids.size() == 1 ? ids[0] : 0,
         fmt::format("The open-file limit of {} allows only {} of {} clients (maxclients).",
                     node_names(ids), clients.first, clients.second),
         "Raise the limit on open files (LimitNOFILE= of a systemd unit, --ulimit "
         "nofile= of docker), or lower maxclients."});
  }
}

// Warns if the dataset is near maxmemory. The smallest value of all members applies, because each
// must store what the leader accepts.
void diagnose_memory(const ClusterStatus& cluster, const MemberStatuses& members,
                     std::vector<Finding>& all) {
  uint64_t used = 0;
  const MemberStatus* smallest = nullptr;
  for (const MemberStatus* member : members) {
    if (member->id == cluster.leader || cluster.leader == 0) {
      used = std::max(used, member->report->memory_bytes);
    }
    const uint64_t limit = member->report->memory_max_bytes;
    if (limit == 0) continue;
    if (smallest == nullptr || limit < smallest->report->memory_max_bytes) smallest = member;
  }
  if (smallest == nullptr) return;
  const uint64_t limit = smallest->report->memory_max_bytes;
  // Recent OOM errors count, too: a large write is refused well before maxmemory is reached.
  const bool refused = std::ranges::any_of(
      members, [](const MemberStatus* member) { return member->report->lacks_memory; });
  const auto setting = smallest->report->settings.find(kEvictionPolicySetting);
  const std::string policy =
      setting == smallest->report->settings.end() ? "noeviction" : setting->second;
  // With an allkeys-* eviction policy, being full is normal. With volatile-*, there may be no key
  // left to evict.
  const bool has_room = used <= limit / 10 * 9 || policy.starts_with("allkeys-");
  if (!refused && (has_room || policy != "noeviction")) return;
  const std::string taken =
      fmt::format("The data take {} of the {} that {} allows", human_bytes(used),
                  human_bytes(limit), node_name(smallest->id));
  if (has_room) {
    return all.push_back(
        {Severity::kWarning, Rule::kMemory, 0,
         taken + ". A command was just refused, because it needs too much memory.",
         "Send smaller commands, or raise the limit that the client's error names: "
         "maxmemory or maxmemory-clients, on all nodes."});
  }
  const bool full = refused || used >= limit;
  all.push_back({full ? Severity::kError : Severity::kWarning, Rule::kMemory, 0,
                 taken + (full ? ": writes that need memory are refused." : "."),
                 "Delete data, or raise maxmemory, on all nodes that have less than you need."});
}

}  // namespace

// The cluster's time is wrong if a quorum of the voters' wall clocks is far from it, on one side.
void diagnose_cluster_time(const ClusterStatus& cluster, const MemberStatuses& members,
                           std::vector<Finding>& all) {
  if (cluster.clock_skew_us == 0) return;
  const int64_t sign = cluster.clock_skew_us > 0 ? 1 : -1;
  std::vector<int64_t> distances_us;
  for (const MemberStatus* member : members) {
    if (member->role == MemberRole::kVoter && member->report->wall_us != 0)
      distances_us.push_back(sign * (cluster.clock_skew_us - member->clock_us));
  }
  const auto quorum = static_cast<size_t>(std::ranges::count(cluster.members, MemberRole::kVoter,
                                                             &MemberStatus::role)) /
                          2 +
                      1;
  if (distances_us.size() < quorum) return;
  std::ranges::sort(distances_us, std::greater());
  if (distances_us[quorum - 1] < kClusterTimeOffUs) return;
  const double off_s = static_cast<double>(distances_us[quorum - 1]) / 1e6;
  all.push_back({Severity::kWarning, Rule::kClusterTime, 0,
                 fmt::format("The cluster's time is {:.0f} s {} the voters' clocks: EXPIREAT and "
                             "new stream IDs are off by that much.",
                             off_s, sign > 0 ? "ahead of" : "behind"),
                 "If these clocks are right, send RAFT.RESETCLOCK CONFIRM to the leader. If they "
                 "are wrong, set them (timedatectl)."});
}

void compare_members(const ClusterStatus& cluster, std::vector<Finding>& all) {
  const MemberStatuses members = reporting_members(cluster);
  if (cluster.data_undecided != 0) {
    all.push_back({Severity::kError, Rule::kData, 0, "No majority of the nodes has the same data.",
                   "See *When data differ* in docs/operating/recovery.md."});
  }
  diagnose_links(cluster, members, all);
  diagnose_proxies(cluster, members, all);
  diagnose_memory(cluster, members, all);
  diagnose_access(members, all);
  diagnose_open_files(members, all);
  compare_clocks(members, all);
  diagnose_cluster_time(cluster, members, all);
  compare_settings(members, all);
  diagnose_voters(cluster, all);
  diagnose_upgrade(cluster, all);
  compare_releases(members, all);
  diagnose_flushes(members, all);
  diagnose_backup(cluster, all);
}

std::string node_name(uint64_t id) {
  return fmt::format("n{}", id);
}

std::string node_names(const std::vector<uint64_t>& ids) {
  std::string text;
  for (size_t i = 0; i < ids.size(); ++i) {
    if (i > 0) text += i + 1 == ids.size() ? " and " : ", ";
    text += node_name(ids[i]);
  }
  return text;
}

std::string duration_text(uint64_t us) {
  const uint64_t seconds = us / 1'000'000;
  if (seconds < 120) return fmt::format("{} s", seconds);
  if (seconds < 7200) return fmt::format("{} min", seconds / 60);
  if (seconds < 172'800) return fmt::format("{} h", seconds / 3600);
  return fmt::format("{} days", seconds / 86'400);
}

std::string silence_text(uint64_t us) {
  return us < 1'000'000 ? "not answered" : "not answered for " + duration_text(us);
}

}  // namespace raftkv::server
