#include "client/shards/core/join_plan.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <set>
#include <utility>

#include "base/check.h"
#include "base/plural.h"
#include "base/printable_key.h"
#include "base/shard/replacement.h"

namespace raftkv::client {
namespace {

using Groups = std::vector<GroupFacts>;
using JoinAction = JoinPlan::Action;

bool lists(const Topology& topology, const GroupFacts& group) {
  return group.is_connected() && is_listed(group.record, topology);
}

// True if an interrupted run has listed a group under this number, and no shard has heard from
// it.
bool awaits(const Topology& topology, uint32_t number) {
  return topology.is_live(number) && topology.find(number)->revision == 0;
}

void grant_number(Topology& topology, const GroupFacts& group) {
  list_group(topology, group.number, group.self, group.grant_token);
}

void add_risk(JoinPlan& plan, const GroupFacts& group, std::string_view predicate,
              std::string advice) {
  plan.risks.push_back({group.error(predicate).error().text, std::move(advice)});
}

std::string address_list(const std::vector<Address>& addresses) {
  std::string text;
  for (const Address& address : addresses) text += (text.empty() ? "" : ", ") + address.to_string();
  return text;
}

std::string moment_text(int64_t unix_ms) {
  const std::time_t seconds = unix_ms / 1000;
  std::tm local{};
  ::localtime_r(&seconds, &local);
  return fmt::format("{:%F %T %z}", local);
}

// The slots whose keys the group deletes when it joins.
SlotSet dropped_slots(const ShardReport& group, const SlotMap& planned) {
  return group.keys == 0 ? SlotSet() : group.record.owned() - planned.slots_of(group.number);
}

// --- checks --------------------------------------------------------------------------------------

Result<> check_distinct(const Groups& groups) {
  const auto twin = std::ranges::adjacent_find(groups, {}, &GroupFacts::number);
  if (twin == groups.end()) return {};
  if (twin[0].self.shard_id == twin[1].self.shard_id)
    return twin->error("is specified twice; specify one address per shard");
  return twin->error(
      fmt::format("has the same shard number as the nodes at {}; set `shard` to a different value "
                  "for each shard",
                  twin[1].address()));
}

void find_overwritten_definitions(const GroupFacts& group, const GroupFacts& model,
                                  JoinPlan& plan) {
  for (const auto& definition : group.definitions) {
    if (std::ranges::count(model.definitions, definition) != 0) continue;
    add_risk(plan, group,
             fmt::format(
                 "defines {}, which is lost when the users and libraries are copied from shard {}",
                 definition.first, model.number),
             "Make the definitions match");
  }
}

// A shard with a higher version could neither roll back nor hand its slots off.
Result<> check_same_version(const GroupFacts& group, const GroupFacts& model) {
  const int64_t version = model.cluster_version;
  if (group.cluster_version == version) return {};
  return group.error(
      fmt::format("is at cluster version {}, but shard {} is at version {}. Run 'raftkv-cli "
                  "upgrade finish' first, or create the new shard with max_cluster_version = {}",
                  group.cluster_version, model.number, version, version));
}

// A single node may have been started with an address that works only on its own machine.
Result<> check_addresses(const GroupFacts& one, const GroupFacts& other) {
  for (const auto& [group, from] : {std::pair(&one, &other), std::pair(&other, &one)}) {
    const ShardNode& remote = from->self.leader_node();
    for (const ShardNode& node : group->self.nodes) {
      if (is_reachable_from(node.client_host, remote.client_host) &&
          is_reachable_from(node.peer_host, remote.peer_host))
        continue;
      return group->error(fmt::format(
          "has a wildcard or loopback address, which other shards cannot reach; first run "
          "'raftkv-cli members update --id {} --client HOST:PORT --peer HOST:PORT' on that shard",
          node.id));
    }
  }
  return {};
}

Result<> check_empty(const GroupFacts& group) {
  if (group.keys == 0) return {};
  return group.error(
      fmt::format("contains {}, but a new shard must be empty. To add shards to a cluster that "
                  "already has data, keep the existing nodes as shard 1 and run 'raftkv-cli shards "
                  "add', then 'raftkv-cli shards rebalance'. If those nodes have wait_to_join set, "
                  "first run 'raftkv-cli shards create' with only their address",
                  plural(group.keys, "key")));
}

Result<> check_slots_divisible(const GroupFacts& group) {
  std::string streams;
  for (const ChangeRule& rule : group.change_rules) {
    if (rule.slots != ChangeRule::kAllSlots) continue;
    streams += fmt::format("{}{} in database {}", streams.empty() ? "" : ", ",
                           printable_key(rule.stream), rule.database);
  }
  if (streams.empty()) return {};
  return group.error(
      fmt::format("has change streams that cover all slots, so its slots cannot be distributed: "
                  "{}. Replace each stream with parts ('raftkv-cli changes create --parts'), as "
                  "described under \"Shards\" in docs/using/change-streams.md",
                  streams));
}

// A recovered shard may still be in import mode, which 'migrate abort' cannot end before it joins.
Result<> plan_end_of_migration(const GroupFacts& group, JoinPlan& plan) {
  if (!group.is_detached() || !group.is_migrating) return check_no_migration(group);
  add_risk(plan, group, "is in import mode, and has an incomplete copy of the source's keys",
           "Joining ends import mode, so start the migration again afterwards");
  return {};
}

// --- predecessors --------------------------------------------------------------------------------

// The predecessors that the cluster of `source` is to have.
Result<Predecessors> list_predecessors(const GroupFacts& source, const JoinFacts& facts,
                                       const JoinOptions& options) {
  if (source.cluster_version < kShardRecoveryVersion) {
    if (!options.supersede && std::ranges::none_of(facts.predecessors, &PredecessorFacts::is_named))
      return Predecessors();
    return source.error(
        "cannot record a predecessor at its cluster version. Run 'raftkv-cli upgrade finish "
        "--nodes ADDRESS' for each of these shards first");
  }
  const Topology& own = source.record.topology;
  Predecessors all{.generation = own.predecessors.generation};
  if (options.forget_predecessors) {
    ++all.generation;
  } else if (source.is_detached()) {
    // A drill must not stop what its original has superseded.
    for (const auto& [id, peer, superseded] : own.predecessors.nodes)
      all.nodes.insert({id, peer, superseded && options.supersede});
    if (!own.cluster_id.empty()) all.add(own, options.supersede);
  } else {
    all = own.predecessors;
  }
  for (const PredecessorFacts& cluster : facts.predecessors) {
    if (!cluster.is_named) continue;
    if (cluster.record.topology.cluster_id == own.cluster_id && !source.is_detached())
      return std::unexpected("--predecessor names this cluster itself");
    all.add(cluster.record.topology, options.supersede);
  }
  if (all.nodes.size() >= Predecessors::kNodesMax)
    return std::unexpected("the predecessors have too many nodes; add --forget_predecessors");
  if (options.supersede && std::ranges::none_of(all.nodes, &Predecessors::Node::superseded)) {
    return source.error(
        "does not know which cluster to supersede: its data predates sharding, or its cluster was "
        "created without --supersede. Name the old cluster with --predecessor");
  }
  return all;
}

// A copy of production, such as a staging cluster, must not stop production by accident.
Result<> plan_supersession(const PredecessorFacts& cluster, JoinPlan& plan) {
  const std::string& id = cluster.record.topology.cluster_id;
  if (!cluster.is_named && (!cluster.serving.empty() || !cluster.unconfirmed.empty())) {
    const bool serves = !cluster.serving.empty();
    return std::unexpected(
        fmt::format("--supersede would stop cluster {:.8}, from which these shards were restored, "
                    "and which {} at {}. If these shards are only a copy, omit --supersede, or add "
                    "--forget_predecessors to stop only the clusters that you name. If they are to "
                    "take its place, stop its nodes, or add --predecessor {}",
                    id, serves ? "is serving" : "may be running",
                    serves ? cluster.serving.front().address() : address_list(cluster.unconfirmed),
                    serves ? cluster.serving.front().address() : id));
  }
  for (const ShardReport& shard : cluster.serving) {
    if (shard.supported_version == 0)
      return shard.error(
          "runs a release before 1.2, which ignores restored clusters; stop the nodes of its "
          "cluster yourself");
    plan.stopping.push_back(shard);
    plan.notes += fmt::format("  shard {} stops serving: {}\n", shard.number,
                              address_list(client_addresses(shard.self)));
  }
  if (!cluster.unreachable.empty())
    plan.notes +=
        fmt::format("  unreachable, so keep them stopped: {}\n", address_list(cluster.unreachable));
  if (!cluster.unconfirmed.empty()) {
    plan.risks.push_back(
        {fmt::format("the old nodes at {} are running, but have no leader or cannot be queried, so "
                     "this command cannot confirm that they stop serving",
                     address_list(cluster.unconfirmed)),
         "Stop them, or pass --predecessor with a client address at which they answer"});
  }
  return {};
}

Result<> plan_predecessors(const GroupFacts& source, const JoinFacts& facts,
                           const JoinOptions& options, JoinPlan& plan) {
  const Predecessors all = RAFTKV_TRY(list_predecessors(source, facts, options));
  plan.topology.predecessors = all;
  std::set<std::string> described;
  for (const auto& [id, peer, superseded] : all.nodes) {
    if (!described.insert(id).second) continue;
    if (!all.supersedes(id)) {
      plan.notes += fmt::format(
          "Cluster {:.8} (peer address {}) is not superseded. Unless this is a drill, stop its "
          "nodes.\n",
          id, peer.to_string());
      continue;
    }
    plan.notes += fmt::format("Cluster {:.8} is superseded.\n", id);
    const auto probed = std::ranges::find(facts.predecessors, id, [](const PredecessorFacts& one) {
      return one.record.topology.cluster_id;
    });
    if (probed != facts.predecessors.end()) {
      RAFTKV_TRY(plan_supersession(*probed, plan));
    } else {
      plan.notes += "  not contacted, because it was superseded earlier; keep its nodes stopped\n";
    }
  }
  if (all.nodes.empty() && !source.is_connected() && (source.is_detached() || source.keys != 0)) {
    plan.notes +=
        "Warning: this cluster has no record of the old one, so no conflict will be reported if "
        "both serve the same slots. Unless this is a drill, stop all old nodes.\n";
  }
  return {};
}

// An outdated shard may serve again only if the cluster that has taken over its slots stops.
void find_revival_risks(const GroupFacts& group, const JoinFacts& facts, const JoinOptions& options,
                        JoinPlan& plan) {
  const auto is_successor = [&group](const PredecessorFacts& cluster) {
    return cluster.is_named && !cluster.record.replaced &&
           cluster.record.topology.predecessors.supersedes(group.record.topology.cluster_id);
  };
  if (!options.supersede || std::ranges::none_of(facts.predecessors, is_successor)) {
    add_risk(plan, group,
             "was superseded, replaced or reverted, so other nodes may be serving its slots",
             "Pass --supersede --predecessor ADDRESS, with the address of the serving cluster that "
             "has superseded it. If there is none, stop the other nodes permanently");
  }
  // The nodes of a replaced shard and those of its superseded replacement are easy to confuse.
  for (const GroupFacts& witness : facts.groups) {
    const ShardInfo* known = witness.record.topology.find(group.number);
    if (!witness.is_detached() || known == nullptr || known->grant <= group.record.self().grant)
      continue;
    return add_risk(plan, group,
                    fmt::format("was replaced by the nodes at {}, and lacks their writes",
                                address_list(client_addresses(*known))),
                    "Specify those nodes");
  }
}

// --- create --------------------------------------------------------------------------------------

Result<SlotMap> equal_shares(const Groups& groups, JoinPlan& plan) {
  SlotMap slots;
  for (size_t i = 0; i < groups.size(); ++i) {
    RAFTKV_TRY(check_slots_divisible(groups[i]));
    RAFTKV_TRY(check_empty(groups[i]));
    find_overwritten_definitions(groups[i], groups[0], plan);
    const auto begin = [&](size_t n) { return kSlotCount * n / groups.size(); };
    const SlotRange share{static_cast<uint16_t>(begin(i)), static_cast<uint16_t>(begin(i + 1) - 1)};
    slots.assign(SlotSet(share), {.shard = groups[i].number, .epoch = 1});
  }
  return slots;
}

// Gives each slot without an owner to the shard that was importing it, which may have the only
// copy; or else to its last known owner; or else to shard 1.
void assign_missing_slots(const Groups& groups, SlotMap& slots) {
  const auto assign = [&slots](const SlotSet& wanted, uint32_t number) {
    slots.assign(wanted & slots.slots_of(0), {.shard = number, .epoch = 1});
  };
  SlotMap known;
  for (const GroupFacts& group : groups) {
    assign(group.record.importing, group.number);
    known.merge(group.record.topology.slots);
  }
  for (const GroupFacts& group : groups) assign(known.slots_of(group.number), group.number);
  assign(SlotSet::all(), 1);
}

// A shard has the keys of a slot only if its own map names it, so no other claim counts.
Result<SlotMap> restored_slots(const Groups& groups, JoinPlan& plan) {
  const GroupFacts& first = *std::ranges::find_if(groups, &GroupFacts::is_detached);
  SlotMap slots;
  for (const GroupFacts& group : groups) {
    if (!group.is_detached()) {
      RAFTKV_TRY(check_empty(group));
      continue;
    }
    const Topology& topology = group.record.topology;
    if (topology.cluster_id != first.record.topology.cluster_id) {
      return group.error(
          fmt::format("was restored from a different cluster than shard {}", first.number));
    }
    SlotMap own = topology.slots;
    own.assign(SlotSet::all() - group.record.owned(), {});
    for (const auto& [range, owner] : own.ranges()) {
      const SlotSet overlap = SlotSet(range) & slots.slots_at(owner.epoch);
      if (owner.shard == 0 || overlap.empty()) continue;
      return group.error(fmt::format(
          "owns slots {}, but so does another shard; restore all shards from the same backup",
          slots_text(overlap)));
    }
    slots.merge(own);
  }
  if (const SlotSet gap = slots.slots_of(0); !gap.empty()) {
    plan.risks.push_back(
        {fmt::format("none of these shards owns slots {}, so their keys are lost", slots_text(gap)),
         "Specify all shards, and make sure that they were restored to the same point in time"});
    assign_missing_slots(groups, slots);
  }
  return slots;
}

Result<> plan_single(const JoinFacts& facts, const JoinOptions& options, JoinPlan& plan) {
  const GroupFacts& group = facts.groups.front();
  Topology& topology = plan.topology;
  topology.cluster_id =
      group.is_connected() ? group.record.topology.cluster_id : facts.new_cluster_id;
  topology.shards[1] = group.self;
  topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
  RAFTKV_TRY(plan_predecessors(group, facts, options, plan));
  const bool has_news = topology.predecessors != group.record.topology.predecessors;
  if (group.phase == ShardPhase::kSingle && !has_news) return {};
  // An empty shard 1 that waits may have lost its data.
  const bool may_be_empty = has_news && (group.is_connected() || !facts.predecessors.empty());
  if (!group.is_detached() && (group.number != 1 || (group.keys == 0 && !may_be_empty)))
    return group.error("cannot form a cluster on its own; specify one address per shard");
  if (!group.record.importing.empty()) {
    return group.error(
        "contains partially imported keys from another shard. Export this shard and restore from "
        "the exported file, which contains only the shard's own keys");
  }
  if (const SlotSet lacking = SlotSet::all() - group.record.owned(); !lacking.empty()) {
    add_risk(
        plan, group,
        fmt::format(
            "does not have the keys for slots {}, and permanently becomes a single-shard cluster",
            slots_text(lacking)),
        "Specify one address per restored shard");
  }
  SlotMap planned;
  planned.assign(SlotSet::all(), {.shard = group.number});
  if (group.is_detached()) describe_data(group, planned, plan.data);
  plan.action = JoinAction::kMakeSingle;
  return {};
}

Result<> plan_founding(const JoinFacts& facts, const JoinOptions& options, JoinPlan& plan) {
  const Groups& groups = facts.groups;
  if (groups[0].number != 1) {
    return std::unexpected("shard 1 is missing: one of the shards must have the setting shard = 1");
  }
  const bool restores = std::ranges::any_of(groups, &GroupFacts::is_detached);
  const GroupFacts& source = *std::ranges::max_element(groups, {}, [](const GroupFacts& group) {
    return group.is_detached() ? group.record.shared_version + 1 : 0;
  });
  const auto slots =
      RAFTKV_TRY(restores ? restored_slots(groups, plan) : equal_shares(groups, plan));
  // A new ID keeps restored shards apart from their originals, which may still run.
  plan.topology = {.cluster_id = facts.new_cluster_id, .slots = slots};
  RAFTKV_TRY(plan_predecessors(source, facts, options, plan));
  for (const GroupFacts& group : groups) {
    RAFTKV_TRY(check_compatible(group, source));
    RAFTKV_TRY(check_same_version(group, source));
    RAFTKV_TRY(check_addresses(group, source));
    grant_number(plan.topology, group);
    if (restores) describe_data(group, slots, plan.data);
  }
  if (source.record.replaced) {
    plan.notes += fmt::format(
        "The specified shards leave cluster {:.8} and serve under a new ID. Keep their nodes "
        "running, and back them up immediately.\n",
        source.record.topology.cluster_id);
  }
  plan.action = JoinAction::kFound;
  plan.source = source.number;
  return {};
}

// The first run may have used the grants of the groups that have not joined, so they get new ones.
Result<> plan_completion(const JoinFacts& facts, const JoinOptions& options, JoinPlan& plan) {
  const Groups& groups = facts.groups;
  const GroupFacts& first = *std::ranges::find_if(groups, &GroupFacts::has_joined);
  Topology& topology = plan.topology = first.record.topology;
  for (const GroupFacts& group : groups) {
    if (group.has_joined() && group.record.topology.cluster_id == topology.cluster_id)
      topology.merge(group.record.topology);
  }
  for (const GroupFacts& group : groups) {
    const bool expected = awaits(topology, group.number) &&
                          topology.find(group.number)->shard_id == group.self.shard_id;
    if (group.has_joined() ? lists(topology, group) : expected) continue;
    return group.error(fmt::format(
        "is not part of the cluster that shard {} has joined. Use 'raftkv-cli shards add' to add "
        "an empty shard, or 'raftkv-cli shards replace' to replace a lost shard or to bring back "
        "an outdated one",
        first.number));
  }
  RAFTKV_TRY(plan_predecessors(first, facts, options, plan));
  const size_t count = topology.live_shards().size();
  for (const GroupFacts& group : groups) {
    if (topology.predecessors != first.record.topology.predecessors)
      RAFTKV_TRY(check_same_version(group, first));
    if (group.has_joined()) continue;
    if (groups.size() != count)
      return std::unexpected(
          fmt::format("the cluster has {} shards; specify one address per shard", count));
    grant_number(topology, group);
  }
  plan.action = JoinAction::kComplete;
  return {};
}

Result<> plan_create(const JoinFacts& facts, const JoinOptions& options, JoinPlan& plan) {
  for (const GroupFacts& group : facts.groups) {
    if (!group.has_joined()) RAFTKV_TRY(plan_end_of_migration(group, plan));
  }
  if (std::ranges::any_of(facts.groups, &GroupFacts::has_joined))
    return plan_completion(facts, options, plan);
  for (const GroupFacts& group : facts.groups) {
    if (group.record.replaced) find_revival_risks(group, facts, options, plan);
  }
  return facts.groups.size() == 1 ? plan_single(facts, options, plan)
                                  : plan_founding(facts, options, plan);
}

// --- add -----------------------------------------------------------------------------------------

// For a group that has the keys or the number of its past.
std::string advice_to_start_empty(const GroupFacts& group) {
  std::string text =
      "To add it as a new shard, stop its nodes and run 'raftkv-server --set_data_aside' with each "
      "node's configuration. Then set `shard` to an unused number, remove import_rdb, restart the "
      "nodes, and rerun this command";
  if (group.keys == 0) return text;
  return fmt::format(
      "{0}. To keep its keys, export them first with 'raftkv-cli export --nodes {1} --node {1} "
      "--shard {2} --out FILE', and load them afterwards with 'raftkv-cli import FILE'",
      text, group.address(), group.number);
}

Result<> check_new_shard(const GroupFacts& group, const GroupFacts& first,
                         const Topology& topology) {
  const bool is_taken =
      topology.is_live(group.number) &&
      (!awaits(topology, group.number) || !topology.slots.slots_of(group.number).empty());
  const std::string replace =
      fmt::format("run 'raftkv-cli shards replace {} --dry_run'", group.address());
  if (is_taken && group.is_detached()) {
    return group.error(fmt::format(
        "was {}, and its shard number is already in use. To use it as a replacement for the "
        "existing shard, {}. {}",
        group.record.replaced ? "replaced" : "restored", replace, advice_to_start_empty(group)));
  }
  if (group.number == 1) {
    return group.error(
        "needs its own shard number; restart its nodes with `shard` set to an unused number. To "
        "see which numbers are in use, run 'raftkv-cli shards'");
  }
  if (group.has_joined()) {
    return group.error(
        fmt::format("belongs to a different cluster. Check the address, or first remove the shard "
                    "from that cluster with 'raftkv-cli shards remove {} --nodes {}'",
                    group.number, group.address()));
  }
  if (is_taken) {
    return group.error(
        "has a shard number that is already in use. Change its `shard` setting. If the existing "
        "shard is lost and you want to replace it, " +
        replace);
  }
  if (group.keys != 0) {
    return group.error(fmt::format("contains {}, but a new shard must be empty. {}",
                                   plural(group.keys, "key"), advice_to_start_empty(group)));
  }
  RAFTKV_TRY(check_no_migration(first));
  RAFTKV_TRY(check_no_migration(group));
  RAFTKV_TRY(check_slots_divisible(first));
  RAFTKV_TRY(check_compatible(group, first));
  RAFTKV_TRY(check_same_version(group, first));
  return check_addresses(group, first);
}

Result<> plan_add(const JoinFacts& facts, JoinPlan& plan) {
  const GroupFacts& group = facts.groups.front();
  const GroupFacts& first = *facts.shards.at(1);
  Topology& topology = plan.topology = facts.cluster;
  plan.action = JoinAction::kAdd;
  if (group.has_joined() && lists(topology, group)) return {};
  RAFTKV_TRY(check_new_shard(group, first, topology));
  find_overwritten_definitions(group, first, plan);
  if (facts.application_risk) plan.risks.push_back(*facts.application_risk);
  if (!lists(topology, first) || first.record.self().shard_id != first.self.shard_id) {
    topology = {.cluster_id = facts.new_cluster_id, .predecessors = topology.predecessors};
    grant_number(topology, first);
    topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
    plan.first_join = topology;
  }
  // While it was alone, it has not recorded changes of its members.
  topology.shards.at(1).nodes = first.self.nodes;
  grant_number(topology, group);
  return {};
}

// --- replace -------------------------------------------------------------------------------------

// Only the other shards know which slots a lost one had, so all of them must answer.
Result<Groups> find_survivors(const JoinFacts& facts, const Groups& candidates) {
  Groups survivors;
  for (const auto& [number, shard] : facts.shards) {
    const bool runs = shard && shard->has_joined() && lists(facts.cluster, *shard);
    if (std::ranges::count(candidates, number, &GroupFacts::number) != 0) {
      // The survivors would refuse, too, but only after waiting for its silence.
      if (runs) return shard->error("is still serving. To replace it anyway, stop its nodes first");
    } else if (!runs) {
      return std::unexpected((shard ? shard->error("is not serving").error() : shard.error()).text +
                             ". All other shards must be reachable; if this shard is also lost, "
                             "replace both in one command");
    } else {
      survivors.push_back(*shard);
    }
  }
  if (std::ranges::any_of(survivors,
                          [](const GroupFacts& one) { return one.record.shared_version != 0; }))
    return survivors;
  return std::unexpected(
      "no other shard is serving. Point --nodes at a surviving shard. If all shards were lost, "
      "restore them all and run 'raftkv-cli shards create'");
}

void find_losses(const GroupFacts& group, const SlotMap& planned, JoinPlan& plan) {
  const SlotSet unsearched = coverage_of(group.record, group.number, planned).unsearched;
  const auto restore = [&group](const SlotSet& slots) {
    return fmt::format("'raftkv-cli restore LOCATION --shard {} --slots {} --out FILE'",
                       group.number, slots.text());
  };
  if (!unsearched.empty()) {
    const bool is_from_backup = group.record.data_time_ms != 0;
    add_risk(
        plan, group,
        fmt::format("has no record of receiving slots {}, so it may lack keys that are in another "
                    "shard's archive",
                    slots_text(unsearched)),
        is_from_backup
            ? fmt::format(
                  "To recover them, run {} on the whole backup location. Then stop these nodes, "
                  "run 'raftkv-server --set_data_aside' for each, and start them from that file",
                  restore(planned.slots_of(group.number)))
            : fmt::format("Keep these nodes, because their data may be newer than any backup. Run "
                          "{}, rerun this command with --force, and then add the missing keys with "
                          "'raftkv-cli import FILE'",
                          restore(unsearched)));
  }
  // Other nodes have stood for this shard, so a move may have taken their keys instead of these.
  if (const SlotSet dropped = dropped_slots(group, planned);
      !dropped.empty() && group.record.replaced) {
    add_risk(plan, group,
             fmt::format("deletes its keys in slots {}, which now belong to another shard",
                         slots_text(dropped)),
             fmt::format("It may have the only copy, so first run 'raftkv-cli export --nodes {0} "
                         "--node {0} --shard {1} --out FILE'",
                         group.address(), group.number));
  }
}

// --force must be able to override these, because neither a migration nor an upgrade can end while
// a shard is lost.
Result<> find_mismatches(const GroupFacts& group, const Groups& survivors, const ShardInfo& lost,
                         const SlotSet& slots, JoinPlan& plan) {
  if (lost.rules_digest != 0 && lost.rules_digest != digest_of_rules(group.change_rules, slots)) {
    plan.risks.push_back(
        {fmt::format("the change stream rules of shard {} differ from those of the lost shard",
                     group.number),
         "Afterwards, check 'raftkv-cli changes list', create the missing rules, and resynchronize "
         "their readers"});
  }
  if (group.record.replaced && lost.shard_id == group.self.shard_id &&
      lost.grant == group.record.self().grant) {
    add_risk(plan, group,
             "was reverted or superseded, so its log may not continue its archive, or another "
             "cluster may be serving its slots",
             "If it was reverted, stop its nodes and run force-new-cluster on one of them. If it "
             "was superseded, stop the other cluster permanently");
  }
  const int64_t version =
      std::ranges::max_element(survivors, {}, &GroupFacts::cluster_version)->cluster_version;
  if (group.cluster_version <= version) return {};
  const std::string problem = fmt::format(
      "is at cluster version {}, but the others are at version {}", group.cluster_version, version);
  const std::string advice =
      fmt::format("Create the replacement with max_cluster_version = {}", version);
  // See Gossip::write_own_report(): they would not find its next leader.
  if (group.cluster_version >= kShardRecoveryVersion &&
      std::ranges::count(survivors, 0, &GroupFacts::supported_version) != 0)
    return group.error(problem + ". " + advice);
  add_risk(plan, group,
           problem +
               ", so no shard can be rolled back, and it cannot hand off slots until the upgrade "
               "is finished",
           advice);
  return {};
}

Result<> check_replacement(const GroupFacts& group, const Topology& topology,
                           const GroupFacts& survivor) {
  if (!topology.is_live(group.number))
    return group.error("is not part of this cluster; add it with 'raftkv-cli shards add'");
  // Slots that were restored from a backup of the time before any shards have no cluster ID.
  if (const std::string& own = group.record.topology.cluster_id;
      group.is_detached() && !own.empty() && own != topology.cluster_id) {
    return group.error(
        "belongs to a different cluster. If the lost shard has no backup under the current "
        "cluster ID, replace it with an empty shard, then load the restored file with 'raftkv-cli "
        "import'");
  }
  if (!group.is_detached() && group.keys != 0) {
    return group.error(
        "contains keys, but was not restored from a shard's backup. If its backup predates "
        "sharding, or if clients have written to it, save its keys with 'raftkv-cli export' and "
        "stop its nodes. Replace the lost shard with an empty one that has wait_to_join set, then "
        "load the file with 'raftkv-cli import'");
  }
  return check_compatible(group, survivor);
}

Result<> plan_replace(const JoinFacts& facts, JoinPlan& plan) {
  Groups candidates;
  for (const GroupFacts& group : facts.groups) {
    if (!group.has_joined()) {
      candidates.push_back(group);
    } else if (!lists(facts.cluster, group)) {
      return group.error(
          "belongs to a different cluster, or has not yet learned that it was replaced; check that "
          "it can reach the peer ports of the other shards");
    }
  }
  const Groups survivors = RAFTKV_TRY(find_survivors(facts, candidates));
  plan.topology = facts.cluster;
  std::map<uint32_t, ShardRecord> replacements;
  for (const GroupFacts& group : candidates) {
    RAFTKV_TRY(check_replacement(group, facts.cluster, survivors.front()));
    RAFTKV_TRY(plan_end_of_migration(group, plan));
    grant_number(plan.topology, group);
    replacements[group.number] = group.record;
  }
  std::vector<ShardRecord> records;
  for (const GroupFacts& survivor : survivors) records.push_back(survivor.record);
  const SlotMap slots = plan_replacement(plan.topology, records, replacements).topology.slots;
  for (const GroupFacts& group : candidates) {
    find_losses(group, slots, plan);
    RAFTKV_TRY(find_mismatches(group, survivors, *facts.cluster.find(group.number),
                               slots.slots_of(group.number), plan));
    describe_data(group, slots, plan.data);
  }
  if (std::ranges::any_of(survivors, &GroupFacts::is_migrating)) {
    plan.risks.push_back(
        {"a replacement cannot continue the migration that is in progress",
         "Afterwards, run 'raftkv-cli migrate cutover --dry_run' for instructions"});
  }
  if (candidates.empty())
    plan.notes = "These shards have already joined, so there is nothing to replace.\n";
  plan.action = JoinAction::kReplace;
  return {};
}

}  // namespace

Result<JoinPlan> plan_join(const JoinFacts& facts, const JoinOptions& options) {
  RAFTKV_CHECK(
      !facts.groups.empty() && std::ranges::is_sorted(facts.groups, {}, &GroupFacts::number),
      "the groups of a join are missing or out of order");
  RAFTKV_TRY(check_distinct(facts.groups));
  JoinPlan plan;
  RAFTKV_TRY(options.command == JoinCommand::kCreate ? plan_create(facts, options, plan)
             : options.command == JoinCommand::kAdd  ? plan_add(facts, plan)
                                                     : plan_replace(facts, plan));
  RAFTKV_CHECK(plan.topology.slots.slots_of(0).empty(),
               "a join would leave slots without an owner");
  RAFTKV_CHECK(options.supersede || plan.stopping.empty(),
               "a join would stop a cluster without --supersede");
  // Reports all risks at once, because one --force overrides them all.
  std::string refusal;
  for (const auto& [what, advice] : plan.risks) {
    refusal += fmt::format("\n- {}. {}.", what, advice);
    plan.notes += fmt::format("Accepted with --force: {}.\n", what);
  }
  if (options.force || plan.risks.empty()) return plan;
  return std::unexpected(
      "nothing was changed. Resolve these problems, or accept them with --force:" + refusal);
}

void describe_data(const ShardReport& group, const SlotMap& planned, JoinReport& report) {
  const ShardRecord& record = group.record;
  const SlotCoverage coverage = coverage_of(record, group.number, planned);
  SlotSet rest = planned.slots_of(group.number);
  report.text +=
      fmt::format("Shard {} is assigned {}.\n", group.number, plural(rest.size(), "slot"));
  const auto describe = [&](const SlotSet& slots, std::string_view data, std::string_view text,
                            int64_t unix_ms = 0) {
    const SlotSet own = slots & rest;
    if (own.empty()) return;
    report.text += fmt::format("  {}: {}\n", own.text(), text);
    report.fates.push_back({group.number, own, data, unix_ms});
    rest = rest - own;
  };
  describe(coverage.missing, "none", "no data for these slots; they start empty");
  // These keys stay, because they may be the only copy.
  describe(coverage.partial, "partial",
           "captured in the middle of a slot move; keys may be missing or stale, and large values "
           "may be truncated and have no TTL");
  for (const auto& [slots, unix_ms] : record.restored)
    describe(slots, "earlier", "rolled back to " + moment_text(unix_ms), unix_ms);
  if (record.replaced)
    describe(rest, "earlier",
             "rolled back to the time when these nodes last served them; writes to other nodes "
             "since then are lost");
  describe(rest, "earlier",
           record.data_time_ms != 0 ? "rolled back to " + moment_text(record.data_time_ms)
                                    : "rolled back to the last log entry on the surviving node",
           record.data_time_ms);
  if (const SlotSet dropped = dropped_slots(group, planned); !dropped.empty()) {
    report.text +=
        fmt::format("  {}: owned by another shard; this shard's copy of their keys is deleted\n",
                    dropped.text());
    report.deleted[group.number] = dropped;
  }
}

Result<> check_compatible(const GroupFacts& group, const GroupFacts& model) {
  if (group.cluster_version < model.cluster_version) {
    return group.error(fmt::format(
        "is at cluster version {}, but shard {} is at version {}; upgrade the older shard, then "
        "run 'raftkv-cli upgrade finish' on it",
        group.cluster_version, model.number, model.cluster_version));
  }
  if (model.has_own_password && !group.requires_password) {
    return group.error(
        fmt::format("does not require a password, but shard {} does; configure the same "
                    "requirepass_file or aclfile on both",
                    model.number));
  }
  if (group.databases == model.databases) return {};
  return group.error(
      fmt::format("has databases = {}, but shard {} has databases = {}; use the same value on both",
                  group.databases, model.number, model.databases));
}

Result<> check_no_migration(const GroupFacts& group) {
  if (!group.is_migrating) return {};
  return group.error(
      "is in import mode; run 'raftkv-cli migrate cutover' or 'raftkv-cli migrate abort' first");
}

}  // namespace raftkv::client
