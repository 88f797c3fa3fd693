// Findings that follow from comparing the members' reports.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <functional>
#include <map>

#include "base/plural.h"
#include "base/printable_key.h"
#include "server/command/config/eviction_lists.h"
#include "server/command/info/info.h"
#include "server/health/rules.h"
#include "server/replica/memory/memory_plan.h"

namespace raftkv::server {

namespace {

// Wall clocks this far apart cause a warning. With NTP they differ by some milliseconds.
constexpr int64_t kClockSkewWarningUs = 500'000;
// The cluster's time causes a warning if it is this far from the voters' wall clocks. A smaller
// error is corrected gradually (slewed) within a minute.
constexpr int64_t kClusterTimeOffUs = 5'000'000;

// For these settings the leader's value takes precedence: the leader applies it before a command
// enters the log, or writes it into the log. For all other settings each node uses its own value.
constexpr std::array<std::string_view, 7> kSettingsTakenFromLeader = {
    "digest_interval_s",   "heartbeat_ms", "max_entry_bytes",   "session_ttl_s",
    "session_reply_bytes", "sessions_max", "sessions_bytes_max"};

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
void diagnose_flushes(const MemberStatuses& members, uint32_t shard, std::vector<Finding>& all) {
  const auto member = std::ranges::max_element(
      members, {}, [](const MemberStatus* one) { return one->report->flush_keys; });
  if (member == members.end() || (*member)->report->flush_index == 0) return;
  const NodeReport& report = *(*member)->report;
  all.push_back(
      {Severity::kNote, Rule::kFlush, 0,
       fmt::format("A flush deleted {} {} ago, at log index {}.", plural(report.flush_keys, "key"),
                   duration_text(report.flush_age_s * 1'000'000), report.flush_index),
       fmt::format(
           "If that was a mistake, see docs/operating/deleted-by-mistake.md. To undo the "
           "flush, run this on {0}'s machine: raftkv-cli restore {1} --before_index {2} --out "
           "undo-{3}-{2}.rdb && raftkv-cli import undo-{3}-{2}.rdb",
           node_name((*member)->id), report.data_dir, report.flush_index, shard)});
}

std::string describe_late_backup(const BackupStatus& backup) {
  std::string text =
      backup.age_s ? fmt::format("The backup at {} is {} old, which exceeds its maximum age of {}.",
                                 backup.location, duration_text(*backup.age_s * 1'000'000),
                                 duration_text(backup.max_age_s * 1'000'000))
                   : fmt::format("Nothing can be restored from the backup at {}.", backup.location);
  if (backup.problem.empty()) return text;
  return fmt::format("{} The last error was: {}.", text, backup.problem);
}

Finding describe_failing_backup(const BackupStatus& backup) {
  const auto warning = [&](std::string what, std::string_view advice) -> Finding {
    return {
        Severity::kWarning, Rule::kBackup, 0, std::move(what),
        fmt::format("{} If you stopped this backup on purpose, run: raftkv-cli backup end --to {}",
                    advice, backup.location)};
  };
  constexpr std::string_view kReadOutput =
      "Check that 'raftkv-cli backup' is running, and read its output (journalctl -u "
      "raftkv-backup).";
  if (backup.is_late()) return warning(describe_late_backup(backup), kReadOutput);
  if (!backup.failure.empty()) {
    return warning(
        fmt::format("The backup at {} failed verification: {}.", backup.location, backup.failure),
        "Take a new backup with 'raftkv-cli backup', then run 'raftkv-cli backup verify' again.");
  }
  if (!backup.lost_age_s) {
    return warning(
        fmt::format("The backup at {} has been reporting errors for {}. The last error was: {}.",
                    backup.location, duration_text(backup.problem_age_s * 1'000'000),
                    backup.problem),
        kReadOutput);
  }
  return {Severity::kWarning, Rule::kBackup, 0,
          fmt::format("The backup at {} is missing files that are still within its retention "
                      "period. All affected restore points are at least {} old.",
                      backup.location, duration_text(*backup.lost_age_s * 1'000'000)),
          fmt::format("Run 'raftkv-cli backup list {0}' to see what remains. Check whether a "
                      "lifecycle rule or cleanup job is deleting files there, and put the files "
                      "back if you can. To accept the loss, run 'raftkv-cli backup end --to {0}'. "
                      "Monitoring of this location resumes with the next backup.",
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
           fmt::format(
               "The backup at {} goes back {}, but has {}. The most recent gap ended {} ago.",
               backup.location, duration_text(backup.window_s.value_or(0) * 1'000'000),
               plural(backup.gaps, "gap"), duration_text(*backup.continuous_s * 1'000'000)),
           "Run 'raftkv-cli backup list' to see which time ranges can be restored."});
    }
  }
}

