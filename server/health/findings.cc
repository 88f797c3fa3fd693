#include "server/health/findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <set>

#include "base/plural.h"
#include "server/health/rules.h"

namespace raftkv::server {

namespace {

// An undisturbed election ends within this time.
constexpr uint64_t kNormalElectionUs = 3'000'000;
// Writes are reported as stalled after this wait, which a slow disk or a short pause can't explain.
constexpr uint64_t kWriteWaitUs = 3'000'000;

std::string member_names_text(const std::vector<const MemberStatus*>& members) {
  std::vector<uint64_t> ids;
  for (const MemberStatus* member : members) ids.push_back(member->id);
  return node_names(ids);
}

std::string node_count_text(size_t number, bool first_word) {
  constexpr std::array<const char*, 5> kWords = {"none", "one", "two", "three", "four"};
  std::string word = number < kWords.size() ? kWords[number] : std::to_string(number);
  if (first_word && word[0] >= 'a') word[0] = static_cast<char>(word[0] - 'a' + 'A');
  return word;
}

bool is_voter_id(const ClusterStatus& cluster, uint64_t id) {
  const auto member = std::ranges::find(cluster.members, id, &MemberStatus::id);
  return member != cluster.members.end() && member->role != MemberRole::kLearner;
}

// The voters, and which of them answer.
struct Quorum {
  explicit Quorum(const ClusterStatus& cluster) {
    for (const MemberStatus& member : cluster.members) {
      if (!member.answers) silent.push_back(&member);
      if (member.role == MemberRole::kLearner) continue;
      ++voters;
      if (!member.answers) continue;
      ++answering;
      if (!member.report || !member.report->disk_full) ++writable;
    }
  }
  size_t majority() const { return voters / 2 + 1; }
  bool exists() const { return answering >= majority(); }

