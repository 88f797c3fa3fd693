#include "server/health/findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "server/health/rules.h"

namespace raftkv::server {

namespace {

// An undisturbed election ends within this time.
constexpr uint64_t kElectionUs = 3'000'000;
// A write that waits for this long has met more than a slow disk or a short pause.
constexpr uint64_t kWriteWaitUs = 3'000'000;
// Members say something twice a second. One that was silent for less time is heard by this node.
constexpr uint64_t kHeardUs = 1'500'000;

std::string names(const std::vector<const MemberFacts*>& members) {
  std::vector<uint64_t> ids;
  for (const MemberFacts* member : members) ids.push_back(member->id);
  return node_names(ids);
}

std::string count(size_t number, bool first_word) {
  constexpr std::array<const char*, 5> kWords = {"none", "one", "two", "three", "four"};
  std::string word = number < kWords.size() ? kWords[number] : std::to_string(number);
  if (first_word && word[0] >= 'a') word[0] = static_cast<char>(word[0] - 'a' + 'A');
  return word;
}

// The voters, and which of them answer.
struct Quorum {
  explicit Quorum(const ClusterFacts& facts) {
    for (const MemberFacts& member : facts.members) {
      if (!member.answers) silent.push_back(&member);
      if (member.role == MemberRole::kLearner) continue;
      ++voters;
      if (!member.answers) continue;
      ++answering;
      if (!member.told || !member.told->disk_full) ++storing;
    }
  }
  size_t majority() const { return voters / 2 + 1; }
  bool there() const { return answering >= majority(); }