std::string resize_advice(const ChangeRule& rule) {
  return fmt::format(
      "To enlarge the stream, run RAFT.CHANGES SET {} MAXBYTES {} UPDATE in database {}.",
      printable_key(rule.stream), 2 * rule.bytes_max, rule.database);
}

// A single pending event keeps all later events in the stream, however fast the others are read.
std::string consumer_advice(const ChangeStreamStatus& stream) {
  if (!stream.oldest_pending) return "Check that the group's consumers are running.";
  const auto& [id, consumer, idle_ms] = *stream.oldest_pending;
  return fmt::format(
      "The oldest pending event, {}, was delivered to the consumer {} {} ago. If that consumer is "
      "gone, pass its events to another with XAUTOCLAIM {} {} CONSUMER {} 0. If the event can "
      "never be processed, save it elsewhere and XACK it.",
      id, consumer, duration_text(idle_ms * 1000), printable_key(stream.rule.stream),
      printable_key(stream.slowest_group), idle_ms / 2);
}

std::optional<Finding> diagnose_change_stream(const ChangeStreamStatus& stream) {
  constexpr double kBacklogRatioMax = 0.8;
  constexpr uint64_t kRecentDropS = 3600;
  const std::string name = printable_key(stream.rule.stream);
  const std::string dropped = fmt::format(
      "has dropped {}, most recently {} ago.", plural(stream.dropped, "unacknowledged event"),
      duration_text(stream.dropped_age_s.value_or(0) * 1'000'000));
  const bool dropped_recently = stream.dropped_age_s && *stream.dropped_age_s < kRecentDropS;
  // A trim may free much more than it has to, which shortens the backlog of a stuck group.
  if (stream.backlog_ratio() >= kBacklogRatioMax || stream.has_unread_gap) {
    const std::string effect =
        stream.refuses_writes() ? "The stream is full, so writes to matching keys are refused."
        : stream.rule.keep      ? "Writes will be refused when the stream is full."
        : stream.has_unread_gap ? "The stream " + dropped
                                : "Events will be dropped when the stream is full.";
    return Finding{stream.refuses_writes() ? Severity::kError : Severity::kWarning,
                   Rule::kChangeStream, 0,
                   fmt::format("The consumer group {} is {} behind on the change stream {} ({} "
                               "pending, {} undelivered). {}",
                               printable_key(stream.slowest_group), plural(stream.backlog, "event"),
                               name, stream.pending, stream.undelivered, effect),
                   fmt::format("{} After a 'gap' event, consumers must resynchronize. If the group "
                               "is no longer used, remove it with XGROUP DESTROY. {}",
                               consumer_advice(stream), resize_advice(stream.rule))};
  }
  if (!dropped_recently || stream.groups == 0) return std::nullopt;
  return Finding{Severity::kWarning, Rule::kChangeStream, 0,
                 fmt::format("The change stream {} {}", name, dropped),
                 fmt::format("Resynchronize the consumers that received a 'gap' event. {} This "
                             "warning clears an hour after the last dropped event.",
                             resize_advice(stream.rule))};
}

void diagnose_change_streams(const ClusterStatus& cluster, std::vector<Finding>& all) {
  // Without a leader, no consumer can make progress.
  if (cluster.leader == 0) return;
  for (const ChangeStreamStatus& stream : cluster.change_streams) {
    if (auto finding = diagnose_change_stream(stream)) all.push_back(*std::move(finding));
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
    all.push_back({Severity::kNote, Rule::kAlone, 0,
                   fmt::format("{} is the only member, although its --cluster flag lists {} nodes.",
                               node_name(cluster.self), cluster.listed_nodes),
                   fmt::format("--cluster applies only when a node first starts. Start the other "
                               "nodes with --join and empty data directories, then run '{}'.",
                               members_command(cluster, "add"))});
  }
  if (voters % 2 == 0 && voters != 0) {
    all.push_back(
        {Severity::kNote, Rule::kEvenVoters, 0,
         fmt::format("A cluster with {} voters tolerates no more failures than a cluster with {}.",
                     voters, voters - 1),
         "Add or remove a voter to get an odd number."});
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
    all.push_back(
        {Severity::kNote, Rule::kOneMachine, 0,
         fmt::format("{} run on the same machine. If that machine fails, {} will be unavailable.",
                     everyone ? "All voters" : node_names(ids),
                     everyone ? "reads and writes" : "writes"),
         "This is fine for testing. In production, run each node on its own machine."});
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
    text += fmt::format("{}{} cannot reach {}", text.empty() ? "" : "; ", node_name(member->id),
                        node_names(unreachable_peers));
  }
  if (text.empty()) return;
  all.push_back(
      {Severity::kWarning, Rule::kLink, 0,
       text + ". If the leader fails, the remaining nodes may be unable to elect a new leader.",
       "Check that these nodes can reach each other's peer ports and have the same "
       "--cluster_secret_file. Their logs show why the connection is failing."});
}