  size_t voters = 0;
  size_t answering = 0;
  size_t writable = 0;                      // responding voters whose disk is not full
  std::vector<const MemberStatus*> silent;  // learners, too
};

bool is_severe_slowness(const Finding& finding) {
  return finding.severity >= Severity::kWarning &&
         (finding.rule == Rule::kDiskSlow || finding.rule == Rule::kCpuSlow ||
          finding.rule == Rule::kLinkSlow);
}

// How many nodes may be taken down, whichever they are. `found`: the findings about the members.
size_t tolerable_failure_count(const ClusterStatus& cluster, const Quorum& quorum,
                               const std::vector<Finding>& found) {
  constexpr std::array kWaitFor = {Rule::kDiskHangs, Rule::kMainThread, Rule::kLoading,
                                   Rule::kRepairing, Rule::kBehind,     Rule::kLink};
  // Such a learner may be the replacement for the node that the operator wants to stop.
  const auto is_joining = [](const MemberStatus& one) {
    return one.awaits_promotion && one.answers;
  };
  if (std::ranges::any_of(cluster.members, is_joining)) return 0;
  std::set<uint64_t> slow;  // a quorum that depends on one of these would barely serve
  for (const Finding& finding : found) {
    if (finding.node != 0 && !is_voter_id(cluster, finding.node)) continue;
    if (std::ranges::contains(kWaitFor, finding.rule)) return 0;
    if (is_severe_slowness(finding)) slow.insert(finding.node);
  }
  return quorum.writable - std::min(quorum.writable, quorum.majority() + slow.size());
}

// "n3 has not responded for 12 s": the time is that of the member that was heard last.
std::string silent_members_text(const std::vector<const MemberStatus*>& silent) {
  uint64_t shortest_us = UINT64_MAX;
  for (const MemberStatus* member : silent) shortest_us = std::min(shortest_us, member->silent_us);
  const std::string error = silent.size() == 1 ? silent[0]->last_error.message() : "";
  return fmt::format("{} {} {}{}", member_names_text(silent), silent.size() == 1 ? "has" : "have",
                     silence_text(shortest_us), error.empty() ? "" : fmt::format(" ({})", error));
}

std::string outage_effect_text(const ClusterStatus& cluster) {
  return fmt::format("{} cannot serve reads or writes.", node_name(cluster.self));
}

// The finding for a quorum that is lost because voters have lost their data directories; nullopt if
// none of `voters` (those that do not answer) has. It has its own advice, because without a quorum
// no member can be replaced.
std::optional<Finding> diagnose_quorum_data_loss(const ClusterStatus& cluster, const Quorum& quorum,
                                                 const std::vector<const MemberStatus*>& voters) {
  std::vector<const MemberStatus*> lost;
  std::vector<const MemberStatus*> silent;
  for (const MemberStatus* voter : voters) (has_lost_data(*voter) ? lost : silent).push_back(voter);
  if (lost.empty()) return std::nullopt;
  const bool one = lost.size() == 1;
  return Finding{
      Severity::kError, Rule::kLostData, 0,
      fmt::format("No quorum: {} {}{}. {}", member_names_text(lost),
                  one ? "has lost its data directory" : "have lost their data directories",
                  silent.empty() ? "" : ", and " + silent_members_text(silent),
                  outage_effect_text(cluster)),
      fmt::format("{}If the original data directory of {}{} still exists, start the node with that "
                  "directory. As a last resort, if a majority of the nodes is permanently lost, "
                  "run 'raftkv-server --force_new_cluster' on {}; this can lose acknowledged "
                  "writes (docs/operating/recovery.md).",
                  silent.empty() ? "" : fmt::format("Start {}. ", member_names_text(silent)),
                  one ? "" : "one of ", member_names_text(lost),
                  quorum.answering == 1 ? node_name(cluster.self) : "one surviving node")};
}

Finding no_quorum_finding(const ClusterStatus& cluster, const Quorum& quorum) {
  const std::string effect = outage_effect_text(cluster);
  const size_t missing = quorum.majority() - quorum.answering;
  std::vector<const MemberStatus*> voters = quorum.silent;
  std::erase_if(voters, [](const MemberStatus* m) { return m->role == MemberRole::kLearner; });
  // If a silent voter is known to run (hanging disk, failed handshake), the advice is to repair it:
  // --force_new_cluster beside a running voter would cause a split brain.
  for (const MemberStatus* voter : voters) {
    if (has_lost_data(*voter) || diagnose_waiting_replacement(cluster, *voter)) continue;
    if (auto cause = known_cause(cluster, *voter)) {
      cause->severity = Severity::kError;
      cause->what = fmt::format("No quorum: {} {}", cause->what, effect);
      return *cause;
    }
  }
  if (auto lost = diagnose_quorum_data_loss(cluster, quorum, voters)) return *lost;
  const std::string who =
      missing == voters.size()
          ? member_names_text(voters)
          : fmt::format("{} of {}", node_count_text(missing, false), member_names_text(voters));
  return {
      Severity::kError, Rule::kMajority, 0,
      fmt::format("No quorum: {}. {}", silent_members_text(voters), effect),
      fmt::format("Start {}, or fix the network between the nodes. As a last resort, if a majority "
                  "of the nodes is permanently lost, use 'raftkv-server --force_new_cluster'; this "
                  "can lose acknowledged writes (docs/operating/recovery.md).",
                  who)};
}

// Detects a partition: other members follow a leader that this node can't reach. Nothing if there
// is none.
std::optional<Finding> diagnose_self_isolated(const ClusterStatus& cluster) {
  if (cluster.leader != 0 || cluster.leaderless_us < kNormalElectionUs) return std::nullopt;
  const auto follows = [&cluster](const MemberStatus& member) {
    return member.id != cluster.self && member.answers && member.report &&
           member.report->leader != 0;
  };
  const auto follower = std::ranges::find_if(cluster.members, follows);
  if (follower == cluster.members.end()) return std::nullopt;
  const std::string self = node_name(cluster.self);
  const std::string leader = node_name(follower->report->leader);
  return Finding{
      Severity::kWarning, Rule::kCutOff, cluster.self,
      fmt::format(
          "{} has had no contact with the leader, {}, for {}. {} cannot serve reads or writes.",
          self, leader, duration_text(cluster.leaderless_us), self),
      fmt::format("Fix the network between {} and {}. The other nodes are still serving clients.",
                  self, leader)};
}

// Detects a leader that responds, but whose writes are stalled.
std::optional<Finding> diagnose_stalled_writes(const ClusterStatus& cluster) {
  const auto leader = std::ranges::find(cluster.members, cluster.leader, &MemberStatus::id);
  if (leader == cluster.members.end() || !leader->report ||
      leader->report->leader != cluster.leader) {
    return std::nullopt;
  }
  if (leader->report->long_script) {
    return Finding{
        Severity::kError, Rule::kScript, cluster.leader,
        fmt::format(
            "A script has been running on {} for several seconds, blocking all reads and writes.",
            node_name(cluster.leader)),
        "Send SCRIPT KILL or FUNCTION KILL to that node to stop the script and roll back its "
        "writes."};
  }
  if (leader->report->pauses_writes) {
    return Finding{Severity::kWarning, Rule::kPaused, cluster.leader,
                   fmt::format("{} has paused all writes because a client sent CLIENT PAUSE.",
                               node_name(cluster.leader)),
                   "Send CLIENT UNPAUSE to resume writes."};
  }
  if (leader->report->write_wait_us < kWriteWaitUs) return std::nullopt;
  if (leader->report->loading) {
    return Finding{Severity::kError, Rule::kWrites, 0,
                   fmt::format("Writes are stalled: the leader, {}, has not loaded its data yet.",
                               node_name(cluster.leader)),
                   "Its log shows the progress. Another voter takes over as soon as it is ready."};
  }
  std::vector<uint64_t> behind;
  for (const MemberStatus& member : cluster.members) {
    if (member.answers && member.behind.value_or(0) != 0) behind.push_back(member.id);
  }
  return Finding{
      Severity::kError, Rule::kWrites, 0,
      fmt::format("Writes are stalled: the oldest write has been waiting for {}.",
                  duration_text(leader->report->write_wait_us)),
      behind.empty()
          ? "Look for a slow command (SLOWLOG), and check the leader's disk and event log."
          : fmt::format("{} {} not persisted the write. Check {} and the event log.",
                        node_names(behind), behind.size() == 1 ? "has" : "have",
                        behind.size() == 1 ? "its disk" : "their disks")};
}

Finding import_mode_finding(const ClusterStatus& cluster) {
  return {
      Severity::kWarning, Rule::kImport, 0,
      fmt::format(
          "The cluster is in import mode for a migration from {}, so writes fail with READONLY.",
          cluster.import_source),
      "Check the progress with 'raftkv-cli migrate status'. To end import mode, run 'raftkv-cli "
      "migrate cutover' or 'raftkv-cli migrate abort'."};
}

// Removes the finding that explains why the voters elect nobody from `found`, and returns it.
std::optional<Finding> extract_no_leader_cause(const ClusterStatus& cluster, const Quorum& quorum,
                                               std::vector<Finding>& found) {
  const auto of_voter = [&cluster](Rule rule) {
    return [&cluster, rule](const Finding& one) {
      return one.rule == rule && is_voter_id(cluster, one.node);
    };
  };
  const auto loading = static_cast<size_t>(std::ranges::count_if(found, of_voter(Rule::kLoading)));
  const bool all_load = loading == quorum.answering;
  const Rule disk = quorum.writable < quorum.majority() ? Rule::kDiskFull : Rule::kDiskHangs;
  auto at = std::ranges::find_if(found, of_voter(all_load ? Rule::kLoading : disk));
  if (at == found.end() && disk == Rule::kDiskFull) {
    at = std::ranges::find_if(found, of_voter(Rule::kLostData));
  }
  if (at == found.end()) {
    at = std::ranges::find_if(found, [&cluster](const Finding& one) {
      return is_severe_slowness(one) && is_voter_id(cluster, one.node);
    });
  }
  if (at == found.end()) return std::nullopt;
  Finding cause = std::move(*at);
  found.erase(at);
  if (cause.rule == Rule::kLoading)
    cause.advice =
        "Wait for loading to finish. To see the progress, run 'INFO persistence' on that node.";
  return cause;
}

Finding no_leader_finding(const ClusterStatus& cluster, const Quorum& quorum,
                          std::vector<Finding>& found) {
  const bool lasts = cluster.leaderless_us >= kNormalElectionUs;
  if (auto cause = extract_no_leader_cause(cluster, quorum, found)) {
    if (lasts) cause->severity = Severity::kError;
    cause->what += " There is no leader, so reads and writes are unavailable.";
    return *cause;
  }
  if (!lasts) {
    return {Severity::kWarning, Rule::kLeader, 0, "The nodes are electing a leader.",
            "No action is needed: an election takes about a second."};
  }
  return {Severity::kError, Rule::kLeader, 0,
          fmt::format(
              "No leader for {}, although a quorum is reachable. Reads and writes are unavailable.",
              duration_text(cluster.leaderless_us)),
          "Check the nodes' events and logs: the network may be dropping messages between them."};
}

// `more`: a voter is down already.
std::string failure_tolerance_text(size_t spare, bool more) {
  if (spare == 0) return more ? "Do not stop another node." : "Do not stop any node.";
  return fmt::format("{}{} {} can be stopped safely.", node_count_text(spare, true),
                     more ? " more" : "", spare == 1 ? "node" : "nodes");
}

// " and 2 of 3 learners are reachable. n4 is 12 log entries behind", which names the learner with
// the least lag. Only " are reachable" if there are no learners.
std::string learners_text(const ClusterStatus& cluster, size_t voters) {
  size_t learners = 0;
  size_t answering = 0;
  const MemberStatus* best = nullptr;
  for (const MemberStatus& member : cluster.members) {
    if (member.role != MemberRole::kLearner) continue;
    ++learners;
    if (!member.answers) continue;
    ++answering;
    if (member.report && member.report->loading) continue;
    if (member.behind && (best == nullptr || *member.behind < *best->behind)) best = &member;
  }
  if (learners == 0) return " are reachable";
  if (learners == 1 && answering == 0)
    return fmt::format(" {} reachable, but the learner is not", voters == 1 ? "is" : "are");
  std::string text = learners == 1
                         ? " and the learner are reachable"
                         : fmt::format(" and {} of {} learners are reachable", answering, learners);
  if (best == nullptr) return text;
  return text + fmt::format(". {} {}", node_name(best->id),
                            *best->behind == 0 ? "has caught up"
                                               : "is " + member_lag_text(*best) + " behind");
}

std::string restore_window_text(const ClusterStatus& cluster) {
  const auto [age_s, window_s] = backup_of_all_shards(cluster);
  if (!age_s || !window_s) return "";
  // The window is less than the age if the backups of the shards do not overlap in time.
  return fmt::format(" The backup's newest restore point is {} old, and its oldest is {} old.",
                     duration_text(*age_s * 1'000'000),
                     duration_text(std::max(*age_s, *window_s) * 1'000'000));
}

// Summarizes a cluster that has a leader and a quorum.
std::string summary_text(const ClusterStatus& cluster, const Quorum& quorum, size_t spare) {
  if (cluster.members.size() == 1) {
    return fmt::format("{} is the leader and the only node. Stopping it will cause an outage.",
                       node_name(cluster.self));
  }
  const char* noun = quorum.voters == cluster.members.size() ? "node" : "voter";
  const std::string voters =
      quorum.voters == 1 ? "the only voter"
                         : fmt::format("{} of {}", quorum.answering, plural(quorum.voters, noun));
  return fmt::format("{} is the leader; {}{}. {}", node_name(cluster.leader), voters,
                     learners_text(cluster, quorum.voters),
                     failure_tolerance_text(spare, quorum.answering < quorum.voters));
}

// One finding for each member that does not answer. Learners come first, because a voter that is
// being replaced is expected to be down, and the replacement waits for the learner.
std::vector<Finding> diagnose_missing_members(const ClusterStatus& cluster, const Quorum& quorum) {
  std::vector<Finding> found;
  for (const MemberStatus* member : quorum.silent) {
    auto cause = diagnose_waiting_replacement(cluster, *member);
    if (!cause) cause = known_cause(cluster, *member);
    found.push_back(cause.value_or(silent_member_finding(cluster, *member)));
  }
  std::ranges::stable_sort(found, {}, [&cluster](const Finding& one) {
    return std::pair(one.rule == Rule::kSilent, is_voter_id(cluster, one.node));
  });
  return found;
}

// Explains why this node can't serve: it is cut off, or there is no quorum or no leader. Else
// nullopt.
std::optional<Finding> diagnose_outage(const ClusterStatus& cluster, const Quorum& quorum,
                                       std::vector<Finding>& found) {
  if (auto self = diagnose_self_isolated(cluster)) return self;
  if (!quorum.exists()) return no_quorum_finding(cluster, quorum);
  if (cluster.leader == 0) return no_leader_finding(cluster, quorum, found);
  return std::nullopt;
}

Finding awaiting_founders_finding(const ClusterStatus& cluster) {
  std::vector<uint64_t> down;
  for (const MemberStatus& member : cluster.members) {
    if (is_down(member)) down.push_back(member.id);
  }
  return {
      Severity::kError,
      Rule::kFounding,
      cluster.self,
      fmt::format("{} has not bootstrapped the cluster yet: it is waiting for {}.",
                  node_name(cluster.self), cluster.awaited_founders),
      fmt::format("{}To bootstrap a new cluster, every node in --cluster must be running with the "
                  "same --cluster list. If the cluster already exists, start this node with "
                  "--join, then run '{}' or '{}'.",
                  down.empty() ? "" : fmt::format("Start {}. ", node_names(down)),
                  members_command(cluster, "add"), members_command(cluster, "replace")),
      cluster.awaited_founders};
}

// Explains why this node is not a member (yet, or any more); nullopt if it is one.
std::optional<Finding> diagnose_not_a_member(const ClusterStatus& cluster) {
  if (!cluster.awaited_founders.empty()) return awaiting_founders_finding(cluster);
  if (!cluster.enrollment.what.empty()) {
    return Finding{Severity::kError, Rule::kNoId, cluster.self,
                   fmt::format("{}.", cluster.enrollment.what), cluster.enrollment.advice};
  }
  if (cluster.own_state == MembershipState::kWaiting) {
    return Finding{Severity::kWarning, Rule::kWaiting, cluster.self,
                   fmt::format("{} is waiting to be added to a cluster.", node_name(cluster.self)),
                   fmt::format("Run '{}' (this node's log shows the full command). If you have "
                               "already run it, the leader cannot reach this node's peer port.",
                               members_command(cluster, "add"))};
  }
  if (cluster.own_state == MembershipState::kRemoved) {
    return Finding{Severity::kError, Rule::kRemoved, cluster.self,
                   fmt::format("{} is no longer a member of the cluster.", node_name(cluster.self)),
                   "Stop the node, and keep its data until 'raftkv-cli doctor' reports that all is "
                   "well. A new node needs a new ID."};
  }
  return std::nullopt;
}

// The findings that do not depend on the summaries of other shards.
struct OwnFindings {
  std::vector<Finding> all{};
  size_t spare = 0;  // how many nodes of this shard may be taken down
  bool is_member = true;
  bool serves = false;  // this node knows a leader and a quorum
};

OwnFindings diagnose_own_shard(const ClusterStatus& cluster) {
  if (auto alone = diagnose_not_a_member(cluster))
    return {.all = {std::move(*alone)}, .is_member = false};
  std::vector<Finding> all;
  if (auto writes = diagnose_stalled_writes(cluster)) all.push_back(std::move(*writes));
  for (const MemberStatus& member : cluster.members) diagnose_member(cluster, member, all);
  compare_members(cluster, all);
  if (!cluster.import_source.empty()) all.push_back(import_mode_finding(cluster));
  diagnose_shards(cluster, all);
  const Quorum quorum(cluster);
  const size_t spare = tolerable_failure_count(cluster, quorum, all);
  const std::optional<Finding> lack = diagnose_outage(cluster, quorum, all);
  // If a quorum answers but elects nobody, starting a missing member may end the outage.
  if (!lack || (quorum.exists() && lack->severity == Severity::kError)) {
    const std::vector<Finding> missing = diagnose_missing_members(cluster, quorum);
    all.insert(all.begin(), missing.begin(), missing.end());
  }
  diagnose_addresses(cluster, all);
  if (lack) all.insert(all.begin(), *lack);
  return {.all = std::move(all), .spare = spare, .serves = !lack};
}

// Shards may share machines, so the one that can spare the fewest nodes counts.
std::string cluster_summary_text(const ClusterStatus& cluster, size_t spare) {
  std::string limit;
  for (const ShardLink& link : other_shards(cluster)) {
    const ShardSummary* theirs = link.current();
    if (theirs != nullptr && theirs->spare_nodes >= spare) continue;
    spare = theirs != nullptr ? theirs->spare_nodes : 0;
    limit = theirs != nullptr ? fmt::format(" Shard {} has the fewest nodes to spare.", link.shard)
                              : fmt::format(" The state of shard {} is unknown.", link.shard);
  }
  return summary_text(cluster, Quorum(cluster), spare) + limit + restore_window_text(cluster);
}

}  // namespace

std::vector<Finding> findings(const ClusterStatus& cluster) {
  OwnFindings own = diagnose_own_shard(cluster);
  std::vector<Finding> all = std::move(own.all);
  if (!own.is_member) return all;
  diagnose_other_shards(cluster, all);
  std::ranges::stable_sort(all, std::ranges::greater(), &Finding::severity);
  const std::string summary = cluster_summary_text(cluster, own.spare);
  if (all.empty() || all.front().severity < Severity::kWarning) {
    all.insert(all.begin(), {Severity::kGood, Rule::kWell, 0, "All is well: " + summary});
  } else if (own.serves && all.front().severity == Severity::kWarning) {
    // A warning may stay for months, so the summary ("One node can be stopped safely") is appended
    // to it. An error gets none, because no node should be stopped then.
    if (all.front().rule == Rule::kShardUnhealthy)
      all.front().what += fmt::format(" In shard {},", cluster.shard.number);
    all.front().what += " " + summary;
  }
  return all;
}

ShardSummary summarize_shard(const ClusterStatus& cluster) {
  const OwnFindings own = diagnose_own_shard(cluster);
  ShardSummary summary = measure_shard(cluster);
  const auto worst = std::ranges::max_element(own.all, {}, &Finding::severity);
  if (worst != own.all.end() && worst->severity >= Severity::kWarning) {
    summary.severity = worst->severity;
    summary.problem = worst->what;
  } else {
    // The silence of another shard is no fault of this one, but a third shard may not notice it.
    std::vector<Finding> links;
    if (own.is_member) diagnose_shard_links(cluster, links);
    if (!links.empty()) {
      summary.severity = Severity::kNote;
      summary.problem = std::ranges::max_element(links, {}, &Finding::severity)->what;
    }
  }
  summary.spare_nodes = summary.severity == Severity::kError ? 0 : own.spare;
  return summary;
}

}  // namespace raftkv::server