  size_t voters = 0;
  size_t answering = 0;
  size_t storing = 0;                      // of those that answer: they have room for writes
  std::vector<const MemberFacts*> silent;  // learners, too
};

// How many nodes may be taken down, whichever they are. `found`: the findings about the members.
size_t spare_nodes(const ClusterFacts& facts, const Quorum& quorum,
                   const std::vector<Finding>& found) {
  constexpr std::array<std::string_view, 4> kWaitFor = {"loading", "repairing", "behind", "link"};
  for (const Finding& finding : found) {
    const auto member = std::ranges::find(facts.members, finding.node, &MemberFacts::id);
    if (member != facts.members.end() && member->role == MemberRole::kLearner) continue;
    if (std::ranges::find(kWaitFor, finding.rule) != kWaitFor.end()) return 0;
  }
  return quorum.storing - std::min(quorum.storing, quorum.majority());
}

uint64_t shortest_silence_us(const std::vector<const MemberFacts*>& silent) {
  uint64_t shortest_us = UINT64_MAX;
  for (const MemberFacts* member : silent) shortest_us = std::min(shortest_us, member->silent_us);
  return shortest_us;
}

// This node hears one of these members, or is one. The leader does not hear it.
bool only_leader_misses(const ClusterFacts& facts, const std::vector<const MemberFacts*>& silent) {
  return facts.leader != 0 && facts.leader != facts.self && shortest_silence_us(silent) < kHeardUs;
}

// "n3 has not answered for 12 s": the time is that of the member that was heard last.
std::string silence(const ClusterFacts& facts, const std::vector<const MemberFacts*>& silent) {
  if (only_leader_misses(facts, silent)) {
    return fmt::format("{} {} not answer the leader", names(silent),
                       silent.size() == 1 ? "does" : "do");
  }
  const uint64_t shortest_us = shortest_silence_us(silent);
  const std::string error = silent.size() == 1 ? silent[0]->last_error : "";
  return fmt::format("{} {} not answered for {}{}", names(silent),
                     silent.size() == 1 ? "has" : "have", duration_text(shortest_us),
                     error.empty() ? "" : fmt::format(" ({})", error));
}

Finding no_majority(const ClusterFacts& facts, const Quorum& quorum) {
  const size_t missing = quorum.majority() - quorum.answering;
  std::vector<const MemberFacts*> voters = quorum.silent;
  std::erase_if(voters, [](const MemberFacts* m) { return m->role == MemberRole::kLearner; });
  const std::string who = missing == voters.size()
                              ? names(voters)
                              : fmt::format("{} of {}", count(missing, false), names(voters));
  return {Severity::kError, "majority", 0,
          fmt::format("No majority: {}. Nothing can be written through {}.", silence(facts, voters),
                      node_name(facts.self)),
          fmt::format("Start {}, or mend the network between the nodes.", who)};
}

// Other members follow a leader that this node does not hear. Nothing if there is none.
std::optional<Finding> cut_off(const ClusterFacts& facts) {
  if (facts.leader != 0 || facts.leaderless_us < kElectionUs) return std::nullopt;
  const auto follows = [&facts](const MemberFacts& member) {
    return member.id != facts.self && member.answers && member.told && member.told->leader != 0;
  };
  const auto follower = std::ranges::find_if(facts.members, follows);
  if (follower == facts.members.end()) return std::nullopt;
  const std::string self = node_name(facts.self);
  const std::string leader = node_name(follower->told->leader);
  return Finding{
      Severity::kWarning, "cut-off", facts.self,
      fmt::format("{} has not heard the leader, {}, for {}. Nothing can be written "
                  "through {}.",
                  self, leader, duration_text(facts.leaderless_us), self),
      fmt::format("Mend the network between {} and {}. The other nodes go on.", self, leader)};
}

// The leader answers, and its writes do not get through.
std::optional<Finding> waiting_writes(const ClusterFacts& facts) {
  const auto leader = std::ranges::find(facts.members, facts.leader, &MemberFacts::id);
  if (leader == facts.members.end() || !leader->told || leader->told->leader != facts.leader) {
    return std::nullopt;
  }
  if (leader->told->long_script) {
    return Finding{
        Severity::kError, "script", facts.leader,
        fmt::format("A script has run on {} for seconds. Nothing can be read or written.",
                    node_name(facts.leader)),
        "SCRIPT KILL or FUNCTION KILL on that node ends the script, without an effect."};
  }
  if (leader->told->pauses_writes) {
    return Finding{Severity::kWarning, "paused", facts.leader,
                   fmt::format("{} holds all writes back: a client has sent CLIENT PAUSE.",
                               node_name(facts.leader)),
                   "CLIENT UNPAUSE ends that."};
  }
  if (leader->told->write_wait_us < kWriteWaitUs) return std::nullopt;
  std::vector<uint64_t> behind;
  for (const MemberFacts& member : facts.members) {
    if (member.answers && member.behind.value_or(0) != 0) behind.push_back(member.id);
  }
  return Finding{
      Severity::kError, "writes", 0,
      fmt::format("Writes do not get through: the oldest has waited for {}.",
                  duration_text(leader->told->write_wait_us)),
      behind.empty()
          ? "Look for a long command (SLOWLOG), and at the disk and the events of the leader."
          : fmt::format("{} {} not stored it: look at the disk there, and at the events.",
                        node_names(behind), behind.size() == 1 ? "has" : "have")};
}

Finding no_leader(const ClusterFacts& facts) {
  if (facts.leaderless_us < kElectionUs) {
    return {Severity::kWarning, "leader", 0, "The nodes are electing a leader.",
            "Nothing is to be done: that takes about a second."};
  }
  return {Severity::kError, "leader", 0,
          fmt::format("No leader for {}, although a majority answers. Nothing can be written.",
                      duration_text(facts.leaderless_us)),
          "Look at the events and logs of the nodes: a disk may hang, or the network may lose what "
          "they send."};
}

std::string may_fail(size_t spare) {
  if (spare == 0) return "No other node may be taken down.";
  return fmt::format("{} more may be taken down.", count(spare, true));
}

Finding silent_members(const ClusterFacts& facts, const Quorum& quorum, size_t spare) {
  const bool heard = only_leader_misses(facts, quorum.silent);
  const std::string start = quorum.silent.size() == 1 ? node_name(quorum.silent[0]->id) : "them";
  return {Severity::kWarning, "silent", quorum.silent.size() == 1 ? quorum.silent[0]->id : 0,
          fmt::format("{}. {} leads, {} of {} nodes answer. {}", silence(facts, quorum.silent),
                      node_name(facts.leader), facts.members.size() - quorum.silent.size(),
                      facts.members.size(), may_fail(spare)),
          heard ? fmt::format("Mend the network between {} and {}.", names(quorum.silent),
                              node_name(facts.leader))
                : fmt::format(
                      "Start {} again. A node that is lost for ever: raftkv-cli members replace.",
                      start)};
}

// Of a cluster that has a leader, and whose members all answer.
std::string standing(const ClusterFacts& facts, size_t spare) {
  if (facts.members.size() == 1) {
    return fmt::format("{} serves alone, and may not be taken down.", node_name(facts.self));
  }
  return fmt::format("{} leads, {} of {} nodes answer. {} may be taken down.",
                     node_name(facts.leader), facts.members.size(), facts.members.size(),
                     count(spare, true));
}

// Nothing if there is a leader, and all members answer.
std::optional<Finding> missing(const ClusterFacts& facts, const Quorum& quorum, size_t spare) {
  if (auto self = cut_off(facts)) return self;
  if (!quorum.there()) return no_majority(facts, quorum);
  if (facts.leader == 0) return no_leader(facts);
  if (!quorum.silent.empty()) return silent_members(facts, quorum, spare);
  return std::nullopt;
}

// Nothing if this node belongs to the cluster.
std::optional<Finding> outside_of_cluster(const ClusterFacts& facts) {
  if (facts.belonging == MembershipState::kWaiting) {
    return Finding{Severity::kWarning, "waiting", facts.self,
                   fmt::format("{} waits to be added to a cluster.", node_name(facts.self)),
                   "Run raftkv-cli members add; this node's log has the whole line."};
  }
  if (facts.belonging == MembershipState::kRemoved) {
    return Finding{
        Severity::kError, "removed", facts.self,
        fmt::format("{} is not a member of the cluster any more.", node_name(facts.self)),
        "Stop it, and delete its data directory. A new node needs a new id."};
  }
  return std::nullopt;
}

}  // namespace

std::vector<Finding> findings(const ClusterFacts& facts) {
  if (auto alone = outside_of_cluster(facts)) return {std::move(*alone)};
  std::vector<Finding> all;
  if (auto writes = waiting_writes(facts)) all.push_back(std::move(*writes));
  for (const MemberFacts& member : facts.members) judge_member(facts, member, all);
  compare_members(facts, all);
  const Quorum quorum(facts);
  const size_t spare = spare_nodes(facts, quorum, all);
  const std::optional<Finding> lack = missing(facts, quorum, spare);
  if (lack) all.insert(all.begin(), *lack);
  std::ranges::stable_sort(all, std::ranges::greater(), &Finding::severity);
  if (all.empty() || all.front().severity < Severity::kWarning) {
    all.insert(all.begin(), {Severity::kGood, "well", 0, "All is well: " + standing(facts, spare)});
  } else if (!lack && all.front().severity == Severity::kWarning) {
    // A warning may stay for months. After an error, the text must not suggest taking a node down.
    all.front().what += " " + standing(facts, spare);
  }
  return all;
}

}  // namespace raftkv::server