void compare_releases(const MemberStatuses& members, std::vector<Finding>& all) {
  const MemberStatus* first = nullptr;
  for (const MemberStatus* member : members) {
    if (member->report->release.empty()) continue;
    if (first == nullptr) first = member;
    if (member->report->release == first->report->release) continue;
    all.push_back(
        {Severity::kNote, Rule::kReleases, 0,
         fmt::format("{} is running release {}, but {} is running {}.", node_name(first->id),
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
         fmt::format("An upgrade is unfinished: shard {} is at cluster version {}, and some nodes "
                     "of shard {} may not support a newer version yet.",
                     cluster.shard.number, versions.cluster, link.shard),
         "Start the new release on every node of every shard, then run 'raftkv-cli upgrade "
         "finish'."});
  }
  all.push_back(
      {Severity::kNote, Rule::kUpgrade, 0,
       fmt::format("An upgrade is unfinished: the cluster version is {}, but {} can support a "
                   "newer version. Commands added in the new release are refused, and any node can "
                   "still be rolled back.",
                   versions.cluster, others.empty() ? "all nodes" : node_names(newer)),
       fmt::format("{} run 'raftkv-cli upgrade finish'.",
                   others.empty() ? "To keep the new release,"
                                  : "Start the new release on " + node_names(others) + ", then")});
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
    const bool leaders = std::ranges::contains(kSettingsTakenFromLeader, name);
    all.push_back({access ? Severity::kWarning : Severity::kNote, Rule::kSettings, 0,
                   fmt::format("The setting {} differs between nodes: {}.", name, text),
                   fmt::format("Set the same value on all nodes. Until then, {}.",
                               leaders ? "the leader's value takes precedence"
                                       : "each node uses its own value")});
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
                   fmt::format("{}'s clock is {:.1f} s {} {}'s clock.", node_name(member->id),
                               static_cast<double>(std::abs(ahead_us)) / 1e6,
                               ahead_us > 0 ? "ahead of" : "behind", node_name(right.id)),
                   "Synchronize the clocks with NTP (timedatectl). The cluster's time is derived "
                   "from the clocks of a majority of the voters."});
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
  all.push_back({Severity::kError, Rule::kProxy, failing.size() == 1 ? failing[0] : 0,
                 fmt::format("{} cannot open new connections to the leader, {} ({}). New clients "
                             "on the standalone port cannot be proxied.",
                             node_names(failing), leader, last->proxy_error),
                 last->proxy_lacks_secret
                     ? "Use the same --cluster_secret_file on all nodes (compare the files with "
                       "sha256sum). No restart is needed."
                     : fmt::format("Make sure that {}'s peer port accepts new connections: check "
                                   "the firewalls and that node's log.",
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
         fmt::format("The user 'operator' can log in from {}'s machine with full permissions.",
                     node_name(member->id)),
         "Once normal access is restored, remove the operator_password file from the node's data "
         "directory and send SIGHUP to the node."});
  }
  if (open.empty()) return;
  const bool one = open.size() == 1;
  all.push_back({Severity::kWarning, Rule::kOpen, one ? open[0] : 0,
                 fmt::format("{} {} anyone on {} network to read and delete all data: no password "
                             "is required, and protected mode is off.",
                             node_names(open), one ? "allows" : "allow", one ? "its" : "their"),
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
    all.push_back({Severity::kNote, Rule::kOpenFiles, ids.size() == 1 ? ids[0] : 0,
                   fmt::format("The open-file limit on {} allows only {}, but maxclients is {}.",
                               node_names(ids), plural(clients.first, "client"), clients.second),
                   "Increase the open-file limit (LimitNOFILE= in a systemd unit, --ulimit nofile= "
                   "in Docker), or decrease maxclients."});
  }
}

