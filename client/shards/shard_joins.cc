#include "client/shards/shard_joins.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/plural.h"
#include "base/shard/replacement.h"
#include "client/shards/grants.h"
#include "client/shards/predecessors.h"
#include "client/shards/readiness.h"

namespace raftkv::client {
namespace {

using RaftGroups = std::vector<ShardAdmin>;

constexpr size_t kClusterIdDigits = 40;

// The groups that have joined, or those that have not.
std::vector<ShardAdmin*> select(RaftGroups& groups, bool joined) {
  std::vector<ShardAdmin*> selected;
  for (ShardAdmin& group : groups) {
    if (group.report().has_joined() == joined) selected.push_back(&group);
  }
  return selected;
}

// --- gathering the facts -------------------------------------------------------------------------

Result<> read_definitions(ShardAdmin& group, GroupFacts& facts) {
  const Reply users = RAFTKV_TRY(group.call({"ACL", "LIST"}));
  for (const Reply& user : users.elements)
    facts.definitions[user.text.substr(0, user.text.find(' ', sizeof("user")))] = user.text;
  facts.definitions.erase("user default");
  const Reply libraries = RAFTKV_TRY(group.call({"FUNCTION", "LIST", "WITHCODE"}));
  for (const Reply& library : libraries.elements)
    facts.definitions["library " + library.field("library_name").text] =
        library.field("library_code").text;
  return {};
}

Result<JoinFacts> gather_groups(RaftGroups& groups, const JoinRequest& request) {
  JoinFacts facts{.new_cluster_id = random_id(kClusterIdDigits)};
  const JoinCommand command = request.options.command;
  for (ShardAdmin& group : groups) {
    // A shard that has joined may be unable to run commands until it has the others' addresses.
    GroupFacts one{group.report()};
    if (!one.has_joined()) one = RAFTKV_TRY(group.facts());
    // A former shard has the definitions of its cluster, which 'shards add' only updates.
    if (command == JoinCommand::kCreate ? !one.has_joined() && !one.is_detached()
                                        : command == JoinCommand::kAdd && one.record.number == 0)
      RAFTKV_TRY(read_definitions(group, one));
    facts.groups.push_back(std::move(one));
  }
  if (command != JoinCommand::kCreate) return facts;
  facts.predecessors = RAFTKV_TRY(find_predecessors(groups, request.predecessors));
  if (request.options.supersede) {
    for (PredecessorFacts& cluster : facts.predecessors) probe_predecessor(cluster, groups);
  }
  return facts;
}

// Returns warnings about the applications that use the cluster.
Result<std::string> gather_first_shard(ClusterAdmin& cluster, JoinFacts& facts) {
  RAFTKV_TRY(cluster.check_given_nodes());
  if (!cluster.shards().contains(1)) {
    return std::unexpected(
        "could not find shard 1. Point --nodes at a node of the existing cluster, not at the new "
        "shard");
  }
  const auto found = cluster.serving(1);
  if (!found) {
    return std::unexpected(
        found.error().text +
        ". Point --nodes at a node of the existing cluster. If that cluster is unsharded and has "
        "wait_to_join set, first run 'raftkv-cli shards create' with only its address");
  }
  GroupFacts first = RAFTKV_TRY((*found)->facts());
  RAFTKV_TRY(read_definitions(**found, first));
  facts.shards.emplace(1, first);
  if (!first.record.is_alone()) return "";
  const Readiness readiness = RAFTKV_TRY(assess_readiness(**found));
  facts.application_risk = readiness.risk;
  return readiness.warnings;
}

// --- the steps of all plans ----------------------------------------------------------------------

// The candidates must reach all shards. Shard 1 confirms the logins for the grants of the others.
Result<> check_joining_links(ShardAdmins candidates, ShardAdmins joined) {
  RAFTKV_TRY(check_links(candidates, joined));
  RAFTKV_TRY(check_links(candidates, candidates));
  return joined.front()->number() == 1 ? check_links(joined.first(1), joined) : Result<>();
}

Result<> join_as(uint32_t number, ShardAdmin& group, const Topology& topology,
                 uint64_t shared_version) {
  const std::string token = RAFTKV_TRY(group.migration_token());
  if (!token.empty() && group.report().is_detached())
    RAFTKV_TRY(group.call({"RAFT.IMPORT", "END", token}));
  const auto joined = group.call({"RAFT.SHARD", "JOIN", std::to_string(number), topology.encode(),
                                  std::to_string(shared_version)});
  return joined ? group.refresh() : without_value(joined);
}

// Returns when all serve, and know the others' leaders.
Result<> join_all(RaftGroups& groups, const Topology& topology, uint64_t shared_version) {
  for (ShardAdmin& group : groups) {
    if (group.report().has_joined()) continue;
    RAFTKV_TRY(join_as(group.number(), group, topology, shared_version));
  }
  for (ShardAdmin& group : groups) {
    auto serves = group.wait_until(
        [](const ShardReport& report) { return report.phase == ShardPhase::kServing; },
        group.timeout(),
        "has joined, but has no contact with the other shards. It will start serving once all "
        "nodes use the same cluster secret and can reach each other's peer ports");
    if (!serves) return serves;
  }
  return {};
}

// The shards share only users that are in the log, and not those of a settings file.
std::string note_on_other_users(RaftGroups& groups, ShardAdmin& model) {
  const auto ours = model.call({"ACL", "USERS"});
  for (ShardAdmin& group : groups) {
    const auto theirs = group.call({"ACL", "USERS"});
    if (!ours || !theirs || *ours == *theirs) continue;
    return fmt::format(
        "\nACL users were not copied to shard {}: the users of shard {} are defined in its "
        "configuration. They will be synchronized on the next ACL SETUSER or ACL DELUSER.",
        group.number(), model.number());
  }
  return "";
}

// The survivors ignore the old groups once they have committed the grants, so only then are the
// slots final.
ReplacementPlan settle_slots(const Topology& granted, const std::vector<ShardAdmin*>& survivors,
                             const std::vector<ShardAdmin*>& candidates) {
  std::vector<ShardRecord> records;
  for (const ShardAdmin* survivor : survivors) records.push_back(survivor->record());
  std::map<uint32_t, ShardRecord> replacements;
  for (const ShardAdmin* candidate : candidates)
    replacements[candidate->number()] = candidate->record();
  return plan_replacement(granted, records, replacements);
}

// Gossip goes only to the logged addresses. So if those of all shards have changed, none finds
// another. Shard 1 comes first, because the others confirm a login only once they reach it.
Result<> exchange_addresses(const std::vector<ShardAdmin*>& shards) {
  Topology known = shards.front()->record().topology;
  for (const ShardAdmin* shard : shards) known.merge(shard->record().topology);
  for (ShardAdmin* shard : shards) {
    const auto has_same_nodes = [&shard](const auto& entry) {
      const ShardInfo* ours = shard->record().topology.find(entry.first);
      return ours == nullptr || ours->nodes == entry.second.nodes;
    };
    if (!std::ranges::all_of(known.shards, has_same_nodes)) RAFTKV_TRY(shard->learn(known));
  }
  return {};
}

// --- carrying out the plan -----------------------------------------------------------------------

// Each action tests its links first, and returns the last line of the report.

Result<> await_undisputed(ShardAdmin& group, bool must_serve) {
  const auto is_ready = [must_serve](const ShardReport& now) {
    return must_serve ? now.phase == ShardPhase::kSingle : !now.is_disputed;
  };
  return group.wait_until(is_ready, group.timeout() + kSilenceWait,
                          "is not serving, because other shards expect their shard 1 at its "
                          "address; stop them, or use --supersede with --predecessor");
}

Result<std::string> make_single(ShardAdmin& group, const JoinPlan& plan,
                                const JoinRequest& request) {
  // Joining ends the protection of wait_to_join for good.
  if (!request.options.supersede) RAFTKV_TRY(await_undisputed(group, false));
  if (request.dry_run) return "The shard would become a single-shard cluster.";
  const bool is_first = group.number() == 1;
  RAFTKV_TRY(group.is_connected() ? group.learn(plan.topology)
                                  : join_as(1, group, plan.topology, 0));
  if (is_first) RAFTKV_TRY(await_undisputed(group, true));
  return "The shard is now a single-shard cluster.";
}

Result<std::string> found_cluster(RaftGroups& groups, const JoinPlan& plan, bool dry_run) {
  RAFTKV_TRY(check_links(select(groups, false), select(groups, false)));
  if (dry_run) return fmt::format("The cluster would have {} shards.", groups.size());
  ShardAdmin& source = *std::ranges::find(groups, plan.source, &ShardAdmin::number);
  RAFTKV_TRY(join_as(plan.source, source, plan.topology, 0));
  RAFTKV_TRY(join_all(groups, plan.topology, source.record().shared_version));
  return fmt::format("The cluster has {} shards.{}", groups.size(),
                     note_on_other_users(groups, source));
}

Result<std::string> complete_cluster(RaftGroups& groups, const Topology& topology, bool dry_run) {
  const std::vector<ShardAdmin*> joined = select(groups, true);
  const std::vector<ShardAdmin*> candidates = select(groups, false);
  const std::string shards = plural(topology.live_shards().size(), "shard");
  RAFTKV_TRY(check_joining_links(candidates, joined));
  if (!dry_run) RAFTKV_TRY(exchange_addresses(joined));
  RAFTKV_TRY(verify_grants(topology, candidates, joined));
  if (dry_run) return fmt::format("The cluster would have {}.", shards);
  if (!candidates.empty()) RAFTKV_TRY(commit_grants(topology, candidates, joined));
  const ReplacementPlan settled = settle_slots(topology, joined, candidates);
  RAFTKV_TRY(join_all(groups, settled.topology, settled.shared_version));
  for (ShardAdmin& group : groups) {
    Topology own = group.record().topology;
    if (std::exchange(own.predecessors, topology.predecessors) != topology.predecessors)
      RAFTKV_TRY(group.learn(own));
  }
  return fmt::format("The cluster has {}.{}", shards, note_on_other_users(groups, *joined.front()));
}

Result<std::string> add_shard(ClusterAdmin& cluster, RaftGroups& groups, JoinPlan& plan,
                              bool dry_run) {
  ShardAdmin& group = groups.front();
  ShardAdmin& first = *cluster.shards().at(1);
  const uint32_t number = group.number();
  for (auto& [other, shard] : cluster.shards()) {
    if (other == number) continue;
    const auto linked =
        shard ? check_links(std::vector{&group}, std::vector{&*shard}) : without_value(shard);
    if (linked) continue;
    // Joining needs only shard 1. Each move checks its own link.
    if (other == 1) return std::unexpected(linked.error());
    plan.notes += fmt::format("Warning: {}.\n", linked.error().text);
  }
  const bool repeats = group.report().has_joined();
  if (dry_run)
    return fmt::format("Shard {} {}.", number, repeats ? "has already joined" : "would be added");
  if (plan.first_join) RAFTKV_TRY(join_as(1, first, *plan.first_join, 0));
  // The other shards hear of the grant from shard 1, which refuses a number that is taken
  // meanwhile.
  RAFTKV_TRY(repeats ? exchange_addresses({&first, &group})
                     : commit_grants(plan.topology, std::vector{&group}, std::vector{&first}));
  if (auto all = join_all(groups, plan.topology, first.record().shared_version); !all) {
    return std::unexpected(fmt::format(
        "{}. The shard is already registered, so ACL changes will block until it is available. "
        "Rerun this command, or remove the shard with 'raftkv-cli shards remove {} --force'",
        all.error().text, number));
  }
  const size_t slots = plan.topology.slots.slots_of(number).size();
  return fmt::format("Shard {} is serving and owns {}.{}{}", number, plural(slots, "slot"),
                     slots == 0 ? " Next: raftkv-cli shards rebalance" : "",
                     note_on_other_users(groups, first));
}

Result<std::string> replace_shards(ClusterAdmin& cluster, RaftGroups& groups, JoinPlan& plan,
                                   bool dry_run) {
  const std::vector<ShardAdmin*> candidates = select(groups, false);
  std::vector<ShardAdmin*> survivors;
  for (auto& [number, shard] : cluster.shards()) {
    if (std::ranges::count(candidates, number, &ShardAdmin::number) == 0)
      survivors.push_back(&*shard);
  }
  RAFTKV_TRY(verify_grants(plan.topology, candidates, survivors));
  RAFTKV_TRY(check_joining_links(candidates, survivors));
  if (dry_run) return "Nothing was changed.";
  RAFTKV_TRY(commit_grants(plan.topology, candidates, survivors));
  const ReplacementPlan settled = settle_slots(plan.topology, survivors, candidates);
  plan.data = {};
  for (const ShardAdmin* candidate : candidates)
    describe_data(candidate->report(), settled.topology.slots, plan.data);
  RAFTKV_TRY(join_all(groups, settled.topology, settled.shared_version));
  return "All shards are serving. Do not restart the old nodes: if they cannot reach another "
         "shard, "
         "they will not know that they were replaced and will keep serving clients. Next: "
         "raftkv-cli "
         "backup, and raftkv-cli doctor" +
         note_on_other_users(groups, *survivors.front());
}

Result<std::string> run_action(std::optional<ClusterAdmin>& cluster, RaftGroups& groups,
                               JoinPlan& plan, const JoinRequest& request) {
  switch (plan.action) {
    case JoinPlan::Action::kNone:
      break;
    case JoinPlan::Action::kMakeSingle:
      return make_single(groups.front(), plan, request);
    case JoinPlan::Action::kFound:
      return found_cluster(groups, plan, request.dry_run);
    case JoinPlan::Action::kComplete:
      return complete_cluster(groups, plan.topology, request.dry_run);
    case JoinPlan::Action::kAdd:
      return add_shard(*cluster, groups, plan, request.dry_run);
    case JoinPlan::Action::kReplace:
      return replace_shards(*cluster, groups, plan, request.dry_run);
  }
  return "The cluster already serves all slots.";
}

// Connects to the shards that the plan stops. Only a message to their peer ports can stop them.
Result<RaftGroups> reach_superseded(const JoinPlan& plan, ShardAdmin& successor) {
  RaftGroups shards;
  for (const ShardReport& report : plan.stopping) {
    // Only the leader is asked: a standby that now leads a new shard is still listed as a member.
    const std::vector<Address> leader{client_addresses(report.self).front()};
    shards.push_back(RAFTKV_TRY(ShardAdmin::open(leader, successor.timeout())));
    if (const auto linked = check_links(std::vector{&successor}, std::vector{&shards.back()});
        !linked) {
      return std::unexpected(
          "nothing was changed, because the new cluster could not stop the old one: " +
          linked.error().text + ". Alternatively, stop the old nodes yourself");
    }
  }
  return shards;
}

}  // namespace

Result<JoinReport> join_shards(RaftGroups groups, const JoinRequest& request) {
  std::ranges::sort(groups, {}, &ShardAdmin::number);
  JoinFacts facts = RAFTKV_TRY(gather_groups(groups, request));
  std::optional<ClusterAdmin> cluster;
  std::string warnings;
  if (request.options.command != JoinCommand::kCreate) {
    // The other shards grant a number only if its former group is silent.
    std::set<uint32_t> lost;
    for (const ShardAdmin* candidate : select(groups, false)) lost.insert(candidate->number());
    cluster = RAFTKV_TRY(ClusterAdmin::open(request.nodes, groups.front().timeout(), lost));
    facts.cluster = cluster->topology();
  }
  if (request.options.command == JoinCommand::kAdd) {
    warnings = RAFTKV_TRY(gather_first_shard(*cluster, facts));
  } else if (cluster) {
    for (auto& [number, shard] : cluster->shards())
      facts.shards.emplace(number, shard ? shard->facts() : std::unexpected(shard.error()));
  }

  JoinPlan plan = RAFTKV_TRY(plan_join(facts, request.options));

  RaftGroups superseded = RAFTKV_TRY(reach_superseded(plan, groups.front()));
  const std::string outcome = RAFTKV_TRY(run_action(cluster, groups, plan, request));
  plan.data.text += warnings + plan.notes + outcome;
  if (request.dry_run) return plan.data;
  for (ShardAdmin& shard : superseded) {
    const auto stopped = shard.wait_until(&ShardReport::is_detached, shard.timeout() + kSilenceWait,
                                          "is still serving");
    if (stopped) continue;
    return std::unexpected("the new cluster is serving, but the old " + stopped.error().text +
                           ". Stop the nodes of the old cluster now");
  }
  return plan.data;
}

}  // namespace raftkv::client