// Names the member whose maxmemory keeps the others from using theirs. Learners and members that
// are down count, too.
void compare_memory_limits(const ClusterStatus& cluster, std::vector<Finding>& all) {
  std::map<uint64_t, std::vector<uint64_t>> by_limit;
  for (const MemberStatus& member : cluster.members) {
    // A report without a time precedes the node's first measurement.
    if (!member.report || member.report->wall_us == 0) continue;
    const uint64_t limit = member.report->memory_max_bytes;
    by_limit[limit == 0 ? UINT64_MAX : limit].push_back(member.id);
  }
  if (by_limit.empty()) return;
  const auto& [lowest, ids] = *by_limit.begin();
  const auto& [highest, others] = *by_limit.rbegin();
  // The default follows the machine's memory, which varies slightly among machines of one type.
  if (highest - lowest <= highest / 20) return;
  all.push_back({Severity::kNote, Rule::kSettings, ids.size() == 1 ? ids[0] : 0,
                 fmt::format("The maxmemory setting on {} limits the dataset to {} on all nodes, "
                             "although {} would allow {}.",
                             node_names(ids), human_bytes(lowest), node_names(others),
                             highest == UINT64_MAX ? "any size" : human_bytes(highest)),
                 "Set the same maxmemory on all nodes, including learners."});
}

// The lowest maxmemory applies, so only that must fit the memory of each member.
void diagnose_unsafe_maxmemory(const MemberStatuses& members, std::vector<Finding>& all) {
  uint64_t lowest = UINT64_MAX;
  for (const MemberStatus* member : members) {
    if (const uint64_t limit = member->report->memory_max_bytes; limit != 0)
      lowest = std::min(lowest, limit);
  }
  if (lowest == UINT64_MAX) return;
  std::map<std::string, std::vector<uint64_t>> by_warning;
  for (const MemberStatus* member : members) {
    const std::string warning = maxmemory_warning(member->report->usable_bytes, lowest);
    if (!warning.empty()) by_warning[warning].push_back(member->id);
  }
  for (const auto& [warning, ids] : by_warning) {
    all.push_back({Severity::kWarning, Rule::kProcessMemory, ids.size() == 1 ? ids[0] : 0,
                   fmt::format("On {}, {}.", node_names(ids), warning),
                   "Lower maxmemory or add memory, or the kernel may kill the node."});
  }
}

void diagnose_size_refusals(const MemberStatuses& members, std::vector<Finding>& all) {
  for (const MemberStatus* member : members) {
    if (!member->report->refused_for_size) continue;
    all.push_back({Severity::kWarning, Rule::kMemory, member->id,
                   fmt::format("In the last ten minutes, {} refused a command because it was too "
                               "large. If the command was to clear a cache, the old values are "
                               "still being served.",
                               node_name(member->id)),
                   "The node's log names the client and the limit. Split the command, or follow "
                   "the advice in the log."});
  }
}

void diagnose_configured_lists(const ClusterStatus& cluster, const MemberStatuses& members,
                               std::vector<Finding>& all) {
  std::map<std::string, std::vector<uint64_t>> unstored, differing;  // by the names of the lists
  bool refuses_writes = false;
  for (const MemberStatus* member : members) {
    const NodeReport& report = *member->report;
    if (!report.unstored_lists.empty()) unstored[report.unstored_lists].push_back(member->id);
    if (!report.differing_lists.empty()) differing[report.differing_lists].push_back(member->id);
    refuses_writes |= report.lacks_memory;
  }
  const bool needs_upgrade = cluster.versions.cluster < kEvictionListsVersion;
  for (const auto& [names, ids] : unstored) {
    all.push_back(
        {refuses_writes ? Severity::kError : Severity::kWarning, Rule::kSettings, 0,
         fmt::format("The configuration of {} sets {}, which the cluster has never "
                     "stored. A leader with this configuration evicts no keys, and any "
                     "other leader may evict the listed keys.",
                     node_names(ids), names),
         fmt::format("{} the leader a CONFIG SET with the configured {}.",
                     needs_upgrade ? "Run 'raftkv-cli upgrade finish', then send" : "Send",
                     names)});
  }
  for (const auto& [names, ids] : differing) {
    all.push_back({Severity::kNote, Rule::kSettings, 0,
                   fmt::format("The configuration of {} differs from the cluster's {}. Only the "
                               "cluster's values protect keys.",
                               node_names(ids), names),
                   "Change the cluster with CONFIG SET, or update the configuration."});
  }
}

// `limit`: the lowest maxmemory.
void diagnose_protected_keys(const NodeReport& leader, uint64_t limit, std::vector<Finding>& all) {
  if (leader.protected_bytes > limit / 4 * 3) {
    all.push_back(
        {Severity::kWarning, Rule::kMemory, 0,
         fmt::format("Keys that cannot be evicted use about {} of the {} allowed by "
                     "maxmemory. Once they fill it, writes are refused.",
                     human_bytes(leader.protected_bytes), human_bytes(limit)),
         "Look for a growing queue, check maxmemory-evict-only and maxmemory-no-evict, or "
         "increase maxmemory."});
  }
  if (leader.unmatched_items.empty() || leader.keys == 0u) return;
  // In a cluster that is still filling up, the keys may be yet to come.
  all.push_back(
      {leader.memory_bytes > limit / 2 ? Severity::kWarning : Severity::kNote, Rule::kSettings, 0,
       fmt::format("No key seems to match '{}' in the eviction lists.", leader.unmatched_items),
       "Compare the items with the output of SCAN, including the database number and any "
       "prefix that the client adds. Short-lived keys may have been missed."});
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
  bool is_protected = false;
  if (const auto leader = std::ranges::find(members, cluster.leader, &MemberStatus::id);
      leader != members.end()) {
    const NodeReport& report = *(*leader)->report;
    diagnose_protected_keys(report, limit, all);
    is_protected = report.protected_bytes > limit / 10 * 9 || !report.unstored_lists.empty();
  }
  // Recent OOM errors count, too: a large write is refused well before maxmemory is reached.
  const bool refused = std::ranges::any_of(
      members, [](const MemberStatus* member) { return member->report->lacks_memory; });
  const auto setting = smallest->report->settings.find(kEvictionPolicySetting);
  const std::string policy =
      setting == smallest->report->settings.end() ? "noeviction" : setting->second;
  // With an allkeys-* eviction policy, being full is normal. With volatile-*, there may be no key
  // left to evict.
  const bool has_room = used <= limit / 10 * 9 || (policy.starts_with("allkeys-") && !is_protected);
  if (!refused && (has_room || policy != "noeviction")) return;
  const std::string taken =
      fmt::format("The dataset uses {} of the {} allowed by maxmemory on {}", human_bytes(used),
                  human_bytes(limit), node_name(smallest->id));
  if (has_room) {
    return all.push_back(
        {Severity::kWarning, Rule::kMemory, 0,
         taken + ". A command was just refused because it needed too much memory.",
         "Send smaller commands, or add memory and increase the limit named in the "
         "client's error (maxmemory or maxmemory-clients) on all nodes."});
  }
  const bool full = refused || used >= limit;
  all.push_back({full ? Severity::kError : Severity::kWarning, Rule::kMemory, 0,
                 taken + (full ? ": writes that need more memory are refused." : "."),
                 "Delete data, or increase maxmemory on every node where it is too low."});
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
                 fmt::format("The cluster's time is {:.0f} s {} the voters' clocks, so EXPIREAT "
                             "and new stream IDs are off by that amount.",
                             off_s, sign > 0 ? "ahead of" : "behind"),
                 "If the voters' clocks are correct, send RAFT.RESETCLOCK CONFIRM to the leader. "
                 "Otherwise, correct the clocks (timedatectl)."});
}

void compare_members(const ClusterStatus& cluster, std::vector<Finding>& all) {
  const MemberStatuses members = reporting_members(cluster);
  if (cluster.data_undecided != 0) {
    all.push_back({Severity::kError, Rule::kData, 0,
                   "The nodes' data has diverged, and no majority of the nodes has the same data.",
                   "See *When data diverges* in docs/operating/recovery.md."});
  }
  diagnose_links(cluster, members, all);
  diagnose_proxies(cluster, members, all);
  diagnose_configured_lists(cluster, members, all);
  diagnose_memory(cluster, members, all);
  // A finding about memory already names the member with the lowest limit, unless that one is down.
  if (members.size() < cluster.members.size() ||
      !std::ranges::contains(all, Rule::kMemory, &Finding::rule)) {
    compare_memory_limits(cluster, all);
  }
  diagnose_unsafe_maxmemory(members, all);
  diagnose_size_refusals(members, all);
  diagnose_access(members, all);
  diagnose_open_files(members, all);
  compare_clocks(members, all);
  diagnose_cluster_time(cluster, members, all);
  compare_settings(members, all);
  diagnose_voters(cluster, all);
  diagnose_upgrade(cluster, all);
  compare_releases(members, all);
  diagnose_flushes(members, cluster.shard.number, all);
  diagnose_backup(cluster, all);
  diagnose_change_streams(cluster, all);
}

std::string members_command(const ClusterStatus& cluster, std::string_view verb) {
  std::string command = fmt::format("raftkv-cli members {}", verb);
  if (cluster.shard.phase != ShardPhase::kSingle)
    command += fmt::format(" --shard {}", cluster.shard.number);
  return command;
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
  return us < 1'000'000 ? "not responded" : "not responded for " + duration_text(us);
}

}  // namespace raftkv::server
